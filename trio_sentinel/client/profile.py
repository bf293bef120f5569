"""The client profile: a TOML file with the sentinels of one or more groups, and how to log in there (docs/profile.md).

Needs no Trio.
"""

from __future__ import annotations

import json
import os
import re
import stat
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from msgspec import Struct

from trio_sentinel.client.access import Unusable, Where, parse_where
from trio_sentinel.files import read_small
from trio_sentinel.model.structs import hiding
from trio_sentinel.model.values import is_ip
from trio_sentinel.wire.toml_files import Invalid, parse_toml

VARIABLE: Final = "TRIO_SENTINEL_PROFILE"
SYSTEM_PATH: Final = "/etc/trio-sentinel/profile.toml"
NONE: Final = "none"
"""In the place of a path: use no profile."""
DEFAULT_GROUP: Final = "default"

_LISTS: Final = ("sentinels", "masters")
_PORTS: Final = ("relay_port", "readiness_port")
_PATHS: Final = ("password_file", "server_password_file", "cacert", "cert", "key")
_PASSWORDS: Final = (("password", "password_file"), ("server_password", "server_password_file"))
_HOST_NAME: Final = re.compile(r"[\w.-]+")


class Group(Struct, frozen=True, kw_only=True):
    """Sentinels that monitor the same masters. Each field but `name` is a key of the file."""

    name: str = DEFAULT_GROUP
    sentinels: tuple[str, ...]
    masters: tuple[str, ...] = ()
    """Lets commands find the group without asking any sentinel. The list need not be complete."""
    user: str | None = None
    password: str | None = None
    password_file: str | None = None
    server_user: str | None = None
    """With the next two, the login of ``doctor`` at the data servers."""
    server_password: str | None = None
    server_password_file: str | None = None
    tls: bool = False
    cacert: str | None = None
    cert: str | None = None
    key: str | None = None
    relay_port: int | None = None
    readiness_port: int | None = None
    """These two are the defaults of ``serve`` for its options of the same names."""

    __repr__ = hiding("password", "server_password")

    @property
    def addresses(self) -> list[Where]:
        """Those of its sentinels."""
        return [parse_where(text) for text in self.sentinels]


_KEYS: Final = Group.__struct_fields__[1:]


class Profile(Struct, frozen=True, kw_only=True):
    """A profile that was read. The paths in its groups are absolute."""

    path: str
    groups: tuple[Group, ...]
    warning: str | None = None


class Unreadable(Unusable):
    """The profile cannot be opened. It may be meant for another user."""


def default_path(environ: Mapping[str, str] = os.environ) -> str | None:
    """The user's profile, or else the system's; None if there is neither."""
    config = environ.get("XDG_CONFIG_HOME") or _expanded("~/.config")
    return next(filter(os.path.lexists, (f"{config}/trio-sentinel/profile.toml", SYSTEM_PATH)), None)


def _expanded(path: str) -> str:
    return os.path.expanduser(path)  # noqa: PTH111 - pathlib raises for a user without a home, as in a container


def render_profile(groups: Sequence[Group]) -> str:
    """The text of a profile. Raises Unusable if it could not be read back."""
    lines = ["# The client profile of trio-sentinel: sentinel addresses and credentials."]
    for group in groups:
        if len(groups) > 1 or group.name != DEFAULT_GROUP:
            lines += ["", f"[groups.{group.name if re.fullmatch('[A-Za-z0-9_-]+', group.name) else _toml(group.name)}]"]
        lines += [f"{key} = {_toml(value)}" for key in _KEYS if (value := getattr(group, key))]
    text = "\n".join(lines) + "\n"
    parse_profile(text.encode(), "profile.toml")
    return text


def _toml(value: object) -> str:
    return json.dumps(value, ensure_ascii=False).replace("\x7f", "\\u007f")


def load_profile(path: str) -> Profile:
    """Read and check a profile. Raises Unusable."""
    try:
        mode, data = Path(path).stat().st_mode, read_small(path)
    except OSError as error:
        raise Unreadable(f"Cannot read the profile {path}: {error.strerror}") from None
    if stat.S_ISREG(mode) and mode & stat.S_IWOTH:
        raise Unusable(f"{path}: any user can change this profile, and redirect its passwords. Run: chmod o-rw {path}")
    groups = parse_profile(data, path)
    warning = None
    if stat.S_ISREG(mode) and mode & stat.S_IROTH and any(one.password or one.server_password for one in groups):
        warning = f"Warning: any user can read the passwords in {path}. Run: chmod o-r {path}"
    return Profile(path=path, groups=groups, warning=warning)


