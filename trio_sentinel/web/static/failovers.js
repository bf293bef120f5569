// The last failovers of one master, newest first: what happened, and how long each phase took.

import { html } from "./text.js";
import { clock, duration } from "./words.js";

const SHOWN = 5;
const RESULTS = { switched: "", "given-up": "aborted", running: "running", unknown: "end not seen" };

export function Failovers({ records, own, sentinels }) {
  // The attempts of one outage have the same start: the last one stands for all.
  const outages = new Map();
  for (const record of records) {
    outages.set(record.started_at, { ...record, attempts: (outages.get(record.started_at)?.attempts ?? 0) + 1 });
  }
  const shown = [...outages.values()].slice(-SHOWN).reverse();
  if (shown.length === 0) return html`<p class="quiet">None since this sentinel remembers.</p>`;
  const longest = Math.max(1, ...shown.map(total)); // all bars have one scale
  const items = shown.map((record) => {
    const leader = sentinels.find((each) => each.id === record.leader)?.address || record.leader?.slice(0, 8);
    const led = record.leader === own.id;
    return html`<${Failover} key=${record.id} it=${record} longest=${longest} led=${led} leader=${leader} />`;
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
  const outcome = RESULTS[it.result];
  const facts = [
    led ? "led by this sentinel" : leader && `led by ${leader}, which saw its phases`,
    it.mode !== "automatic" && it.mode !== "unknown" && it.mode,
    `epoch ${it.epoch}`,
    it.attempts > 1 && `${it.attempts} attempts`,
    it.cause,
    it.given_up_because,
  ];
  return html`<li>
    <p class="title">
      <time datetime=${it.started_at}>${clock(it.started_at)}</time>
      <span class="address">${it.old_address ?? "?"} → ${it.new_address ?? "?"}</span>
      ${switched > 0 &&
      html`<span>
        <strong>${duration(switched + silence)}</strong> ${silence === null ? "to the new address" : "without a master"}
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
