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

from tests.project.chart_files import CHART, MANIFEST, VERSION_FOLLOWS, sizing_table, with_version
from tests.project.test_deploy import OLDEST_KUBERNETES, ROOT, said
from trio_sentinel.kubernetes.launch import MORE_EXTRAS
from trio_sentinel.provision.sizing import WITH_APPEND_ONLY_FILE, replication_settings
from trio_sentinel.wire.conf.extras import load_extras

yaml = pytest.importorskip("yaml", reason="PyYAML is not installed (pip install '.[dev]')")

EVERYTHING: Final = (
    *("--set", "tls.enabled=true", "--set", "tls.existingSecret=certificates", "--set", "setup=durable"),
    *("--set", "metrics.enabled=true", "--set", "metrics.serviceMonitor.enabled=true"),
    *("--set", "networkPolicy.enabled=true", "--set", "networkPolicy.allowExternal=false"),
    *("--set", "podAntiAffinityPreset=hard", "--set", "persistence.storageClass=fast", "--set", "podLabels.team=shop"),
    *("--set", "configuration=maxmemory 1gb", "--set", "sentinel.extras=log_format = 'json'"),
    *("--set", "tls.extraPort=6380,metrics.exporter.enabled=true,metrics.prometheusRule.enabled=true"),
    *("--set", "auth.aclUsers.app.permissions=+@read,auth.aclUsers.app.password=one,sentinel.password=two"),
    *("--set", "commonLabels.owner=us,replicaService.enabled=true,serviceAccount.annotations.role=x"),
    *("--set", "service.type=LoadBalancer,service.loadBalancerSourceRanges={10.0.0.0/8},service.ipFamilies={IPv6}"),
    *("--set", "extraContainers[0].name=a,extraInitContainers[0].name=b,extraEnv[0].name=C,extraVolumes[0].name=d"),
    *("--set", "extraVolumeMounts[0].name=d,extraVolumeMounts[0].mountPath=/d,sentinel.extraContainers[0].name=e"),
)
HARDLY_ANYTHING: Final = (
    *("--set", "auth.enabled=false", "--set", "persistence.enabled=false"),
    *("--set", "podDisruptionBudget.enabled=false"),
)
REUSED: Final = "durability.enabled=true,durability.confirmations=1"
"""The defaults of the chart without ``setup``, which ``helm upgrade --reuse-values`` passes on."""


def helm(*words: str) -> tuple[int, str]:
    found = shutil.which("helm")
    if found is None:
        pytest.skip("helm is not installed")
    return said(found, *words)


def rendered(*options: str) -> list[dict[str, Any]]:
    status, output = helm("template", "shop", str(CHART), "--namespace", "default", *options)
    assert status == 0, output
    return list(filter(None, yaml.safe_load_all(output)))


def manifest() -> list[dict[str, Any]]:
    return list(filter(None, yaml.safe_load_all((CHART / "manifest.yaml").read_text())))


def named(documents: list[dict[str, Any]], kind: str, name: str = "shop") -> Any:
    (found,) = (one for one in documents if (one["kind"], one["metadata"]["name"]) == (kind, name))
    return found


def pod(documents: list[dict[str, Any]], component: str) -> Any:
    return named(documents, "StatefulSet", f"shop-{component}")["spec"]["template"]


def check(documents: list[dict[str, Any]]) -> None:
    schemas = pytest.importorskip(
        "kubernetes_validate", reason="kubernetes-validate is not installed (pip install '.[dev]')"
    )
    for document in documents:
        if not document["apiVersion"].startswith("monitoring.coreos.com"):
            for version in (OLDEST_KUBERNETES, schemas.latest_version()):
                schemas.validate(document, version, strict=True)


def test_helm_finds_nothing_wrong() -> None:
    status, output = helm("lint", "--strict", str(CHART))
    assert status == 0, output


def test_the_manifest_is_what_the_chart_makes() -> None:
    """If not: ``python -m tests.project.chart_files``."""
    assert manifest() == rendered(*MANIFEST)
    assert json.loads((CHART / "defaults.json").read_text()) == yaml.safe_load((CHART / "values.yaml").read_text())


