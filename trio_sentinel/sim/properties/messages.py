"""What a sentinel sends is on the disk before, is still there after a restart, and is not contradicted later:
properties 1, 3 to 6, 15, 20 to 23 and 25, checked at hellos, questions and answers."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model.inputs import ConfigSaved, ConfigSaveFailed
from trio_sentinel.model.snapshot import MasterSnapshot, Snapshot
from trio_sentinel.model.values import Address, Epoch, RunId
from trio_sentinel.sim.properties import operator_requests, single_events
from trio_sentinel.sim.properties.broken import REMOVED, SHARED_ID, abstain, require, require_unless, required
from trio_sentinel.sim.properties.records import History, IdentityHistory, ReplayedSentinel, Rules, kept_line

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.sentinel import SimSentinel


def restarted(history: History, sentinel: SimSentinel, my_id: RunId) -> None:
    """A process starts. Its file must have everything that its identity has sent or promised."""
    identity, disk = history.identities[my_id], sentinel.disk
    kept = newest_epoch(disk) >= identity.current_epoch
    require(kept, 1, f"{sentinel.name} restarted with a lower epoch than {identity.current_epoch}, which it had sent")
    operator_requests.restarted(sentinel.name, identity.acknowledged, disk)
    _require_configurations(sentinel, identity)
    for (name, epoch), ballots in history.ballots.items():
        if my_id in ballots:
            _require_vote(sentinel, identity, name, epoch, history.kept_as.get((name, epoch, my_id), []))


def _require_vote(
    sentinel: SimSentinel, identity: IdentityHistory, name: str, epoch: Epoch, kept_as: list[str]
) -> None:
    """Property 4. A vote may be missing when its master was removed."""
    lines = [kept_line(sentinel, place) for place in {name, *kept_as}]
    kept = any(line is not None and line.leader_epoch >= epoch for line in lines)
    require_unless(
        REMOVED if None in lines and identity.removed else None,
        kept,
        4,
        f"{sentinel.name} restarted without its vote in epoch {epoch} of {name}",
    )


def _require_configurations(sentinel: SimSentinel, identity: IdentityHistory) -> None:
    """Properties 15, 20 and 21: after a restart a sentinel has no older configuration than it has sent."""
    for name, (epoch, address) in identity.sent_configurations.items():
        if name in identity.removed:
            abstain(15, REMOVED)
            continue
        line = required(kept_line(sentinel, name), 15, f"{sentinel.name} restarted without {name}")
        followed = epoch == 0  # the server of the file may be a replica: then its master is told
        kept = line.config_epoch > epoch or (line.config_epoch == epoch and (line.address == address or followed))
        found = f"{line.address} in epoch {line.config_epoch}"
        require(kept, 15, f"{sentinel.name} sent {address} in epoch {epoch} for {name}, and restarted with {found}")


def _removed(history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, event: e.MasterRemoved) -> None:
    history.identities[replayed.my_id].removed.add(event.subject.master)


def _require_removed(history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, number: int) -> None:
    """A message is about a master that the sentinel's file lacks."""
    why = REMOVED if history.identities[replayed.my_id].removed else history.shared_id(replayed.my_id)
    require_unless(why, False, number, f"{sentinel.name} sends a message about a master that it has not saved")


def _hello(history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, effect: fx.SayHello) -> None:
    """Properties 1, 15, 20, 21 and 22: the content of a hello is on the disk, and an epoch has one address."""
    hello = effect.hello
    if replayed.hellos.get(hello.master) is hello:
        return
    replayed.hellos[hello.master] = hello
    single_events.told_in_hello(sentinel.name, replayed.state, hello, late=_may_be_late(sentinel))
    raw = hello.current_epoch, hello.config_epoch, hello.master_host, hello.master_port
    identity = history.identities[replayed.my_id]
    if identity.told_raw.get(hello.master) == raw:
        return
    if replayed.my_id in history.duplicate_ids:
        for number in (1, 5, 15, 20, 21, 22):
            abstain(number, SHARED_ID)
        return
    for epoch in (hello.current_epoch, hello.config_epoch):
        single_events.epoch_in_range(sentinel.name, epoch)
    text = f"sends configuration epoch {hello.config_epoch} above the current one, {hello.current_epoch}"
    require(hello.config_epoch <= hello.current_epoch, 5, f"{sentinel.name} {text}")
    identity.told_raw[hello.master] = raw
    risen = hello.current_epoch >= identity.current_epoch
    require(risen, 1, f"{sentinel.name}: its epoch decreases from {identity.current_epoch} to {hello.current_epoch}")
    kept = newest_epoch(sentinel.kept) >= hello.current_epoch
    require(kept, 1, f"{sentinel.name} sends epoch {hello.current_epoch} before saving it")
    identity.current_epoch = max(identity.current_epoch, hello.current_epoch)
    address = hello.named
    known = kept_line(sentinel, hello.master)
    if known is not None:
        later = known.config_epoch > hello.config_epoch
        followed = hello.config_epoch == 0  # a replica since, and no failover has been
        same = known.config_epoch == hello.config_epoch and (known.address == address or followed)
        require(later or same, 15, f"{sentinel.name} sends {address} in epoch {hello.config_epoch} before saving it")
    else:
        _require_removed(history, sentinel, replayed, 15)
    _published(history, sentinel, identity, hello.master, hello.config_epoch, address)


