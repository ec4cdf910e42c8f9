// Receives job changes through one EventSource that all tabs share.
//
// A browser allows only six connections per origin. So among the visible tabs, only the holder of a lock listens, and
// it broadcasts the events to the others. A hidden tab releases the lock, and reloads its data when it is shown again.

import { address, get, link, parseJson, setLink, tell } from "./api.js";

const FIRST_EVENT_MS = 4000; // the first event is immediate, so this much delay means a buffering proxy
const RETRY_MS = 1000;
const NAME = `mrcore ${new URL(".", location.href)}`;

export function listen() {
  const tabs = new BroadcastChannel(NAME);
  let shown = null;
  let leads = false;
  const hear = (kind, detail) => (kind === "link" ? setLink(detail) : tell(kind, detail));
  const pass = (kind, detail) => {
    hear(kind, detail);
    tabs.postMessage([kind, detail]);
  };
  tabs.onmessage = ({ data: [kind, detail] }) => {
    if (kind === "hello") leads && tabs.postMessage(["link", link]);
    else if (!document.hidden) hear(kind, detail);
  };
  const lead = async (signal) => {
    leads = true;
    for (let polls = false; !signal.aborted; ) polls = await hearUntilTrouble(pass, polls, signal);
    leads = false;
  };
  const look = () => {
    shown?.abort();
    if (document.hidden) return;
    const { signal } = (shown = new AbortController());
    tabs.postMessage(["hello"]);
    if (!navigator.locks) lead(signal);
    else navigator.locks.request(NAME, { signal }, () => lead(signal)).catch((e) => signal.aborted || reportError(e));
  };
  document.addEventListener("visibilitychange", () => {
    look();
    if (!document.hidden) tell("reset");
  });
  look();
}

/** Forwards events until the EventSource fails or the tab is hidden. Returns whether the next one must poll. */
async function hearUntilTrouble(pass, polls, signal) {
  const source = new EventSource(address(polls ? "stream?poll=1" : "stream"));
  let timer, stop;
  const trouble = await new Promise((resolve) => {
    let wasOpen = false;
    if (!polls) timer = setTimeout(resolve, FIRST_EVENT_MS, "buffered");
    signal.addEventListener("abort", (stop = () => resolve("hidden")));
    source.onopen = () => (wasOpen = true);
    source.onerror = () => {
      // Every poll ends with this event. The browser then reconnects by itself, with the last event ID.
      if (!(polls && wasOpen && source.readyState === EventSource.CONNECTING)) resolve("broken");
      wasOpen = false;
    };
    for (const kind of ["job", "deleted", "reset"]) {
      source.addEventListener(kind, (event) => {
        clearTimeout(timer);
        if (kind === "reset") pass("link", polls ? "polling" : "live");
        pass(kind, parseJson(event.data));
      });
    }
  });
  clearTimeout(timer);
  signal.removeEventListener("abort", stop);
  source.close();
  if (trouble === "broken") {
    // An EventSource does not report why it failed, so probe the API. Keep retrying without a session, because another
    // tab may sign in.
    const why = await get("me", signal).then(() => "connecting", (error) => (error.status === 401 ? "ended" : "away"));
    if (signal.aborted) return false;
    pass("link", why);
    await new Promise((resolve) => setTimeout(resolve, why === "ended" ? 5 * RETRY_MS : RETRY_MS));
  }
  return trouble === "buffered";
}
