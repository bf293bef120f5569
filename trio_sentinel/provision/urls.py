"""The complete URLs with which one user connects to one master (docs/frameworks.md).

The file suits a shell and systemd's ``EnvironmentFile``. Names and generated passwords need no escaping in either.
"""

from __future__ import annotations

from typing import Final
from urllib.parse import quote, urlencode

from trio_sentinel.model.values import Address
from trio_sentinel.provision.config_files import HEADER
from trio_sentinel.provision.deployment import Deployment, Group, Master
from trio_sentinel.provision.manifest import CA_FILE, ETC
from trio_sentinel.provision.vault import Vault

URLS: Final = "urls"
CA_PATH: Final = f"{ETC}/{CA_FILE}"
ONE_PROXY: Final = "# That proxy fails with its host. If the application's host runs HAProxy, use 127.0.0.1.\n"


def path_of(master: Master, user: str) -> str:
    """In the output. Each user has its own file, because that contains its password."""
    return f"{URLS}/{master.name}/{user}.env"


def render(deployment: Deployment, group: Group, master: Master, user: str, vault: Vault) -> str:
    """The text of that file."""
    password = vault.secret(master, user).current
    login = f"{quote(user, safe='')}:{quote(password, safe='')}"
    sentinels = ",".join(map(str, group.sentinels))
    follow = _query(sentinel_user=user, sentinel_password=password, ssl_ca_certs=CA_PATH, ssl_check_hostname="yes")
    verify = _query(ssl_cert_reqs="required", ssl_ca_certs=CA_PATH)
    proxy = (*deployment.certificate_names, *group.hosts)[0]
    write, read = (f"rediss://{login}@{Address(proxy, port)}/0" for port in (master.write_port, master.read_port))
    warning = "" if deployment.certificate_names else ONE_PROXY
    return f"""\
{HEADER}# On an application's host, copy ca.crt to {CA_PATH}. See docs/frameworks.md.

# For follow_master, and its classes for Celery, Django and RQ.
FOLLOW_URL='sentinels://{login}@{sentinels}/{master.name}?{follow}'

# Through HAProxy at {proxy}, for redis-py and what is built on it.
{warning}HAPROXY_URL='{write}?{verify}'
HAPROXY_READ_URL='{read}?{verify}'
# RQ exits if its connection is closed during a job. With this option, redis-py 6 or later sends the command again.
HAPROXY_RQ_URL='{write}?{verify}&retry_on_timeout=yes'
# For libraries that take the CA certificate as an option of their own.
HAPROXY_BARE_URL='{write}'

# For a library's own Sentinel support. The user is the same on servers and sentinels.
REDIS_SENTINELS='{sentinels}'
REDIS_MASTER='{master.name}'
REDIS_USER='{user}'
REDIS_PASSWORD='{password}'
REDIS_CA='{CA_PATH}'
CELERY_SENTINEL_URL='{";".join(f"sentinel://{login}@{one}" for one in group.sentinels)}'
"""


def _query(**options: str) -> str:
    return urlencode(options, safe="/")
