"""Views and refusals -> replies, with the fields, order and texts of protocol/sentinel-commands.md 1 and 2."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from msgspec import Struct

from trio_sentinel.model.effects import Answer, AnswerOpinion
from trio_sentinel.model.settings import GlobalSettings, Timing
from trio_sentinel.model.values import Millis
from trio_sentinel.model.views import LinkView, MasterView, PeerView, QuorumView, ReplicaView
from trio_sentinel.wire import glob, requests, resp

Fields = list[tuple[str, bytes | str | int]]


class PendingScript(Struct, frozen=True, kw_only=True):
    """One row of PENDING-SCRIPTS: a script that runs or waits."""

    argv: tuple[str, ...]
    running: bool
    pid: int
    """0 when it does not run."""
    age_ms: Millis
    """How long it has been running, or how long it still waits."""
    runs: int
    """1 during the first run."""


def _link_fields(link: LinkView) -> Fields:
    return [("link-pending-commands", link.pending_commands), ("link-refcount", link.refcount)]


def _ping_fields(link: LinkView) -> Fields:
    return [
        ("last-ping-sent", link.ping_pending_ms),
        ("last-ok-ping-reply", link.ok_ping_ago_ms),
        ("last-ping-reply", link.any_ping_ago_ms),
    ]


def _only(name: str, value: str | int | None) -> Fields:
    """A field that is left out when it has no value."""
    return [] if value is None else [(name, value)]


def _identity(name: str, host: str, port: int, run_id: str | None, flags: Iterable[str]) -> Fields:
    return [("name", name), ("ip", host), ("port", port), ("runid", run_id or ""), ("flags", ",".join(flags))]


def master_fields(view: MasterView) -> Fields:
    """The description of a master."""
    return [
        *_identity(view.name, view.host, view.port, view.run_id, view.flags),
        *_link_fields(view.link),
        *_only("failover-state", view.failover_state),
        *_ping_fields(view.link),
        *_only("s-down-time", view.s_down_ms),
        *_only("o-down-time", view.o_down_ms),
        ("down-after-milliseconds", view.down_after_ms),
        ("info-refresh", view.info_ago_ms),
        ("role-reported", view.role_reported),
        ("role-reported-time", view.role_reported_ms),
        ("config-epoch", view.config_epoch),
        ("num-slaves", view.replicas),
        ("num-other-sentinels", view.peers),
        ("quorum", view.quorum),
        ("failover-timeout", view.failover_timeout_ms),
        ("parallel-syncs", view.parallel_syncs),
        *_only("notification-script", view.notification_script),
        *_only("client-reconfig-script", view.client_reconfig_script),
        *_only("problems", "; ".join(problem.text for problem in view.problems) or None),
    ]


def replica_fields(view: ReplicaView) -> Fields:
    """The description of a replica."""
    return [
        *_identity(view.name, view.host, view.port, view.run_id, view.flags),
        *_link_fields(view.link),
        *_ping_fields(view.link),
        *_only("s-down-time", view.s_down_ms),
        ("down-after-milliseconds", view.down_after_ms),
        ("info-refresh", view.info_ago_ms),
        ("role-reported", view.role_reported),
        ("role-reported-time", view.role_reported_ms),
        ("master-link-down-time", view.master_link_down_ms),
        ("master-link-status", "ok" if view.master_link_up else "err"),
        ("master-host", "?" if view.master_host is None else view.master_host),
        ("master-port", view.master_port),
        ("slave-priority", view.priority),
        ("slave-repl-offset", view.repl_offset),
        ("replica-announced", int(view.announced)),
    ]


def peer_fields(view: PeerView) -> Fields:
    """The description of another sentinel; its name is its id."""
    return [
        *_identity(view.run_id, view.host, view.port, view.run_id, view.flags),
        *_link_fields(view.link),
        *_ping_fields(view.link),
        *_only("s-down-time", view.s_down_ms),
        ("down-after-milliseconds", view.down_after_ms),
        ("last-hello-message", view.hello_ago_ms),
        ("voted-leader", "?" if view.voted_leader is None else view.voted_leader),
        ("voted-leader-epoch", view.voted_leader_epoch),
    ]


def masters(views: Iterable[MasterView], proto: int) -> bytes:
    """MASTERS."""
    return resp.array([resp.fields(master_fields(view), proto) for view in views])


def replicas(views: Iterable[ReplicaView], proto: int) -> bytes:
    """REPLICAS, without those that have ``replica-announced no``."""
    return resp.array([resp.fields(replica_fields(view), proto) for view in views if view.announced])


def peers(views: Iterable[PeerView], proto: int) -> bytes:
    """SENTINELS."""
    return resp.array([resp.fields(peer_fields(view), proto) for view in views])


def quorum(view: QuorumView) -> bytes:
    """CKQUORUM (protocol/sentinel-commands.md 1.2). Unlike stock, it says why this sentinel could not do its part."""
    head = f"{view.usable} usable Sentinels. "
    missing = [problem.text for problem in view.problems]
    if not view.quorum_reached:
        missing.append("Not enough available Sentinels to reach the specified quorum for this master")
    if not view.majority_reached:
        missing.append("Not enough available Sentinels to reach the majority and authorize a failover")
    if missing:
        return resp.error("NOQUORUM " + head + ". ".join(missing))
    return resp.simple("OK " + head + "Quorum and failover authorization can be reached")


def answer(given: Answer | AnswerOpinion) -> bytes:
    """What the model answered to a request."""
    if isinstance(given, AnswerOpinion):
        leader = "*" if given.leader is None else given.leader
        return resp.array([resp.integer(int(given.down)), resp.bulk(leader), resp.integer(given.leader_epoch)])
    if given.error is not None:
        return resp.error(given.error)
    return resp.OK if given.number is None else resp.integer(given.number)


def timing(values: Timing, proto: int) -> bytes:
    """DEBUG without arguments."""
    pairs: Fields = [(requests.timing_word(name), getattr(values, name)) for name in values.__struct_fields__]
    return resp.fields(pairs, proto)


def _shown_global(name: bytes, settings: GlobalSettings) -> str:
    value = getattr(settings, requests.GLOBALS[name].field)
    if isinstance(value, bool):
        return "yes" if value else "no"
    if requests.GLOBALS[name].secret and value:
        return requests.MASK
    return "" if value is None else str(value)


def global_settings(patterns: Iterable[bytes], settings: GlobalSettings, loglevel: str, proto: int) -> bytes:
    """CONFIG GET: earlier patterns come first, no parameter twice. The password is masked, unlike in redis-sentinel."""
    shown: dict[bytes, str] = {}
    for pattern in patterns:
        compiled = glob.compiled(pattern, ignore_case=True)
        for name in requests.GLOBALS:
            if name not in shown and compiled.matches(name):
                shown[name] = loglevel if name == b"loglevel" else _shown_global(name, settings)
    return resp.mapping([(resp.bulk(name), resp.bulk(value)) for name, value in shown.items()], proto)


def info_cache(masters_with_infos: Iterable[tuple[str, Sequence[tuple[Millis | None, bytes]]]], proto: int) -> bytes:
    """INFO-CACHE: per master its name and per server the age and text of its last INFO, age None for none."""
    items: list[bytes] = []
    for name, infos in masters_with_infos:
        rows = [
            resp.array([resp.integer(age or 0), resp.null_bulk(proto) if age is None else resp.bulk(text)])
            for age, text in infos
        ]
        items += [resp.bulk(name), resp.array(rows)]
    return resp.array(items)


def pending_scripts(jobs: Iterable[PendingScript], proto: int) -> bytes:
    """PENDING-SCRIPTS."""
    return resp.array(
        [
            resp.mapping(
                [
                    (resp.bulk("argv"), resp.bulks(job.argv)),
                    (resp.bulk("flags"), resp.bulk("running" if job.running else "scheduled")),
                    (resp.bulk("pid"), resp.bulk(job.pid)),
                    (resp.bulk("run-time" if job.running else "run-delay"), resp.bulk(job.age_ms)),
                    (resp.bulk("retry-num"), resp.bulk(job.runs)),
                ],
                proto,
            )
            for job in jobs
        ]
    )
