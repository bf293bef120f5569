"""The ready-made files of docs/deploy, judged without running them: by the programs that read them, where these are
installed, by the schemas of Kubernetes, and against each other."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any, Final

import pytest
from msgspec.structs import replace

from tests.lab.harness.certificates import Certificates
from tests.project.haproxy_examples import examples
from tests.real.files.test_places import PLACES
from trio_sentinel.haproxy import Service, render_haproxy
from trio_sentinel.model.values import Address
from trio_sentinel.provision import units

ROOT: Final = Path(__file__).parents[2]
DEPLOY: Final = ROOT / "docs" / "deploy"
OLDEST_KUBERNETES: Final = "1.27"
USER: Final = 65532
STATE: Final = "/var/lib/trio-sentinel"
CONFIGURATION: Final = "/etc/trio-sentinel/sentinel.conf"


def program(name: str) -> str:
    found = shutil.which(name, path="/usr/sbin:/usr/local/sbin:/usr/bin:/usr/local/bin:/bin")
    if found is None:
        pytest.skip(f"{name} is not installed")
    return found


def documents(name: str) -> list[Any]:
    yaml = pytest.importorskip("yaml", reason="PyYAML is not installed (pip install '.[dev]')")
    return list(yaml.safe_load_all((DEPLOY / name).read_text()))


def said(*words: str) -> tuple[int, str]:
    done = subprocess.run(words, check=False, capture_output=True, text=True)
    return done.returncode, done.stdout + done.stderr


def test_the_page_has_each_place_of_the_configuration_once() -> None:
    found = re.findall(r'\[test\]\(\S+/test_places\.py "([^"]+)"\)', (DEPLOY / "README.md").read_text())
    assert found == list(PLACES)


# ---------------------------------------------------------------- systemd


def test_systemd_understands_the_unit(tmp_path: Path) -> None:
    text = (DEPLOY / "trio-sentinel.service").read_text()
    unit = tmp_path / "trio-sentinel.service"
    unit.write_text(text.replace("/opt/trio-sentinel/bin/trio-sentinel", sys.executable))
    assert said(program("systemd-analyze"), "verify", "--man=no", str(unit)) == (0, "")


@pytest.mark.parametrize("name", ["serve.conf", "drain.conf"])
def test_systemd_understands_what_is_added_for_servers(name: str, tmp_path: Path) -> None:
    text = (DEPLOY / name).read_text()
    unit = tmp_path / "valkey-server.service"
    added = text.replace("/opt/trio-sentinel/bin/trio-sentinel", sys.executable)
    unit.write_text(f"[Service]\nType=notify\nPIDFile=/run/valkey.pid\nExecStart=/bin/false\n{added}")
    assert said(program("systemd-analyze"), "verify", "--man=no", str(unit)) == (0, "")


@pytest.mark.parametrize(
    "text", [(DEPLOY / "trio-sentinel.service").read_text(), *units.TEXTS.values()], ids=["by hand", *units.TEXTS]
)
def test_systemd_never_stops_restarting_a_service(text: str) -> None:
    unit, _, service = text.partition("\n[Service]\n")
    assert "StartLimitIntervalSec=0" in unit.splitlines() and "Restart=always" in service.splitlines()


def test_the_unit_leaves_little_open() -> None:
    """systemd rates 10 for a service that may do everything, 0 for one that may do nothing."""
    tool = program("systemd-analyze")
    if "--offline" not in said(tool, "--help")[1]:
        pytest.skip("this systemd-analyze rates no files")
    unit = str(DEPLOY / "trio-sentinel.service")
    status, rating = said(tool, "security", "--offline=yes", "--threshold=20", unit)
    assert status == 0, rating


# ---------------------------------------------------------------- HAProxy


@pytest.mark.parametrize("name", ["haproxy.cfg", "haproxy-roles.cfg"])
def test_haproxy_understands_its_examples(name: str) -> None:
    status, output = said(program("haproxy"), "-c", "-f", str(DEPLOY / name))
    assert (status, "WARNING" in output) == (0, False), output


@pytest.mark.parametrize("name", ["haproxy.cfg", "haproxy-roles.cfg"])
def test_every_section_has_a_name_of_its_own(name: str) -> None:
    """HAProxy 3.3 and later refuse a frontend and a backend with one name."""
    names = re.findall(r"^(?:frontend|backend|listen) +(\S+)", (DEPLOY / name).read_text(), re.MULTILINE)
    assert len(names) == len(set(names)) >= 4


def test_haproxy_3_3_does_not_take_the_host_header_for_the_name_of_a_sentinel() -> None:
    """Also in the example, to which operators add their own TLS settings. Earlier versions lack the keyword."""
    backend = (
        examples()["haproxy-roles.cfg"].partition("backend mymaster.sentinels")[2].partition("server sentinel1")[0]
    )
    assert ".if version_atleast(3.3) default-server no-sni-auto .endif" in " ".join(backend.split())


def test_the_examples_are_what_the_renderer_writes() -> None:
    """To update them: python -m tests.project.haproxy_examples"""
    assert {name: (DEPLOY / name).read_text() for name in examples()} == examples()


def service(name: str = "a", **changes: Any) -> Service:
    places = [Address(host, 6379) for host in ("10.0.0.1", "fd00::2", "localhost")]
    return replace(Service(name=name, servers=places, sentinels=places, password='a "#$%'), **changes)


def test_haproxy_understands_several_masters_with_names_ipv6_and_tls(tmp_path: Path) -> None:
    (folder := tmp_path / "a #$folder").mkdir()
    files = Certificates(folder)
    (both := folder / "both.pem").write_text(Path(files.certificate).read_text() + Path(files.key).read_text())
    other = service("b.c-d", write_port=1, read_port=2, bind="::1", ca_file=files.authority, cert_file=str(both))
    (tmp_path / "haproxy.cfg").write_text(render_haproxy([service(), other]))
    status, output = said(program("haproxy"), "-c", "-f", str(tmp_path / "haproxy.cfg"))
    assert (status, "WARNING" in output) == (0, False), output


@pytest.mark.parametrize(
    ("services", "message"),
    [
        ([service("a b")], "cannot use the name 'a b'"),
        ([service(servers=[Address("a\n    bind", 1)])], "cannot use the name"),
        ([service(), service("b")], "port 6379 twice"),
        ([service(read_port=8099)], "port 8099 twice"),
        ([service(), service(write_port=1, read_port=2)], "The master a is listed twice"),
        ([service(sentinels=[])], "at least one server and one sentinel"),
        ([service(ca_file="it's")], "cannot use the path"),
    ],
)
def test_what_haproxy_would_misread_is_refused(services: list[Service], message: str) -> None:
    with pytest.raises(ValueError, match=message):
        render_haproxy(services)


def test_the_expression_for_replicas_needs_no_pcre() -> None:
    """Without PCRE, HAProxy knows only the expressions of POSIX: no backslash inside brackets."""
    (expression,) = re.findall(r"expect rstring (.+)", (DEPLOY / "haproxy.cfg").read_text())
    assert "\\" not in expression
    info = "# Replication\r\nrole:slave\r\nmaster_host:10.0.0.1\r\nmaster_sync_in_progress:"
    assert re.search(expression, f"{info}0\r\n")
    assert not re.search(expression, f"{info}1\r\n")


# ---------------------------------------------------------------- Prometheus


def test_the_alerts_tell_a_failover_and_a_master_that_is_not_replaced() -> None:
    status, output = said(program("promtool"), "test", "rules", str(ROOT / "tests/project/prometheus/failover.yaml"))
    assert status == 0, output


def test_prometheus_understands_the_queries_of_the_grafana_dashboard(tmp_path: Path) -> None:
    panels = json.loads((DEPLOY / "grafana.json").read_text())["panels"]
    queries = [target["expr"] for panel in panels for target in panel["targets"]]
    assert len(queries) >= len(panels) > 10
    rules = [
        {"record": f"query:{number}", "expr": re.sub(r"\$__(range|rate_interval)", "5m", query)}
        for number, query in enumerate(queries)
    ]
    file = tmp_path / "rules.yaml"
    file.write_text(json.dumps({"groups": [{"name": "queries", "rules": rules}]}))  # JSON is YAML, too
    status, output = said(program("promtool"), "check", "rules", str(file))
    assert status == 0, output


# ---------------------------------------------------------------- containers


def test_the_containerfile_copies_what_exists_and_ends_without_root() -> None:
    text = (DEPLOY / "Containerfile").read_text().replace("\\\n", " ")
    steps = [line.split(maxsplit=1) for line in text.splitlines() if line and not line.startswith("#")]
    copied = [path for step, rest in steps if step == "COPY" and "--from" not in rest for path in rest.split()[:-1]]
    assert copied
    assert [path for path in copied if not (ROOT / path).exists()] == []
    last = dict(steps)  # of each kind
    assert (last["USER"], last["VOLUME"], last["EXPOSE"]) == (f"{USER}:{USER}", STATE, "26379")
    assert last["CMD"] == f'["{CONFIGURATION}"]'
    assert f"TRIO_SENTINEL_STATE_DIR={STATE}" in last["ENV"]
    assert last["HEALTHCHECK"].endswith('CMD ["trio-sentinel", "ping"]')


def test_no_start_of_a_container_compiles_the_standard_library() -> None:
    """The official images of Python come without its bytecode. The chart's runtime is compiled by its script."""
    assert "python runtime.py" in (DEPLOY / "helm" / "Containerfile").read_text()
    assert "compileall.compile_dir(stdlib" in (DEPLOY / "helm" / "runtime.py").read_text()
    stage = (DEPLOY / "Containerfile").read_text().rpartition("\nFROM ")[2]
    version = re.match(r"docker\.io/library/python:(\d+\.\d+)-", stage)
    assert version is not None
    assert f"\nRUN python -m compileall -q /usr/local/lib/python{version[1]}\n" in stage


