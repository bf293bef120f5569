"""The Helm chart: Helm, the schemas of Kubernetes and our own programs understand what it makes. ``tests/lab/cluster``
installs it."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any, Final

import pytest

from tests.project.test_deploy import DEPLOY, OLDEST_KUBERNETES, ROOT, said

yaml = pytest.importorskip("yaml", reason="left out: PyYAML is not installed (pip install '.[dev]')")

CHART: Final = DEPLOY / "helm"
EVERYTHING: Final = (
    *("--set", "tls.enabled=true", "--set", "tls.existingSecret=certificates"),
    *("--set", "metrics.enabled=true", "--set", "metrics.serviceMonitor.enabled=true"),
    *("--set", "networkPolicy.enabled=true", "--set", "networkPolicy.allowExternal=false"),
    *("--set", "podAntiAffinityPreset=hard", "--set", "persistence.storageClass=fast", "--set", "podLabels.team=shop"),
    *("--set", "configuration=maxmemory 1gb", "--set", "sentinel.extras=log_format = 'json'"),
)
HARDLY_ANYTHING: Final = (
    *("--set", "auth.enabled=false", "--set", "persistence.enabled=false"),
    *("--set", "podDisruptionBudget.enabled=false"),
)


def helm(*words: str) -> tuple[int, str]:
    found = shutil.which("helm")
    if found is None:
        pytest.skip("left out: helm is not installed")
    return said(found, *words)


def rendered(*options: str) -> list[dict[str, Any]]:
    status, output = helm("template", "shop", str(CHART), "--namespace", "default", *options)
    assert status == 0, output
    return list(filter(None, yaml.safe_load_all(output)))


def manifest() -> list[dict[str, Any]]:
    return list(filter(None, yaml.safe_load_all((CHART / "manifest.yaml").read_text())))


def check(documents: list[dict[str, Any]]) -> None:
    schemas = pytest.importorskip(
        "kubernetes_validate", reason="left out: kubernetes-validate is not installed (pip install '.[dev]')"
    )
    for document in documents:
        if document["kind"] != "ServiceMonitor":
            for version in (OLDEST_KUBERNETES, schemas.latest_version()):
                schemas.validate(document, version, strict=True)


def test_helm_finds_nothing_wrong() -> None:
    status, output = helm("lint", "--strict", str(CHART))
    assert status == 0, output


def test_the_manifest_is_what_the_chart_makes() -> None:
    """If not: ``helm template shop docs/deploy/helm --namespace default --set auth.existingSecret=shop``."""
    assert manifest() == rendered("--set", "auth.existingSecret=shop")


def test_the_manifest_follows_the_schemas_of_kubernetes() -> None:
    check(manifest())


@pytest.mark.parametrize("options", [EVERYTHING, HARDLY_ANYTHING], ids=["everything", "hardly anything"])
def test_all_that_the_chart_can_make_follows_the_schemas_of_kubernetes(options: tuple[str, ...]) -> None:
    documents = rendered(*options)
    check(documents)
    assert ("ServiceMonitor" in {document["kind"] for document in documents}) is (options is EVERYTHING)


def test_a_misspelt_value_is_refused() -> None:
    status, output = helm("template", "shop", str(CHART), "--set", "auth.pasword=x")
    assert status != 0
    assert "pasword" in output


def test_the_schema_knows_each_value() -> None:
    def names(values: Any, schema: Any) -> None:
        if "properties" in schema:
            assert set(values) == set(schema["properties"]) - {"global"}
            for name, value in values.items():
                names(value, schema["properties"][name])

    names(yaml.safe_load((CHART / "values.yaml").read_text()), json.loads((CHART / "values.schema.json").read_text()))


def test_the_sentinels_may_touch_only_what_they_need() -> None:
    (role,) = (document for document in manifest() if document["kind"] == "Role")
    unnamed = [rule for rule in role["rules"] if "resourceNames" not in rule]
    assert unnamed == [{"apiGroups": ["discovery.k8s.io"], "resources": ["endpointslices"], "verbs": ["create"]}]


def test_check_finds_the_configuration_of_the_sentinels_valid(tmp_path: Path) -> None:
    (found,) = (document["data"] for document in manifest() if document["kind"] == "ConfigMap")
    for name in ("sentinel.conf", "sentinel.toml"):
        (tmp_path / name).write_text(found[name])
    words = [sys.executable, "-m", "trio_sentinel", "check", str(tmp_path / "sentinel.conf")]
    done = subprocess.run(words, check=False, capture_output=True, text=True, cwd=ROOT)
    assert done.returncode == 0, done.stderr


def test_nothing_of_the_chart_runs_a_shell() -> None:
    text = "".join(path.read_text() for path in CHART.glob("templates/*"))
    assert re.findall(r"\b(?:ba|/)sh\b|preStop|postStart|initContainers", text) == []


def test_the_image_is_made_of_what_exists() -> None:
    text = (CHART / "Containerfile").read_text()
    copied = [path for line in re.findall(r"^COPY (?!--from)(.+)", text, re.MULTILINE) for path in line.split()[:-1]]
    assert copied
    assert [path for path in copied if not (ROOT / path).exists()] == []


def test_a_sentinel_may_take_minutes_to_start() -> None:
    """PING is answered only when the program has loaded, which is slow under a CPU limit."""
    sets = [one["spec"]["template"]["spec"] for one in manifest() if one["kind"] == "StatefulSet"]
    (sentinel,) = (one for pod in sets for one in pod["containers"] if "exec" in one["livenessProbe"])
    probe = sentinel["startupProbe"]
    assert probe["exec"] == sentinel["livenessProbe"]["exec"]
    assert probe["periodSeconds"] * probe["failureThreshold"] >= 300
