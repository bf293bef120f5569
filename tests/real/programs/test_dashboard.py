"""The dashboard in a real browser, in front of a running deployment."""

from __future__ import annotations

import os
import shlex
import shutil
import socket
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any
from urllib.parse import unquote, urlsplit

import msgspec
import pytest

from tests.lab.harness.lab import LIMIT_SECONDS, LOOPBACK, DataServer, Kind, Lab, Monitor, Sentinel
from tests.unit.model.test_minority_advice import partitioned
from tests.unit.model.test_outage import drain_both, outage, report
from trio_sentinel.model.diagnosis.causes import Diagnosis
from trio_sentinel.model.reasons.reason import Code, because
from trio_sentinel.model.values import Origin
from trio_sentinel.reports.history import FailoverRecord, FailoverResult, HistoryReport, PhaseTime
from trio_sentinel.reports.standing import OrderReport
from trio_sentinel.reports.status import FailoverReport, MasterReport, OwnReport, StatusReport
from trio_sentinel.terminal import printable
from trio_sentinel.web.app import STATIC

playwright = pytest.importorskip("playwright.sync_api", reason="Playwright is not installed (pip install '.[dev]')")
pytestmark = [pytest.mark.real, pytest.mark.ours_only, pytest.mark.long]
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

    def show(self, status: StatusReport, history: HistoryReport) -> None:
        """Open the dashboard with these reports. The browser gets every response from here, not from the network."""
        reports = {"api/v1/status": status, "api/v1/history": history}
        reports |= {f"api/v1/masters/{master.name}": master for master in status.masters}

        def respond(route: Any) -> None:
            path = unquote(urlsplit(route.request.url).path).lstrip("/")
            if path in reports:
                route.fulfill(body=msgspec.json.encode(reports[path]))
            else:
                route.fulfill(path=STATIC / (path or "index.html"))

        self.page.route("**/*", respond)
        self.page.goto(f"http://{LOOPBACK}/")

    def wait_other(self, text: str, where: str) -> str:
        """Wait until something else is there; returns it."""
        found = self.page.locator(where)
        playwright.expect(found).not_to_have_text(text, timeout=1000 * LIMIT_SECONDS)
        return str(found.inner_text())


@pytest.fixture(scope="module")
def program() -> Iterator[Any]:
    """One Chromium for all tests, because it starts slowly."""
    chromium = shutil.which("chromium") or shutil.which("chromium-browser") or shutil.which("google-chrome")
    if chromium is None:
        pytest.skip("Chromium is not installed")
    arguments = ["--no-sandbox"] if os.geteuid() == 0 else []
    with playwright.sync_playwright() as running:
        launched = running.chromium.launch(executable_path=chromium, args=arguments)
        yield launched
        launched.close()


@pytest.fixture
def browser(program: Any) -> Iterator[Browser]:
    with program.new_page() as page:
        yield Browser(page)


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
    browser.expect("unknown, because the server has not come back", ".losses")

    assert browser.complaints == []
    assert {urlsplit(url).netloc for url in browser.asked} == {address}

    sentinel.kill()
    browser.expect("The sentinel is not responding", "header")
    lab.start(sentinel)
    browser.expect("Live", "header")
    browser.expect(shown, ".master .box")


def _attempt(minute: int, epoch: int, result: FailoverResult) -> FailoverRecord:
    """An attempt in the outage that began at `minute`."""
    return FailoverRecord(
        id=epoch,
        master="m",
        started_at=datetime(2026, 1, 1, 0, minute, tzinfo=UTC),
        epoch=epoch,
        leader="me",
        old_address="old:1",
        new_address="new:1" if result == "switched" else None,
        result=result,
        phases=(PhaseTime(name="waiting", ms=5000),),
    )


def test_the_dashboard_shows_each_outage_once_and_commands_that_can_be_pasted(browser: Browser) -> None:
    name = "a' && trio-sentinel <b>"
    resume = ["trio-sentinel", "resume", name]
    start = ["systemctl", "start", "valkey"]
    master = MasterReport(
        name=name,
        address="old:1",
        state="odown",
        quorum=2,
        failover=FailoverReport(possible=False),
        diagnosis=Diagnosis(
            cause=because(Code.MASTER_SILENT, since="3 s"),
            step="Resume failover",
            command=f"{shlex.join(start)} && {shlex.join(resume)}",
            outage=True,
        ),
    )
    now = datetime.now(UTC)
    pause = OrderReport(
        order=f"pause {name}", kind="pause", master=name, given_at=now, until=now, origin=Origin(reason=ODD_TEXT)
    )
    # A failover that another sentinel led is listed before this sentinel's own aborted attempts.
    replaced = (_attempt(1, 3, "switched"), _attempt(1, 1, "given-up"), _attempt(1, 2, "given-up"))
    ongoing = (_attempt(2, 4, "given-up"), _attempt(2, 5, "running"))
    browser.show(
        StatusReport(sentinel=OwnReport(id="me", address="[::1]:5000"), masters=(master,), standing_orders=(pause,)),
        HistoryReport(failovers=replaced + ongoing),
    )

    browser.expect("attempts", ".failovers")
    newer, older = browser.page.locator(".failovers > li").all_inner_texts()
    assert "in progress" in newer and "2 attempts" in newer
    assert "old:1 → new:1" in older and "3 attempts" in older and "aborted" not in older
    assert browser.page.locator(".legend .waiting").first.bounding_box()["width"] < 12

    assert browser.page.inner_text(".overrides q") == printable(ODD_TEXT)
    assert shlex.split(browser.page.inner_text(".overrides .command")) == [*resume, "[::1]:5000"]
    assert shlex.split(browser.page.inner_text(".next-step .command")) == [*start, "&&", *resume, "[::1]:5000"]
    assert browser.complaints == []


def test_a_sentinel_without_a_majority_says_that_first(browser: Browser) -> None:
    browser.show(report(partitioned()), HistoryReport())
    browser.expect("no majority", ".condition")
    browser.page.get_by_role("button", name="Explain").click()
    browser.expect("Which sentinels can vote?", "#explanation")
    assert "last known master" in browser.page.inner_text(".master .box")
    assert browser.page.locator(".hint, .verdict").count() == 0


def test_an_outage_has_one_step_and_no_other_hint(browser: Browser) -> None:
    browser.show(report(outage(drain_both)), HistoryReport())
    browser.expect("trio-sentinel return", ".next-step")
    browser.page.get_by_role("button", name="Explain").click()
    browser.expect("cannot be promoted", "#explanation")
    assert browser.page.locator(".hint").count() == 0