@pytest.mark.parametrize("path", VERSION_FOLLOWS, ids=lambda path: path.name)
def test_the_chart_and_the_images_have_the_version_of_the_package(path: Path) -> None:
    """If not: ``python -m tests.project.chart_files``."""
    assert path.read_text() == with_version(path)


def test_the_values_of_the_first_release_get_the_defaults_of_this_one(tmp_path: Path) -> None:
    """``helm upgrade --reuse-values`` renders with the installed chart's values.yaml instead of ours."""
    shutil.copytree(CHART, chart := tmp_path / "chart")
    (chart / "values.yaml").write_text("auth: {enabled: true}\nsentinel: {replicas: 3}\n")
    status, output = helm("template", "shop", str(chart), *MANIFEST)
    assert status == 0, output
    assert list(filter(None, yaml.safe_load_all(output))) == manifest()


def test_the_manifest_follows_the_schemas_of_kubernetes() -> None:
    check(manifest())


@pytest.mark.long
@pytest.mark.parametrize("options", [EVERYTHING, HARDLY_ANYTHING], ids=["everything", "hardly anything"])
def test_all_that_the_chart_can_make_follows_the_schemas_of_kubernetes(options: tuple[str, ...]) -> None:
    documents = rendered(*options)
    check(documents)
    assert ("ServiceMonitor" in {document["kind"] for document in documents}) is (options is EVERYTHING)
    assert {one["metadata"]["labels"].get("owner") for one in documents} == {"us" if options is EVERYTHING else None}


@pytest.mark.long
@pytest.mark.parametrize(
    ("values", "confirmations"),
    [
        ("replicas=3", 1),
        ("replicas=5", 1),
        ("replicas=2", 0),
        ("durability.enabled=false", 0),
        ("setup=available", 0),
        (f"setup=available,{REUSED}", 0),
        ("setup=durable,replicas=4", 1),
        ("setup=durable,replicas=5", 2),
        (f"setup=durable,replicas=5,{REUSED}", 1),
    ],
)
def test_the_values_choose_durable_mode_and_salvage_is_always_on(values: str, confirmations: int) -> None:
    documents = rendered("--set", values, "--set", "sentinel.extras=log_format = 'json'")
    files = named(documents, "ConfigMap")["data"]
    extras = load_extras(files["sentinel.toml"].encode(), path="sentinel.toml")
    assert (extras.durable, extras.salvage is not None) == ({"mymaster": confirmations}, True)
    assert "--salvage-dir=/data/salvage" in pod(documents, "server")["spec"]["containers"][0]["args"]
    assert extras.log_format == "json"
    assert "appendonly yes" in files["valkey.conf"].splitlines()


@pytest.mark.long
@pytest.mark.parametrize(
    ("values", "listens", "is_used"),
    [
        ("replicas=3", False, False),
        ("relay.enabled=true", True, True),
        ("setup=durable", True, True),
        ("setup=durable,relay.enabled=false", False, False),
        ("setup=available", True, False),
    ],
)
def test_only_a_chosen_durable_setup_points_to_the_relay(values: str, listens: bool, is_used: bool) -> None:
    documents = rendered("--set", f"{values},sentinel.waitForFence=false,sentinel.hostAfterSeconds=0.5")
    server = pod(documents, "server")["spec"]["containers"][0]
    assert ("--relay-port=9379" in server["args"], {"name": "relay", "containerPort": 9379} in server["ports"]) == (
        listens,
        listens,
    )
    notes = named(documents, "Service", "shop-master")["metadata"].get("annotations", {})
    assert notes.get("trio-sentinel/relay-port") == ("9379" if is_used else None)
    detect = load_extras(named(documents, "ConfigMap")["data"]["sentinel.toml"].encode(), path="sentinel.toml").detect
    assert (detect.host_after, detect.wait_for_fence) == (0.5, False)


