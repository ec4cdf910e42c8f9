// Lists of a job's tasks: the slow ones with their reasons, all attempts page by page, and the workers that ran them.

import { html } from "../vendor/htm-preact.js";
import { useAnswer, usePages } from "../shared/answers.js";
import { queryOf } from "../shared/api.js";
import { Answered, Badge, Card, Choice, Empty, Listing, Pager, Table } from "../shared/parts.js";
import { hrefOf, setQuery } from "../shared/route.js";
import { NONE, byName, capital, count, duration, size } from "../shared/words.js";
import { Reading } from "./reading.js";
import { following, nameOf, pathOf } from "./states.js";

const LIMIT = 25;
const OUTCOMES = ["running", "committed", "failed", "lost", "cancelled", "discarded", "unknown"];
const ORDERS = [["", "Started first"], ["-start", "Started last"], ["-seconds", "Longest"], ["-bytes_in", "Largest input"]];

const link = (job, query, text) => html`<a href=${hrefOf("jobs", job.id, query)}>${text}</a>`;
const named = (job, query, id, { phase, operators }) =>
  html`<span title=${id}>${link(job, query, nameOf(id, phase))}</span>
  <div class="soft small">${operators || id}</div>`;

/** Lists tasks that are slow for their stage, showing only the slowest task for each cause. */
export function SlowTasks({ job }) {
  const answer = useAnswer(pathOf(job, "tasks?sort=-seconds&limit=20"), following(job, 2000));
  const isNews = (one, at, all) => at === all.findIndex((other) => other.why_slow.at(-1) === one.why_slow.at(-1));
  const slow = (answer.data?.tasks ?? []).filter((one) => one.why_slow.length).filter(isNews).slice(0, 5);
  const columns = [
    ["Task", (one) => named(job, { tab: "tasks", task: one.task }, one.task, one)],
    ["Worker", (one) => one.worker || "driver"],
    ["Time", (one) => duration(one.seconds), "number"],
    ["Input", (one) => (one.state === "running" ? NONE : size(one.bytes_in)), "number"],
    ["Why it is slow", (one) => capital(one.why_slow.join("; ")), "prose"],
  ];
  const all = hrefOf("jobs", job.id, { tab: "tasks", sort: "-seconds" });
  return html`<${Listing} title="Slow tasks" columns=${columns} rows=${slow}
    tools=${html`<a href=${all}>All tasks by time</a>`} />`;
}

function attemptColumns(job, attempts) {
  const ended = (show) => (one) => (one.state === "running" ? NONE : show(one));
  const notes = (one) => [one.speculative && "speculative attempt", ...one.why_slow].filter(Boolean).join("; ");
  return [
    ["Attempt", (one) => named(job, { tab: "logs", log: `attempt:${one.attempt}` }, one.attempt, one)],
    ["State", (one) => html`<${Badge} state=${one.state} />`],
    ["Worker", (one) => one.worker || "driver"],
    ["Started at", (one) => duration(one.start_s), "number"],
    ["Time", (one) => duration(one.seconds), "number"],
    ["Input", ended((one) => size(one.bytes_in)), "number"],
    ["Output", ended((one) => size(one.bytes_out)), "number"],
    ["Records in", ended((one) => count(one.records_in)), "number"],
    ["Memory", ended((one) => size(one.memory || null)), "number"],
    attempts.some((one) => one.error || notes(one))
      && ["Notes", (one) => (one.error ? html`<span class="bad">${one.error}</span>` : notes(one)), "prose small"],
  ];
}

export function Tasks({ job, query }) {
  const filter = { phase: query.phase, state: query.state, worker: query.worker, task: query.task, sort: query.sort };
  const pages = usePages(queryOf(filter));
  const path = pathOf(job, `attempts${queryOf({ ...filter, limit: LIMIT, cursor: pages.cursor })}`);
  const answer = useAnswer(path, { ...following(job, 2000), keeps: true });
  const workers = [...(useAnswer(pathOf(job, "workers"), following(job, 2000)).data?.workers ?? [])];
  workers.sort((one, other) => byName(one.name, other.name));
  const choice = (name, label, options) => html`<${Choice} label=${label} value=${query[name]} options=${options}
    choose=${(value) => setQuery({ [name]: value })} />`;
  const tools = html`<${Reading} answer=${answer} />
    <input type="search" size="10" maxlength="200" aria-label="Task ID" placeholder="Task ID"
      value=${query.task ?? ""} onInput=${(event) => setQuery({ task: event.target.value.trim() })} />
    ${choice("phase", "Phase", [["", "Any phase"], ...job.phases.map((one) => one.name)])}
    ${choice("state", "State", [["", "Any state"], ...OUTCOMES])}
    ${choice("worker", "Worker", [["", "Any worker"], ...workers.map((one) => one.name).filter(Boolean)])}
    ${choice("sort", "Order", ORDERS)}`;
  return html`<${Card} title="Attempts" tools=${tools}><${Answered} answer=${answer}>${({ attempts, total, next }) =>
      (total ? html`<${Table} label="Attempts" columns=${attemptColumns(job, attempts)} rows=${attempts} />
        <${Pager} pages=${pages} limit=${LIMIT} shown=${attempts.length} total=${total}
          next=${!answer.isStale && next} />`
      : html`<${Empty} title=${queryOf(filter) ? "No matching attempts." : "No task has started."} />`)}<//><//>
    <${Workers} job=${job} workers=${workers} />`;
}

function Workers({ job, workers }) {
  const some = (name) => workers.some((one) => one[name]);
  const columns = [
    ["Worker", (one) => one.name || "driver"],
    some("pid") && ["Process", (one) => one.pid || NONE, "number"],
    ["Attempts", (one) => count(one.attempts), "number"],
    some("running") && ["Running", (one) => count(one.running), "number"],
    some("failed") && ["Failed", (one) => count(one.failed), "number"],
    ["Busy", (one) => duration(one.busy_s), "number"],
    some("log_bytes") && ["Log", (one) => (one.log_bytes
      ? link(job, { tab: "logs", log: `worker:${one.name}` }, size(one.log_bytes)) : NONE), "number"],
    some("ended") && ["Exit", (one) => one.ended ?? NONE, "prose"],
  ];
  return html`<${Listing} title="Workers" columns=${columns} rows=${workers} />`;
}
