// The list of masters, problems first, with a search. Only the first ones are drawn, so that thousands are no burden.

import { html } from "./text.js";
import { useEffect, useMemo, useRef, useState } from "./vendor/preact-htm.js";
import { Icon } from "./icons.js";
import { CONDITIONS, counted } from "./words.js";

const DRAWN = 100;

export function Masters({ rows, selected }) {
  const [words, setWords] = useState("");
  const search = useRef(null);
  useEffect(() => {
    const focus = (event) => {
      if (event.key !== "/" || event.target.matches("input, select")) return;
      event.preventDefault();
      search.current.focus();
    };
    addEventListener("keydown", focus);
    return () => removeEventListener("keydown", focus);
  }, []);

  const wanted = words.trim().toLowerCase();
  const found = useMemo(
    () => (wanted === "" ? rows : rows.filter(({ master }) => textOf(master).includes(wanted))),
    [rows, wanted],
  );
  const shown = found.slice(0, DRAWN);
  return html`<nav aria-label="Masters" onKeyDown=${arrows}>
    <p class="summary">${summary(rows)}</p>
    <input
      ref=${search} type="search" value=${words} onInput=${(event) => setWords(event.target.value)}
      placeholder="Name or address  ( / )" aria-label="Search masters by name or address"
    />
    <ul>
      ${shown.map((row) => html`<${Row} key=${row.master.name} row=${row} selected=${row.master.name === selected} />`)}
    </ul>
    ${found.length === 0 && html`<p class="quiet">No matching name or address.</p>`}
    ${found.length > DRAWN && html`<p class="quiet">${found.length - DRAWN} more. Use the search to find them.</p>`}
  </nav>`;
}

function Row({ row: { master, condition }, selected }) {
  const { word, icon, tone } = CONDITIONS[condition];
  return html`<li>
    <a href="#/${encodeURIComponent(master.name)}" aria-current=${selected ? "true" : undefined} class=${tone}>
      <${Icon} name=${icon} />
      <span class="name">${master.name}</span>
      <span class="word">${word}</span>
      <span class="address">${master.address}</span>
    </a>
  </li>`;
}

function textOf(master) {
  const others = [...master.replicas, ...master.sentinels].map((each) => each.address);
  return [master.name, master.address, ...others].join(" ").toLowerCase();
}

function summary(rows) {
  const bad = rows.filter(({ condition }) => condition !== "ok").length;
  return `${counted(rows.length, "master")}, ${bad === 0 ? "all OK" : `${bad} not OK`}`;
}

// Up and down go from master to master, as Tab does.
function arrows(event) {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (step === undefined) return;
  const stops = [...event.currentTarget.querySelectorAll("input, a")];
  const next = stops[stops.indexOf(document.activeElement) + step];
  if (next === undefined) return;
  event.preventDefault();
  next.focus();
}
