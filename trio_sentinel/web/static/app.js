// The page of one sentinel: its masters, problems first, and one of them in detail.
//
// feed.js brings the reports; everything below is drawn anew from them (Preact changes only what differs). Texts in the
// reports come from servers and other sentinels. They are only ever set as text, never as HTML.
// The address of the page has the selected master: `#/mymaster`.

import { ThemeSwitch } from "./theme.js";
import { html } from "./text.js";
import { render, useEffect, useMemo, useRef, useState } from "./vendor/preact-htm.js";
import { Details } from "./details.js";
import { Feed } from "./feed.js";
import { Masters } from "./masters.js";
import { Connection } from "./connection.js";
import { Reasons } from "./reasons.js";
import { byUrgency, CONDITIONS, counted } from "./words.js";

function nameInAddress() {
  try {
    return decodeURIComponent(location.hash.replace(/^#\/?/, "")) || null;
  } catch {
    return null; // a broken address: as if nothing was selected
  }
}

function App() {
  const [known, setKnown] = useState(null);
  const [chosen, setChosen] = useState(nameInAddress);
  const feed = useRef(null);
  const first = useRef(null);
  const selected = useRef(null);
  useEffect(() => {
    feed.current = new Feed(setKnown);
    addEventListener("hashchange", () => setChosen(nameInAddress()));
  }, []);
  useEffect(() => feed.current.select(selected.current));
  useEffect(() => {
    // On a telephone the list gives way to the master: whoever came here by keyboard goes on from there.
    if (chosen !== null && matchMedia("(max-width: 760px)").matches) document.getElementById("details")?.focus();
  }, [chosen]);
  const rows = useMemo(() => byUrgency(known?.status?.masters ?? []), [known?.status]);
  if (known === null) return html`<p class="placeholder">Connecting to the sentinel…</p>`;

  const { status, trouble } = known;
  // Without a choice the most urgent master is shown, and stays when another one becomes more urgent.
  first.current = rows.find(({ master }) => master.name === first.current)?.master.name ?? rows[0]?.master.name ?? null;
  const name = (selected.current = chosen ?? first.current);
  const row = rows.find(({ master }) => master.name === name);

  const view = rows.length <= 1 ? "single" : chosen === null ? "overview" : "chosen"; // see style.css
  return html`
    <a class="skip" href="#details" onClick=${skip}>Skip to the selected master</a>
    <header>
      <h1>trio-sentinel <span class="address">${status?.sentinel.address}</span></h1>
      <${Connection} known=${known} feed=${feed.current} />
      <${ThemeSwitch} />
    </header>
    ${status?.sentinel.problems.length > 0 &&
    html`<section class="own" aria-label="Problems of this sentinel">
      <h2>This sentinel is degraded</h2>
      <${Reasons} reasons=${status.sentinel.problems} />
    </section>`}
    <${Announcer} rows=${rows} />
    <main class="${view} ${trouble ? "old" : ""}">
      ${rows.length > 1 && html`<${Masters} rows=${rows} selected=${name} />`}
      <article id="details" tabindex="-1">
        ${row && html`<${Details} key=${name} row=${row} known=${known} />`}
        ${!row && status && html`<p class="placeholder">This sentinel does not monitor ${name ?? "any master"}.</p>`}
      </article>
    </main>
  `;
}

function skip(event) {
  event.preventDefault(); // the address belongs to the selected master
  document.getElementById("details").focus();
}

// Tells screen readers, and the title of the window, which masters changed their condition.
function Announcer({ rows }) {
  const before = useRef(null);
  const [text, setText] = useState("");
  const now = new Map(rows.map(({ master, condition }) => [master.name, condition]));
  useEffect(() => {
    const old = before.current ?? now;
    const changed = [...now].filter(([name, condition]) => old.has(name) && old.get(name) !== condition);
    before.current = now;
    if (changed.length > 3) setText(`${changed.length} masters changed state`);
    else if (changed.length > 0) setText(changed.map(([name, to]) => `${name}: ${CONDITIONS[to].word}`).join(". "));
    const bad = rows.filter(({ condition }) => condition !== "ok").length;
    document.title = bad === 0 ? "trio-sentinel" : `(${bad}) ${counted(bad, "master needs", "masters need")} attention`;
  });
  return html`<p class="unseen" role="status">${text}</p>`;
}

render(html`<${App} />`, document.body);