def _published(
    history: History, sentinel: SimSentinel, identity: IdentityHistory, name: str, epoch: Epoch, address: Address
) -> None:
    before_epoch, before = identity.sent_configurations.get(name, (0, address))
    exemption = REMOVED if name in identity.removed else None
    require_unless(
        exemption, epoch >= before_epoch, 20, f"{sentinel.name}: the configuration epoch of {name} decreases to {epoch}"
    )
    moved = epoch == before_epoch and before != address and epoch > 0  # 0: a sentinel may have followed a replica
    require_unless(
        exemption, not moved, 21, f"{sentinel.name} sends two addresses of {name} in epoch {epoch}: {before}, {address}"
    )
    identity.sent_configurations[name] = epoch, address
    history.note_address(sentinel, name, epoch, address)


def _ask(history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, effect: fx.AskPeer) -> None:
    """Properties 1 and 4: a sentinel requests votes only after its own vote is on the disk. (A question without a
    candidate has an epoch, too, but peers ignore it.)"""
    master = replayed.state.masters.get(effect.master)
    configured = master is not None and effect.address == master.address
    if not configured and _may_be_late(sentinel):
        configured = effect.address in replayed.addresses.get(effect.master, ())
    require(configured, 23, f"{sentinel.name} asks about {effect.address}, which is not the configured address")
    if effect.candidate is None:
        return
    single_events.epoch_in_range(sentinel.name, effect.epoch)
    kept = newest_epoch(sentinel.kept) >= effect.epoch
    require(kept, 1, f"{sentinel.name} asks under epoch {effect.epoch} before saving it")
    known = kept_line(sentinel, effect.master)
    if known is not None:
        require(known.leader_epoch >= effect.epoch, 4, f"{sentinel.name} asks for votes before its own is saved")
    else:
        _require_removed(history, sentinel, replayed, 4)
    if replayed.my_id not in history.duplicate_ids:
        identity = history.identities[replayed.my_id]
        identity.current_epoch = max(identity.current_epoch, effect.epoch)


def _answer_opinion(
    history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, effect: fx.AnswerOpinion
) -> None:
    if effect.leader is not None:
        single_events.epoch_in_range(sentinel.name, effect.leader_epoch)
        require(effect.leader_epoch > 0, 6, f"{sentinel.name} answers a vote of epoch 0")


def opinion_sent(
    history: History,
    sentinel: SimSentinel,
    replayed: ReplayedSentinel,
    asked: fx.AskPeer,
    answer: fx.AnswerOpinion,
    *,
    in_tilt: bool,
) -> None:
    """Properties 3, 4 and 25: an answer to a question of a peer that came `in_tilt`."""
    require(not (in_tilt and answer.down), 25, f"{sentinel.name} reports a master down in TILT")
    if answer.leader is None:
        refused = asked.candidate is not None and sentinel.engine.state.disk_failing
        history.cluster.coverage["a vote is refused because it cannot be saved"] += refused
        return
    known = _lines_of(sentinel, asked, history.cast_as.get((replayed.my_id, answer.leader_epoch, answer.leader), set()))
    if known:
        kept = any(line.leader_epoch >= answer.leader_epoch for line in known)
        require(kept, 4, f"{sentinel.name} sends a vote in epoch {answer.leader_epoch} before saving it")
        under = [line.name for line in known if line.leader_epoch >= answer.leader_epoch]
        history.kept_as[asked.master, answer.leader_epoch, replayed.my_id] = under
    else:
        _require_removed(history, sentinel, replayed, 4)
    history.note_vote(sentinel, asked.master, answer.leader_epoch, replayed.my_id, answer.leader)
    if asked.candidate is not None and answer.leader not in (asked.candidate, replayed.my_id):
        history.cluster.coverage["two candidates in one epoch"] += asked.epoch == answer.leader_epoch


def _answer(history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, effect: fx.Answer) -> None:
    if replayed.requests.open and replayed.my_id not in history.duplicate_ids:
        replayed.requests.answered(
            sentinel.name, history.identities[replayed.my_id].acknowledged, sentinel.kept, effect
        )
    elif replayed.requests.open:
        abstain("durable", SHARED_ID)


def _may_be_late(sentinel: SimSentinel) -> bool:
    """Whether a message may have waited for the disk. In the full simulation that is not known."""
    return sentinel.current_input is None or isinstance(sentinel.current_input, ConfigSaved | ConfigSaveFailed)


def _lines_of(sentinel: SimSentinel, asked: fx.AskPeer, voted_as: set[str]) -> list[MasterSnapshot]:
    """The masters in the file that a question may mean. A question has an address and no name. So the vote may be kept
    under another name than the candidate's, when a name resolves wrongly or a master has two names: a name in
    `voted_as`, or a master that has the address now or has it as a replica."""
    state = sentinel.engine.state
    names = {
        name
        for name, master in state.masters.items()
        if any(state.same_address(one, asked.address) for one in (master.address, *master.replicas))
    }
    lines = (kept_line(sentinel, name) for name in {asked.master, *names, *voted_as})
    return [line for line in lines if line is not None]


def newest_epoch(file: Snapshot) -> Epoch:
    """The highest epoch in a file."""
    return max([file.current_epoch, *(max(line.config_epoch, line.leader_epoch) for line in file.masters)])


RULES: Final[Rules] = {
    e.MasterRemoved: _removed,
    fx.SayHello: _hello,
    fx.AskPeer: _ask,
    fx.AnswerOpinion: _answer_opinion,
    fx.Answer: _answer,
}
