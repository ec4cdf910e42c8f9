// What a job has to report: its errors with the user's own traceback, and its counters.

import { html } from "../vendor/htm-preact.js";
import { useAnswer } from "../shared/answers.js";
import { Answered, Card, Empty, Table, Traceback } from "../shared/parts.js";
import { hrefOf } from "../shared/route.js";
import { count } from "../shared/words.js";
import { Reading } from "./reading.js";
import { following, pathOf } from "./states.js";

export function Errors({ job }) {
  const answer = useAnswer(pathOf(job, "errors"), following(job, 2000));
  const columns = [
    ["Error", (one) => one.error, "prose"],
    ["Attempts", (one) => count(one.count), "number"],
    ["First attempt's log", ({ attempt }) => html`<a class="mono"
      href=${hrefOf("jobs", job.id, { tab: "logs", log: `attempt:${attempt}` })}>${attempt}</a>`, "number"],
  ];
  return html`
    <${Traceback} of=${job} />
    <${Card} title="Attempt errors" tools=${html`<${Reading} answer=${answer} />`}>
      <${Answered} answer=${answer}>${({ attempts }) => (attempts.length
        ? html`<${Table} label="Attempt errors" columns=${columns} rows=${attempts} />`
        : html`<${Empty} title="No attempt has failed." />`)}<//><//>`;
}

export function Counters({ job }) {
  const rows = Object.entries(job.counters).sort(([one], [other]) => one.localeCompare(other));
  const columns = [["Counter", ([name]) => name, "prose mono"], ["Value", ([, value]) => count(value), "number"]];
  return html`<div class="form"><${Card} title="Counters">${rows.length
    ? html`<${Table} label="Counters" columns=${columns} rows=${rows} />`
    : html`<${Empty} title="No counters.">A job has them once it has succeeded, so that each task counts once.<//>`}
  <//></div>`;
}
