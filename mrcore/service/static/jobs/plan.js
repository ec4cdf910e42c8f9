// The plan of a job as a graph: a box for each stage, below the stages that it reads.

import { html } from "../vendor/htm-preact.js";
import { Card, Empty } from "../shared/parts.js";

const [WIDTH, GAP, LINE, HEAD, LETTERS] = [520, 36, 18, 40, 58];

export function Plan({ job }) {
  const quoted = (word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);
  return html`
    <${Card} title="Plan">${job.plan.length
      ? html`<${Graph} plan=${job.plan} />`
      : html`<${Empty} title="The job has no plan.">It is planned when it starts.<//>`}<//>
    ${job.command.length > 0 && html`<${Card} title="Command">
      <div class="padded"><pre class="wraps">${job.command.map(quoted).join(" ")}</pre></div><//>`}`;
}

const stepsOf = ({ tier, maps, reduce, emit }) =>
  [...maps.map((text) => ["map", text]), ["reduce", reduce], ["emit", emit], ["runs", tier]].filter(([, text]) => text);

/** Returns lines of a label and a text, broken at spaces where there are some. */
function linesOf(stage) {
  const piece = new RegExp(`\\S.{0,${LETTERS - 1}}(?=\\s|$)|\\S{${LETTERS}}`, "g");
  return stepsOf(stage).flatMap(([label, text]) => (text.match(piece) ?? []).map((one, at) => [at ? "" : label, one]));
}

function layOut(plan) {
  const [boxes, rows] = [[], []];
  plan.forEach((stage, number) => {
    const reads = stage.reads.filter((one) => boxes[one]).map((one) => boxes[one]);
    const [row, lines] = [Math.max(-1, ...reads.map((one) => one.row)) + 1, linesOf(stage)];
    boxes.push({ stage, number, reads, row, lines, height: HEAD + LINE * lines.length });
    (rows[row] ??= []).push(boxes[number]);
  });
  const skips = boxes.some((box) => box.reads.some((one) => one.row < box.row - 1));
  const width = Math.max(...rows.map((row) => row.length)) * (WIDTH + GAP) + (skips ? 2 * GAP : 0);
  let y = 2;
  for (const row of rows) {
    const left = (width - row.length * (WIDTH + GAP) + GAP) / 2;
    row.forEach((box, at) => Object.assign(box, { x: left + at * (WIDTH + GAP), y }));
    y += Math.max(...row.map((box) => box.height)) + GAP;
  }
  return { boxes, width, height: y - GAP + 2 };
}

/** An arrow that skips a row goes round it, at the right edge. */
function arrow(from, to, width) {
  const [x1, y1, y2] = [from.x + WIDTH / 2, from.y + from.height, to.y];
  const x2 = to.x + (WIDTH * (to.reads.indexOf(from) + 1)) / (to.reads.length + 1);
  const way = to.row - from.row > 1 ? `v${GAP / 3}H${width - GAP / 2}V${y2 - GAP / 2}H${x2}V${y2}`
    : `V${y2 - GAP}C${x1} ${y2 - GAP / 3} ${x2} ${y2 - GAP} ${x2} ${y2}`;
  return `M${x1} ${y1}${way}m-4 -6l4 6l4 -6`;
}

function Graph({ plan }) {
  const { boxes, width, height } = layOut(plan);
  const told = ({ stage, number, reads }) => `Stage ${number}`
    + reads.map((one) => `, reads stage ${one.number}`).join("") + `: ${stepsOf(stage).flat().join(" ")}`;
  return html`<div class="scrolls padded" tabindex="0" role="group" aria-label="Graph of the plan">
    <svg class="plan" width=${width} height=${height} role="list">${boxes.map((box) => html`
      <g role="listitem" aria-label=${told(box)}>
        ${box.reads.map((from) => html`<path d=${arrow(from, box, width)} />`)}
        <g transform="translate(${box.x} ${box.y})" aria-hidden="true">
          <rect width=${WIDTH} height=${box.height} rx="8" />
          <text class="title" x="14" y="22">Stage ${box.number}</text>
          ${box.lines.map(([label, text], at) => html`
            <text class="soft" x="14" y=${HEAD + 4 + at * LINE}>${label}</text>
            <text x="72" y=${HEAD + 4 + at * LINE}>${text}</text>`)}
        </g></g>`)}</svg></div>`;
}
