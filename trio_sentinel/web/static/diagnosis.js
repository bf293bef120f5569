// What is wrong with a master: one cause, one next step, and the details. The sentinel has ranked them.

import { html } from "./text.js";
import { Command } from "./command.js";
import { Reasons } from "./reasons.js";

// In an incident, the next step is the only advice on the page.
export const isIncident = ({ diagnosis }) => Boolean(diagnosis?.outage || diagnosis?.minority);

export function Diagnosis({ master, own, explained }) {
  const { diagnosis: it } = master;
  if (!it) return null;
  // Who set a pause, and why, is shown with the overrides below.
  const brief = (reason) => (reason.code === "paused" ? { code: reason.code, text: "Failover is paused" } : reason);
  return html`
    <dl class="diagnosis ${it.minority || (it.outage && it.needs_operator) ? "bad" : "warn"}">
      <dt>Cause</dt>
      <dd class="cause">${brief(it.cause).text}. ${explained && html`<code>${it.cause.code}</code>`}</dd>
      <dt>Next step</dt>
      <dd>
        <${Step} kind="next-step" text=${it.step} command=${it.command} own=${own} />
        <${Step} kind="fallback" text=${it.fallback} command=${it.fallback_command} own=${own} />
        <${Step} kind="fallback" text=${it.last_resort} command=${it.last_resort_command} own=${own} />
      </dd>
    </dl>
    ${it.details.length > 0 &&
    html`<div class="details">
      <p>${it.minority ? "Seen from here:" : "Details:"}</p>
      <${Reasons} reasons=${it.details.map(brief)} codes=${explained} bare=${!explained} />
    </div>`}
  `;
}

function Step({ kind, text, command, own }) {
  if (!text) return null;
  return html`<div class=${kind}>
    <p>${text}${command ? ":" : "."}</p>
    ${command && html`<${Command} line=${command} own=${own} />`}
  </div>`;
}
