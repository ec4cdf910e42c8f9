// The plan of a job as a graph: a box for each stage, below the stages that it reads.

import { html, useEffect, useState } from "../vendor/htm-preact.js";
import { Card } from "../shared/parts.js";
import { stepsOf } from "./plan_words.js";

const [WIDTH_MAX, GAP, LINE, LABEL, LETTER] = [530, 36, 18, 72, 7.3];
const STAGES_MAX = 100; // a job's record keeps no more

export function Plan({ job }) {
  const quoted = (word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);
  return html`
    ${job.plan.length > 0 && html`<${Card} title="Plan"><${Graph} plan=${job.plan} />
      ${job.plan.length >= STAGES_MAX && html`<footer class="row soft">The first ${STAGES_MAX} stages</footer>`}<//>`}
    ${job.command.length > 0 && html`<${Card} title="Command">
      <div class="padded"><pre class="wraps">${job.command.map(quoted).join(" ")}</pre></div><//>`}`;
}

/** Wraps a text into lines of at most `letters` characters, at spaces where possible. */
const broken = (text, letters) => text.match(new RegExp(`\\S.{0,${letters - 1}}(?=\\s|$)|\\S{${letters}}`, "gu")) ?? [];

function boxOf(plan, number, width) {
  const [stage, letters] = [plan[number], (left) => Math.floor((width - left - 12) / LETTER)];
  const steps = stepsOf(stage, plan.some((one) => one.reads.includes(number)));
  const title = broken(`Stage ${number}${stage.operators && ": "}${stage.operators}`, letters(14));
  const lines = steps.flatMap(([label, text]) =>
    broken(text, letters(LABEL) - 2).map((one, at) => (at ? ["", `  ${one}`] : [label, one])));
  return { stage, number, steps, title, lines, width, height: 22 + LINE * (title.length + lines.length) };
}

function layOut(plan, boxWidth) {
  const [boxes, rows] = [[], []];
  plan.forEach((stage, number) => {
    const reads = stage.reads.filter((one) => boxes[one]).map((one) => boxes[one]);
    const row = Math.max(-1, ...reads.map((one) => one.row)) + 1;
    boxes.push({ ...boxOf(plan, number, boxWidth), reads, row });
    (rows[row] ??= []).push(boxes[number]);
  });
  const skips = boxes.some((box) => box.reads.some((one) => one.row < box.row - 1));
  const rowWidth = (row) => row.length * (boxWidth + GAP) - GAP;
  const width = Math.max(...rows.map(rowWidth)) + (skips ? 2 * GAP : 2);
  let y = 2;
  for (const row of rows) {
    row.forEach((box, at) => Object.assign(box, { x: (width - rowWidth(row)) / 2 + at * (boxWidth + GAP), y }));
    y += Math.max(...row.map((box) => box.height)) + GAP;
  }
  return { boxes, width, height: y - GAP + 2 };
}

/** Returns the SVG path of an arrow between two boxes. One that skips a row runs along the right edge. */
function arrow(from, to, width) {
  const [x1, y1, y2] = [from.x + from.width / 2, from.y + from.height, to.y];
  const x2 = to.x + (to.width * (to.reads.indexOf(from) + 1)) / (to.reads.length + 1);
  const way = to.row - from.row > 1 ? `v${GAP / 3}H${width - GAP / 2}V${y2 - GAP / 2}H${x2}V${y2}`
    : `V${y2 - GAP}C${x1} ${y2 - GAP / 3} ${x2} ${y2 - GAP} ${x2} ${y2}`;
  return `M${x1} ${y1}${way}m-4 -6l4 6l4 -6`;
}

function Graph({ plan }) {
  const [, redraw] = useState();
  useEffect(() => (addEventListener("resize", redraw), () => removeEventListener("resize", redraw)), []);
  const { boxes, width, height } = layOut(plan, Math.max(240, Math.min(WIDTH_MAX, document.body.clientWidth - 62)));
  const told = ({ stage, steps, number, reads }) => `Stage ${number}`
    + reads.map((one) => `, reads stage ${one.number}`).join("") + `: ${stage.operators} ${steps.flat().join(" ")}`;
  return html`<div class="scrolls padded" tabindex="0" role="group" aria-label="Graph of the plan">
    <svg class="plan" width=${width} height=${height} role="list">${boxes.map((box) => html`
      <g role="listitem" aria-label=${told(box)}>
        ${box.reads.map((from) => html`<path d=${arrow(from, box, width)} />`)}
        <g transform="translate(${box.x} ${box.y})" aria-hidden="true">
          <rect width=${box.width} height=${box.height} rx="8" />
          ${box.title.map((text, at) => html`<text class="title" x="14" y=${22 + at * LINE}>${text}</text>`)}
          <g transform="translate(0 ${26 + LINE * box.title.length})">${box.lines.map(([label, text], at) => html`
            <text class="soft" x="14" y=${at * LINE}>${label}</text><text x=${LABEL} y=${at * LINE}>${text}</text>`)}</g>
        </g></g>`)}</svg></div>`;
}
