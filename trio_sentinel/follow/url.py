"""The arguments of `follow_master` as one URL, for externally configured applications::

sentinel://user:password@10.0.0.1,10.0.0.2:26380/mymaster
"""

from __future__ import annotations

import math
import re
import ssl
from typing import Any, Final, NamedTuple
from urllib.parse import parse_qsl, unquote, urlencode

from trio_sentinel.follow.tls import client_context
from trio_sentinel.model.values import Address, is_ip

SCHEMES: Final = {"sentinel": False, "sentinels": True}
"""Whether everything is encrypted."""
NUMBERS: Final = frozenset({"timeout", "ask_every", "answer_timeout"})
TEXTS: Final = frozenset({"sentinel_user", "sentinel_password"})
FILES: Final = frozenset({"ssl_ca_certs", "ssl_certfile", "ssl_keyfile", "ssl_check_hostname"})
SHAPE: Final = "sentinel://[USER:PASSWORD@]HOST[:PORT][,HOST...]/NAME[/DB][?OPTION=VALUE&...]"
READING: Final = ("replicas", "max_lag", "or_master")
"""The options of pools that read from replicas."""
ESCAPES: Final = "write %2F for /, %3F for ?, %23 for #, %26 for & and %40 for @"
_HOST: Final = re.compile(r"[^,;\s]+")
_URL: Final = re.compile(r"([\w+.-]*)://([^/?]*)([^?]*)(?:\?(.*))?")


def is_url(text: str) -> bool:
    """Whether this is a URL, and not the name of a master."""
    return "://" in text


class _Parts(NamedTuple):
    """A URL, split in the same way on each version of Python: `urlsplit` takes a list of hosts for one host."""

    scheme: str
    authority: str
    path: str
    options: dict[str, str]

    def text(self) -> str:
        query = urlencode(self.options, safe="*/")
        return f"{self.scheme}://{self.authority}{self.path}{'?' if query else ''}{query}"


def _split(url: str) -> _Parts:
    """Raises ValueError where an unescaped character may have cut a password, so that no other error can quote the
    pieces."""
    found = _URL.fullmatch(re.sub("[\t\r\n]", "", url).lstrip())
    if found is None:
        raise ValueError(f"invalid URL: expected {SHAPE}")
    scheme, authority, path, query = found.groups("")
    options = dict(parse_qsl(query, keep_blank_values=True))
    others = {name: value for name, value in options.items() if name not in TEXTS | FILES}
    cuts_login = _has_hosts(authority, path.removesuffix("/")) or any("@" in "".join(pair) for pair in others.items())
    cuts_option = "sentinel_password" in options and others.keys() - NUMBERS - set(READING)
    without_passwords = authority.rpartition("@")[2] + path + re.sub("(^|&)sentinel_password=[^&]*", "", query)
    if "#" in without_passwords or cuts_login or cuts_option:
        raise ValueError(f"the URL has a special character in a password, or an unknown option: {ESCAPES}")
    return _Parts(scheme.lower(), authority, path, options)


def _has_hosts(authority: str, path: str) -> bool:
    """Whether a slash in a password has moved the hosts into the path. ``/NAME/DB`` may have an @ in the name."""
    if (named := re.fullmatch(r"/([^/]*)@([^/]*)/\d+", path)) is None:
        return re.search("@.*/", path) is not None
    if ":" not in named[1] and _is_complete(authority):
        return False
    is_address = re.search(r"^[\d.]+$|:\d", named[2])
    return bool(is_address or re.search(r":[^\]]*[^\d\]]$", authority.rpartition("@")[2]))


def _is_complete(authority: str) -> bool:
    """Whether this ends with sentinels, and does not look like a user and the start of a password. A single
    ``HOST:PORT`` does, and so does a login with a bare host name."""
    login, _, hosts = authority.rpartition("@")
    found = [Address.read(one, 0) for one in _HOST.findall(hosts)]
    has_context = bool(login) or len(found) > 1
    return ":" not in authority or (
        bool(found) and all(one is not None and (is_ip(one.host) or (one.port and has_context)) for one in found)
    )


