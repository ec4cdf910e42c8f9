// The stages of a job, and how evenly the bytes are spread over the tasks of each.

import { html } from "../vendor/htm-preact.js";
import { useAnswer } from "../shared/answers.js";
import { Answered, Card, Empty, Table } from "../shared/parts.js";
import { NONE, count, duration, size } from "../shared/words.js";
import { Reading } from "./reading.js";
import { following, pathOf, toneOf } from "./states.js";

const SKEWED = 2; // times the median
const SLOTS_LEAST = 24; // so that a few tasks get bars, not slabs

const COLUMNS = [
  ["Stage", (stage) => html`<span class="key tone-${toneOf(stage.phase)}">${stage.phase}</span>
    ${" "}<span class="soft mono">${stage.id}</span>`],
  ["Tasks done", (stage) => `${count(stage.done)} of ${count(stage.tasks)}`, "number"],
  ["Failed or lost", ({ outcomes }) => count(outcomes.failed + outcomes.lost || null), "number"],
  ["Time", (stage) => duration(stage.end_s - stage.start_s), "number"],
  ["Median task", (stage) => duration(stage.median_s || null), "number"],
  ["Median input", (stage) => size(stage.median_bytes || null), "number"],
  ["Skew", ({ skew }) => html`<span class=${skew >= SKEWED ? "badge warn" : ""}
    title="The largest input of a task, as a multiple of the median">${skew ? `${skew.toFixed(1)}×` : NONE}</span>`,
    "number"],
  ["Input of each task", (stage) => html`<${Partitions} stage=${stage} />`],
];

export function Stages({ job }) {
  const answer = useAnswer(pathOf(job, "stages"), following(job));
  return html`<${Card} title="Stages" tools=${html`<${Reading} answer=${answer} />`}>
    <${Answered} answer=${answer}>${({ stages, total }) => html`
      ${total ? html`<${Table} label="Stages" columns=${COLUMNS} rows=${stages} />`
        : html`<${Empty} title="No stage has started." />`}
      ${total > stages.length && html`<footer class="row soft">The last ${stages.length} of ${count(total)}</footer>`}
    `}<//><//>`;
}

function Partitions({ stage: { partitions, phase, median_bytes: median } }) {
  const most = Math.max(0, ...partitions);
  if (!most) return NONE;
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
