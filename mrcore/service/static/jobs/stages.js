// The stages of a job, and how evenly the bytes are spread over the tasks of each.

import { html } from "../vendor/htm-preact.js";
import { useAnswer } from "../shared/answers.js";
import { Answered, Card, Share, Table } from "../shared/parts.js";
import { hrefOf } from "../shared/route.js";
import { NONE, count, duration, size } from "../shared/words.js";
import { whyPython } from "./plan_words.js";
import { Reading } from "./reading.js";
import { following, pathOf, toneOf } from "./states.js";

const SKEWED = 2; // times the median
const OUTSIDE_LEAST_S = 0.1; // shorter times outside the stages are not reported
const SLOTS_LEAST = 24; // keeps the bars narrow when there are few tasks

/** Descriptions of the phases other than map and reduce. */
const PHASES = {
  scan: "find where rows begin", build: "build the table of a join", join: "join pieces of files",
  merge: "merge files", copy: "copy parts into one file", compress: "compress files",
};

function columnsOf(job, stages) {
  const some = (has, column) => stages.some(has) && column;
  const failed = ({ outcomes }) => outcomes.failed + outcomes.lost;
  const isSpread = (stage) => stage.skew > 0 && stage.done > 1;
  return [
    ["Stage", (stage) => html`<${Name} job=${job} stage=${stage} />`, "prose"],
    ["Time", (stage) => html`<${Share} share=${(stage.end_s - stage.start_s) / job.seconds} tone=${toneOf(stage.phase)}
      label="Share of the job's time" text=${duration(stage.end_s - stage.start_s)} />`],
    ["Tasks done", (stage) => `${count(stage.done)} of ${count(stage.tasks)}`, "number"],
    some(failed, ["Failed or lost", (stage) => count(failed(stage) || null), "number"]),
    some((one) => one.median_s, ["Median task", (stage) => duration(stage.median_s || null), "number"]),
    some((one) => one.median_bytes, ["Median input", (stage) => size(stage.median_bytes || null), "number"]),
    some(isSpread, ["Skew", (stage) => (isSpread(stage) ? html`<span class=${stage.skew >= SKEWED ? "badge warn" : ""}
      title="The largest input of a task, as a multiple of the median">${stage.skew.toFixed(1)}×</span>` : NONE),
    "number"]),
    some(isSpread, ["Input of each task", (stage) => isSpread(stage) && html`<${Partitions} stage=${stage} />`]),
  ];
}

export function Stages({ job }) {
  const answer = useAnswer(pathOf(job, "stages"), following(job));
  return answer.data?.total !== 0 && html`<${Card} title="Stages" tools=${html`<${Reading} answer=${answer} />`}>
    <${Answered} answer=${answer}>${({ stages, total }) => html`
      <div class="stages"><${Table} label="Stages" columns=${columnsOf(job, stages)} rows=${stages} /></div>
      ${total > stages.length && html`<footer class="row soft">The last ${stages.length} of ${count(total)}</footer>`}
      ${total === stages.length && answer.data.read === 1 && html`<${Outside} job=${job} stages=${stages} />`}
    `}<//><//>`;
}

/** Shows the time before the first task and after the last, if either exceeds a fifth of the job's time. */
function Outside({ job, stages }) {
  const after = job.state === "succeeded" ? job.seconds - Math.max(...stages.map((one) => one.end_s)) : 0;
  const told = [
    [stages[0].start_s, "Before the first task, starting and planning"],
    [after, "After the last task, delivering the result"],
  ].filter(([seconds]) => seconds > Math.max(OUTSIDE_LEAST_S, job.seconds / 5));
  return told.length > 0 && html`<footer class="row soft">
    ${told.map(([seconds, what]) => `${what} took ${duration(seconds)}.`).join(" ")}</footer>`;
}

/** Shows a stage's operators, or its phase for records of mrcore 0.9.0, which have no operators. */
function Name({ job, stage: { id, phase, operators, plan_stage: number } }) {
  const why = !(phase in PHASES) && whyPython(job.plan[number]);
  const place = number == null ? id : `${job.plan.length > 1 ? `stage ${number}, ` : ""}${PHASES[phase] ?? phase}`;
  return html`<span class="key tone-${toneOf(phase)}" title=${id}>${operators || phase}</span>
    <div class="soft small">${place}${why && html` · <a href=${hrefOf("jobs", job.id, { tab: "plan" })}
      title="In Python, because ${why}">in Python</a>`}</div>`;
}

function Partitions({ stage: { partitions, phase, median_bytes: median } }) {
  const most = Math.max(0, ...partitions);
  const isLarge = (bytes) => median > 0 && bytes >= SKEWED * median;
  const width = partitions.length > 100 ? 1 : 0.8;
  const bars = (large) => partitions.map((bytes, at) =>
    (bytes && isLarge(bytes) === large
      ? `M${at} 1h${width}v-${Math.max(0.04, bytes / most)}h-${width}z` : "")).join("");
  return html`<svg class="partitions tone-${toneOf(phase)}" viewBox="0 0 ${Math.max(SLOTS_LEAST, partitions.length)} 1"
    preserveAspectRatio="none" role="img">
      <title>The largest task read ${size(most)}, the median ${size(median)}.</title>
    <path d=${bars(false)} /><path class="large" d=${bars(true)} /></svg>`;
}
