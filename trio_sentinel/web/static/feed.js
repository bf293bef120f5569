// Asks the sentinel for its reports, again and again, while somebody looks at the page.
//
// There is one request at a time. All masters are asked for once a second; with many masters less often, and then the
// selected master is asked for in between. Its history is fetched when it has changed, and every 20 seconds.
// When no answer comes, `trouble` says why, and the last reports stay, so that the page can show how old they are. A
// password is the browser's business: it asks for one when the sentinel wants it, and sends it with every request.

export const HISTORY_LIMIT = 100; // each attempt at a failover is one record
const PERIOD_MS = 1000;
const MASTERS_A_SECOND = 100; // 1,000 masters are fetched every ten seconds
const HISTORY_MS = 20_000;
const PATIENCE_MS = 10_000;
const LONGEST_PAUSE_MS = 10_000;

export class Feed {
  known = { status: null, heardAt: null, history: null, trouble: null, retryAt: null };

  #tell;
  #selected = null; // the name of the master that the page shows
  #timer = null;
  #asking = null; // aborts the running request
  #failures = 0;
  #statusDueAt = 0;
  #historyDueAt = 0;
  #before = null; // what the selected master was when its history was fetched

  // `tell` is called with everything that is known, after each change.
  constructor(tell) {
    this.#tell = tell;
    document.addEventListener("visibilitychange", () => (document.hidden ? this.stop() : this.now()));
    if (!document.hidden) this.now();
  }

  stop() {
    clearTimeout(this.#timer);
    this.#asking?.abort();
    this.#asking = null;
  }

  // Ask for everything without waiting for the next turn.
  now() {
    this.#statusDueAt = 0;
    this.stop();
    this.#turn();
  }

  select(name) {
    if (name === this.#selected) return;
    this.#selected = name;
    this.#historyDueAt = 0;
    this.stop();
    this.#turn();
  }

  async #turn() {
    const asking = (this.#asking = new AbortController());
    const late = setTimeout(() => asking.abort(new Error("request timed out")), PATIENCE_MS);
    try {
      await this.#ask(asking.signal);
      if (this.#asking !== asking) return; // stopped, or asked again: this answer is not wanted any more
      this.#failures = 0;
      this.#change({ heardAt: Date.now(), trouble: null, retryAt: null });
      this.#wait(PERIOD_MS);
    } catch (error) {
      if (this.#asking !== asking) return;
      const pause = Math.min(PERIOD_MS * 2 ** this.#failures++, LONGEST_PAUSE_MS);
      this.#change({ trouble: troubleOf(asking.signal.reason ?? error), retryAt: Date.now() + pause });
      this.#statusDueAt = 0;
      this.#wait(pause);
    } finally {
      clearTimeout(late);
    }
  }

  #wait(ms) {
    this.#timer = setTimeout(() => this.#turn(), ms);
  }

  #change(news) {
    this.known = { ...this.known, ...news };
    this.#tell(this.known);
  }

  async #ask(signal) {
    const now = Date.now();
    const alone = now < this.#statusDueAt ? await masterOf(this.#selected, signal) : null;
    if (alone !== null) {
      const masters = this.known.status.masters.map((each) => (each.name === alone.name ? alone : each));
      this.known = { ...this.known, status: { ...this.known.status, masters } };
    } else {
      const status = await get("api/v1/status", signal);
      this.known = { ...this.known, status };
      // A little early, so that the next turn of the timer is not just before it.
      this.#statusDueAt = now + PERIOD_MS * Math.max(0.5, status.masters.length / MASTERS_A_SECOND);
    }
    const master = this.known.status.masters.find((each) => each.name === this.#selected);
    if (master === undefined) return;
    const before = `${master.state} ${master.address} ${master.failover.phase} ${master.last_failover?.epoch}`;
    if (now >= this.#historyDueAt || before !== this.#before) {
      this.#before = before;
      this.#historyDueAt = now + HISTORY_MS;
      this.known = { ...this.known, history: await historyOf(master.name, signal) };
    }
  }
}

async function get(path, signal) {
  const response = await fetch(path, { signal, cache: "no-cache" });
  if (!response.ok) throw new Refused(`${response.status}: ${await said(response)}`);
  return response.json();
}

// Null if there is none: it may have been removed since the last status.
async function masterOf(name, signal) {
  if (name === null) return null;
  try {
    return await get(`api/v1/masters/${encodeURIComponent(name)}`, signal);
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    return null;
  }
}

// The page is useful without the history: a user may see the masters and not that, for example.
async function historyOf(name, signal) {
  try {
    return { name, ...(await get(`api/v1/history?master=${encodeURIComponent(name)}&limit=${HISTORY_LIMIT}`, signal)) };
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    return { name, failovers: [], entries: [], missing: error.message };
  }
}

// The sentinel answered, but did not give what was asked for.
class Refused extends Error {}

async function said(response) {
  const text = (await response.text()).slice(0, 300);
  try {
    return JSON.parse(text).error ?? text;
  } catch {
    return text;
  }
}

function troubleOf(error) {
  if (error instanceof Refused) return { answered: true, text: error.message };
  return { answered: false, text: error instanceof TypeError ? "no connection" : error.message };
}