@pytest.mark.long
@pytest.mark.parametrize(
    ("values", "has_port"),
    [
        ("setup=durable", True),
        ("relay.enabled=true", True),
        ("relay.discovery=true", True),
        ("setup=available,relay.discovery=true", True),
        ("replicas=3", False),
        ("setup=available", False),
        ("setup=durable,relay.enabled=false", False),
        ("setup=durable,relay.discovery=false", False),
    ],
)
def test_a_new_release_that_uses_the_relay_has_the_discovery_port(values: str, has_port: bool) -> None:
    documents = rendered("--set", f"{values},networkPolicy.enabled=true,networkPolicy.allowExternal=false")
    (sentinel,), (server,) = (pod(documents, kind)["spec"]["containers"] for kind in ("sentinel", "server"))
    declared = {one["name"]: one["containerPort"] for one in sentinel["ports"]}
    published = named(documents, "Service", "shop-sentinel")["spec"]["ports"]
    ports = [26379, 29379] if has_port else [26379]
    assert [one["port"] for one in published] == [declared[one["targetPort"]] for one in published] == ports
    (rule,) = named(documents, "NetworkPolicy")["spec"]["ingress"]
    assert ({"port": 29379} in rule["ports"]) is has_port
    if has_port:
        assert "--relay-port=9379" in server["args"] and {"port": 9379} in rule["ports"]
        for labels in (pod(documents, "sentinel")["metadata"]["labels"], {"shop-client": "true"}):
            assert any(one["podSelector"]["matchLabels"].items() <= labels.items() for one in rule["from"])
    more = {one["name"]: one.get("value") for one in sentinel["env"]}.get(MORE_EXTRAS.decode(), "")
    text = named(documents, "ConfigMap")["data"]["sentinel.toml"] + more
    relay = load_extras(text.encode(), path="sentinel.toml").relay
    advertised = None if "available" in values else 9379  # relays are monitored only in durable mode
    assert (relay.sentinel_port, relay.port_of("mymaster")) == ((29379, advertised) if has_port else (None, None))


def test_the_discovery_port_restarts_no_server_and_changes_nothing_that_an_old_sentinel_reads() -> None:
    off, on = (rendered(*MANIFEST, "--set", f"setup=durable,relay.discovery={one}") for one in ("false", "true"))
    assert (pod(off, "server"), named(off, "ConfigMap")) == (pod(on, "server"), named(on, "ConfigMap"))
    (old,), (new,) = (pod(one, "sentinel")["spec"]["containers"] for one in (off, on))
    assert {field for field in new if old[field] != new[field]} == {"env", "ports"}


def test_scaling_or_changing_the_setup_restarts_no_server() -> None:
    assert pod(rendered(*MANIFEST, "--set", "replicas=1,setup=available"), "server") == pod(
        rendered(*MANIFEST, "--set", "setup=durable"), "server"
    )


def test_the_chart_has_the_sizes_of_init() -> None:
    """If not: ``python -m tests.project.chart_files``."""
    assert (CHART / "sizing.json").read_text() == sizing_table()


