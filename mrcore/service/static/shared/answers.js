// Hooks that keep API responses up to date without overloading the service.
//
// All polling together uses about SHARE of the service's time: each request waits in proportion to how long its
// responses take. A hidden tab does not poll.

import { useEffect, useLayoutEffect, useRef, useState } from "../vendor/htm-preact.js";
import { get, news } from "./api.js";

const SHARE = 0.02;
const WAIT_MAX_MS = 15000;
const RETRY_MS = 3000;
const READING_MS = 300;
const GAP_MS = 150;

const repeating = new Set();
let quickestMs = Infinity; // the fastest response so far, an estimate of the network's latency

/** Calls `hear` with each event of one kind. */
export function useNews(kind, hear) {
  const latest = useRef();
  latest.current = hear;
  useLayoutEffect(() => {
    const listener = (event) => latest.current(event.detail);
    news.addEventListener(kind, listener);
    return () => news.removeEventListener(kind, listener);
  }, [kind]);
}

/** Fetches an API path and returns `{data, error, isStale, again}`. A null path fetches nothing.
 *
 * It fetches again every `everyMs` or slower, when `version` changes, and when events may have been missed. With
 * `keeps`, the previous path's data is kept until the new data arrives, and `isStale` is true meanwhile.
 */
export function useAnswer(path, { everyMs = 0, version, keeps = false } = {}) {
  const [got, setGot] = useState({});
  const asker = useRef();
  asker.current ??= new Asker(setGot);
  useEffect(() => asker.current.want(path, everyMs), [path, everyMs, version]);
  useEffect(() => () => asker.current.want(null, 0), []);
  useNews("reset", () => asker.current.soon(0));
  const isStale = got.path !== path;
  const again = () => asker.current.soon(0);
  return { data: isStale && !keeps ? undefined : got.data, error: isStale ? undefined : got.error, isStale, again };
}

/** Polls one path, one request at a time. So responses arrive in order, and a burst of refreshes costs two. */
class Asker {
  constructor(show) {
    Object.assign(this, { show, path: null, everyMs: 0, isBusy: false, isWanted: false, notBefore: 0, timer: 0 });
  }

  want(path, everyMs) {
    if (path !== this.path) this.notBefore = Math.min(this.notBefore, performance.now() + GAP_MS);
    Object.assign(this, { path, everyMs });
    repeating[path && everyMs ? "add" : "delete"](this);
    this.soon(0);
  }

  soon(ms) {
    clearTimeout(this.timer);
    this.isWanted = this.isBusy;
    if (!this.path || this.isBusy) return;
    const ask = () => (ms && document.hidden) || this.ask();
    this.timer = setTimeout(ask, Math.max(ms, this.notBefore - performance.now()));
  }

  async ask() {
    const [path, began] = [this.path, performance.now()];
    this.isBusy = true;
    const [data, error] = await get(path).then((found) => [found], (wrong) => [undefined, wrong]);
    const tookMs = performance.now() - began;
    const mayPass = error && !(error.status >= 400 && error.status < 500 && error.status !== 429);
    const stays = mayPass || error?.status === 401; // stale data is better than none
    this.isBusy = false;
    if (!this.path) return;
    this.show((old) => ({ path, error, data: stays && old.path === path ? old.data : data }));
    if (data) quickestMs = Math.min(quickestMs, tookMs);
    // Ignore a single slow response: the service may have had to load something first.
    const lastMs = data ? tookMs - quickestMs : 0;
    const costMs = Math.min(lastMs, this.lastMs ?? 0);
    this.lastMs = lastMs;
    this.notBefore = performance.now() + Math.min(1000, GAP_MS + 10 * costMs);
    const pacedMs = Math.min(WAIT_MAX_MS, (costMs * repeating.size) / SHARE);
    if (this.isWanted) {
      if (path !== this.path) this.notBefore = began + GAP_MS;
      this.soon(0);
    } else if (mayPass) this.soon(RETRY_MS);
    else if (data?.read < 1) this.soon(READING_MS);
    else if (this.everyMs && data) this.soon(Math.max(this.everyMs, pacedMs));
  }
}

/** Returns the paging state of a cursor-based list. It resets to the first page when the filter changes. */
export function usePages(filter) {
  const [state, setState] = useState({ filter, cursors: [] });
  const cursors = state.filter === filter ? state.cursors : [];
  if (state.filter !== filter) setState({ filter, cursors });
  return {
    cursor: cursors.at(-1),
    number: cursors.length,
    back: () => setState({ filter, cursors: cursors.slice(0, -1) }),
    on: (cursor) => setState({ filter, cursors: [...cursors, cursor] }),
  };
}
