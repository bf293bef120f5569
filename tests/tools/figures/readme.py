"""The two tables of the README, copied from those of docs/performance.md so that they cannot differ.

``make figures ARGS='--only size history relay'`` measures what they show, and any run rewrites them (``--only work`` is
the shortest). Cells are found by the labels of their rows and columns. Figures in the README's sentences are typed.
"""

from __future__ import annotations

from tests.tools.figures.pages import blocks, table, with_block


def _cell(text: str, row: str, column: str) -> str:
    """In the first row that contains `row`, under the heading `column`."""
    head, _, *rows = ([cell.strip() for cell in line.split("|")[1:-1]] for line in text.splitlines() if line)
    cells = next((cells for cells in rows if row in cells[0]), None)
    if cells is None or column not in head:
        raise LookupError(f"the README needs the row {row!r} and the column {column!r} of this table:\n{text}")
    return cells[head.index(column)]


def _headline(found: dict[str, str]) -> str:
    def size(row: str, setup: str) -> tuple[str, str, str]:
        stock, drop_in, ours = (_cell(found["size"], row, one) for one in ("Redis Sentinel", "drop-in", setup))
        ours += ", none lost" * ("lost" in stock and "lost" not in ours)
        return stock, drop_in, f"{setup}: **{ours}**"

    *others, durable = size("host dies", "durable")
    detected_s = _cell(found["relay"], "dead-host", "seconds without writes: median, worst").partition(",")[0]
    detected = f"**{detected_s} s** with [host detection](docs/failover.md#replacing-a-dead-host-in-a-second)¹"
    faults = _cell(found["history"], "rounds; faults", "durable mode").partition("; ")[2]
    stock, drop_in, ours = (
        f"{_cell(found['history'], 'confirmed writes lost', one)} lost"
        for one in ("Redis Sentinel", "default mode", "durable mode")
    )
    rows = (
        ("The master crashes, with 1 GB of data", *size("crashes", "available")),
        ("The master and a client are partitioned from the rest for 15 s", *size("partitioned", "durable")),
        ("The master's host dies", *others, f"{durable.replace('*', '')}, or {detected}"),
        (f"Writes confirmed by `WAIT`, in {faults} random faults", stock, drop_in, f"durable mode: **{ours}**"),
    )
    head = ("time without writes that survive, and writes lost", "Redis Sentinel", "drop-in", "with a set-up")
    return table(head, rows)


def with_figures(readme: str, performance: str) -> str:
    """The README with the figures of that page."""
    found = blocks(performance)
    faults, _ = found["size"].split("\n\n")
    return with_block(with_block(readme, "headline", _headline(found)), "faults", faults)
