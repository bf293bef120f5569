// A shape for each state, so that nobody has to tell colours apart. The word stands beside it.

import { html } from "./text.js";

const PATHS = {
  check: "M3.5 8.5 6.5 11.5 12.5 5",
  cross: "M4 4 12 12M12 4 4 12",
  warning: "M8 2 14.5 13.5H1.5ZM8 6.5V9.5M8 11.6V11.7",
  swap: "M2.5 5.5H12.5M9.5 2.5 12.5 5.5 9.5 8.5M13.5 11H3.5M6 8.8 3.5 11 6 13.5",
};

export const Icon = ({ name }) =>
  html`<svg class="icon" viewBox="0 0 16 16" aria-hidden="true"><path d=${PATHS[name]} /></svg>`;
