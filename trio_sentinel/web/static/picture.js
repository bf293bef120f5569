// One master between the sentinels that watch it and the replicas that follow it.
//
// The boxes are ordinary text: they can be copied, searched and read aloud. The lines between them are drawn in SVG,
// from where the browser has put the boxes: side by side, or one below the other on a narrow screen.

import { html } from "./text.js";
import { useLayoutEffect, useRef, useState } from "./vendor/preact-htm.js";
import { Icon } from "./icons.js";
import { bytes, RUNNING_PHASES } from "./words.js";

export function Picture({ master, own }) {
  const root = useRef(null);
  const [lines, setLines] = useState([]);

  const draw = () => {
    const next = root.current === null ? [] : linesOf(root.current, master);
    if (JSON.stringify(next) !== JSON.stringify(lines)) setLines(next);
  };
  useLayoutEffect(draw); // after each change of the boxes
  useLayoutEffect(() => {
    const observer = new ResizeObserver(() => setLines([])); // then `draw` finds the new places
    observer.observe(root.current);
    return () => observer.disconnect();
  }, []);

  return html`<div class="picture" ref=${root}>
    <svg class="lines" aria-hidden="true">
      ${lines.map(({ path, kind }) => html`<path class=${kind} d=${path} />`)}
      ${lines.map(({ cross }) => cross && html`<path class="mark" d=${cross} />`)}
    </svg>
    <section class="sentinels" aria-label="Sentinels">
      <h3>Sentinels</h3>
      <ul>
        ${master.sentinels.map((each) => html`<${Sentinel} key=${each.id} it=${each} master=${master} own=${own} />`)}
      </ul>
    </section>
    <section class="master" aria-label="Master">
      <h3>Master</h3>
      <ul><${Master} master=${master} /></ul>
    </section>
    <section class="replicas" aria-label="Replicas">
      <h3>Replicas</h3>
      <ul>
        ${master.replicas.map((each) => html`<${Replica} key=${each.address} it=${each} master=${master} />`)}
        ${master.replicas.length === 0 && html`<li class="box bad"><p>No known replicas</p></li>`}
      </ul>
    </section>
  </div>`;
}

const Box = ({ tone, title, tag, children }) =>
  html`<li class="box ${tone}">
    <p class="title"><span class="address">${title}</span>${tag && html` <span class="tag">${tag}</span>`}</p>
    ${children}
  </li>`;

function Facts({ of: { version, zone, relay } }) {
  const facts = [version, zone && `zone ${zone}`, relay && `relay on port ${relay.port}: ${relay.state}`].filter(Boolean);
  return facts.length > 0 && html`<p>${facts.join(", ")}</p>`;
}

// A master that is marked as down may well answer, for example after a restart.
function roleOf({ state, address, replicas, diagnosis }) {
  if (diagnosis?.minority) return [state === "ok" ? "warn" : "bad", "last known master"];
  if (state === "odown" || state === "sdown") return ["bad", "unavailable"];
  // In the last phases of a failover the address is that of the promoted replica already.
  if (state === "failover" && replicas.every((each) => each.address !== address)) return ["calm", "being replaced"];
  if (!diagnosis?.outage) return ["calm", "current master"];
  if (diagnosis.cause.code === "relay-unusable") return ["bad", "relay unusable"];
  return ["bad", diagnosis.cause.code === "maxclients" ? "refuses connections" : "refuses writes"];
}

function Master({ master }) {
  const [tone, role] = roleOf(master);
  const opinions = master.sentinels.filter((each) => each.finds_master_down).length;
  return html`<${Box} tone=${tone} title=${master.address}>
    <p>${tone === "bad" && html`<${Icon} name="cross" />`}${role}</p>
    <p>${opinions > 0 && `marked down by ${opinions} of ${master.sentinels.length}, `}quorum ${master.quorum}</p>
    ${master.durable > 0 && html`<p>durable mode, W = ${master.durable}</p>`}
    <${Facts} of=${master} />
  <//>`;
}

// What is wrong with a sentinel or a replica, without the hints: those are in the explanation.
function Flaws({ it, reasons, links }) {
  const texts = reasons.map((reason) => reason.text);
  if (texts.length === 0 && it.state !== "ok") texts.push(it.state === "down" ? "Not responding" : "Disconnected");
  if (texts.length === 0 && links && it.link !== "up") texts.push("Replication link is down");
  return texts.map((text) => html`<p class="flaw"><${Icon} name="warning" />${text}</p>`);
}