def test_the_server_settings_follow_the_memory_limit_the_files_and_the_image(tmp_path: Path) -> None:
    def case(configuration: str = "", memory: object = None, image: str = "valkey/valkey:9.1") -> dict[str, object]:
        return {
            "configuration": configuration,
            "resources": {"limits": {"memory": memory}} if memory else None,
            "serverImage": dict(zip(("repository", "tag"), image.split(":"), strict=True)),
        }

    gb, both, hourly = 2**30, WITH_APPEND_ONLY_FILE, ("save 3600 1",)
    cases = [
        (case(), None, both),
        (case("maxmemory 1mb"), 2**20, both),
        (case("maxmemory 8g", "1Gi"), 8 * 10**9, both),
        (case('maxmemory 1gb\r\n  MaxMemory\t"8GB" \r\n# maxmemory 2gb\nmaxmemory-samples 5'), 8 * gb, both),
        (case(f"maxmemory {16 * gb}"), 16 * gb, both),
        (case("maxmemory 1000gb"), 1000 * gb, both),
        (case("maxmemory 0", "16Gi"), 8 * gb, both),
        *((case(memory=one), 8 * gb, both) for one in (16 * gb, "16384Mi", ".015625Ti", f"{16 * gb}000m", "17.2e9")),
        *((case(memory=one), 8 * 10**9, both) for one in ("16G", "16000000k", "16E9", "+0.016T")),
        *((case(one), None, ()) for one in ("appendonly no", "save 60 1", 'SAVE ""', "include /etc/more.conf")),
        (case() | {"persistence": {"enabled": False}}, None, ()),
        (case(image="library/redis:7.0-bookworm"), None, both),
        *((case(image=one), None, hourly) for one in ("redis:6.2", "redis:bookworm", "ours/cache:7")),
    ]
    # One run of Helm renders them all.
    shutil.copytree(CHART, chart := tmp_path / "chart")
    (chart / "cases.json").write_text(json.dumps([values for values, _, _ in cases]))
    (chart / "templates" / "cases.yaml").write_text(
        'files: {{ range .Files.Get "cases.json" | fromJsonArray }}\n'
        '{{ $root := dict "Files" $.Files "Release" $.Release '
        '"Values" (merge . (pick $.Values "tls" "durability" | deepCopy)) }}'
        '{{ $_ := set . "persistence" (.persistence | default $.Values.persistence) }}'
        '- {{ include "trio-sentinel.valkey.conf" $root | toJson }}{{ end }}'
    )
    status, output = helm("template", "shop", str(chart), "--show-only", "templates/cases.yaml")
    assert status == 0, output
    for (values, limit, further), file in zip(cases, yaml.safe_load(output)["files"], strict=True):
        ours = "\n".join([*replication_settings(limit), *further])
        assert file.endswith(f"\n{ours}\n{values['configuration']}"), values


def test_readiness_takes_the_place_of_min_ready_seconds_where_kubernetes_ignores_it() -> None:
    (old,) = pod(rendered("--kube-version", "v1.33.4-eks-1"), "server")["spec"]["containers"]
    (new,) = pod(manifest(), "server")["spec"]["containers"]
    assert [one["readinessProbe"]["initialDelaySeconds"] for one in (old, new)] == [35, 0]


@pytest.mark.long
@pytest.mark.parametrize(
    ("values", "text"),
    [
        ("sentinel.replicas=1", "Lower the quorum"),
        ("durability.confirmations=2", "replicas to 4"),
        ("setup=durable,durability.enabled=false", "contradicts durability.enabled=false"),
        ("setup=available,durability.enabled=true", "contradicts durability.enabled=true"),
        ("setup=available,replicas=5,durability.confirmations=2", "contradicts durability.confirmations=2"),
        ("setup=durable,sentinel.extras=[durable]", "would override setup"),
        ("setup=durable,replicas=2", "needs three servers"),
        ("setup=available,relay.enabled=true", "needs durable mode"),
        ("setup=durable,relay.enabled=false,relay.discovery=true", "which these values disable"),
        ("setup=durable,sentinel.extras=[relay]", "conflicts with the chart's own"),
        ("setup=durable,metrics.port=29379", "discovery port"),
        ("sentinel.waitForFence=false,sentinel.extras=[detect]", "would override sentinel.hostAfterSeconds"),
        ("stopped=true,persistence.enabled=false", "would delete all data"),
        ("auth.aclUsers.app.permissions=+@read", "has no password"),
    ],
)
def test_values_that_cannot_work_are_refused(values: str, text: str) -> None:
    status, output = helm("template", "shop", str(CHART), "--set", values)
    assert status != 0
    assert text in output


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


