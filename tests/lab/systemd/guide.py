"""A user who types the commands of the manual into one shell on the workstation."""

from __future__ import annotations

import re
import shutil
import subprocess
import textwrap
from pathlib import Path

from attrs import define

from tests.lab.harness.servers import Flavour
from tests.lab.harness.waiting import Wrong
from tests.lab.systemd.containers import Container
from tests.lab.systemd.image import ROOT, VALKEY

PAGES = ("getting-started", "rotation", "inventory", "upgrades", "loss-reports", "migrating", "run", "troubleshooting")
SESSION = "/root/.session"


def blocks(heading: str) -> list[str]:
    """The commands under a heading of the manual."""
    text = "\n".join((ROOT / f"docs/{page}.md").read_text() for page in PAGES)
    section = text.partition(f"## {heading}\n")[2].partition("\n#")[0]
    found = [textwrap.dedent(block) for block in re.findall(r"(?m)(?:^ {4}.*\n)+", section)]
    assert found, f"the manual has no commands under '{heading}'"
    return found


def commands_in(block: str) -> int:
    """Those in a loop count once."""
    return sum(not re.match(r"\(?for |done", line) for line in block.splitlines())


@define
class User:
    workstation: Container
    flavour: Flavour
    transcript: Path
    setup: str
    earlier: str | None = None
    """The commit that sets the deployment up, unless the working tree does."""

    @property
    def has_setups(self) -> bool:
        """Whether the first version has `--setup`, and thus the relay. Before 0.3.0, it was durable without one."""
        search = ["git", "grep", "--quiet", "-e", "--setup", self.earlier or "HEAD", "trio_sentinel/cli/init.py"]
        return subprocess.run(search, cwd=ROOT, check=False).returncode == 0

    def check_out(self, commit: str | None) -> None:
        """Replace the workstation's checkout. None is the working tree."""
        checkout = self.workstation.root / "root/trio-sentinel"
        shutil.rmtree(checkout, ignore_errors=True)
        checkout.mkdir()
        if commit is not None:
            archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
            subprocess.run(["tar", "-x", "-C", checkout], input=archive, check=True)
            return
        listed = subprocess.check_output(
            ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=ROOT
        )
        for name in listed.decode().split("\0"):
            if (ROOT / name).is_file() and not name.startswith(("tests/", "docs/")):
                (checkout / name).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(ROOT / name, checkout / name)

    def prepare(self, hosts: list[Container]) -> None:
        """What the guide takes for granted: a checkout, Python and redis-cli on the workstation."""
        self.check_out(self.earlier)
        self.workstation.check(f"apt-get install -y redis-tools; echo cd /root/trio-sentinel > {SESSION}")
        (self.workstation.root / "usr/local/bin/python3").symlink_to("python3.15")
        for host in hosts if self.earlier else ():
            host.check("apt-get install -y python3-venv")
        for host in hosts if self.flavour is Flavour.VALKEY9 else ():  # in place of a package
            shutil.copytree(VALKEY, host.root / "opt/valkey", symlinks=True)
            (host.root / "usr/local/bin/valkey-server").symlink_to("/opt/valkey/bin/valkey-server")

    def follow(self, heading: str, block: int = 0) -> str:
        """Type one block of a section; its output."""
        option = f" --setup {self.setup}" if self.has_setups else ""
        return self.type(re.sub(r" --setup \w+", option, blocks(heading)[block]))

    def type(self, commands: str) -> str:
        """Run commands that must succeed, and keep the directory and the variables for the next ones."""
        if self.flavour is Flavour.VALKEY9:
            commands = commands.replace(" redis-server", "")
        with open(self.transcript, "a") as file:
            print(textwrap.indent(commands, "$ "), file=file, flush=True)
            output = self.workstation.check(f'. {SESSION}\n{commands}\n(export -p; echo "cd $PWD") > {SESSION}')
            print(output, file=file)
        return output

    def attempt(self, command: str) -> subprocess.CompletedProcess[str]:
        """Run a command that may fail."""
        return self.workstation.run(f". {SESSION}\n{command}")

    def expect_refusal(self, command: str, *messages: str) -> None:
        done = self.attempt(command)
        with open(self.transcript, "a") as file:
            print(f"$ {command}\n{done.stdout}", file=file)
        if done.returncode != 1 or not all(one in done.stdout for one in messages):
            raise Wrong(f"{command} should have failed with {messages}:\n{done.stdout}")

    def read(self, path: str) -> str:
        """A file in the home directory."""
        return (self.workstation.root / "root" / path).read_text()
