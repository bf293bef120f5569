// Whether what the page shows is fresh, and what to do if it is not.

import { html } from "./text.js";
import { useEffect, useState } from "./vendor/preact-htm.js";
import { Icon } from "./icons.js";
import { clock, duration } from "./words.js";

export function Connection({ known, feed }) {
  const { trouble, heardAt, retryAt } = known;
  const [now, setNow] = useState(Date.now);
  useEffect(() => {
    if (trouble === null) return undefined;
    setNow(Date.now());
    const timer = setInterval(() => setNow(Date.now()), 1000);
    return () => clearInterval(timer);
  }, [trouble]);
  if (trouble === null) return html`<p class="connection">Live</p>`;
  const wait = Math.max(0, Math.ceil((retryAt - now) / 1000));
  return html`<div class="connection trouble">
    <p role="alert">
      <${Icon} name="warning" />
      <strong>${trouble.answered ? "The sentinel returned an error" : "The sentinel is not responding"}</strong>
      ${` (${trouble.text}). `}${heardAt === null ? "" : `Last updated at ${clock(heardAt)}.`}
    </p>
    <p>
      ${heardAt !== null && `This data is ${duration(Math.max(0, now - heardAt))} old. `}
      ${wait > 0 ? `Retrying in ${wait} s. ` : "Retrying… "}
      <button onClick=${() => feed.now()}>Retry now</button>
    </p>
  </div>`;
}
