"""Words of a client -> a request to the model, or the error of redis-sentinel (protocol/sentinel-commands.md 1).

A function with `argv` takes the whole request, with the command itself, after its number of words was checked. Errors
are raised as `CommandRefused`, and checked in the order of redis-sentinel. Nothing here reads the state: settings are
arguments.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final, TypeAlias

from msgspec import Struct
from msgspec.structs import replace

from trio_sentinel.errors import CommandRefused
from trio_sentinel.model.inputs import (
    CrashPointsSetAsked,
    FailoverAsked,
    ForgetAsked,
    OpinionAsked,
    Request,
    SetAsked,
    Setting,
    SettingValue,
    TimingSetAsked,
)
from trio_sentinel.model.settings import GlobalSettings, Timing
from trio_sentinel.model.values import Level, RunId
from trio_sentinel.wire import readings
from trio_sentinel.wire.global_options import GLOBAL_OPTIONS, GlobalOption, GlobalValue
from trio_sentinel.wire.master_options import ALIASES, MAX_NUMBER, OPTIONS, Option
from trio_sentinel.wire.resp import Argv, decode, encode, strict_int

MakeRequest: TypeAlias = Callable[[int], Request]
"""Makes the request when its number is known."""

LOGLEVELS: Final[dict[str, Level | None]] = {
    "debug": Level.DEBUG,
    "verbose": Level.VERBOSE,
    "notice": Level.NOTICE,
    "warning": Level.WARNING,
    "nothing": None,
}
"""The words of ``loglevel``, each with the lowest level that is written."""

CONTROL: Final = re.compile(r"[\x00-\x1f\x7f]")

MASK: Final = "******"
"""Shown instead of a password."""

NOT_INTEGER: Final = "value is not an integer or out of range"
NO_SUCH_MASTER: Final = "No such master with that name"
NOT_LOGGED_IN: Final = "NOAUTH Authentication required."


def refuse(text: str) -> CommandRefused:
    """An error with the usual code."""
    return CommandRefused("ERR", text)


def refuse_control(words: Iterable[str], first: int, command: str) -> None:
    """Refuse control characters in `words`, of which the first is the word number `first` of the request."""
    for index, word in enumerate(words, first):
        if CONTROL.search(word):
            place = f"Invalid argument at index {index} for SENTINEL {command}"
            raise refuse(f"{place}: control characters are not allowed")


def decoded(argv: Argv, first: int, command: str) -> tuple[str, ...]:
    """The words of a request from number `first` on, without control characters."""
    words = tuple([decode(word) for word in argv[first:]])
    refuse_control(words, first, command)
    return words


# ---------------------------------------------------------------- peers


def opinion(argv: Argv, sender: RunId | None = None) -> MakeRequest:
    """IS-MASTER-DOWN-BY-ADDR ip port epoch runid, from `sender` if that is proven. Epochs outside 0..2^63-1 are refused
    (protocol/sentinel-commands.md 1.3)."""
    port, epoch = strict_int(argv[3]), strict_int(argv[4])
    if port is None or epoch is None or epoch < 0:
        raise refuse(NOT_INTEGER)
    host = decode(argv[2])
    # `*` and what cannot be an id name no candidate: a vote is written to the file and to the text of an event.
    candidate = readings.run_id(argv[5])
    return lambda request: OpinionAsked(request, host, port, epoch, candidate, sender)


def forget(argv: Argv) -> MakeRequest:
    """FORGET name id [id ...]; the name is known to exist."""
    run_ids = tuple([readings.run_id(word) for word in argv[3:]])
    if None in run_ids:
        raise refuse("Invalid sentinel id")
    return lambda request: ForgetAsked(request, decode(argv[2]), tuple(filter(None, run_ids)))


# ---------------------------------------------------------------- masters


class MonitorRequest(Struct, frozen=True):
    """A well-formed MONITOR; whether its host exists is not known yet. ``port`` may still be out of range."""

    name: str
    host: str
    port: int
    quorum: int


def monitor(argv: Argv) -> MonitorRequest:
    """MONITOR name ip port quorum, up to the check of the host; `checked_port` follows it."""
    name, host, _, _ = decoded(argv, 2, "MONITOR")
    quorum, port = strict_int(argv[5]), strict_int(argv[4])
    if quorum is None:
        raise refuse("Invalid quorum")
    if port is None:
        raise refuse("Invalid port")
    return MonitorRequest(name, host, port, checked_quorum(quorum))


def checked_quorum(quorum: int) -> int:
    """The quorum of MONITOR, if it can be one."""
    if quorum <= 0:
        raise refuse("Quorum must be 1 or greater.")
    if quorum > MAX_NUMBER:
        raise refuse("Invalid quorum")
    return quorum


def checked_host(found: bool) -> None:
    """Checked second by MONITOR: `found` is whether the host is an IP or could be resolved."""
    if not found:
        raise refuse("Invalid IP address or hostname specified")


def checked_port(port: int) -> int:
    """Checked last by MONITOR, after the host."""
    if not 0 <= port <= 65535:
        raise refuse("Invalid port number.")
    return port


def failover(argv: Argv) -> MakeRequest:
    """FAILOVER name [COORDINATED]; the name is known to exist."""
    if len(argv) == 4 and argv[3].lower() != b"coordinated":
        raise refuse("Unknown failover option specified")
    name, coordinated = decode(argv[2]), len(argv) == 4
    return lambda request: FailoverAsked(request, name, coordinated)


_OPTIONS: Final = {
    "quorum": Option("quorum", "QUORUM", (1, MAX_NUMBER)),
    **{alias: OPTIONS[word] for alias, word in ALIASES.items()},
    **OPTIONS,
    "rename-command": Option("rename_command", "COMMAND NEW-NAME"),
}
"""The options of SET. Of two words for one field, the later one is shown."""
_OPTION_OF_FIELD: Final = {option.field: word for word, option in _OPTIONS.items()}
SCRIPTS_LOCKED: Final = (
    "Reconfiguration of scripts path is denied for security reasons. Check the deny-scripts-reconfig "
    "configuration directive in your Sentinel configuration"
)


class ScriptRules(Struct, frozen=True):
    """What SET needs to know before it takes the path of a script."""

    locked: bool
    """``deny-scripts-reconfig``."""
    is_executable: Callable[[str], bool]


def settings_change(argv: Argv, scripts: ScriptRules) -> MakeRequest:
    """SET name option value ...: the options before the first bad one, and the error of that one
    (protocol/sentinel-commands.md 1.10)."""
    words = decoded(argv, 3, "SET")
    name = decode(argv[2])
    options: list[Setting] = []
    refusal: str | None = None
    at = 0
    try:
        while at < len(words):
            size = 3 if words[at].lower() == "rename-command" else 2
            options.append(_checked_setting(_read_setting(words[at : at + size], size), scripts))
            at += size
    except CommandRefused as refused:
        refusal = str(refused)
    return lambda request: SetAsked(request, name, tuple(options), refusal)


def settings_of(fields: Mapping[str, SettingValue], scripts: ScriptRules) -> tuple[Setting, ...]:
    """The options of SET for typed values, checked like those that a client sends; `fields` as in `Setting`."""
    for field, value in fields.items():
        if field in _OPTION_OF_FIELD:  # `setting_of` refuses the others
            _check_type(field, value)
    settings = tuple([setting_of(field, value) for field, value in fields.items()])
    refuse_control([word for setting in settings for word in setting.words], 3, "SET")
    return tuple([_checked_setting(setting, scripts) for setting in settings])


def _check_type(field: str, value: object) -> None:
    """A value of another type would be refused only when the configuration is saved, and end the sentinel."""
    if field == "rename_command":
        if not (isinstance(value, tuple) and len(value) == 2):
            raise TypeError(f"{field} must be a command and its new name, not {type(value).__name__}")
        for name in value:
            check_text(field, name)
    elif _OPTIONS[_OPTION_OF_FIELD[field]].limits is not None:
        check_number(field, value)
    elif value is not None:
        check_text(field, value)


def check_number(name: str, value: object) -> None:
    """Raises TypeError if `value`, which a program passes as `name`, is no integer."""
    if type(value) is not int:
        raise TypeError(f"{name} must be int, not {type(value).__name__}")


def check_text(name: str, value: object) -> None:
    """Raises TypeError if `value`, which a program passes as `name`, is no text, and ValueError if it cannot be written
    to a file. The errors do not show it: it may be a password."""
    if not isinstance(value, str):
        raise TypeError(f"{name} must be str, not {type(value).__name__}")
    try:
        encode(value)
    except UnicodeEncodeError:
        raise ValueError(f"{name} has characters that cannot be encoded as UTF-8") from None


def setting_of(field: str, value: SettingValue) -> Setting:
    """A setting with the words that SET takes for it; `field` as in `Setting`."""
    if field not in _OPTION_OF_FIELD:
        raise TypeError(f"unknown setting '{field}'; known: {', '.join(_OPTION_OF_FIELD)}")
    texts = value if isinstance(value, tuple) else ("" if value is None else str(value),)
    return Setting(field, None if value == "" else value, (_OPTION_OF_FIELD[field], *texts))


def _read_setting(words: tuple[str, ...], size: int) -> Setting:
    """One option of SET as it was typed; it should have `size` words."""
    option = _OPTIONS.get(words[0].lower())
    if option is None or len(words) < size:
        raise refuse(f"Unknown option or number of arguments for SENTINEL SET '{words[0]}'")
    if size == 3:
        return Setting(option.field, (words[1], words[2]), words)
    if option.limits is None:
        return Setting(option.field, words[1] or None, words)
    number = strict_int(encode(words[1]))
    return Setting(option.field, words[1] if number is None else number, words)


def _checked_setting(setting: Setting, scripts: ScriptRules) -> Setting:
    """`setting`, unless its value is refused."""
    words, value, option = setting.words, setting.value, _OPTIONS[setting.words[0].lower()]
    if isinstance(value, tuple) and not all(value):
        raise refuse(f"Invalid argument '' for SENTINEL SET '{words[0]}'")
    if option.limits is not None:
        lowest, highest = option.limits
        if not isinstance(value, int) or not lowest <= value <= highest:
            raise refuse(f"Invalid argument '{words[1]}' for SENTINEL SET '{words[0]}'")
    if option.no_script:
        if scripts.locked:
            raise refuse(SCRIPTS_LOCKED)
        if isinstance(value, str) and not scripts.is_executable(value):
            raise refuse(option.no_script)
    return setting


# ---------------------------------------------------------------- the whole process


class GlobalsChange(Struct, frozen=True):
    """The result of CONFIG SET: the new settings, and the log level if it was set."""

    settings: GlobalSettings
    loglevel: str | None


GLOBALS: Final = {
    **{word.encode(): option for word, option in GLOBAL_OPTIONS.items() if not option.file_only},
    b"loglevel": GlobalOption("loglevel"),
}
"""The parameters of SENTINEL CONFIG. ``loglevel`` is a general directive, and no field of `GlobalSettings`."""
_CONFIG_FORMS: Final = (
    "Only SENTINEL CONFIG GET <param> [<param> <param> ...] / SET <param> <value> [<param> <value> ...] are supported."
)


def config_verb(argv: Argv) -> bytes:
    """``get`` or ``set``; refuses every other form of CONFIG."""
    verb = argv[2].lower()
    if verb == b"get" or (verb == b"set" and len(argv) >= 5):
        return verb
    raise refuse(_CONFIG_FORMS)


def globals_change(argv: Argv, settings: GlobalSettings) -> GlobalsChange:
    """CONFIG SET param value ...: all pairs are good, or nothing changes (protocol/sentinel-commands.md 1.11)."""
    words = decoded(argv, 3, "CONFIG SET")
    values: dict[str, GlobalValue] = {}
    for at in range(0, len(words), 2):
        option, typed = GLOBALS.get(argv[3 + at].lower()), words[at]
        if option is None:
            raise refuse(f"Invalid argument '{typed}' to SENTINEL CONFIG SET")
        if option.field in values:
            raise refuse(f"Duplicate argument '{typed}' to SENTINEL CONFIG SET")
        if at + 1 == len(words):
            raise refuse(f"Missing argument '{typed}' value")
        value = _read_global(option, words[at + 1])
        if not _is_allowed(option, value):
            raise _bad_global(words[at + 1], typed)
        values[option.field] = value
    return _with_globals(settings, values)


def globals_of(values: Mapping[str, GlobalValue], settings: GlobalSettings) -> GlobalsChange:
    """The same for typed values; names as in GlobalSettings, and ``loglevel``."""
    known = {option.field: option for option in GLOBALS.values()}
    for name in values:
        if name not in known:
            raise TypeError(f"unknown setting '{name}'; known: {', '.join(known)}")
    for name, value in values.items():
        if name != "loglevel" and known[name].default is None and value is not None:
            check_text(name, value)
    refuse_control([text for name, value in values.items() for text in (name, str(value))], 3, "CONFIG SET")
    for name, value in values.items():
        if not _is_allowed(known[name], value):
            raise _bad_global(str(value), known[name].word)
    return _with_globals(settings, values)


def _read_global(option: GlobalOption, word: str) -> GlobalValue:
    """The value that `word` stands for; the word itself when it stands for none. Empty texts mean not set."""
    if option.word == "loglevel":
        return word.lower()
    if option.limits is not None:
        number = strict_int(encode(word))
        return word if number is None else number
    return {"yes": True, "no": False}.get(word.lower(), word) if option.is_switch else word or None


def _is_allowed(option: GlobalOption, value: GlobalValue) -> bool:
    if option.word == "loglevel":
        return value in LOGLEVELS
    if option.limits is not None:
        return type(value) is int and option.limits[0] <= value <= option.limits[1]
    if option.is_switch:
        return isinstance(value, bool)
    return not (option.secret and value == MASK)  # the mask is what CONFIG GET shows, sent back


def _bad_global(value: str, typed: str) -> CommandRefused:
    return refuse(f"Invalid value '{value}' to SENTINEL CONFIG SET '{typed}'")


def _with_globals(settings: GlobalSettings, values: Mapping[str, GlobalValue]) -> GlobalsChange:
    fields: dict[str, Any] = {name: value for name, value in values.items() if name != "loglevel"}
    loglevel = values.get("loglevel")
    return GlobalsChange(replace(settings, **fields), None if loglevel is None else str(loglevel))


def timing_word(name: str) -> str:
    """The name of a field of Timing in SENTINEL DEBUG."""
    return name.removesuffix("_ms").replace("_", "-").upper()


_TIMINGS: Final = {timing_word(name).lower().encode(): name for name in Timing.__struct_fields__}


def timing_changes(argv: Argv) -> tuple[list[MakeRequest], str | None]:
    """DEBUG param ms ...: one request per good pair before the first bad one, and the error of that one
    (protocol/sentinel-commands.md 1.9)."""
    makes: list[MakeRequest] = []
    for at in range(2, len(argv), 2):
        typed = decode(argv[at])
        name = _TIMINGS.get(argv[at].lower())
        if name is None or at + 1 == len(argv):
            return makes, f"ERR Unknown option or number of arguments for SENTINEL DEBUG '{typed}'"
        value = strict_int(argv[at + 1])
        if value is None or value <= 0:
            return makes, f"ERR Invalid argument '{decode(argv[at + 1])}' for SENTINEL DEBUG '{typed}'"
        makes.append(_timing(name, value))
    return makes, None


def _timing(name: str, value: int) -> MakeRequest:
    return lambda request: TimingSetAsked(request, name, value)


class CrashPoints(Struct, frozen=True):
    """SIMULATE-FAILURE: the request, then whether the reply is the list of the two words, or an error."""

    make: MakeRequest
    help: bool
    refusal: str | None


def crash_points(argv: Argv) -> CrashPoints:
    """SIMULATE-FAILURE word ...: earlier flags are cleared first; words before a bad one count
    (protocol/sentinel-commands.md 1.8)."""
    election = promotion = helped = False
    refusal: str | None = None
    for word in argv[2:]:
        match word.lower():
            case b"crash-after-election":
                election = True
            case b"crash-after-promotion":
                promotion = True
            case b"help":
                helped = True
                break
            case _:
                refusal = "ERR Unknown failure simulation specified"
                break
    return CrashPoints(lambda request: CrashPointsSetAsked(request, election, promotion), helped, refusal)
