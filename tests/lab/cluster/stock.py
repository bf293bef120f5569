"""The design of Valkey's official chart 1.0 with its default settings, for comparison: Valkey's own sentinels, and the
shell scripts in ``stock.yaml``. These were written from that chart's documentation, and HAProxy is left out."""

from __future__ import annotations

from pathlib import Path

from tests.lab.cluster.release import Release

MANIFEST = Path(__file__).with_suffix(".yaml")


class StockRelease(Release):
    """It has no Service that follows the master, so only the Sentinel-aware client writes."""

    ways = ("sentinels",)

    def install(self, *values: str, chart: Path = MANIFEST) -> None:
        """Apply the manifest, and wait until it has settled."""
        self.kubectl("apply", "--filename", "-", stdin=chart.read_text().replace("NAMESPACE", self.namespace))
        self.settle()