def read(url: str) -> dict[str, Any]:
    """The arguments of `follow_master`, and `db`. Raises ValueError; its text has no part of a password."""
    parts = _split(url)
    if parts.scheme not in SCHEMES:
        raise ValueError(f"unsupported URL scheme {parts.scheme}://: expected {SHAPE}")
    login, _, hosts = parts.authority.rpartition("@")
    sentinels = _HOST.findall(hosts)
    user, _, password = login.partition(":")
    name, _, db = parts.path.removeprefix("/").removesuffix("/").partition("/")
    wrong = (
        ("has no sentinel", not sentinels),
        (  # not quoted: it may be USER:PASSWORD
            "has an invalid sentinel address",
            not login and any(Address.read(one, 0) is None for one in sentinels),
        ),
        ("has no master name", not name),
        ("has an invalid database number", not (db.isdecimal() or not db)),
    )
    for problem, is_so in wrong:
        if is_so:
            raise ValueError(f"the URL {problem}: expected {SHAPE}")
    found: dict[str, Any] = {
        "name": unquote(name),
        "sentinels": sentinels,
        "user": unquote(user) or None,
        "password": unquote(password) or None,
        "db": int(db) if db else None,
    }
    options = parts.options
    files = {name: options.pop(name) for name in tuple(options) if name in FILES}
    for option, value in options.items():
        if option in TEXTS:
            found[option] = value or None
        elif option in NUMBERS:
            found[option] = _number(option, value)
        else:
            known = ", ".join(sorted(TEXTS | NUMBERS | FILES))
            raise ValueError(f"the URL has an unknown option {option!r}; the options are {known}")
    if SCHEMES[parts.scheme]:
        found["tls"] = found["sentinel_tls"] = _tls(files)
    elif files:
        raise ValueError(f"{', '.join(files)}: TLS options need the scheme sentinels://")
    return found


def reading(url: str) -> tuple[str, tuple[float, bool] | None]:
    """The URL without the options that tell whether a pool reads from replicas; and the greatest lag, and whether the
    master will do. None for a pool that writes."""
    parts = _split(url)
    words = {name: parts.options.pop(name) for name in READING if name in parts.options}
    if not words:
        return url, None
    if not _truth("replicas", words.get("replicas", "no")):
        raise ValueError("max_lag and or_master in the URL need replicas=yes")
    return parts.text(), (
        _number("max_lag", words.get("max_lag", "10")),
        _truth("or_master", words.get("or_master", "no")),
    )


def without_password(url: str, mask: str = "**") -> str:
    """For people."""
    try:
        parts = _split(url)
    except ValueError:
        return mask
    login, at, hosts = parts.authority.rpartition("@")
    user, colon, _ = login.partition(":")
    options = {name: mask if "password" in name else value for name, value in parts.options.items()}
    return parts._replace(authority=user + colon + (mask if colon else "") + at + hosts, options=options).text()


def _truth(option: str, value: str) -> bool:
    if value.lower() not in ("yes", "no", "true", "false", "1", "0"):
        raise ValueError(f"{option} in the URL must be yes or no")
    return value.lower() in ("yes", "true", "1")


def _number(option: str, value: str) -> float:
    try:
        seconds = float(value)
    except ValueError:
        seconds = math.nan
    if math.isnan(seconds):
        raise ValueError(f"{option} in the URL must be a number of seconds")
    return seconds


def _tls(files: dict[str, str]) -> ssl.SSLContext:
    """Sentinels usually name numeric addresses, which few certificates have: so host names are checked if asked for."""
    check_hostname = _truth("ssl_check_hostname", files.get("ssl_check_hostname", "no"))
    context = client_context(cafile=files.get("ssl_ca_certs"), check_hostname=check_hostname)
    if "ssl_certfile" in files:
        context.load_cert_chain(files["ssl_certfile"], files.get("ssl_keyfile"))
    return context
