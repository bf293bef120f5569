"""``python -m tests.project.chart_files``: write the files of the Helm chart that follow from the others."""

from __future__ import annotations

import json
import re
import subprocess
from pathlib import Path
from typing import Final

from trio_sentinel.adapters.system import VERSION
from trio_sentinel.provision import sizing

CHART: Final = Path(__file__).parents[2] / "docs" / "deploy" / "helm"
MANIFEST: Final = ("--namespace", "default", "--kube-version", "1.34.0", "--set", "auth.existingSecret=shop")
VERSION_FOLLOWS: Final = {
    CHART / "Chart.yaml": r"^(?:version|appVersion): ",
    CHART / "values.yaml": r"trio-sentinel-runtime\n  tag: ",
    CHART / "README.md": r"trio-sentinel-runtime:|image\.tag=",
    CHART.parent / "kubernetes.yaml": r"/trio-sentinel:",
}
"""The files that repeat the version, each with the pattern that precedes it."""


def with_version(path: Path) -> str:
    """What the file should contain."""
    pattern = rf"({VERSION_FOLLOWS[path]})[0-9]+(?:\.[0-9]+)+"
    text, count = re.subn(pattern, rf"\g<1>{VERSION}", path.read_text(), flags=re.MULTILINE)
    assert count, f"{path} has no version"
    return text


def sizing_table() -> str:
    """What ``sizing.json`` should contain."""
    table = {
        "assumedLimit": sizing.ASSUMED_LIMIT,
        "withAppendOnlyFile": sizing.WITH_APPEND_ONLY_FILE,
        "fastResync": sizing.FAST_RESYNC,
        "steps": [{"limit": step, "settings": sizing.replication_settings(step)} for step in sizing.STEPS],
    }
    return json.dumps(table, indent=1) + "\n"


def main() -> None:
    """Write the version, ``sizing.json``, ``defaults.json`` and ``manifest.yaml``."""
    import yaml

    for path in VERSION_FOLLOWS:
        path.write_text(with_version(path))
    (CHART / "sizing.json").write_text(sizing_table())
    values = yaml.safe_load((CHART / "values.yaml").read_text())
    (CHART / "defaults.json").write_text(json.dumps(values, indent=1) + "\n")
    manifest = subprocess.check_output(["helm", "template", "shop", CHART, *MANIFEST], text=True)
    (CHART / "manifest.yaml").write_text(manifest)


if __name__ == "__main__":
    main()
