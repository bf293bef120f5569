"""A DNS server for the machines of a run."""

from __future__ import annotations

import socket
import struct
import subprocess
import threading
from pathlib import Path

from tests.lab.harness.machines import Machine

_ADDRESS, _INTERNET = 1, 1
_ANSWER, _UNKNOWN = 0x8580, 0x8583
"""The flags of an answer with authority, and of one that says that there is no such name."""


class NameService:
    """It answers on `host`, from a thread, what `addresses` has at that moment. All processes of this mount namespace
    ask it."""

    def __init__(self, host: Machine, folder: Path) -> None:
        self.addresses: dict[str, str] = {}
        with host.inside():
            self._socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self._socket.bind((host.address, 53))
        conf = folder / "resolv.conf"
        conf.write_text(f"nameserver {host.address}\noptions timeout:1 attempts:3\n")
        subprocess.run(["mount", "--bind", conf, "/etc/resolv.conf"], check=True)
        threading.Thread(target=self._serve, name="DNS", daemon=True).start()

    def _serve(self) -> None:
        while True:
            question, asker = self._socket.recvfrom(512)
            self._socket.sendto(self._answer(question), asker)

    def _answer(self, question: bytes) -> bytes:
        labels, at = [], 12
        while length := question[at]:
            labels.append(question[at + 1 : at + 1 + length].decode())
            at += 1 + length
        kind, _ = struct.unpack(">HH", question[at + 1 : at + 5])
        asked, address = question[12 : at + 5], self.addresses.get(".".join(labels).lower())
        found = address is not None and kind == _ADDRESS
        head = question[:2] + struct.pack(">5H", _UNKNOWN if address is None else _ANSWER, 1, int(found), 0, 0)
        if address is None or not found:
            return head + asked
        return head + asked + struct.pack(">HHHIH", 0xC00C, _ADDRESS, _INTERNET, 0, 4) + socket.inet_aton(address)
