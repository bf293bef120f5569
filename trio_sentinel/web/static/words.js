// What the page says: states, phases, sizes and times in words. Which rule of the protocol stands in the way of what,
// the sentinel has decided already; here is only how urgent each state is for the reader.

// Most urgent first. `icon` is drawn by icons.js, `tone` is a class of style.css.
export const CONDITIONS = {
  lost: { word: "Down, failover blocked", icon: "cross", tone: "bad" },
  minority: { word: "Unknown: no majority", icon: "warning", tone: "bad" },
  refusing: { word: "Refuses writes", icon: "cross", tone: "bad" },
  full: { word: "Refuses connections", icon: "cross", tone: "bad" },
  down: { word: "Down", icon: "cross", tone: "bad" },
  loading: { word: "Loading data", icon: "cross", tone: "bad" },
  failover: { word: "Failover in progress", icon: "swap", tone: "busy" },
  silent: { word: "Down from here", icon: "cross", tone: "warn" },
  risk: { word: "Failover not possible", icon: "warning", tone: "warn" },
  unreplicated: { word: "Not replicated", icon: "warning", tone: "bad" },
  partial: { word: "Degraded", icon: "warning", tone: "warn" },
  ok: { word: "OK", icon: "check", tone: "calm" },
};
const URGENCY = Object.keys(CONDITIONS);
const { compare } = new Intl.Collator("en", { numeric: true }); // much faster than localeCompare

export function conditionOf(master) {
  const { diagnosis, failover } = master;
  if (diagnosis?.minority) return "minority";
  const passes = ["not-agreed", "awaits-data"].includes(diagnosis?.cause.code);
  const blocked = diagnosis?.outage && diagnosis.needs_operator && !passes;
  if (master.state === "failover") return blocked ? "lost" : "failover";
  if (master.state !== "ok" && blocked && !failover.possible) return "lost";
  if (master.state !== "ok") return master.state === "odown" ? "down" : "silent";
  if (diagnosis?.outage) return { loading: "loading", maxclients: "full" }[diagnosis.cause.code] ?? "refusing";
  if (!master.failover.possible) return "risk";
  if (master.problems.some((one) => one.code === "not-replicated")) return "unreplicated";
  return master.degraded ? "partial" : "ok";
}

export function byUrgency(masters) {
  return masters
    .map((master) => ({ master, condition: conditionOf(master) }))
    .sort(
      (one, other) =>
        URGENCY.indexOf(one.condition) - URGENCY.indexOf(other.condition) ||
        compare(one.master.name, other.master.name),
    );
}

// The phases of a running failover, in the words of SENTINEL MASTER.
export const RUNNING_PHASES = {
  wait_start: "Election",
  select_slave: "Selection",
  send_slaveof_noone: "Promotion",
  wait_promotion: "Promotion",
  reconf_slaves: "Reconfiguration",
  update_config: "Reconfiguration",
};

export const counted = (number, one, many = `${one}s`) => `${number} ${number === 1 ? one : many}`;

export function bytes(number) {
  if (number === null || number === undefined) return "unknown";
  const units = ["B", "kB", "MB", "GB", "TB"];
  let power = 0;
  while (number >= 1000 && power < units.length - 1) {
    number /= 1000;
    power += 1;
  }
  return `${power && number < 10 ? number.toFixed(1) : Math.round(number)} ${units[power]}`;
}

export function duration(ms) {
  if (ms < 1000) return `${Math.round(ms)} ms`;
  const seconds = ms / 1000;
  if (seconds < 10) return `${seconds.toFixed(1)} s`;
  if (seconds < 120) return `${Math.round(seconds)} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  return `${Math.round(seconds / 3600)} h`;
}

// In the reader's own time zone; the day only if it is not today.
export function clock(at) {
  const date = new Date(at);
  const time = date.toLocaleTimeString("en-GB");
  return date.toDateString() === new Date().toDateString() ? time : `${date.toLocaleDateString("en-CA")} ${time}`;
}
