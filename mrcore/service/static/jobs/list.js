// All jobs, the newest first: filters, search and pages. Events change the rows in place.

import { html, useEffect, useState } from "../vendor/htm-preact.js";
import { useAnswer, useNews, usePages } from "../shared/answers.js";
import { queryOf } from "../shared/api.js";
import { Answered, Badge, Choice, Empty, Meter, Pager, Table, When, isAdmin, maySubmit } from "../shared/parts.js";
import { hrefOf, setQuery, useTitle } from "../shared/route.js";
import { NONE, count, duration, plural, size } from "../shared/words.js";
import { STATES, isFault, latest, toneOf } from "./states.js";

const LIMIT = 50;
const HEARD_MAX = 2000;
const PATH_MAX = 24;

const COLUMNS = [
  ["State", (job) => html`<${Badge} state=${job.state} />`],
  ["Job", (job) => html`<a class="clipped" href=${hrefOf("jobs", job.id)} title=${job.name}>${job.name}</a>
    <span class="clipped soft small">${job.id}</span>`],
  ["Inputs", (job) => html`<${Inputs} job=${job} />`],
  ["Progress", (job) => html`<${Progress} job=${job} />`],
  ["Time", (job) => (job.started ? duration(job.seconds) : NONE), "number"],
  ["Owner", (job) => job.owner || html`<span class="soft">local</span>`],
  ["Submitted", (job) => html`<${When} at=${job.submitted} />`, "number"],
];

export function JobList({ query, me }) {
  useTitle("Jobs");
  const filter = { state: query.state, owner: query.owner, verb: query.verb, search: query.search };
  const pages = usePages(queryOf(filter));
  const [version, setVersion] = useState(0);
  const [hasQueued, setHasQueued] = useState(false); // no event reports a changed reason for waiting
  const path = `jobs${queryOf({ ...filter, limit: LIMIT, cursor: pages.cursor })}`;
  const answer = useAnswer(path, { version, keeps: true, everyMs: hasQueued ? 2000 : 0 });
  useEffect(() => setHasQueued(Boolean(answer.data?.jobs.some((job) => job.state === "queued"))), [answer.data]);
  const heard = useHeard(answer.data?.jobs, () => setVersion((old) => old + 1));
  const verbs = Object.keys(useAnswer("verbs").data?.verbs ?? {});
  const choice = (name, label, options) => html`<${Choice} label=${label} value=${query[name]} options=${options}
    choose=${(value) => setQuery({ [name]: value })} />`;
  return html`
    <div class="row"><h1>Jobs</h1>
      <${Tally} state="running" version=${version} /><${Tally} state="queued" version=${version} />
      ${maySubmit(me) && html`<a class="button primary end" href="#/submit">Submit a job</a>`}</div>
    <div class="row" role="search">
      <input class="search" type="search" aria-label="Search" placeholder="Search by name, ID or path" maxlength="200"
        value=${query.search ?? ""} onInput=${(event) => setQuery({ search: event.target.value })} />
      ${choice("state", "State", [["", "Any state"], ...STATES])}
      ${choice("verb", "Verb", [["", "Any verb"], ...verbs])}
      ${choice("owner", "Owner", [["", "Any owner"], ["me", "Mine"]])}
    </div>
    <div class="card jobs"><${Answered} answer=${answer}>${({ jobs, total, next }) => html`
      ${jobs.length > 0 && html`<${Table} label="Jobs" columns=${COLUMNS} keyOf=${(job) => job.id}
        rows=${jobs.map((job) => latest(job, heard.get(job.id)))} />`}
      ${total ? html`<${Pager} pages=${pages} limit=${LIMIT} shown=${jobs.length} total=${total}
          next=${!answer.isStale && next} />`
        : queryOf(filter) ? html`<${Empty} title="No matching jobs."><a href="#/jobs">Show all jobs</a><//>`
        : html`<${Empty} title="No jobs yet.">Jobs appear here when they are submitted, from this page or
          with <code>mrcore submit</code>. ${isAdmin(me) && html`So do local jobs with worker processes: those with a
          large input, or with <code>-j N</code>.`}<//>`}`}<//></div>`;
}

/** Returns the last event of each job. Calls `reread` on a state change, which may change the page's jobs. */
function useHeard(shown, reread) {
  const [heard] = useState(() => new Map());
  const [, redraw] = useState();
  useNews("job", (job) => {
    if (heard.get(job.id)?.state !== job.state) reread();
    heard.delete(job.id);
    heard.set(job.id, job);
    if (heard.size > HEARD_MAX) heard.delete(heard.keys().next().value);
    if (shown?.some((one) => one.id === job.id)) redraw({});
  });
  useNews("deleted", reread);
  return heard;
}

function Tally({ state, version }) {
  const total = useAnswer(`jobs?state=${state}&limit=1`, { version }).data?.total;
  return total > 0 && html`<a href=${hrefOf("jobs", "", { state })}>${count(total)} ${state}</a>`;
}

/** Shows a job's inputs. A long path is shortened to its last component, which distinguishes it. */
function Inputs({ job: { inputs, input_bytes: bytes } }) {
  const short = (path) => (path.length > PATH_MAX ? path.replace(/^.+(?=\/[^/]+\/?$)/su, "…") : path);
  return html`<span class="clipped" title=${inputs.join("\n")}>${inputs.map(short).join(", ") || NONE}</span>
    ${bytes > 0 && html`<span class="clipped soft small">${size(bytes)}</span>`}`;
}

function Progress({ job }) {
  const line = (text, tone) => html`<span class="small ${tone}" title=${text}>${text}</span>`;
  const phase = job.phases.find((one) => one.name === job.phase);
  const failed = job.failed_attempts > 0 && plural(job.failed_attempts, "failed attempt");
  const joined = (...words) => words.filter(Boolean).join(" · ");
  if (job.pending_reason) return line(job.pending_reason, "reason warn");
  if (job.error) return line(job.error, isFault(job) ? "reason bad" : "reason soft");
  if (job.state === "running" && phase) {
    const left = job.eta_s != null && `${duration(job.eta_s)} left`;
    const done = `${phase.name} ${count(phase.done)} of ${count(phase.tasks)}`;
    return html`${line(joined(done, left, failed, job.operators), "clipped")}
      <${Meter} share=${phase.percent / 100} label=${phase.name} tone=${toneOf(phase.name)} />`;
  }
  const done = job.phases.reduce((sum, one) => sum + one.done, 0);
  return line(job.state === "running" ? "starts" : joined(done && plural(done, "task"), failed), "clipped soft");
}
