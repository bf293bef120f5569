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
NO_REPLICAS: Final = "# REDIS_SENTINELS lists no replicas, so there slave_for reads from the master.\n"


def path_of(master: Master, user: str) -> str:
    """In the output. Each user has its own file, because that contains its password."""
    return f"{URLS}/{master.name}/{user}.env"


def render(deployment: Deployment, group: Group, master: Master, user: str, vault: Vault) -> str:
    """The text of that file."""
    password = vault.secret(master, user).current
    login = f"{quote(user, safe='')}:{quote(password, safe='')}"
    sentinels = ",".join(map(str, group.sentinels_for(master)))
    follow = _query(sentinel_user=user, sentinel_password=password, ssl_ca_certs=CA_PATH, ssl_check_hostname="yes")
    verify = _query(ssl_cert_reqs="required", ssl_ca_certs=CA_PATH)
    proxy = (*deployment.certificate_names, *group.hosts)[0]
    write, read = (f"rediss://{login}@{Address(proxy, port)}/0" for port in (master.write_port, master.read_port))
    warning = "" if deployment.certificate_names else ONE_PROXY
    by_sentinel = _protection(master, through_relay=master.advertises_relay)
    by_proxy = _protection(master, through_relay=master.relay == "enabled")
    no_replicas = NO_REPLICAS if master.advertises_relay else ""
    return f"""\
{HEADER}# On an application's host, copy ca.crt to {CA_PATH}. See docs/frameworks.md.

# For follow_master, and its classes for Celery, Django and RQ.
{by_sentinel}
FOLLOW_URL='sentinels://{login}@{sentinels}/{master.name}?{follow}'

# Through HAProxy at {proxy}, for redis-py and what is built on it.
{by_proxy}
{warning}HAPROXY_URL='{write}?{verify}'
# RQ exits if its connection is closed during a job. With this option, redis-py 6 or later sends the command again.
HAPROXY_RQ_URL='{write}?{verify}&retry_on_timeout=yes'
# For libraries that take the CA certificate as an option of their own.
HAPROXY_BARE_URL='{write}'
# Only for reading from replicas. Such reads can be stale.
HAPROXY_READ_URL='{read}?{verify}'

# For a library's own Sentinel support. The user is the same on servers and sentinels.
{by_sentinel}
REDIS_SENTINELS='{sentinels}'
REDIS_MASTER='{master.name}'
REDIS_USER='{user}'
REDIS_PASSWORD='{password}'
REDIS_CA='{CA_PATH}'
CELERY_SENTINEL_URL='{";".join(f"sentinel://{login}@{one}" for one in group.sentinels_for(master))}'
# Only for reading from replicas, as with redis-py's slave_for. Such reads can be stale.
{no_replicas}REDIS_READ_SENTINELS='{",".join(map(str, group.sentinels))}'
"""


def _protection(master: Master, *, through_relay: bool) -> str:
    if through_relay:
        return "# Protected: through the relay, an acknowledged write survives a failover."
    if master.durable:
        return f"# Not protected: a failover can lose a write unless WAIT {master.durable} confirms it (docs/relay.md)."
    return "# Not protected: in the available set-up, a failover can lose the last writes."


def _query(**options: str) -> str:
    return urlencode(options, safe="/")
