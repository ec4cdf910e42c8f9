// Charts of a job's CPU and memory use. They are omitted for a job without samples, such as one on a cluster.

import { html } from "../vendor/htm-preact.js";
import { useAnswer } from "../shared/answers.js";
import { Chart } from "../shared/chart.js";
import { Facts } from "../shared/parts.js";
import { duration, size } from "../shared/words.js";
import { following, pathOf } from "./states.js";

const SAMPLES_LEAST = 3; // the minimum for a chart

const cores = (number) => `${+number.toFixed(number < 0.1 ? 2 : 1)} cores`.replace(/^1 cores/, "1 core");

export function Usage({ job }) {
  const usage = useAnswer(pathOf(job, "usage"), following(job, 2000)).data;
  if (!usage?.samples.length) return null;
  const { samples, cpu_s: cpu, memory_peak: peak, memory_limit: limit } = usage;
  if (samples.length < SAMPLES_LEAST) {
    const facts = { "Processor time": duration(cpu), Memory: size(peak) };
    return html`<div class="card padded"><${Facts} facts=${facts} /></div>`;
  }
  const [start, end] = [samples[0].from_s, samples.at(-1).to_s];
  const points = (name) =>
    samples.map((one) => ({ from: one.from_s / end, x: one.to_s / end, value: one[name], label: duration(one.to_s) }));
  const [ends, most] = [[duration(0), duration(end)], Math.max(...samples.map((one) => one.cores))];
  return html`<div class="halves">
    <${Chart} title="Processor" points=${points("cores")} show=${cores} tone="map" ends=${ends}
      least=${Math.max(1, Math.round(most))}
      summary="${duration(cpu)} in all, ${cores(cpu / (end - start || 1))} on average" />
    <${Chart} title="Memory" points=${points("memory")} show=${size} tone="other" ends=${ends}
      summary="peak ${size(peak)}${limit ? `, budget ${size(limit)}` : ""}" /></div>`;
}
