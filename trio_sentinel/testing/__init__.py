"""Real servers and sentinels for testing applications.

    with trio_sentinel.testing.LocalDeployment() as deployment:
        old = deployment.kill()
        deployment.wait_master(other_than=old)

The ``local_deployment`` fixture provides the same. Names are imported lazily, because pytest loads this package's
plugin in every run.
"""

from __future__ import annotations

import importlib
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from trio_sentinel.testing.local import CLIENT, LocalDeployment, MasterTimeout

__all__ = ["CLIENT", "LocalDeployment", "MasterTimeout"]


def __getattr__(name: str) -> Any:
    if name in __all__:
        return getattr(importlib.import_module("trio_sentinel.testing.local"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def __dir__() -> list[str]:
    return sorted(__all__)
