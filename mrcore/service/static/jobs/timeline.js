// The timeline of attempts per worker. The service sends only the visible window, so a million tasks draw as fast as
// ten.

import { html, useEffect, useLayoutEffect, useMemo, useRef, useState } from "../vendor/htm-preact.js";
import { useAnswer } from "../shared/answers.js";
import { queryOf } from "../shared/api.js";
import { Answered, Card, Table } from "../shared/parts.js";
import { hrefOf } from "../shared/route.js";
import { byName, count, duration, plural } from "../shared/words.js";
import { Reading } from "./reading.js";
import { following, nameOf, pathOf, toneOf } from "./states.js";
import { areaOf, draw, heightOf, toneOfBar } from "./timeline_canvas.js";

const SPAN_LEAST_S = 0.001;
const HELP = "Drag to move, Ctrl and the wheel to zoom. Keys: + and − zoom, arrows move, 0 shows all.";
/** For each key: the zoom factor, and the shift as a fraction of the window's width. */
const KEYS = {
  "+": [0.5, 0], "=": [0.5, 0], ArrowUp: [0.5, 0], "-": [2, 0], ArrowDown: [2, 0], ArrowLeft: [1, -0.2],
  ArrowRight: [1, 0.2], Home: [1, -Infinity], End: [1, Infinity], 0: [Infinity, 0],
};

/** Returns the window zoomed around the fraction `about` of its width, and shifted. Null means the whole job. */
function changed(view, end, stretch, shift, about = 0.5) {
  const [from, to] = view ?? [0, end];
  const span = Math.max(SPAN_LEAST_S, (to - from) * stretch);
  if (!(span < end)) return null;
  const first = Math.max(0, Math.min(end - span, from + (to - from - span) * about + shift * span));
  return [first, first + span];
}

/** Returns a timeline with its lanes sorted by name. The service lists workers in order of arrival. */
function inOrder(line) {
  const order = [...line.lanes.keys()].sort((one, other) => byName(line.lanes[one], line.lanes[other]));
  const pick = (all) => (all.length ? order.map((lane) => all[lane]) : all);
  const bars = line.bars.map((bar) => ({ ...bar, lane: order.indexOf(bar.lane) }));
  return { ...line, lanes: pick(line.lanes), cells: pick(line.cells), bars };
}

export function Timeline({ job }) {
  const [view, setView] = useState(null);
  const query = queryOf({ from_s: view?.[0].toFixed(6), to_s: view?.[1].toFixed(6), columns: 400 });
  const answer = useAnswer(pathOf(job, `timeline${query}`), { ...following(job), keeps: true });
  const sorted = useMemo(() => answer.data && inOrder(answer.data), [answer.data]);
  const change = (...how) => setView((old) => changed(old, answer.data?.end_s ?? 0, ...how));
  const tools = html`<${Reading} answer=${answer} />
    <button aria-label="Zoom in" onClick=${() => change(0.5, 0)}>+</button>
    <button aria-label="Zoom out" disabled=${!view} onClick=${() => change(2, 0)}>−</button>
    <button disabled=${!view} onClick=${() => setView(null)}>Show all</button>`;
  return sorted?.lanes.length !== 0 && html`<${Card} title="Timeline" tools=${tools}><${Answered} answer=${answer}>
    ${() => html`<${Picture} job=${job} line=${sorted} view=${view} change=${change} />`}<//><//>`;
}