def test_the_compose_file_uses_the_containerfile() -> None:
    (document,) = documents("compose.yaml")
    service = document["services"]["sentinel"]
    assert (DEPLOY / service["build"]["context"]).resolve() == ROOT
    assert (ROOT / service["build"]["dockerfile"]).is_file()
    assert service["read_only"] is True
    assert service["volumes"] == [f"./sentinel.conf:{CONFIGURATION}:ro", f"state:{STATE}"]
    assert set(document["volumes"]) == {"state"}


# ---------------------------------------------------------------- Kubernetes


def by_kind() -> dict[str, Any]:
    return {document["kind"]: document for document in documents("kubernetes.yaml")}


@pytest.mark.parametrize("version", [OLDEST_KUBERNETES, None], ids=["oldest", "newest"])
def test_the_manifests_follow_the_schemas_of_kubernetes(version: str | None) -> None:
    schemas = pytest.importorskip(
        "kubernetes_validate", reason="kubernetes-validate is not installed (pip install '.[dev]')"
    )
    for document in documents("kubernetes.yaml"):
        schemas.validate(document, version or schemas.latest_version(), strict=True)
    wrong = by_kind()["StatefulSet"]
    wrong["spec"]["replica"] = 3
    with pytest.raises(schemas.ValidationError):
        schemas.validate(wrong, version or schemas.latest_version(), strict=True)


