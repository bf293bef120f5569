"""Which upgrades the Helm chart refuses. ``helm template`` sees no cluster, so in a copy of the chart ``lookup`` reads
the objects of an earlier rendering."""

from __future__ import annotations

import base64
import copy
import json
import re
import shutil
from functools import cache
from pathlib import Path
from typing import Any, Final

import pytest

from tests.project.chart_files import CHART
from tests.project.test_chart import helm, rendered

pytestmark = pytest.mark.slow

LOOKUP: Final = re.compile(r"lookup \S+ (\S+) \S+ (\([^()]*\)|[^\s)]+)")
FAKE: Final = '{{ define "fake" }}{{ dig (first .) (last .) dict (b64dec "%s" | fromJson) | toJson }}{{ end }}'
OLD: Final = "auth.password=old"
BOTH: Final = f"{OLD},auth.additionalPassword=new"
DURABLE: Final = f"{OLD},setup=durable"
FIVE: Final = f"{OLD},replicas=5,setup=durable"
ALWAYS: Final = f"{DURABLE},durability.appendfsync=always"
TLS: Final = "tls.enabled=true,tls.existingSecret=certificates"


@cache
def documents_of(values: str) -> list[dict[str, Any]]:
    return rendered("--set", values)


def cluster(values: str, *, ready: int = 3, updated: int = 3, master: int | None = 0) -> dict[str, Any]:
    """The objects of a release, by kind and name."""
    found: dict[str, Any] = {"StatefulSet": {"": {"items": []}}}
    for one in documents_of(values):
        if one["kind"] == "StatefulSet":
            status = {"replicas": 3, "readyReplicas": ready, "updatedReplicas": updated}
            found["StatefulSet"][""]["items"].append(one | {"status": status if one["spec"]["replicas"] else {}})
        else:
            found.setdefault(one["kind"], {})[one["metadata"]["name"]] = one
    if master is not None:
        found["EndpointSlice"] = {"shop-master": {"endpoints": [{"targetRef": {"name": f"shop-server-{master}"}}]}}
    is_ready = {"metadata": {}, "status": {"conditions": [{"type": "Ready", "status": "True"}]}}
    return found | {"Pod": {f"shop-server-{number}": is_ready for number in range(ready)}}


def upgrade(objects: dict[str, Any], values: str, directory: Path, *, is_new: bool = False) -> tuple[int, str]:
    shutil.copytree(CHART, chart := directory / "chart")
    for path in chart.glob("templates/*"):
        path.write_text(LOOKUP.sub(r'include "fake" (list \1 \2) | fromJson', path.read_text()))
    (chart / "templates" / "_fake.tpl").write_text(FAKE % base64.b64encode(json.dumps(objects).encode()).decode())
    # "helm template" does not print the notes.
    notes = 'notes: {{ include (print .Template.BasePath "/NOTES.txt") . | toJson }}'
    (chart / "templates" / "notes.yaml").write_text(notes)
    mode = f"--is-upgrade={not is_new}"
    status, output = helm("template", "shop", str(chart), mode, "--namespace", "default", "--set", values)
    return status, " ".join(output.split())


@pytest.mark.long
@pytest.mark.parametrize(
    ("before", "state", "after", "refusal"),
    [
        (OLD, {}, "auth.password=new,auth.additionalPassword=old", "Rotate it in steps"),
        (BOTH, {}, "auth.password=new", "Rotate it in steps"),
        (BOTH, {}, "auth.password=new,auth.additionalPassword=old", None),
        (BOTH, {"updated": 2}, "auth.password=new,auth.additionalPassword=old", "rollout has not finished"),
        (OLD, {}, f"{OLD},{TLS}", "TLS cannot be enabled"),
        (f"{OLD},stopped=true", {"ready": 0}, f"{OLD},replicas=2", "while the release is stopped"),
        (OLD, {"ready": 1}, f"{OLD},replicas=2", "Too few of the servers"),
        (OLD, {}, f"{OLD},replicas=1", "Turn it off first"),
        (OLD, {}, f"{OLD},replicas=2", None),
        (FIVE, {"master": 4}, f"{FIVE},replicas=3", "switchover mymaster --to shop-server-0.shop-server.default."),
        (FIVE, {"master": None}, f"{FIVE},replicas=3", "Move the master first"),
        (FIVE, {"master": 4}, f"{FIVE},replicas=3,{TLS}", "TLS cannot be enabled"),
        (FIVE, {"master": 4}, f"{FIVE},replicas=3,sentinel.masterSet=other", "start over"),
        (FIVE, {"master": 2}, f"{FIVE},replicas=3", None),
        (FIVE, {"master": 4, "ready": 5}, f"{FIVE},replicas=4", None),
        (FIVE, {"master": 4, "ready": 3}, f"{FIVE},replicas=4", "with only 3 of 5 servers"),
        (FIVE, {"master": 4}, f"{OLD},replicas=3,setup=available", None),
        (f"{FIVE},replicas=7", {"master": 6, "ready": 7}, FIVE, None),
        (f"{OLD},replicas=5", {"master": 3}, f"{OLD},replicas=3", "Move the master first"),
        (f"{OLD},replicas=7", {"master": 6, "ready": 7}, f"{FIVE},durability.confirmations=2", "Move the master first"),
        (OLD, {"ready": 2}, f"{OLD},replicas=4,durability.confirmations=2", "Add the servers first"),
        (OLD, {}, f"{OLD},replicas=5,setup=durable", "WAIT 1 would no longer protect"),
        (OLD, {}, f"{OLD},replicas=5,setup=durable,durability.confirmations=2", None),
        (OLD, {}, f"{OLD},configuration=dir /tmp", "The directive dir"),
        (OLD, {}, f"{OLD},sentinel.masterSet=other", "start over"),
        (OLD, {}, f"{OLD},fullnameOverride=other", "with empty ones"),
        (OLD, {}, f"{OLD},persistence.enabled=false", "cannot be changed in place"),
        (DURABLE, {}, f"{DURABLE},relay.enabled=false", "Move its clients to port 26379 first"),
        (DURABLE, {}, f"{DURABLE},relay.enabled=false,relay.discovery=false", None),
        (DURABLE, {}, f"{ALWAYS},configuration=repl-diskless-sync no", "configuration overrides"),
        (DURABLE, {}, f"{ALWAYS},configuration=no-appendfsync-on-rewrite yes", "configuration overrides"),
    ],
)
def test_an_upgrade_is_safe_or_refused(
    before: str, state: dict[str, Any], after: str, refusal: str | None, tmp_path: Path
) -> None:
    status, output = upgrade(cluster(before, **state), after, tmp_path)
    assert (status == 0) if refusal is None else (status != 0 and refusal in output), output


