// The dashboard's shell: the signed-in user, the connection status, and routing to pages.

import { html, render, useErrorBoundary, useLayoutEffect, useRef, useState } from "./vendor/htm-preact.js";
import { ClusterPage } from "./cluster/cluster.js";
import { JobPage } from "./jobs/job.js";
import { JobList } from "./jobs/list.js";
import { SubmitPage } from "./jobs/submit.js";
import { useAnswer, useNews } from "./shared/answers.js";
import { link, request } from "./shared/api.js";
import { listen } from "./shared/live.js";
import { Badge, Empty, Notice, useDeed } from "./shared/parts.js";
import { useRoute } from "./shared/route.js";
import { Top } from "./shared/top.js";
import { StreamList } from "./streams/list.js";
import { StreamPage } from "./streams/stream.js";
import { ViewList, ViewPage } from "./views.js";

/** For each page: its list component, its detail component, and its section in the navigation bar. */
const PAGES = new Map([
  ["jobs", [JobList, JobPage]],
  ["submit", [SubmitPage, null, "jobs"]],
  ["streams", [StreamList, StreamPage]],
  ["views", [ViewList, ViewPage]],
  ["cluster", [ClusterPage]],
]);
const LINKS = {
  connecting: ["connecting", ""], live: ["live", "good"], polling: ["polling", "good"], away: ["offline", "warn"],
  ended: ["signed out", "warn"],
};

function App() {
  const { page, id, query } = useRoute();
  const [state, setState] = useState(link);
  const me = useAnswer("me").data;
  const [main, isFirst, leaving] = [useRef(), useRef(true), useDeed()];
  useNews("link", setState);
  useLayoutEffect(() => {
    // Move the focus, so that a screen reader announces the new page.
    if (!isFirst.current) main.current.focus({ preventScroll: true });
    isFirst.current = false;
    scrollTo(0, 0);
  }, [page, id]);
  const [all, one, section = page] = PAGES.get(page) ?? [];
  const signOut = () => leaving.run(() => request("logout", { method: "POST" }).then(() => location.assign("login")));
  return html`
    <${Top} current=${section}>
      <span role="status"><${Badge} state=${LINKS[state][0]} tone=${LINKS[state][1]} /></span>
      ${me && state !== "ended" && html`
        <span class="wide-only">${me.name} <span class="soft">(${me.scope})</span></span>
        <button class="quiet" onClick=${signOut}>Sign out</button>`}
    <//>
    <main ref=${main} tabindex="-1">
      ${state === "away" && html`<${Notice} tone="warn"><b>The service does not answer.</b> Its jobs keep running.
        ${" "}This page shows the last known state, and updates when the service is back.<//>`}
      ${state === "ended" && html`<${Notice} tone="warn"><b>Your session has ended.</b>
        ${" "}<a href="login${location.hash}">Sign in again</a> to see what has changed.<//>`}
      ${leaving.error && html`<${Notice} tone="bad">${leaving.error}<//>`}
      <${Guarded} key="${page}/${id}" page=${(id ? one : all) ?? NoPage} id=${id} query=${query}
        me=${state === "ended" ? undefined : me} />
    </main>`;
}

function Guarded({ page, ...given }) {
  const [error] = useErrorBoundary(reportError);
  if (error) return html`<${Notice} tone="bad">Internal error on this page: ${String(error)}. Reload it.<//>`;
  return html`<${page} ...${given} />`;
}

function NoPage() {
  return html`<h1>No such page</h1>
    <div class="card"><${Empty}
      title="There is no page at this address."><a href="#/jobs">Go to the jobs</a><//></div>`;
}

render(html`<${App} />`, document.getElementById("app"));
listen();
