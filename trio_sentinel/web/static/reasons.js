// Reasons as the sentinel gives them: what is so, and what to do about it. Where somebody looks closely, also the code,
// by which programs and documents name the reason. `bare` leaves out what to do.

import { html } from "./text.js";

export function Reasons({ reasons, codes, bare }) {
  if (reasons.length === 0) return null;
  const items = reasons.map(
    ({ code, text, hint }) => html`<li key=${code + text}>
      ${text} ${codes && html`<code>${code}</code>`} ${!bare && hint && html`<span class="hint">${hint}</span>`}
    </li>`,
  );
  return html`<ul class="reasons">${items}</ul>`;
}
