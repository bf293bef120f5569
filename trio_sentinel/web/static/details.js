// One master: in what condition it is, what a failover would do now and why, and what happened lately.

import { html } from "./text.js";
import { useState } from "./vendor/preact-htm.js";
import { Diagnosis, isIncident } from "./diagnosis.js";
import { Explanation } from "./explanation.js";
import { Failovers } from "./failovers.js";
import { Icon } from "./icons.js";
import { Losses } from "./losses.js";
import { Overrides } from "./overrides.js";
import { Picture } from "./picture.js";
import { Reasons } from "./reasons.js";
import { clock, CONDITIONS, RUNNING_PHASES } from "./words.js";

const EVENTS_SHOWN = 12;

export function Details({ row, known }) {
  const { master, condition } = row;
  const { status } = known;
  const history = known.history?.name === master.name ? known.history : null;
  const strangers = status.strangers?.filter((each) => each.master === master.name).map((each) => each.address);
  const [explained, setExplained] = useState(false);
  const { word, icon, tone } = CONDITIONS[condition];
  return html`
    <a class="back" href="#/">All masters</a>
    <div class="head">
      <h2>${master.name}</h2>
      <p class="condition ${tone}"><${Icon} name=${icon} />${word}</p>
      <button aria-expanded=${`${explained}`} aria-controls="explanation" onClick=${() => setExplained(!explained)}>
        Explain
      </button>
    </div>
    <${Verdict} master=${master} condition=${condition} codes=${explained} />
    <${Diagnosis} master=${master} own=${status.sentinel} explained=${explained} />
    <div id="explanation" class="explanation" hidden=${!explained}>
      ${explained && html`<${Explanation} master=${master} />`}
    </div>
    ${strangers?.length > 0 &&
    html`<${Warning} text="Unauthenticated peers are ignored: ${strangers.join(", ")}" />`}
    <${Overrides} all=${status.standing_orders} name=${master.name} own=${status.sentinel} />
    <${Picture} master=${master} own=${status.sentinel} />
    <${Losses} losses=${master.data_losses} />
    <${ZoneRisks} master=${master} codes=${explained} />
    ${history && html`<${History} it=${history} own=${status.sentinel} sentinels=${master.sentinels} />`}
  `;
}

function History({ it, own, sentinels }) {
  const entries = it.entries.slice(-EVENTS_SHOWN).reverse();
  return html`
    ${it.missing && html`<${Warning} text="History is unavailable (${it.missing})" />`}
    ${it.problem && html`<${Warning} text="History is not being saved to disk: ${it.problem}" />`}
    <h3>Recent failovers</h3>
    <${Failovers} records=${it.failovers} own=${own} sentinels=${sentinels} />
    <h3>Recent events</h3>
    ${entries.length === 0 && html`<p class="quiet">None.</p>`}
    <ol class="events">
      ${entries.map((each) => html`<${Entry} key=${each.id} it=${each} />`)}
    </ol>
  `;
}

function ZoneRisks({ master, codes }) {
  const { zone_risks: risks = [] } = master;
  if (isIncident(master) || risks.length === 0) return null;
  return html`<h3>Zones</h3><${Reasons} reasons=${risks} codes=${codes} />`;
}

const Warning = ({ text }) => html`<p class="warning"><${Icon} name="warning" />${text}</p>`;

const Entry = ({ it }) =>
  html`<li><time datetime=${it.at}>${clock(it.at)}</time> <span>${it.text || it.event}</span></li>`;

// Whether a failover would work. A sentinel without a majority cannot tell.
function Verdict({ master, condition, codes }) {
  const { possible, successor, phase, awaits } = master.failover;
  if (phase && condition === "failover") {
    return html`<${Phases} phase=${phase} /><${Reasons} reasons=${awaits ? [awaits] : []} codes=${codes} bare />`;
  }
  if (isIncident(master)) return null;
  const chosen = html`<span class="address">${successor}</span>`;
  const outcome = possible ? html`${chosen} would be promoted` : "there would be no failover";
  return html`<p class="verdict">If the master failed now, ${outcome}.</p>`;
}

// Where a running failover stands. Only the sentinel that leads it knows.
function Phases({ phase }) {
  const names = [...new Set(Object.values(RUNNING_PHASES))];
  const now = names.indexOf(RUNNING_PHASES[phase]);
  const steps = names.map((name, index) => {
    if (index === now) return html`<li class="now" aria-current="step">${name}</li>`;
    return html`<li class=${index < now ? "past" : ""}>${name}</li>`;
  });
  return html`<ol class="phases" aria-label="Phases of the failover">${steps}</ol>`;
}
