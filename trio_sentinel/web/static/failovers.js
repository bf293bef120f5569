// The last failovers of one master, newest first: what happened, and how long each phase took.

import { html } from "./text.js";
import { HISTORY_LIMIT } from "./feed.js";
import { clock, duration } from "./words.js";

const SHOWN = 5;
const RESULTS = { switched: "", "given-up": "aborted", running: "in progress", unknown: "result unknown" };

// One record for each outage. Its attempts share their start: the time when the master was marked as down. They are
// represented by the last one that promoted a server, or else by the last.
export function outages(records) {
  const found = new Map();
  for (const record of records) {
    const before = found.get(record.started_at);
    const shown = before?.result === "switched" && record.result !== "switched" ? before : record;
    found.set(record.started_at, { ...shown, attempts: (before?.attempts ?? 0) + 1 });
  }
  const all = [...found.values()];
  if (records.length >= HISTORY_LIMIT) all[0].truncated = true; // its first attempts may be missing
  return all;
}

export function Failovers({ records, own, sentinels }) {
  const shown = outages(records).slice(-SHOWN).reverse();
  if (shown.length === 0) return html`<p class="quiet">None recorded by this sentinel.</p>`;
  const longest = Math.max(1, ...shown.map(total)); // all bars have one scale
  const items = shown.map((record) => {
    const leader = sentinels.find((each) => each.id === record.leader)?.address || record.leader?.slice(0, 8);
    const led = record.leader === own.id;
    return html`<${Failover} key=${record.started_at} it=${record} longest=${longest} led=${led} leader=${leader} />`;
  });
  return html`<ol class="failovers">${items}</ol>`;
}

const total = (record) => record.phases.reduce((sum, phase) => sum + phase.ms, 0);

// Only the sentinel that led a failover saw all of its phases; the others saw when the address changed.
function Failover({ it, longest, led, leader }) {
  const until = it.phases.findIndex((phase) => phase.name === "promotion") + 1;
  const seen = it.result === "switched" && it.ended_at ? new Date(it.ended_at) - new Date(it.started_at) : 0;
  const switched = it.phases.slice(0, until).reduce((sum, phase) => sum + phase.ms, 0) || seen;
  const silence = it.failing_ms ?? null; // null: the master worked until its failover
  const outcome = it.reinstated ? "reinstated" : RESULTS[it.result];
  const moved = it.new_address && !it.reinstated;
  const facts = [
    led ? "led by this sentinel" : leader && `led by ${leader}`,
    it.mode !== "automatic" && it.mode !== "unknown" && it.mode,
    `epoch ${it.epoch}`,
    it.attempts > 1 && `${it.truncated ? "at least " : ""}${it.attempts} attempts`,
    it.cause,
    it.offline_ms && `before that, this sentinel was stopped for ${duration(it.offline_ms)}`,
    it.began_earlier && !it.offline_ms && "any time during which no sentinel ran is not included",
    it.given_up_because,
  ];
  return html`<li>
    <p class="title">
      <time datetime=${it.started_at}>${clock(it.started_at)}</time>
      <span class="address">${it.old_address ?? "unknown"}${moved ? ` → ${it.new_address}` : ""}</span>
      ${switched > 0 &&
      html`<span>
        ${it.began_earlier ? "at least " : ""}<strong>${duration(switched + silence)}</strong>
        ${silence === null ? " to switch" : " of downtime"}
      </span>`}
      ${outcome && html`<span class="tag">${outcome}</span>`}
    </p>
    ${led && total(it) > 0 && html`<${Bar} phases=${it.phases} longest=${longest} />`}
    <p class="quiet">${facts.filter(Boolean).join(" · ")}</p>
  </li>`;
}

function Bar({ phases, longest }) {
  let before = 0;
  const percent = (ms) => `${((100 * ms) / longest).toFixed(2)}%`;
  const parts = phases.map((phase) => {
    before += phase.ms;
    const [x, width] = [percent(before - phase.ms), percent(phase.ms)];
    return html`<rect class="phase ${phase.name}" x=${x} width=${width} height="100%" />`;
  });
  return html`<svg class="bar" aria-hidden="true">${parts}</svg>
    <ul class="legend">
      ${phases.map((phase) => html`<li><i class="phase ${phase.name}"></i>${phase.name} ${duration(phase.ms)}</li>`)}
    </ul>`;
}
