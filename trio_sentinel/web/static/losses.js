// What servers of one master lost when they were resynchronised, newest first.

import { html } from "./text.js";
import { Icon } from "./icons.js";
import { clock } from "./words.js";

const SHOWN = 5;

export function Losses({ losses }) {
  const items = (losses ?? []).filter((it) => it.verdict !== "none" && it.suspected).slice(-SHOWN).reverse();
  if (!items.length) return null;
  return html`<h3>Data loss</h3>
    <ol class="losses">
      ${items.map((it) => html`<${Loss} key=${`${it.server} ${it.replid}`} it=${it} />`)}
    </ol>`;
}

function period({ since, until }) {
  if (since && until) return `written between ${clock(since)} and ${clock(until)}`;
  if (since) return `could affect writes after ${clock(since)}`;
  return until && `could affect writes before ${clock(until)}`;
}

function Loss({ it }) {
  const facts = [
    period(it),
    it.salvaged && `salvaged to ${it.salvaged}`,
    it.not_salvaged && `not salvaged: ${it.not_salvaged}`,
    it.where && `where: ${it.where}`,
  ].filter(Boolean);
  return html`<li>
    <p class="title">
      <time datetime=${it.at}>${clock(it.at)}</time>
      <span class="address">${it.server}</span>
      ${it.verdict === "lost" || it.confirmed === "at-risk"
        ? html`<strong class="warning"><${Icon} name="warning" />${it.summary}</strong>`
        : html`<span>${it.summary}</span>`}
    </p>
    ${facts.length > 0 && html`<p class="quiet">${facts.join(" · ")}</p>`}
  </li>`;
}