def parse_profile(data: bytes, path: str) -> tuple[Group, ...]:
    """The groups in the content of `path`. Raises Unusable; no message contains a password."""
    try:
        table = parse_toml(data, example='sentinels = ["10.0.0.1:26379"]')
        groups = _groups(table, Path(path).absolute().parent)
        _refuse_shared_sentinels(groups)
    except (Invalid, Unusable) as error:
        raise Unusable(f"{path}: {error}") from None
    return groups


def _groups(table: dict[str, Any], directory: Path) -> tuple[Group, ...]:
    """Keys at the top are the only group, or else the defaults of all groups."""
    named = table.pop("groups", None)
    _check_keys(table, "")
    if named is None:
        return (_group(DEFAULT_GROUP, table, directory, ""),)
    if not (isinstance(named, dict) and named and all(isinstance(one, dict) for one in named.values())):
        raise Unusable("start each group with a line like [groups.NAME]")
    for key in _LISTS:
        if key in table:
            raise Unusable(f"'{key}' is outside of the groups. Move it below a line [groups.NAME]")
    groups = []
    for name, own in named.items():
        place = f" in [groups.{name}]"
        _check_keys(own, place)
        replaced = {key for pair in _PASSWORDS if own.keys() & pair for key in pair}
        inherited = {key: value for key, value in table.items() if key not in replaced}
        groups.append(_group(name, inherited | own, directory, place))
    return tuple(groups)


def _check_keys(table: Mapping[str, Any], place: str) -> None:
    for key, value in table.items():
        if key not in _KEYS:
            import difflib

            meant = difflib.get_close_matches(key.lower().replace("-", "_"), (*_KEYS, "groups"), n=1)
            hint = f"Did you mean '{meant[0]}'?" if meant else f"The keys are: {', '.join(_KEYS)}"
            raise Unusable(f"unknown key '{key}'{place}. {hint}")
        if key in _LISTS:
            if not (isinstance(value, list) and all(isinstance(one, str) and one for one in value)):
                example = '"10.0.0.1:26379", "10.0.0.2:26379"' if key == "sentinels" else '"mymaster"'
                raise Unusable(f"'{key}'{place} must be a list of strings, like [{example}]")
        elif key in _PORTS:
            if type(value) is not int or not 0 < value < 2**16:
                raise Unusable(f"'{key}'{place} must be a port from 1 to 65535, without quotes")
        elif key == "tls":
            if not isinstance(value, bool):
                raise Unusable(f"'tls'{place} must be true or false, without quotes")
        elif not (isinstance(value, str) and value) or (key in _PATHS and "\0" in value):
            raise Unusable(f"'{key}'{place} must be a string in quotes, and not empty")


def _group(name: str, table: Mapping[str, Any], directory: Path, place: str) -> Group:
    if not table.get("sentinels"):
        raise Unusable(f"'sentinels' is missing or empty{place}. Add: sentinels = [\"10.0.0.1:26379\"]")
    for text in table["sentinels"]:
        if not _is_address(text):
            shown = text.rpartition("@")[2]  # a URL may have a password
            raise Unusable(f"'sentinels'{place}: write each one as \"HOST:PORT\" in its own quotes, not {shown!r}")
    for inline, file in _PASSWORDS:
        if inline in table and file in table:
            raise Unusable(f"'{inline}' and '{file}' are both set{place}. Remove one")
    if "key" in table and "cert" not in table:
        raise Unusable(f"'key'{place} also needs 'cert'")
    values: dict[str, Any] = {**table, **{key: tuple(dict.fromkeys(table.get(key, ()))) for key in _LISTS}}
    if values.get("tls") is False:  # also overrides the files that it inherits
        values |= dict.fromkeys(("cacert", "cert", "key"))
    paths: dict[str, Any] = {key: str(directory / _expanded(values[key])) for key in _PATHS if values.get(key)}
    return Group(name=name, **(values | paths))


def _is_address(text: str) -> bool:
    try:
        where = parse_where(text)
    except Unusable:
        return False
    if isinstance(where, str):
        return where.startswith("/")
    return is_ip(where.host) or _HOST_NAME.fullmatch(where.host) is not None


def _refuse_shared_sentinels(groups: Sequence[Group]) -> None:
    owners: dict[Where, str] = {}
    for group in groups:
        for where in group.addresses:
            if owners.setdefault(where, group.name) != group.name:
                raise Unusable(f"the sentinel {where} is in two groups, {owners[where]} and {group.name}")
