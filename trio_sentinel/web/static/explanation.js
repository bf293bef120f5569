// Everything that the sentinel says about why it acts or does not: who would be promoted, who can vote, and why the
// last failover went as it did. All of it is in the report on the master; nothing is concluded here.

import { html } from "./text.js";
import { isIncident } from "./diagnosis.js";
import { Reasons } from "./reasons.js";
import { clock } from "./words.js";

export function Explanation({ master }) {
  const { failover, replicas, sentinels, last_failover: last } = master;
  const unable = sentinels.filter((each) => each.state !== "ok" || each.reasons.length > 0);
  const bare = isIncident(master);
  const item = ({ address }, words, reasons) =>
    html`<li><span class="address">${address}</span> ${words}<${Reasons} reasons=${reasons} codes bare=${bare} /></li>`;
  return html`<dl>
    ${failover.possible && !bare && html`<dt>Would a failover work now?</dt><dd>Yes.</dd>`}

    <dt>Which replica would be promoted?</dt>
    <dd>
      ${replicas.length === 0 && "There are no known replicas."}
      <ul class="ranking">${ranking(replicas, failover.successor, item)}</ul>
      <${Reasons} reasons=${master.not_compared ?? []} codes bare=${bare} />
    </dd>

    <dt>Which sentinels can vote?</dt>
    <dd>
      ${`${sentinels.length - unable.length} of ${sentinels.length}. The quorum is ${master.quorum}.`}
      <ul class="ranking">
        ${unable.map((it) => item(it, it.state === "ok" ? "" : "is unreachable", it.reasons))}
      </ul>
    </dd>

    ${last && html`<dt>What happened in the last failover?</dt><dd><${Last} it=${last} /></dd>`}
  </dl>`;
}

// The other differences from the master are among a replica's problems.
const minor = ({ differences = [] }) => differences.filter((it) => it.severity === "minor").map((it) => it.reason);

// The one that would be chosen, those that could be, those that could not.
function ranking(replicas, successor, item) {
  const others = replicas.filter((it) => it.address !== successor);
  return [
    ...replicas
      .filter((it) => it.address === successor)
      .map((it) => item(it, "would be chosen", [...it.reasons, ...it.problems, ...minor(it)])),
    ...others
      .filter((it) => it.promotable)
      .map((it) => item(it, "could be promoted", [...(it.behind ? [it.behind] : []), ...it.problems, ...minor(it)])),
    ...others
      .filter((it) => !it.promotable)
      .map((it) => item(it, "cannot be promoted", [...it.reasons, ...it.problems, ...minor(it)])),
  ];
}

function Last({ it }) {
  const refused = Object.entries(it.not_chosen).map(
    ([address, why]) => html`<li><span class="address">${address}</span> was not chosen: ${why}</li>`,
  );
  return html`
    <p>${clock(it.started_at)}: ${it.cause || `${it.mode} failover`}.</p>
    ${it.new_address && html`<p><span class="address">${it.new_address}</span> was promoted.</p>`}
    ${it.given_up_because && html`<p>It was aborted: ${it.given_up_because}.</p>`}
    ${refused.length > 0 && html`<ul class="reasons">${refused}</ul>`}
  `;
}
