// The tabs for a job's errors, with the user function's traceback, and its counters.

import { html } from "../vendor/htm-preact.js";
import { useAnswer } from "../shared/answers.js";
import { Answered, Listing, Traceback } from "../shared/parts.js";
import { hrefOf } from "../shared/route.js";
import { count } from "../shared/words.js";
import { Reading } from "./reading.js";
import { following, pathOf } from "./states.js";

export function Errors({ job }) {
  const answer = useAnswer(pathOf(job, "errors"), following(job, 2000));
  const columns = [
    ["Error", (one) => one.error, "prose"],
    ["Attempts", (one) => count(one.count), "number"],
    ["First attempt", ({ attempt }) => html`<a title=${attempt}
      href=${hrefOf("jobs", job.id, { tab: "logs", log: `attempt:${attempt}` })}>Show its log</a>`, "number"],
  ];
  return html`
    <${Traceback} of=${job} />
    <${Answered} answer=${answer}>${({ attempts }) => html`<${Listing} title="Attempt errors" columns=${columns}
      rows=${attempts} tools=${html`<${Reading} answer=${answer} />`} />`}<//>`;
}

export function Counters({ job }) {
  const rows = Object.entries(job.counters).sort(([one], [other]) => one.localeCompare(other));
  const columns = [["Counter", ([name]) => name, "prose mono"], ["Value", ([, value]) => count(value), "number"]];
  return html`<div class="form"><${Listing} title="Counters" columns=${columns} rows=${rows} /></div>`;
}
