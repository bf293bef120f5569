"""Chooses the second login of ``doctor`` at each server: from the options, or else from the profile."""

from __future__ import annotations

import argparse
import os
from contextlib import suppress

from trio_sentinel.cli.client import access
from trio_sentinel.cli.client.cluster import look
from trio_sentinel.cli.client.selection import select
from trio_sentinel.cli.doctor.deployment import Reader
from trio_sentinel.client.access import Unusable
from trio_sentinel.client.connection import NoAnswer, at_once
from trio_sentinel.client.profile import Group
from trio_sentinel.model.diagnosis.preflight import Login


async def reader_of(given: argparse.Namespace, variable: str) -> Reader:
    """The file that ``doctor`` checks may list any server. So the login of a group goes only to the servers that its
    sentinels report, unless ``--group`` asks for it. Raises Unusable."""
    file, user = given.server_password_file, given.server_user
    password = (os.environ.get(variable) or None) if file is None else access.read_password(file)
    if password is not None:
        return lambda server: (user, password)
    groups = [one for one in select(given, [], is_service=True).groups if user in (None, one.server_user)]
    logins = [(one, login) for one in groups if (login := _login(one)) is not None]
    if user is not None and not logins:
        raise Unusable(f"The user {user} needs a password: --server-password-file FILE, or set {variable}")
    if given.group is not None and logins:
        return lambda server: logins[0][1]
    known = await at_once(lambda one: _servers(one[0], given.timeout), logins)
    by_address = {address: login for (_, login), servers in zip(logins, known, strict=True) for address in servers}
    return lambda server: by_address.get(str(server))


def _login(group: Group) -> Login | None:
    file = group.server_password_file
    password = group.server_password if file is None else access.read_password(file)
    return None if password is None else (group.server_user, password)


async def _servers(group: Group, timeout_s: float) -> list[str]:
    """The addresses that its sentinels report; none if they do not answer."""
    unset = dict.fromkeys(("user", "password_file", "tls", "cacert", "cert", "key"))
    login = access.access_of(argparse.Namespace(timeout=timeout_s, **unset), group=group)
    with suppress(NoAnswer):
        masters = (await look(group.addresses, login, others=False)).masters
        return [address for one in masters for address in (one.address, *(it.address for it in one.replicas))]
    return []