def test_the_manifests_fit_together() -> None:
    found = by_kind()
    assert set(found) == {"ConfigMap", "Service", "PodDisruptionBudget", "StatefulSet"}
    stateful = found["StatefulSet"]["spec"]
    labels = stateful["template"]["metadata"]["labels"]
    assert labels == stateful["selector"]["matchLabels"] == found["Service"]["spec"]["selector"]
    assert labels == found["PodDisruptionBudget"]["spec"]["selector"]["matchLabels"]
    assert stateful["serviceName"] == found["Service"]["metadata"]["name"]
    pod = stateful["template"]["spec"]
    (container,) = pod["containers"]
    assert (pod["securityContext"]["runAsUser"], pod["securityContext"]["fsGroup"]) == (USER, USER)
    mounts = {mount["name"]: mount["mountPath"] for mount in container["volumeMounts"]}
    assert mounts == {"configuration": str(Path(CONFIGURATION).parent), "state": STATE}
    assert {"name": "TRIO_SENTINEL_STATE_DIR", "value": STATE} in container["env"]
    assert container["args"] == [CONFIGURATION]
    assert pod["volumes"] == [{"name": "configuration", "configMap": {"name": found["ConfigMap"]["metadata"]["name"]}}]
    assert [claim["metadata"]["name"] for claim in stateful["volumeClaimTemplates"]] == ["state"]


def test_check_finds_the_configuration_of_the_manifests_valid(tmp_path: Path) -> None:
    path = tmp_path / "sentinel.conf"
    path.write_text(by_kind()["ConfigMap"]["data"]["sentinel.conf"])
    words = [sys.executable, "-m", "trio_sentinel", "check", str(path)]
    done = subprocess.run(words, check=False, capture_output=True, text=True, cwd=ROOT)
    assert done.returncode == 0, done.stderr
    assert re.fullmatch(r"(?:warning: mymaster: DNS lookup failed for .*; the sentinel will retry\n)?", done.stderr)
