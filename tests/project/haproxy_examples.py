"""Writes the HAProxy examples in docs/deploy: ``python -m tests.project.haproxy_examples``."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from trio_sentinel.haproxy import HTTP_PORT, PERMISSIONS, Service, render_haproxy, render_polling
from trio_sentinel.model.values import Address

DEPLOY: Final = Path(__file__).parents[2] / "docs" / "deploy"
GENERATED: Final = (
    "# Generated from trio_sentinel/haproxy.py. See docs/load-balancing.md. Needs HAProxy 2.6 or later.\n\n"
)


def on_three_hosts(port: int) -> list[Address]:
    return [Address(f"10.0.0.{n}", port) for n in (1, 2, 3)]


def examples() -> dict[str, str]:
    """File name -> content."""
    servers = on_three_hosts(6379)
    over_http = Service(name="mymaster", servers=servers, sentinels=on_three_hosts(HTTP_PORT), password="PASSWORD")
    over_resp = Service(name="mymaster", servers=servers, sentinels=on_three_hosts(26379))
    return {
        "haproxy-roles.cfg": f"""\
# Routes clients without Sentinel support to the master (port 6379) and to its replicas (port 6380).
# Each sentinel needs its HTTP port, and this line in sentinel.conf:
#     user haproxy on >PASSWORD {PERMISSIONS}
{GENERATED}{render_haproxy([over_http])}""",
        "haproxy.cfg": f"""\
# Routes clients without Sentinel support to the master (port 6379) and to its replicas (port 6380). This variant polls,
# and works with Redis Sentinel. If all sentinels have an HTTP port, use haproxy-roles.cfg, which reacts faster.
{GENERATED}{render_polling(over_resp)}""",
    }


if __name__ == "__main__":
    for name, text in examples().items():
        (DEPLOY / name).write_text(text)
