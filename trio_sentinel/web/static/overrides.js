// Active pauses and drains: who set each one, why, until when, and the command that ends it.

import { html } from "./text.js";
import { Command, quoted } from "./command.js";
import { Icon } from "./icons.js";
import { Reasons } from "./reasons.js";
import { clock } from "./words.js";

export function Overrides({ all = [], name, own }) {
  const active = all.filter(({ kind, master }) => ["pause", "drain"].includes(kind) && [null, name].includes(master));
  if (active.length === 0) return null;
  return html`<ul class="overrides" aria-label="Active pauses and drains">
    ${active.map((it) => html`<${Override} key=${it.order} it=${it} own=${own} />`)}
  </ul>`;
}

function described({ kind, master, order }) {
  if (kind === "drain") {
    const host = order.slice("drain ".length);
    return [`${host} is drained`, "until it restarts, or until", `return ${quoted(host)}`];
  }
  if (master === null) return ["Failover is paused for all masters", "until", "resume --all"];
  return ["Failover is paused", "until", `resume ${quoted(master)}`];
}

function Override({ it, own }) {
  const [title, until, ending] = described(it);
  const { name, user, address, reason } = it.origin;
  const who = name || user || address;
  return html`<li>
    <p>
      <strong class="warning"><${Icon} name="warning" />${title}</strong>
      ${` ${until} ${clock(it.until)}`}${who && `, set by ${who}`}
    </p>
    ${reason && html`<p>Reason: <q>${reason}</q></p>`}
    ${!it.binding && html`<p>Too few sentinels have confirmed this pause, so a failover can still happen.</p>`}
    <${Reasons} reasons=${it.awaits} />
    <p class="quiet">To end it: <${Command} line="trio-sentinel ${ending}" own=${own} /></p>
  </li>`;
}
