// Draws a /timeline response for a time window. The two need not match: during a zoom, the old response is stretched.

import { toneOf } from "./states.js";

const [AXIS, RIGHT, ROWS_MAX, TICK_PIXELS] = [24, 4, 8, 90];
const HANDOVER = 0.2; // the fraction of an attempt that the next one may overlap in the same row
const STEPS = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 21600, 43200, 86400];

const laneHeight = (lanes) => (lanes <= 8 ? 28 : lanes <= 24 ? 18 : 13);

export const heightOf = (line) => AXIS + laneHeight(line.lanes.length) * Math.max(1, line.lanes.length);

/** Returns where the bars begin and how wide their area is. */
export function areaOf(canvas, line) {
  const left = Math.min(canvas.clientWidth / 4, 16 + 7 * Math.max(2, ...line.lanes.map((name) => name.length)));
  return { left, width: Math.max(1, canvas.clientWidth - left - RIGHT) };
}

/** Draws the timeline, and returns the bounding boxes of the bars for hit testing. */
export function draw(canvas, line, [from, to]) {
  const [{ left, width }, height, style] = [areaOf(canvas, line), heightOf(line), getComputedStyle(canvas)];
  canvas.width = Math.round(canvas.clientWidth * devicePixelRatio);
  canvas.height = Math.round(height * devicePixelRatio);
  const pen = canvas.getContext("2d");
  pen.scale(devicePixelRatio, devicePixelRatio);
  Object.assign(pen, { font: `${style.fontSize} ${style.fontFamily}`, textBaseline: "middle" });
  const colours = {};
  const use = (name) => (pen.fillStyle = colours[name] ??= style.getPropertyValue(`--${name}`));
  const lane = laneHeight(line.lanes.length);
  const sheet = { pen, use, lane, left, width, height, xOf: (s) => left + ((s - from) / (to - from)) * width };
  line.lanes.forEach((name, at) => {
    use("sunk");
    pen.fillRect(left, AXIS + at * lane + 1, width, lane - 2);
    use("soft");
    pen.fillText(name, 0, AXIS + (at + 0.5) * lane, left - 8);
  });
  drawAxis(sheet, from, to);
  pen.beginPath();
  pen.rect(left, 0, width, height);
  pen.clip();
  drawCells(sheet, line);
  return drawBars(sheet, line);
}

function drawAxis({ pen, use, xOf, left, width, height }, from, to) {
  const least = ((to - from) * TICK_PIXELS) / width;
  const power = 10 ** Math.floor(Math.log10(least));
  const step = (least >= 1 && STEPS.find((one) => one >= least))
    || power * [1, 2, 5, 10].find((n) => n * power >= least);
  const decimals = Math.max(0, Math.ceil(-Math.log10(step) - 1e-9));
  for (let tick = Math.ceil(from / step); tick * step <= to; tick++) {
    const [x, text] = [Math.round(xOf(tick * step)), clock(tick * step, decimals, to >= 120)];
    use("line");
    pen.fillRect(x, 4, 1, height - 4);
    use("soft");
    if (x + 5 + pen.measureText(text).width < left + width) pen.fillText(text, x + 5, 11);
  }
}

function clock(seconds, decimals, isLong) {
  if (!isLong) return `${seconds.toFixed(decimals)} s`;
  const rest = (seconds % 60).toFixed(decimals).padStart(decimals ? decimals + 3 : 2, "0");
  return `${Math.floor(seconds / 3600)}:${String(Math.floor(seconds / 60) % 60).padStart(2, "0")}:${rest}`;
}

/** Draws the attempt counts as a heat map. More attempts give a stronger colour, so pale areas are slow tasks. */
function drawCells({ pen, use, xOf, lane }, line) {
  const most = line.cells.reduce((found, cells) => Math.max(found, ...cells), 1);
  const snapped = (x) => Math.round(x * devicePixelRatio) / devicePixelRatio;
  const edge = (column) => snapped(xOf(line.from_s + ((line.to_s - line.from_s) * column) / line.phases.length));
  line.phases.forEach((phase, column) => {
    use(toneOf(phase));
    line.cells.forEach((cells, at) => {
      if (!cells[column]) return;
      pen.globalAlpha = 0.3 + 0.7 * Math.sqrt(cells[column] / most);
      pen.fillRect(edge(column), AXIS + at * lane + 3, edge(column + 1) - edge(column), lane - 6);
    });
  });
  pen.globalAlpha = 1;
}

const hasFailed = (bar) => bar.state === "failed" || bar.state === "lost";

export function toneOfBar(bar) {
  if (hasFailed(bar)) return "failed";
  if (bar.state !== "committed" && bar.state !== "running") return "idle";
  return bar.speculative ? "twin" : toneOf(bar.phase);
}

/** Draws one bar per attempt, and returns their boxes. Concurrent attempts of a worker get separate rows in its lane. A
 * worker also gets its next task just before the previous one ends: those two share a row, and the first bar is cut off
 * where the second begins. */
function drawBars({ pen, use, xOf, lane, left }, line) {
  const rows = line.lanes.map(() => []); // the last box of each
  const boxes = line.bars.map((bar) => {
    const [lasts, x] = [rows[bar.lane], xOf(bar.start_s)];
    const free = lasts.findIndex(({ bar: last }) => last.start_s + (1 - HANDOVER) * last.seconds <= bar.start_s);
    const row = free >= 0 ? free : Math.min(lasts.length, ROWS_MAX - 1);
    if (free >= 0 && !hasFailed(lasts[row].bar)) lasts[row].width = Math.min(lasts[row].width, x - lasts[row].x);
    return (lasts[row] = { bar, row, x, width: xOf(bar.start_s + bar.seconds) - x });
  });
  boxes.sort((one, other) => hasFailed(one.bar) - hasFailed(other.bar)); // nothing may cover a failure
  for (const box of boxes) {
    box.height = (lane - 6) / rows[box.bar.lane].length;
    box.y = AXIS + box.bar.lane * lane + 3 + box.row * box.height;
    box.width = Math.max(hasFailed(box.bar) ? 3 : 1, box.width > 3 ? box.width - 1 : box.width);
    use(toneOfBar(box.bar));
    pen.globalAlpha = box.bar.state === "running" ? 0.55 : 1;
    pen.fillRect(box.x, box.y, box.width, box.height - (box.height < lane - 6 && box.height > 3));
    const { operators } = box.bar;
    const from = Math.max(box.x, left) + 5;
    if (box.height >= 14 && from + pen.measureText(operators).width + 5 < box.x + box.width) {
      pen.globalAlpha = 1;
      use(box.bar.state === "running" ? "ink" : "on-bar");
      pen.fillText(operators, from, box.y + box.height / 2 + 0.5);
    }
    // A failure also gets a full-height tick, for colour-blind users.
    if (hasFailed(box.bar)) pen.fillRect(box.x + box.width - 3, AXIS + box.bar.lane * lane, 3, lane);
  }
  return boxes;
}
