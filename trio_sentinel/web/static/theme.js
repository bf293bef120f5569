// Light or dark: as the system says, until somebody chooses. The choice stays in this browser.

import { html } from "./text.js";
import { useState } from "./vendor/preact-htm.js";

const KEY = "trio-sentinel-theme";
const THEMES = { auto: "Auto", light: "Light", dark: "Dark" };

function chosen() {
  try {
    const theme = localStorage.getItem(KEY);
    return theme in THEMES ? theme : "auto";
  } catch {
    return "auto"; // the browser forbids storage
  }
}

function apply(theme) {
  if (theme === "auto") delete document.documentElement.dataset.theme;
  else document.documentElement.dataset.theme = theme;
}

apply(chosen()); // at once, so that the first thing drawn has the right colours

export function ThemeSwitch() {
  const [theme, setTheme] = useState(chosen);
  const choose = (event) => {
    const next = event.target.value;
    try {
      localStorage.setItem(KEY, next);
    } catch {
      // It holds until the page is closed.
    }
    apply(next);
    setTheme(next);
  };
  return html`<label class="theme">
    <span class="unseen">Theme</span>
    <select value=${theme} onChange=${choose}>
      ${Object.entries(THEMES).map(([value, word]) => html`<option value=${value}>${word}</option>`)}
    </select>
  </label>`;
}