@pytest.mark.long
@pytest.mark.parametrize(
    ("before", "after", "has_port", "note"),
    [
        (f"{DURABLE},relay.discovery=false", DURABLE, False, "--set relay.discovery=true"),
        (f"{DURABLE},relay.discovery=false", f"{DURABLE},relay.discovery=true", True, "move them to port 29379"),
        (f"{OLD},setup=available", DURABLE, False, "--set relay.discovery=true"),
        (OLD, OLD, False, "Sentinels shop-sentinel.default:26379"),
        (DURABLE, DURABLE, True, "Sentinels shop-sentinel.default:29379"),
        (DURABLE, f"{OLD},setup=available", True, "A failover can lose"),
        (DURABLE, f"{DURABLE},relay.discovery=false", False, "Sentinel clients bypass the relay"),
        (DURABLE, f"{DURABLE},tls.extraPort=6380,tls.existingSecret=a", True, "6380 of shop-master is an exception"),
    ],
)
def test_an_upgrade_changes_the_sentinels_ports_only_on_request_and_says_what_remains(
    before: str, after: str, has_port: bool, note: str, tmp_path: Path
) -> None:
    status, output = upgrade(cluster(before), after, tmp_path)
    assert status == 0 and note in output, output
    assert ("port: 29379" in output, "sentinel_port" in output) == (has_port, has_port)


@pytest.mark.long
@pytest.mark.parametrize(
    ("before", "after", "flushes"),
    [
        ("an empty cluster", DURABLE, True),
        ("an empty cluster", f"{DURABLE},durability.appendfsync=everysec", False),
        ("an empty cluster", f"{DURABLE},persistence.enabled=false", False),
        ("an empty cluster", f"{OLD},setup=available", False),
        ("no cluster", DURABLE, False),
        ("no cluster", ALWAYS, True),
        (DURABLE, DURABLE, False),
        (DURABLE, ALWAYS, True),
        (ALWAYS, DURABLE, True),
        (ALWAYS, f"{DURABLE},durability.appendfsync=everysec", False),
        (f"{DURABLE},configuration=appendfsync always", DURABLE, False),
    ],
)
def test_only_a_release_that_is_known_to_be_new_flushes_by_default(
    before: str, after: str, flushes: bool, tmp_path: Path
) -> None:
    new: dict[str, Any] = {"no cluster": {}, "an empty cluster": {"StatefulSet": {"": {"items": []}}}}
    status, output = upgrade(new[before] if before in new else cluster(before), after, tmp_path, is_new=before in new)
    assert status == 0, output
    assert ("appendfsync always no-appendfsync-on-rewrite no" in output) is flushes
    assert ("survive a power failure" in output) is flushes


@pytest.mark.parametrize(
    ("before", "is_fast"), [("an empty cluster", True), ("no cluster", False), ("installed", False), ("fast", True)]
)
def test_only_a_new_release_gets_a_fast_resync_and_keeps_it(before: str, is_fast: bool, tmp_path: Path) -> None:
    new: dict[str, Any] = {"no cluster": {}, "an empty cluster": {"StatefulSet": {"": {"items": []}}}}
    objects = new[before] if before in new else copy.deepcopy(cluster(DURABLE))
    if before == "fast":
        objects["ConfigMap"]["shop"]["data"]["valkey.conf"] += "\n# fast resynchronisation"
    status, output = upgrade(objects, DURABLE, tmp_path, is_new=before in new)
    assert status == 0, output
    assert ("# fast resynchronisation rdbcompression no replica-lazy-flush yes" in output) is is_fast


@pytest.mark.parametrize(("threads", "warns"), [(1, False), (4, True)])
def test_io_threads_get_a_warning(threads: int, warns: bool, tmp_path: Path) -> None:
    status, output = upgrade({}, f"{ALWAYS},configuration=io-threads {threads}", tmp_path, is_new=True)
    assert status == 0 and ("With io-threads" in output) is warns


def test_an_upgrade_keeps_the_generated_password(tmp_path: Path) -> None:
    objects = cluster("replicas=3")
    status, output = upgrade(objects, "replicas=3", tmp_path)
    assert status == 0 and objects["Secret"]["shop"]["data"]["password"] in output
