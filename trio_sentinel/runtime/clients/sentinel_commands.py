"""The subcommands of SENTINEL (protocol/sentinel-commands.md 1): they read the state, or feed requests to the model."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from trio_sentinel.errors import CommandRefused
from trio_sentinel.model import views
from trio_sentinel.model.effects import Answer, AnswerOpinion
from trio_sentinel.model.inputs import FlushAsked, GlobalsSetAsked, MonitorAsked, RemoveAsked, ResetAsked
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, Millis, is_ip
from trio_sentinel.runtime.clients import operator_commands
from trio_sentinel.runtime.clients.listing import note_change, origin_of
from trio_sentinel.runtime.clients.outbox import Reply, Slot
from trio_sentinel.runtime.clients.registry import CommandHandler
from trio_sentinel.runtime.clients.session import Session
from trio_sentinel.wire import answers, glob, requests, resp
from trio_sentinel.wire.discovery import HIDDEN, NO_RELAY
from trio_sentinel.wire.fields import WITHHELD
from trio_sentinel.wire.operator.commands import FORGET
from trio_sentinel.wire.requests import MakeRequest, refuse
from trio_sentinel.wire.resp import Argv, decode


def _master(session: Session, argv: Argv) -> Master:
    """The master named by the third word. Raises the error for an unknown name."""
    master = session.context.model.state.masters.get(decode(argv[2]))
    if master is None:
        raise refuse(requests.NO_SUCH_MASTER)
    return master


# ---------------------------------------------------------------- reading


def _port(session: Session, master: Master) -> int:
    """Where this client writes. Its error makes clients ask another sentinel, which may have the missing setting."""
    if session.discovery is None:
        return master.current_address.port
    if (port := session.discovery.port_of(master)) == HIDDEN:
        raise CommandRefused(WITHHELD, NO_RELAY)
    return port


def _refuse_if_withheld(session: Session, master: Master) -> None:
    model = session.context.model
    if views.may_be_withheld(model.state, master):
        session.known_answers.forget()
        if views.is_withheld(model.state, model.observations, master):
            raise CommandRefused(
                WITHHELD, "This sentinel reaches no majority, and its master is fenced. Ask another one"
            )


def _description(session: Session, master: Master, now_ms: Millis) -> bytes:
    model, discovery = session.context.model, session.discovery
    view = views.view_of_master(model.state, model.observations, master, now_ms)
    if discovery is None or _port(session, master) == view.port:
        return resp.fields(answers.master_fields(view), session.proto)
    found = views.replicas(model.state, model.observations, master, now_ms)
    readable = (Address(one.host, one.port) for one in found if one.announced)
    return resp.fields(discovery.master_fields(view, readable), session.proto)


def masters(session: Session, argv: Argv) -> Reply:
    """MASTERS, PRIMARIES."""
    model = session.context.model
    if session.discovery is not None:
        shown = [one for one in model.state.masters.values() if session.discovery.port_of(one) != HIDDEN]
        return resp.array([_description(session, one, model.now_ms()) for one in shown])
    return answers.masters(views.masters(model.state, model.observations, model.now_ms()), session.proto)


def master(session: Session, argv: Argv) -> Reply:
    """MASTER, PRIMARY."""
    found = _master(session, argv)
    if session.discovery is not None:  # node-redis asks another sentinel after an error, but not after the flag s_down
        _refuse_if_withheld(session, found)
    return _description(session, found, session.context.model.now_ms())


def replicas(session: Session, argv: Argv) -> Reply:
    """REPLICAS, SLAVES."""
    if session.discovery is not None and not session.discovery.is_direct(_master(session, argv)):
        return resp.array([])  # some libraries stay connected to each replica, and write there after its promotion
    model = session.context.model
    found = views.replicas(model.state, model.observations, _master(session, argv), model.now_ms())
    return answers.replicas(found, session.proto)


def sentinels(session: Session, argv: Argv) -> Reply:
    """SENTINELS."""
    model = session.context.model
    found = views.peers(model.state, model.observations, _master(session, argv), model.now_ms())
    return answers.peers(found if session.discovery is None else session.discovery.peers(found), session.proto)


def myid(session: Session, argv: Argv) -> Reply:
    """MYID."""
    return resp.bulk(session.context.model.state.my_id)


def get_address(session: Session, argv: Argv) -> Reply:
    """GET-MASTER-ADDR-BY-NAME. Null for an unknown name, not an error."""
    model = session.context.model
    state = model.state
    master = state.masters.get(decode(argv[2]))
    if master is None:
        return resp.null_array(session.proto)
    _refuse_if_withheld(session, master)
    return resp.bulks([state.announced_host(master.current_address.host), _port(session, master)])


def ckquorum(session: Session, argv: Argv) -> Reply:
    """CKQUORUM."""
    model = session.context.model
    return answers.quorum(views.ckquorum(model.state, _master(session, argv), model.observations))


def info_cache(session: Session, argv: Argv) -> Reply:
    """INFO-CACHE. The master first, then its replicas. Unknown names are skipped."""
    model = session.context.model
    now_ms = model.now_ms()
    found: list[tuple[str, list[tuple[Millis | None, bytes]]]] = []
    for name in dict.fromkeys(decode(word) for word in argv[2:]):
        master = model.state.masters.get(name)
        if master is None:
            continue
        rows: list[tuple[Millis | None, bytes]] = []
        for address in (master.address, *master.replicas):
            observed = model.observations.servers.get((name, address))
            if observed is None or observed.info_at_ms is None:
                rows.append((None, b""))
            else:
                rows.append((max(0, now_ms - observed.info_at_ms), observed.info_text))
        found.append((name, rows))
    return answers.info_cache(found, session.proto)


def pending_scripts(session: Session, argv: Argv) -> Reply:
    """PENDING-SCRIPTS."""
    return answers.pending_scripts(session.context.scripts.pending(), session.proto)


# ---------------------------------------------------------------- requests to the model


def opinion(session: Session, argv: Argv) -> Reply:
    """IS-MASTER-DOWN-BY-ADDR."""
    return session.ask(requests.opinion(argv))


def _order(session: Session, make: MakeRequest) -> Reply:
    """Feed a request, with its origin."""
    return session.ask(lambda request: replace(make(request), origin=origin_of(session)))


def monitor(session: Session, argv: Argv) -> Reply:
    """MONITOR. Looks up a host name first, when ``resolve-hostnames`` allows names."""
    wanted = requests.monitor(argv)
    model = session.context.model

    def make(request: int) -> MonitorAsked:
        place = Address(wanted.host, wanted.port)
        return MonitorAsked(request, wanted.name, place, wanted.quorum, origin_of(session))

    def ask(is_known: bool, slot: Slot | None = None) -> Reply:
        requests.checked_host(is_known)
        requests.checked_port(wanted.port)
        return session.ask(make, slot=slot)

    if is_ip(wanted.host) or not model.state.settings.resolve_hostnames:
        return ask(is_ip(wanted.host))
    return session.resolve(wanted.host, lambda ip, slot: ask(ip is not None, slot))


def remove(session: Session, argv: Argv) -> Reply:
    """REMOVE."""
    name = _master(session, argv).name
    return session.ask(lambda request: RemoveAsked(request, name, origin_of(session)))


def reset(session: Session, argv: Argv) -> Reply:
    """RESET pattern. The reply is the number of masters that matched."""
    pattern = glob.compiled(argv[2])
    names = views.matching_masters(session.context.model.state, lambda name: pattern.matches(resp.encode(name)))
    return session.ask(lambda request: ResetAsked(request, names, origin_of(session)))


def forget(session: Session, argv: Argv) -> Reply:
    """FORGET name id [id ...]; or id|host:port EVERYWHERE, which holds for all sentinels."""
    _master(session, argv)
    if len(argv) > 4 and decode(argv[4]).upper() == FORGET.marker:
        return operator_commands.run(FORGET, session, argv)
    return _order(session, requests.forget(argv))


def failover(session: Session, argv: Argv) -> Reply:
    """FAILOVER name [COORDINATED]."""
    if len(argv) > 4:
        raise refuse("wrong number of arguments for 'sentinel|failover' command")
    _master(session, argv)
    return _order(session, requests.failover(argv))


def flushconfig(session: Session, argv: Argv) -> Reply:
    """FLUSHCONFIG."""
    return session.ask(FlushAsked)


def set_(session: Session, argv: Argv) -> Reply:
    """SET name option value ..."""
    _master(session, argv)
    context = session.context
    locked = context.model.state.settings.deny_scripts_reconfig
    return _order(session, requests.settings_change(argv, requests.ScriptRules(locked, context.is_executable)))


def config(session: Session, argv: Argv) -> Reply:
    """CONFIG GET, CONFIG SET."""
    context = session.context
    settings = context.model.state.settings
    if requests.config_verb(argv) == b"get":
        return answers.global_settings(argv[3:], settings, context.loglevel(), session.proto)
    change = requests.globals_change(argv, settings)
    if change.loglevel is not None and change.loglevel != (before := context.loglevel()):
        note_change(session, f"SENTINEL CONFIG SET loglevel {change.loglevel} (was {before})")
        context.set_loglevel(change.loglevel)
    return session.ask(lambda request: GlobalsSetAsked(request, change.settings, origin_of(session)))


def debug(session: Session, argv: Argv) -> Reply:
    """DEBUG. Shows all timing settings, or changes some of them in order."""
    if len(argv) == 2:
        return answers.timing(session.context.model.state.timing, session.proto)
    makes, refusal = requests.timing_changes(argv)
    state = session.context.model.state
    before = state.timing
    reply = _ask_all(session, makes, None if refusal is None else resp.error(refusal))
    for name in before.__struct_fields__:
        old, new = getattr(before, name), getattr(state.timing, name)
        if old != new:
            note_change(session, f"SENTINEL DEBUG {requests.timing_word(name)} {new} (was {old})")
    return reply


def simulate_failure(session: Session, argv: Argv) -> Reply:
    """SIMULATE-FAILURE."""
    points = requests.crash_points(argv)
    last: bytes | None = None
    if not (session.context.may_crash or points.help):
        raise requests.refuse("This sentinel is embedded in an application, and must not terminate it")
    if points.help:
        last = resp.bulks(["crash-after-election", "crash-after-promotion"])
    elif points.refusal is not None:
        last = resp.error(points.refusal)
    else:
        note_change(session, f"SENTINEL SIMULATE-FAILURE {' '.join(map(decode, argv[2:]))}")
    return _ask_all(session, [points.make], last)


def _ask_all(session: Session, makes: list[MakeRequest], last: bytes | None) -> Reply:
    """Feed all requests in order. The reply is the first error, else `last`, else the reply to the last request."""
    if not makes:
        assert last is not None
        return session.counted(last)
    slot = Slot()
    given: list[bytes] = []

    def note(answer: Answer | AnswerOpinion) -> None:
        given.append(answers.answer(answer))
        if len(given) == len(makes):
            errors = [reply for reply in given if reply.startswith(b"-")]
            session.fill(slot, errors[0] if errors else given[-1] if last is None else last)

    for make in makes:
        session.context.model.ask(make, note)
    return slot


HANDLERS: Final[dict[str, CommandHandler]] = {
    "sentinel|ckquorum": ckquorum,
    "sentinel|config": config,
    "sentinel|debug": debug,
    "sentinel|failover": failover,
    "sentinel|flushconfig": flushconfig,
    "sentinel|forget": forget,
    "sentinel|get-master-addr-by-name": get_address,
    "sentinel|get-primary-addr-by-name": get_address,
    "sentinel|info-cache": info_cache,
    "sentinel|is-master-down-by-addr": opinion,
    "sentinel|is-primary-down-by-addr": opinion,
    "sentinel|master": master,
    "sentinel|masters": masters,
    "sentinel|monitor": monitor,
    "sentinel|myid": myid,
    "sentinel|pending-scripts": pending_scripts,
    "sentinel|primaries": masters,
    "sentinel|primary": master,
    "sentinel|remove": remove,
    "sentinel|replicas": replicas,
    "sentinel|reset": reset,
    "sentinel|sentinels": sentinels,
    "sentinel|set": set_,
    "sentinel|simulate-failure": simulate_failure,
    "sentinel|slaves": replicas,
}
"""By full name."""
