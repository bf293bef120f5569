"""``python -m tests.project.chart_files``: write the files of the Helm chart that follow from the others."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path
from typing import Final

CHART: Final = Path(__file__).parents[2] / "docs" / "deploy" / "helm"
MANIFEST: Final = ("--namespace", "default", "--kube-version", "1.34.0", "--set", "auth.existingSecret=shop")


def main() -> None:
    """Write ``defaults.json`` and ``manifest.yaml``."""
    import yaml

    values = yaml.safe_load((CHART / "values.yaml").read_text())
    (CHART / "defaults.json").write_text(json.dumps(values, indent=1) + "\n")
    manifest = subprocess.check_output(["helm", "template", "shop", CHART, *MANIFEST], text=True)
    (CHART / "manifest.yaml").write_text(manifest)


if __name__ == "__main__":
    main()
