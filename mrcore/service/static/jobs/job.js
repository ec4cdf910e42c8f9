// The page of one job: its progress, actions and detail tabs. Only the open tab queries the service.

import { html, useEffect, useState } from "../vendor/htm-preact.js";
import { useAnswer, useNews } from "../shared/answers.js";
import { newKey, send } from "../shared/api.js";
import {
  Answered, Badge, Careful, Empty, Facts, Meter, Notice, When, mayChange, maySubmit, useDeed,
} from "../shared/parts.js";
import { hrefOf, useTitle } from "../shared/route.js";
import { capital, count, duration, size } from "../shared/words.js";
import { Counters, Errors } from "./findings.js";
import { Logs, useHasLogs } from "./logs.js";
import { Output } from "./output.js";
import { Plan } from "./plan.js";
import { Stages } from "./stages.js";
import { isFault, isLive, latest, pathOf, toneOf } from "./states.js";
import { SlowTasks, Tasks } from "./tasks.js";
import { Timeline } from "./timeline.js";
import { Usage } from "./usage.js";

const RESUMABLE = ["failed", "cancelled", "interrupted", "crashed"];
const SPEED_LEAST_BYTES = 1 << 20; // below this, startup time dominates the speed
const TABS = {
  overview: Overview, plan: Plan, tasks: Tasks, errors: Errors, logs: Logs, counters: Counters, output: Output,
};

/** Returns the tabs that have something to show. */
function tabsOf(job, hasLogs) {
  const has = {
    overview: job.phases.length || job.state === "running", plan: job.plan.length || job.command.length,
    tasks: job.phases.length,
    errors: job.failed_attempts || job.traceback, logs: hasLogs, counters: Object.keys(job.counters).length,
    output: job.phases.length || job.state === "succeeded",
  };
  return Object.keys(TABS).filter((name) => has[name]);
}

export function JobPage({ id, query, me }) {
  const [heard, setHeard] = useState();
  const [isDeleted, setIsDeleted] = useState(false);
  const [everyMs, setEveryMs] = useState(0); // events do not have the plan, slow records, or why a job waits
  const answer = useAnswer(isDeleted ? null : pathOf({ id }), { everyMs, version: `${heard?.state} ${heard?.stage}` });
  const job = answer.data && latest(answer.data, heard);
  useNews("job", (one) => one.id === id && setHeard(one));
  useNews("deleted", (one) => one.id === id && setIsDeleted(true));
  useEffect(() => setEveryMs(job && isLive(job) ? 2000 : 0), [job?.state]);
  const hasLogs = useHasLogs(job);
  useTitle(job ? `${job.name} (${job.state})` : id);
  if (isDeleted || answer.error?.status === 404) {
    return html`<h1>Job ${id}</h1><div class="card" role="status">
      <${Empty} title=${isDeleted ? "This job was deleted." : "There is no such job, or it was deleted."}>
        Files in its output folder stay where they are. <a href="#/jobs">Go to the jobs</a><//></div>`;
  }
  const tabs = job ? tabsOf(job, query.tab === "logs" || hasLogs) : [];
  const tab = tabs.includes(query.tab) ? query.tab : tabs[0] ?? "overview";
  const labelOf = (name) => (name === "plan" && !job.plan.length ? "Command" : capital(name));
  return html`<${Answered} answer=${answer}>${() => html`
    <${Heading} job=${job} me=${me} deleted=${() => setIsDeleted(true)} />
    <${Summary} job=${job} />
    <nav class="tabs" aria-label="Parts of the job">${tabs.map((name) => html`
      <a key=${name} href=${hrefOf("jobs", id, { tab: name === "overview" ? "" : name })}
        aria-current=${name === tab ? "page" : undefined}>${labelOf(name)}${name === "errors" && job.failed_attempts > 0
          && html` <${Badge} state=${count(job.failed_attempts)} tone="bad" />`}</a>`)}</nav>
    <${TABS[tab]} job=${job} query=${query} me=${me} />`}<//>`;
}

