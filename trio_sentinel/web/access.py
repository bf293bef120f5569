"""Access control: the users and permissions of the sentinel's port apply to HTTP, too.

1. Without authentication a request has the permissions of the user ``default``, if that one needs no password, and only
   when it comes from this machine.
2. A route names the commands whose replies would tell the same. Users who may not run them may not read it.
3. A foreign web page must not read anything through the browser of an operator. So ``Origin`` must be this
   port, and without a password, ``Host`` must be a name of ours: others can make any other name lead here (DNS
   rebinding). A browser sends a password only to the name for which it was given.
"""

from __future__ import annotations

import base64
import ipaddress
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Any, Final

from attrs import Factory, define

from trio_sentinel.runtime.clients.accounts import Account, AclUsers, names_in
from trio_sentinel.wire import commands
from trio_sentinel.wire.resp import Argv, encode

LOCAL_NAMES: Final = frozenset({"localhost"})
NO_PASSWORD: Final = (
    "Remote access needs a password: set requirepass or a user in sentinel.conf (docs/http.md#authentication)"
)


class Refused(Exception):
    """A request that gets an HTTP status instead of an answer, and the reason."""

    def __init__(self, status: int, reason: str) -> None:
        self.status = status
        self.reason = reason
        super().__init__(reason)


@define(eq=False)
class Access:
    """Decides about requests. May be used from any thread, because rules and users are replaced and never changed."""

    users: AclUsers
    table: Mapping[bytes, commands.Command] = Factory(lambda: commands.COMMANDS)
    """The commands of the port by their usual names; one that was removed there tells nothing here, either."""
    certificate_field: str = ""
    """Where a client certificate has the name of its user: the directive ``tls-auth-clients-user``."""
    hosts: Collection[str] = ()
    """The names under which browsers may find this port."""
    note_failed_login: Callable[[bytes, str], None] = lambda name, client: None
    """Called with the name that was given and the address of the client."""

    def check_origin(self, headers: Mapping[str, str]) -> None:
        """Raises Refused for a request that the page of another origin makes."""
        origin = headers.get("origin")
        if origin is not None and origin.partition("://")[2] != headers.get("host"):
            raise Refused(403, "Cross-origin requests are not allowed")

    def _check_host(self, headers: Mapping[str, str]) -> None:
        """Raises Refused for a name that may belong to a third party. Addresses are not."""
        name = _name(headers.get("host", "")).lower()
        if name and name not in LOCAL_NAMES and name not in self.hosts and _ip(name) is None:
            raise Refused(421, f"Unknown host {name!r}. Add it to http.hosts in sentinel.toml, or use a password")

    def user_of(self, headers: Mapping[str, str], client: str, certificate: Mapping[str, Any] | None) -> Account:
        """The user of a request. Raises Refused, with 401 if a password would help."""
        authorization = headers.get("authorization")
        if authorization is not None:
            name, found = self._logged_in(authorization)
            if found is None:
                self.note_failed_login(name, client)
                raise Refused(401, "Invalid username or password")
            return found
        if certificate and (found := self.users.by_certificate(names_in(certificate, self.certificate_field))):
            self._check_host(headers)
            return found
        anonymous = self.users.initial_account()
        if anonymous is None:
            raise Refused(401, "Authentication required")
        ip = _ip(client)
        if ip is None or not (getattr(ip, "ipv4_mapped", None) or ip).is_loopback:
            raise Refused(403, NO_PASSWORD)
        self._check_host(headers)
        return anonymous

    def _logged_in(self, authorization: str) -> tuple[bytes, Account | None]:
        """The name that was given, and the user: ``Basic`` has a name and a password, ``Bearer`` the password of
        exactly one user."""
        scheme, _, value = authorization.partition(" ")
        if scheme.lower() == "bearer":
            return b"", self.users.by_password(encode(value.strip()))
        if scheme.lower() != "basic":
            return b"", None
        try:
            name, _, password = base64.b64decode(value, validate=True).partition(b":")
        except ValueError:
            return b"", None
        name = name or b"default"
        return name, self.users.login(name, password)

    def check_rights(self, account: Account, requests: Iterable[Argv]) -> None:
        """Raises Refused unless the user may run all these requests at the port of the sentinel."""
        for argv in requests:
            command = self.table.get(argv[0])
            if command is not None and command.subcommands:
                command = command.subcommands.get(argv[1])
            if command is None or account.denial(command, argv) is not None:
                name = b"|".join(argv[:2]).decode() if command is None else command.name
                raise Refused(403, f"User {account.name} has no permissions to run the '{name}' command")


def _name(host: str) -> str:
    """The name in ``name:port`` or ``[::1]:port``."""
    return host[1:].partition("]")[0] if host.startswith("[") else host.partition(":")[0]


def _ip(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        return ipaddress.ip_address(text)
    except ValueError:
        return None
