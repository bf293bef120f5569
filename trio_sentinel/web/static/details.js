// One master: in what condition it is, what a failover would do now and why, and what happened lately.

import { html } from "./text.js";
import { useState } from "./vendor/preact-htm.js";
import { Explanation } from "./explanation.js";
import { Failovers } from "./failovers.js";
import { Icon } from "./icons.js";
import { Losses } from "./losses.js";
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
    <${NextStep} master=${master} />
    <div id="explanation" class="explanation" hidden=${!explained}>
      ${explained && html`<${Explanation} master=${master} />`}
    </div>
    ${strangers?.length > 0 &&
    html`<${Warning} text="Ignored, because they do not prove that they are sentinels: ${strangers.join(", ")}" />`}
    <${Overrides} all=${status.standing_orders} name=${master.name} />
    <${Picture} master=${master} own=${status.sentinel} />
    <${Losses} losses=${master.data_losses} />
    ${history && html`<${History} it=${history} own=${status.sentinel} sentinels=${master.sentinels} />`}
  `;
}

function History({ it, own, sentinels }) {
  const entries = it.entries.slice(-EVENTS_SHOWN).reverse();
  return html`
    ${it.missing && html`<${Warning} text="There is no history now (${it.missing})" />`}
    ${it.problem && html`<${Warning} text="The journal is not kept on disk: ${it.problem}" />`}
    <h3>Last failovers</h3>
    <${Failovers} records=${it.failovers} own=${own} sentinels=${sentinels} />
    <h3>Last events</h3>
    ${entries.length === 0 && html`<p class="quiet">None.</p>`}
    <ol class="events">
      ${entries.map((each) => html`<${Entry} key=${each.id} it=${each} />`)}
    </ol>
  `;
}

function NextStep({ master: { next_step: step, next_command: command } }) {
  if (!step) return null;
  return html`<p class="next-step">${step}${command ? html`: <code>${command}</code>` : "."}</p>`;
}

// Active pauses and drains: who set each one, why, and until when.
function Overrides({ all = [], name }) {
  return all
    .filter(({ kind, master }) => kind !== "forget" && [null, name].includes(master))
    .map(({ order, until, origin }) => {
      const who = origin.name || origin.user || "a program";
      const why = origin.reason ? `: ${origin.reason}` : "";
      return html`<${Warning} key=${order} text="Active until ${clock(until)}: ${order}, by ${who}${why}" />`;
    });
}

const Warning = ({ text }) => html`<p class="warning"><${Icon} name="warning" />${text}</p>`;

const Entry = ({ it }) =>
  html`<li><time datetime=${it.at}>${clock(it.at)}</time> <span>${it.text || it.event}</span></li>`;

function Verdict({ master, condition, codes }) {
  const { possible, successor, reasons, phase, awaits } = master.failover;
  if (phase) return html`<${Phases} phase=${phase} /><${Reasons} reasons=${awaits ? [awaits] : []} codes=${codes} />`;
  const chosen = successor && html`<span class="address">${successor}</span>`;
  const answers = master.state === "ok";
  const said = {
    lost: "The master is down. ",
    down: "Enough sentinels agree that the master is down. ",
    silent: "The master does not answer this sentinel. Too few others agree yet. ",
  }[condition];
  const outlook = possible
    ? html`${answers ? "If the master failed now, " : "A failover is possible: "}${chosen} would replace it.`
    : answers
      ? "If the master failed now, nothing would replace it:"
      : "Nothing replaces it until this has changed:";
  return html`<div class="verdict">
    <p>${said}${outlook}</p>
    <${Reasons} reasons=${[...reasons, ...master.problems]} codes=${codes} />
  </div>`;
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
