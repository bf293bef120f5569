"""trio-sentinel: high availability for Redis and Valkey, as a daemon and as a Trio library.

    config = SentinelConfig(masters=[Monitor("orders", "10.0.0.5", 6379, quorum=2)], state="/var/lib/orders/sentinel")
    async with open_sentinel(config) as sentinel:
        address = await sentinel.wait_master("orders")

Names are imported lazily, so that ``trio-sentinel --version`` does not load Trio.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from trio_sentinel.errors import CommandRefused as CommandRefused
    from trio_sentinel.errors import ConfigError as ConfigError
    from trio_sentinel.errors import FailoverFailed as FailoverFailed
    from trio_sentinel.errors import SentinelError as SentinelError
    from trio_sentinel.errors import StartupError as StartupError
    from trio_sentinel.follow.confirmation import OutcomeUnknown as OutcomeUnknown
    from trio_sentinel.follow.confirmation import WriteRefused as WriteRefused
    from trio_sentinel.follow.known import MasterAddress as MasterAddress
    from trio_sentinel.follow.master import FollowedMaster as FollowedMaster
    from trio_sentinel.follow.settings import FollowerClosed as FollowerClosed
    from trio_sentinel.follow.settings import NoMaster as NoMaster
    from trio_sentinel.follow.settings import NoReplica as NoReplica
    from trio_sentinel.follow.start import follow_master as follow_master
    from trio_sentinel.follow.threads import BlockingMaster as BlockingMaster
    from trio_sentinel.library.config import ANY_PORT as ANY_PORT
    from trio_sentinel.library.config import BufferLimit as BufferLimit
    from trio_sentinel.library.config import Monitor as Monitor
    from trio_sentinel.library.config import SentinelConfig as SentinelConfig
    from trio_sentinel.library.config import Tls as Tls
    from trio_sentinel.library.opening import open_sentinel as open_sentinel
    from trio_sentinel.library.sentinel import GlobalChanges as GlobalChanges
    from trio_sentinel.library.sentinel import MasterChanges as MasterChanges
    from trio_sentinel.library.sentinel import Sentinel as Sentinel
    from trio_sentinel.model import events as events
    from trio_sentinel.model.diagnosis.causes import Diagnosis as Diagnosis
    from trio_sentinel.model.reasons.reason import Reason as Reason
    from trio_sentinel.model.servers.comparison.rules import Difference as Difference
    from trio_sentinel.model.settings import Balancers as Balancers
    from trio_sentinel.model.settings import Detect as Detect
    from trio_sentinel.model.settings import Expected as Expected
    from trio_sentinel.model.settings import Relay as Relay
    from trio_sentinel.model.settings import Salvage as Salvage
    from trio_sentinel.model.settings import Zones as Zones
    from trio_sentinel.model.values import Address as Address
    from trio_sentinel.model.values import Origin as Origin
    from trio_sentinel.model.views import MasterView as MasterView
    from trio_sentinel.model.views import PeerView as PeerView
    from trio_sentinel.model.views import QuorumView as QuorumView
    from trio_sentinel.model.views import ReplicaView as ReplicaView
    from trio_sentinel.reports.certificates import CertificateReport as CertificateReport
    from trio_sentinel.reports.history import DataLoss as DataLoss
    from trio_sentinel.reports.history import FailoverRecord as FailoverRecord
    from trio_sentinel.reports.history import HistoryReport as HistoryReport
    from trio_sentinel.reports.history import JournalEntry as JournalEntry
    from trio_sentinel.reports.history import PhaseTime as PhaseTime
    from trio_sentinel.reports.standing import Hearer as Hearer
    from trio_sentinel.reports.standing import OrderReport as OrderReport
    from trio_sentinel.reports.status import FailoverReport as FailoverReport
    from trio_sentinel.reports.status import MasterReport as MasterReport
    from trio_sentinel.reports.status import OwnReport as OwnReport
    from trio_sentinel.reports.status import ReplicaReport as ReplicaReport
    from trio_sentinel.reports.status import SentinelReport as SentinelReport
    from trio_sentinel.reports.status import StatusReport as StatusReport
    from trio_sentinel.reports.status import StrangerReport as StrangerReport
    from trio_sentinel.reports.switchover import SwitchoverReport as SwitchoverReport
    from trio_sentinel.runtime.publisher import EventReaderTooSlow as EventReaderTooSlow
    from trio_sentinel.wire.conf.extras import Http as Http
    from trio_sentinel.wire.conf.extras import Journal as Journal
    from trio_sentinel.wire.conf.extras import Kubernetes as Kubernetes
    from trio_sentinel.wire.conf.extras import Notify as Notify
    from trio_sentinel.wire.conf.extras import Peers as Peers
    from trio_sentinel.wire.conf.peers import peer_proofs as peer_proofs
    from trio_sentinel.wire.notifications import notifications_of as notifications_of

if not TYPE_CHECKING:  # a type checker must not take a misspelt name for one that is found here
    _HOMES = {
        "trio_sentinel.errors": "CommandRefused ConfigError FailoverFailed SentinelError StartupError",
        "trio_sentinel.follow.confirmation": "OutcomeUnknown WriteRefused",
        "trio_sentinel.follow.known": "MasterAddress",
        "trio_sentinel.follow.master": "FollowedMaster",
        "trio_sentinel.follow.settings": "FollowerClosed NoMaster NoReplica",
        "trio_sentinel.follow.start": "follow_master",
        "trio_sentinel.follow.threads": "BlockingMaster",
        "trio_sentinel.library.config": "ANY_PORT BufferLimit Monitor SentinelConfig Tls",
        "trio_sentinel.library.opening": "open_sentinel",
        "trio_sentinel.library.sentinel": "GlobalChanges MasterChanges Sentinel",
        "trio_sentinel.model.settings": "Balancers Detect Expected Relay Salvage Zones",
        "trio_sentinel.model.values": "Address Origin",
        "trio_sentinel.model.views": "MasterView PeerView QuorumView ReplicaView",
        "trio_sentinel.model.servers.comparison.rules": "Difference",
        "trio_sentinel.model.diagnosis.causes": "Diagnosis",
        "trio_sentinel.model.reasons.reason": "Reason",
        "trio_sentinel.reports.certificates": "CertificateReport",
        "trio_sentinel.reports.history": "DataLoss FailoverRecord HistoryReport JournalEntry PhaseTime",
        "trio_sentinel.reports.standing": "Hearer OrderReport",
        "trio_sentinel.reports.status": (
            "FailoverReport MasterReport OwnReport ReplicaReport SentinelReport StatusReport StrangerReport"
        ),
        "trio_sentinel.reports.switchover": "SwitchoverReport",
        "trio_sentinel.runtime.publisher": "EventReaderTooSlow",
        "trio_sentinel.wire.conf.extras": "Http Journal Kubernetes Notify Peers",
        "trio_sentinel.wire.conf.peers": "peer_proofs",
        "trio_sentinel.wire.notifications": "notifications_of",
    }
    __all__ = [name for names in ("events", *_HOMES.values()) for name in names.split()]

    def __getattr__(name):
        import importlib

        if name == "events":
            return importlib.import_module("trio_sentinel.model.events")
        for home, names in _HOMES.items():
            if name in names.split():
                try:
                    return getattr(importlib.import_module(home), name)
                except ModuleNotFoundError as error:
                    if not (error.name or "").startswith("trio_sentinel"):
                        raise
                    text = f"{name} is in the package trio-sentinel, and only trio-sentinel-client is installed here"
                    raise ModuleNotFoundError(text, name=error.name) from None
        if name in ("Level", "WatcherTooSlow", "bulletins_of"):
            from trio_sentinel import deprecated

            home, new = deprecated.name(name)
            return getattr(importlib.import_module(home), new)
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")

    def __dir__():
        return sorted(__all__)