@pytest.mark.long
def test_check_finds_the_configuration_of_the_sentinels_valid(tmp_path: Path) -> None:
    (found,) = (document["data"] for document in manifest() if document["kind"] == "ConfigMap")
    for name in ("sentinel.conf", "sentinel.toml"):
        (tmp_path / name).write_text(found[name])
    words = [sys.executable, "-m", "trio_sentinel", "check", str(tmp_path / "sentinel.conf")]
    done = subprocess.run(words, check=False, capture_output=True, text=True, cwd=ROOT)
    assert done.returncode == 0, done.stderr


def test_nothing_of_the_chart_runs_a_shell() -> None:
    text = "".join(path.read_text() for path in CHART.glob("templates/*"))
    assert re.findall(r"\b(?:ba|/)sh\b|preStop|postStart", text.replace("docker-entrypoint.sh", "")) == []


def test_the_image_is_made_of_what_exists() -> None:
    text = (CHART / "Containerfile").read_text()
    copied = [path for line in re.findall(r"^COPY (?!--from)(.+)", text, re.MULTILINE) for path in line.split()[:-1]]
    assert copied
    assert [path for path in copied if not (ROOT / path).exists()] == []


def test_a_sentinel_may_take_minutes_to_start() -> None:
    """PING is answered only when the program has loaded, which is slow under a CPU limit."""
    (sentinel,) = pod(manifest(), "sentinel")["spec"]["containers"]
    probe = sentinel["startupProbe"]
    assert probe["httpGet"]["port"] == sentinel["livenessProbe"]["httpGet"]["port"]
    assert probe["periodSeconds"] * probe["failureThreshold"] >= 300


@pytest.mark.long
@pytest.mark.parametrize(
    ("values", "failures"),
    [
        ("replicas=3", 6),
        ("livenessProbe.failureThreshold=9", 9),
        ("livenessProbe.periodSeconds=2,livenessProbe.failureThreshold=1", 30),
        ("terminationGracePeriodSeconds=60", 14),
        ("sentinel.downAfterMilliseconds=1200000", 79),
    ],
)
def test_a_frozen_serve_is_killed_only_after_the_time_for_two_switchovers(values: str, failures: int) -> None:
    probe = pod(rendered("--set", f"setup=durable,{values}"), "server")["spec"]["containers"][0]["livenessProbe"]
    assert (probe["httpGet"], probe["failureThreshold"]) == ({"port": "readiness", "path": "/metrics"}, failures)


def test_without_a_relay_liveness_does_not_use_the_readiness_port() -> None:
    """Every path there would fail while the server loads."""
    assert pod(manifest(), "server")["spec"]["containers"][0]["livenessProbe"]["tcpSocket"] == {"port": "redis"}


def test_no_probe_starts_a_process() -> None:
    containers = [one for kind in ("server", "sentinel") for one in pod(manifest(), kind)["spec"]["containers"]]
    probes = [probe for one in containers for name, probe in one.items() if name.endswith("Probe")]
    assert len(probes) == 6
    assert not any("exec" in probe for probe in probes)


def test_the_pods_get_what_the_values_say() -> None:
    values = "replicas=4,stopped=true,auth.password=one,sentinel.password=two,auth.required=false"
    documents = rendered("--set", f"{values},tls.enabled=true,tls.existingSecret=certificates")
    files = named(documents, "ConfigMap")["data"]
    assert all("tls-replication yes" in files[name] for name in ("valkey.conf", "sentinel.conf"))
    expected = load_extras(files["sentinel.toml"].encode(), path="sentinel.toml").expected
    assert (expected.servers, expected.sentinels) == (4, 3)
    assert [one["spec"]["replicas"] for one in documents if one["kind"] == "StatefulSet"] == [0, 0]
    server, sentinel = (pod(documents, kind)["spec"]["containers"][0] for kind in ("server", "sentinel"))
    assert ["on nopass" in " ".join(one["command"]) for one in (server, sentinel)] == [True, False]
    for container in (server, sentinel):
        keys = {one["name"]: one.get("valueFrom", {}).get("secretKeyRef", {}).get("key") for one in container["env"]}
        assert (keys["PASSWORD"], keys["TRIO_SENTINEL_PASSWORD"]) == ("password", "sentinel-password")
