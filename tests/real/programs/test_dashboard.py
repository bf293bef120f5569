"""The dashboard in a real browser, in front of a running deployment."""

from __future__ import annotations

import os
import shutil
import socket
from collections.abc import Iterator
from typing import Any
from urllib.parse import urlsplit

import pytest

from tests.lab.harness.lab import LIMIT_SECONDS, LOOPBACK, DataServer, Kind, Lab, Monitor, Sentinel
from trio_sentinel.terminal import printable

playwright = pytest.importorskip(
    "playwright.sync_api", reason="left out: Playwright is not installed (pip install '.[dev]')"
)
pytestmark = [pytest.mark.real, pytest.mark.ours_only]
ODD_TEXT = "<i>Zürich</i>\x1b\x9b\u2028\u202e\U000e0041"


class Browser:
    """One page of Chromium, and what it asked for and complained about."""

    def __init__(self, page: Any) -> None:
        self.page = page
        self.asked: list[str] = []
        self.complaints: list[str] = []
        page.on("request", lambda request: self.asked.append(request.url))
        page.on("console", lambda message: self.complaints.append(message.text))
        page.on("pageerror", lambda error: self.complaints.append(str(error)))

    def expect(self, text: str, where: str) -> None:
        """Wait until it is there."""
        playwright.expect(self.page.locator(where)).to_contain_text(text, timeout=1000 * LIMIT_SECONDS)

    def wait_other(self, text: str, where: str) -> str:
        """Wait until something else is there; returns it."""
        found = self.page.locator(where)
        playwright.expect(found).not_to_have_text(text, timeout=1000 * LIMIT_SECONDS)
        return str(found.inner_text())


@pytest.fixture
def browser() -> Iterator[Browser]:
    chromium = shutil.which("chromium") or shutil.which("chromium-browser") or shutil.which("google-chrome")
    if chromium is None:
        pytest.skip("left out: Chromium is not installed")
    arguments = ["--no-sandbox"] if os.geteuid() == 0 else []
    with playwright.sync_playwright() as running:
        program = running.chromium.launch(executable_path=chromium, args=arguments)
        yield Browser(program.new_page())
        program.close()


def _listens(address: str) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((LOOPBACK, int(address.rpartition(":")[2]))) == 0


def open_dashboard(lab: Lab, browser: Browser, master: DataServer) -> tuple[str, Sentinel]:
    """Start three sentinels, and open the page of the first. Returns its address, and that sentinel."""
    sentinels = [lab.sentinel(Kind.OURS, Monitor(master.port), start=False) for _ in range(3)]
    address = f"{LOOPBACK}:{lab.ports.claim()}"
    (sentinels[0].conf_path.parent / "sentinel.toml").write_text(f'[http]\nlisten = "{address}"\n')
    lab.start(*sentinels)
    lab.wait_acquainted(sentinels, replicas=2)
    lab.wait_until(lambda: _listens(address), "the HTTP port is open")
    browser.page.goto(f"http://{address}/")
    return address, sentinels[0]


def test_the_dashboard_shows_a_failover_and_says_when_its_sentinel_is_gone(lab: Lab, browser: Browser) -> None:
    master = lab.trio_of_servers()[0]
    address, sentinel = open_dashboard(lab, browser, master)
    browser.expect(f"{LOOPBACK}:{master.port}", ".master .box")
    browser.page.get_by_role("button", name="Explain").click()
    browser.expect("would be chosen", "#explanation")

    shown = browser.page.evaluate(
        """async (text) => {
            const [{ html }, { render }] = await Promise.all([import("./text.js"), import("./vendor/preact-htm.js")]);
            const place = document.createElement("div");
            render(html`<p title=${text}><b>${[text]}</b></p>`, place);
            return [place.textContent, place.firstChild.title];
        }""",
        ODD_TEXT,
    )
    assert shown == [printable(ODD_TEXT)] * 2

    master.kill()
    shown = browser.wait_other(f"{LOOPBACK}:{master.port}", ".master .box .address")
    browser.expect(f"{LOOPBACK}:{master.port} → {shown}", ".failovers")
    browser.expect("unknown: the server has not come back", ".losses")

    assert browser.complaints == []
    assert {urlsplit(url).netloc for url in browser.asked} == {address}

    sentinel.kill()
    browser.expect("The sentinel does not answer", "header")
    lab.start(sentinel)
    browser.expect("Live", "header")
    browser.expect(shown, ".master .box")
