// Shell commands to copy. As in `trio-sentinel status`, they are addressed to the sentinel that the page is from.

import { html } from "./text.js";

const DEFAULT_ADDRESS = "127.0.0.1:26379";
// The commands that `&&` joins. A name in quotes may itself contain `&&`.
const COMMANDS = /(?! )(?:'[^']*'|"[^"]*"|(?! && )[^'"&])+/g;

export const quoted = (word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'"'"'`)}'`);

export function addressed(line, address) {
  if (!address || address === DEFAULT_ADDRESS) return line;
  return line.replace(COMMANDS, (one) => (one.startsWith("trio-sentinel ") ? `${one} ${quoted(address)}` : one));
}

export const Command = ({ line, own }) => html`<code class="command">${addressed(line, own.address)}</code>`;
