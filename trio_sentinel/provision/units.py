"""The systemd units. They are the same on every host."""

from __future__ import annotations

from typing import Final

from trio_sentinel.provision import manifest
from trio_sentinel.provision.manifest import ETC, HAPROXY_PROGRAM, PROGRAM, SERVER_PROGRAM, SERVER_STATE, TLS_GROUP

SENTINEL_UNIT, SERVER_UNIT = "trio-sentinel.service", "trio-sentinel-server@.service"
HAPROXY_UNIT: Final = "trio-sentinel-haproxy.service"

_HEADER: Final = "# Written by `trio-sentinel init`. Put your own settings into a drop-in: systemctl edit UNIT"
_NO_START_LIMIT: Final = """\
# By default, systemd gives up after five starts in ten seconds, as when the host's address is not up yet.
StartLimitIntervalSec=0"""
_COMMON: Final = """\
Restart=always
RestartSec=1
LimitNOFILE=65536
UMask=0077

# The service needs the network and its own directory, and nothing else.
CapabilityBoundingSet=
LockPersonality=yes
MemoryDenyWriteExecute=yes
NoNewPrivileges=yes
PrivateDevices=yes
PrivateTmp=yes
ProtectClock=yes
ProtectControlGroups=yes
ProtectHome=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
ProtectProc=invisible
ProtectSystem=strict
RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
SystemCallArchitectures=native
SystemCallErrorNumber=EPERM
SystemCallFilter=@system-service
SystemCallFilter=~@privileged

[Install]
WantedBy=multi-user.target
"""

TEXTS: Final = {
    SENTINEL_UNIT: f"""\
{_HEADER}
[Unit]
Description=Sentinel for Redis and Valkey
Wants=network-online.target
After=network-online.target
{_NO_START_LIMIT}

[Service]
Type=notify
User={manifest.SENTINEL_ACCOUNT}
SupplementaryGroups={TLS_GROUP}
StateDirectory=trio-sentinel
StateDirectoryMode=0700
ExecStart={PROGRAM} {ETC}/{manifest.SENTINEL_CONF} --supervised systemd
# Reloads the certificates.
ExecReload=/bin/kill -HUP $MAINPID
{_COMMON}""",
    SERVER_UNIT: f"""\
{_HEADER}
[Unit]
Description=Redis or Valkey server for %i
Wants=network-online.target
# At shutdown it stops first, so a master can hand over while the network and its sentinel are still up.
After=network-online.target {SENTINEL_UNIT}
{_NO_START_LIMIT}

[Service]
Type=exec
User={manifest.SERVER_ACCOUNT}
SupplementaryGroups={TLS_GROUP}
StateDirectory=trio-sentinel-server/%i
StateDirectoryMode=0700
SyslogIdentifier=%N
ExecStart={PROGRAM} serve %i \\
    --profile {ETC}/servers/%i/{manifest.PROFILE} \\
    --salvage-dir {SERVER_STATE}/%i/salvage \\
    -- {SERVER_PROGRAM} {manifest.working_conf("%i")}
# SIGTERM goes only to `serve`, which hands over before it stops the server. The server's last save can take long.
KillMode=mixed
TimeoutStopSec=10min
{_COMMON}""",
    HAPROXY_UNIT: f"""\
{_HEADER}
[Unit]
Description=HAProxy for Redis and Valkey clients without Sentinel support
Wants=network-online.target
After=network-online.target {SENTINEL_UNIT}
{_NO_START_LIMIT}

[Service]
Type=notify
User={manifest.PROXY_ACCOUNT}
ExecStart={HAPROXY_PROGRAM} -Ws -f {ETC}/{manifest.HAPROXY_CONF}
ExecReload={HAPROXY_PROGRAM} -c -q -f {ETC}/{manifest.HAPROXY_CONF}
ExecReload=/bin/kill -USR2 $MAINPID
KillMode=mixed
SuccessExitStatus=143
{_COMMON}""",
}


def server_unit(master: str) -> str:
    """The instance of `SERVER_UNIT` for a master."""
    return SERVER_UNIT.replace("@", f"@{master}")
