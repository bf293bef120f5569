// The `html` tag for all parts of the page. Preact keeps HTML in a string from being interpreted; this also escapes
// control and invisible characters, such as those that reverse the direction of text. It does what `printable` in
// terminal.py does. Only what is displayed changes, so a name still identifies its master.

import { html as markup } from "./vendor/preact-htm.js";

const HIDDEN = /(?![\t\n])[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/gu;
const done = new WeakSet(); // templates are nested, and each element is visited once

export function printable(text) {
  return text.replace(HIDDEN, (char) => {
    const code = char.codePointAt(0);
    const [letter, digits] = code < 0x100 ? ["x", 2] : code < 0x10000 ? ["u", 4] : ["U", 8];
    return `\\${letter}${code.toString(16).padStart(digits, "0")}`;
  });
}

function escaped(node) {
  if (typeof node === "string") return printable(node);
  if (Array.isArray(node)) return node.map(escaped);
  if (node?.props && !done.has(node)) {
    done.add(node);
    for (const name of ["children", "title"]) if (name in node.props) node.props[name] = escaped(node.props[name]);
  }
  return node;
}

export const html = (...parts) => escaped(markup(...parts));
