"""Builds trio-sentinel-client, some of whose files are outside its directory. Not a part of either wheel."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class Hook(BuildHookInterface):  # type: ignore[type-arg]
    """Adds the ``files`` of ``pyproject.toml``. An sdist has them where the wheel has them."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        root = Path(self.root)
        if (root / "PKG-INFO").exists():
            build_data["force_include"][str(root / "trio_sentinel")] = "trio_sentinel"
            return
        for module in root.rglob("*.py"):
            if module.name != "hatch_build.py":
                build_data["force_include"][str(module)] = f"trio_sentinel/follow/{module.relative_to(root)}"
        for source, target in self.config["files"].items():
            build_data["force_include"][str((root / source).resolve())] = target