function Sentinel({ it, master, own }) {
  const wrong = it.state !== "ok" || it.agrees === false || it.reasons.length > 0;
  const leader = master.sentinels.find((each) => each.id === it.voted_for)?.address || it.voted_for?.slice(0, 8);
  const vote = it.voted_for === own.id ? "this sentinel" : leader;
  return html`<${Box}
    tone=${wrong ? "warn" : it.finds_master_down ? "bad" : "calm"}
    title=${it.address || it.id.slice(0, 8)}
    tag=${it.id === own.id && "this sentinel"}
  >
    ${it.state === "ok" && html`<p>${opinionOf(it, master, own)}</p>`}
    ${vote && html`<p class="vote">voted for ${vote}, epoch ${it.vote_epoch}</p>`}
    <${Flaws} it=${it} reasons=${it.reasons} />
  <//>`;
}

function opinionOf(it, master, own) {
  if (it.finds_master_down) return html`<${Icon} name="cross" />marks the master as down`;
  if (it.agrees === false) return `reports ${it.master_address} as the master`;
  // Other sentinels are asked for their opinion only while this one finds the master down.
  if (master.state !== "ok" || it.id === own.id) return "sees the master as up";
  return it.agrees ? "reports the same master" : "reachable";
}

function Replica({ it, master }) {
  const { phase, successor } = master.failover;
  const future = RUNNING_PHASES[phase] === "Promotion" ? "being promoted" : "next master";
  const promoted = it.address === master.address;
  const flaws = [...it.reasons, ...it.problems];
  const whole = it.state === "ok" && it.link === "up";
  return html`<${Box}
    tone=${promoted ? "busy" : whole && flaws.length === 0 ? "calm" : "warn"}
    title=${it.address}
    tag=${promoted ? "new master" : it.address === successor ? future : !it.promotable && "not promotable"}
  >
    <p>lag ${bytes(it.lag_bytes)}${it.priority !== null && `, priority ${it.priority}`}</p>
    <${Facts} of=${it} />
    <${Flaws} it=${it} reasons=${flaws} links />
  <//>`;
}

// ---------------------------------------------------------------- lines

function linesOf(root, master) {
  const origin = root.getBoundingClientRect();
  const places = (part) =>
    [...root.querySelectorAll(`.${part} .box`)].map((box) => {
      const { left, right, top, bottom } = box.getBoundingClientRect();
      return { left: left - origin.left, right: right - origin.left, middle: (top + bottom) / 2 - origin.top };
    });
  const [centre] = places("master");
  const sentinels = places("sentinels").map((place, index) => {
    const it = master.sentinels[index];
    return line(place, centre, place, it.state !== "ok" ? "unknown" : it.finds_master_down ? "broken" : "watches");
  });
  const replicas = places("replicas").flatMap((place, index) => {
    const it = master.replicas[index];
    const kind = it?.link !== "up" ? "broken" : it.state === "ok" ? "copies" : "unknown";
    return it ? [line(centre, place, place, kind)] : [];
  });
  return [...sentinels, ...replicas];
}

// From the right side of one box to the left side of the other; on a narrow screen along the left edge. A broken line
// has a cross, there beside the box `of`.
function line(from, to, of, kind) {
  const n = Math.round;
  const cross = (x, y) => (kind === "broken" ? `M${n(x - 4)} ${n(y - 4)}l8 8m0-8l-8 8` : null);
  if (from.right < to.left) {
    const half = n((from.right + to.left) / 2);
    const [start, end] = [n(from.middle), n(to.middle)];
    const path = `M${n(from.right)} ${start}C${half} ${start} ${half} ${end} ${n(to.left) - 1} ${end}`;
    const head = kind === "copies" ? `m-6-4l6 4l-6 4` : "";
    return { path: path + head, kind, cross: cross(half, (from.middle + to.middle) / 2) };
  }
  const edge = Math.min(from.left, to.left) - 10;
  const path = `M${n(from.left)} ${n(from.middle)}H${n(edge)}V${n(to.middle)}H${n(to.left)}`;
  return { path, kind, cross: cross(edge, of.middle) };
}