function Heading({ job, me, deleted }) {
  const deed = useDeed();
  const [key] = useState(newKey);
  const [asked, setAsked] = useState(false);
  const stop = (query) => deed.run(() => send("POST", pathOf(job, `cancel${query}`)).then(() => setAsked(true)));
  const resume = async () => location.assign(hrefOf("jobs", (await send("POST", pathOf(job, "resume"), { key })).id));
  const [may, canStop] = [mayChange(me, job.owner), isLive(job) || job.state === "detached"];
  return html`
    <div class="row"><h1>${job.name.split(/(?<=\.)/).map((piece) => html`${piece}<wbr />`)}</h1>
      <span role="status"><${Badge} state=${job.state} /></span>
      <span class="soft mono">${job.id}</span>
      <div class="row end">
        ${may && job.submission && job.state === "running" && html`<button onClick=${() => stop("?keep=true")}
          title="Stops the job and keeps its work, so that it can be resumed">Interrupt</button>`}
        ${may && job.submission && RESUMABLE.includes(job.state) && html`<button class="primary"
          onClick=${() => deed.run(resume)}>Resume</button>`}
        ${maySubmit(me) && job.submission && !canStop && html`<a class="button"
          href=${hrefOf("submit", "", { like: job.id })}>Edit and run again</a>`}
        ${may && canStop && html`<${Careful} label="Cancel" question="Cancel this job?" yes="Cancel the job"
          act=${() => stop("")}>The job stops, and its partial output is removed.<//>`}
        ${may && !canStop && html`<${Careful} label="Delete" question="Delete this job?" yes="Delete the job"
          act=${() => deed.run(() => send("DELETE", pathOf(job)).then(deleted))}>
          Its record, logs and printed output are deleted. Its output folder is kept.<//>`}
      </div></div>
    ${deed.error && html`<${Notice} tone="bad">${deed.error}<//>`}
    ${asked && canStop && html`<${Notice}>Cancellation was requested.<//>`}`;
}

function Summary({ job }) {
  const runs = job.state === "running";
  const read = Math.min(job.bytes_in, job.input_bytes || Infinity); // later stages count what they read again
  const facts = {
    Time: job.started && duration(job.seconds),
    "Input left": job.eta_s != null && `about ${duration(job.eta_s)}`,
    Now: runs && job.phase && `${job.operators || job.phase} (phase ${job.stage} of ${job.stages})`,
    Read: job.input_bytes > 0
      && `${job.bytes_in < job.input_bytes ? `${size(job.bytes_in)} of ` : ""}${size(job.input_bytes)}`,
    Speed: read >= SPEED_LEAST_BYTES && job.seconds > 0 && `${size(read / job.seconds)}/s`,
    Workers: (runs && job.workers) || null,
    Owner: job.owner || "local",
    Priority: job.priority || null,
    Submitted: html`<${When} at=${job.submitted} />`,
    Inputs: job.inputs.join(", "),
    Output: job.output,
    Resumes: job.resumes && html`<a href=${hrefOf("jobs", job.resumes)}>${job.resumes}</a>`,
  };
  const error = job.traceback ? job.error?.replace(/see its traceback$/, "") : job.error;
  return html`
    ${job.pending_reason && html`<${Notice} tone="warn">${capital(job.pending_reason)}<//>`}
    ${job.error && html`<${Notice} tone=${isFault(job) ? "bad" : ""}>${error}
      ${job.traceback && html` <a href=${hrefOf("jobs", job.id, { tab: "errors" })}>see its traceback</a>`}<//>`}
    ${job.damage.map((line) => html`<${Notice} tone="warn">Its record is incomplete: ${line}<//>`)}
    <div class="card padded stack"><${Facts} facts=${facts} />
      ${job.phases.length > 0 && job.state !== "succeeded" && html`<div class="phases">
        ${job.phases.map(({ name, done, tasks, percent }) => html`
        <span>${name}</span><${Meter} share=${percent / 100} label=${name} tone=${toneOf(name)} />
        <span class="number" data-done=${name}>${count(done)} of ${count(tasks)}</span>
        <span class="number soft">${Math.min(Math.floor(percent), done < tasks ? 99 : 100)} %</span>`)}</div>`}
      ${job.status && html`<p class="soft clipped">Status: ${job.status}</p>`}
      ${runs && job.slow_records.map((one) => html`<p class="warn">
        ${one.worker} has been processing one record for ${duration(one.seconds)}: ${one.file}, byte ${count(one.offset)}</p>`)}
    </div>`;
}

function Overview({ job }) {
  return job.started && html`<${Stages} job=${job} /><${SlowTasks} job=${job} /><${Usage} job=${job} />
    <${Timeline} job=${job} />`;
}