function Picture({ job, line, view, change }) {
  const [canvas, boxes, drag] = [useRef(), useRef([]), useRef()];
  const [pointed, setPointed] = useState();
  const looks = useLooks(canvas);
  useLayoutEffect(() => {
    boxes.current = draw(canvas.current, line, view ?? [0, Math.max(SPAN_LEAST_S, line.end_s)]);
  }, [line, view, looks]);
  const barAt = ({ offsetX: x, offsetY: y }) => boxes.current.findLast((box) =>
    x >= box.x - 1 && x <= box.x + box.width + 1 && y >= box.y && y <= box.y + box.height)?.bar;
  const area = () => areaOf(canvas.current, line);
  const shareAt = (event) => Math.max(0, (event.offsetX - area().left) / area().width);
  const handlers = {
    onKeyDown(event) {
      if (!KEYS[event.key] || event.ctrlKey || event.metaKey || event.altKey) return;
      event.preventDefault();
      change(...KEYS[event.key]);
    },
    onWheel(event) {
      if (!event.ctrlKey && !event.metaKey) return; // the wheel alone scrolls the page
      event.preventDefault();
      change(2 ** Math.max(-1, Math.min(1, event.deltaY / 120)), 0, shareAt(event));
    },
    onPointerDown(event) {
      canvas.current.setPointerCapture(event.pointerId);
      drag.current = { began: event.clientX, x: event.clientX };
    },
    onPointerMove(event) {
      if (!event.buttons || !drag.current) return setPointed(barAt(event));
      change(1, (drag.current.x - event.clientX) / area().width);
      drag.current.x = event.clientX;
    },
    onPointerLeave: () => setPointed(),
    onClick(event) {
      const bar = Math.abs(event.clientX - drag.current?.began) < 4 && barAt(event);
      if (bar) location.assign(hrefOf("jobs", job.id, { tab: "tasks", task: bar.task }));
    },
  };
  const told = `${plural(line.total, "attempt")} from ${duration(line.from_s)} to ${duration(line.to_s)}`
    + (line.cells.length ? ", counted: zoom in to see each" : "");
  return html`<div class="padded stack tight">
    <canvas ref=${canvas} class="timeline" tabindex="0" role="application" aria-label="Timeline. ${HELP}"
      aria-describedby="told" style=${{ height: `${heightOf(line)}px`, cursor: pointed ? "pointer" : "" }}
        ...${handlers} />
    <div class="row small soft"><span id="told" aria-live=${view ? "polite" : "off"}>${told}</span>
      <${Key} line=${line} /></div>
    <p class="small pointed ${pointed ? "" : "soft"}">${pointed ? `${nameOf(pointed.task, pointed.phase)}
      · ${pointed.operators || pointed.task} · ${pointed.state} · ${duration(pointed.seconds)} on ${line.lanes[pointed.lane]}` : HELP}</p>
    <${AsTable} line=${line} /></div>`;
}

/** Returns a value that changes whenever the canvas is resized or the colour scheme changes. */
function useLooks(canvas) {
  const [looks, setLooks] = useState();
  useEffect(() => {
    const [scheme, note] = [matchMedia("(prefers-color-scheme: dark)"), () => setLooks({})];
    const sizes = new ResizeObserver(note);
    sizes.observe(canvas.current);
    scheme.addEventListener("change", note);
    return () => (sizes.disconnect(), scheme.removeEventListener("change", note));
  }, []);
  return looks;
}

function Key({ line }) {
  const phases = [...new Set([...line.phases, ...line.bars.map((bar) => bar.phase)].map(toneOf))];
  const tones = new Set(line.bars.map(toneOfBar));
  const others = [["twin", "speculative"], ["failed", "failed or lost"], ["idle", "not used"]];
  const keys = [...phases.map((one) => [one, one]), ...others.filter(([tone]) => tones.has(tone))];
  return html`<span class="row end">
    ${keys.map(([tone, name]) => html`<span class="key tone-${tone}">${name}</span>`)}</span>`;
}

function AsTable({ line }) {
  const [isOpen, setIsOpen] = useState(false);
  const bars = (lane) => line.bars.filter((bar) => bar.lane === lane);
  const inside = (bar) => Math.min(line.to_s, bar.start_s + bar.seconds) - Math.max(line.from_s, bar.start_s);
  const busy = (lane) => (line.cells.length ? line.cells[lane].filter(Boolean).length / line.phases.length
    : bars(lane).reduce((sum, bar) => sum + inside(bar), 0) / (line.to_s - line.from_s));
  const longest = (lane) => bars(lane).sort((one, other) => other.seconds - one.seconds)[0];
  const columns = [
    ["Worker", (name) => name],
    ["Busy", (_, lane) => `${Math.round(100 * busy(lane))} %`, "number"],
    ["Failed or lost", (_, lane) => count(bars(lane).filter((bar) => /failed|lost/.test(bar.state)).length), "number"],
    !line.cells.length && ["Attempts", (_, lane) => count(bars(lane).length), "number"],
    !line.cells.length && ["Longest", (_, lane) => longest(lane)
      && `${nameOf(longest(lane).task, longest(lane).phase)}, ${duration(longest(lane).seconds)}`, "number"],
  ];
  return html`<details class="small" onToggle=${(event) => setIsOpen(event.target.open)}>
    <summary class="soft">This window as a table</summary>
    ${isOpen && html`<${Table} label="The timeline" columns=${columns} rows=${line.lanes} />`}</details>`;
}
