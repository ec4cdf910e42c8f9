// A chart of one value over time. The scale begins at zero.

import { html, useState } from "../vendor/htm-preact.js";
import { Card } from "./parts.js";

/** Each point is `{x, value, label}`, with `x` from 0 to 1; with `from`, its value holds from there to `x`. `show`
 * formats a value. `ends` label the axis. `summary` is shown in the header unless the pointer is over the chart. */
export function Chart({ title, points, show, tone, ends, least = 0, summary }) {
  const [pointed, setPointed] = useState(null);
  if (!points.length) return null;
  const most = points.reduce((largest, { value }) => (value > largest ? value : largest), 0); // may be a BigInt
  const top = most > least ? most : least;
  const heightOf = (value) => 1 - Number(value) / Number(top || 1);
  const line = points.flatMap(({ x, from = x, value }) => [from, x].map((at) => `${at} ${heightOf(value)}`)).join("L");
  const chosen = (pointed != null && points.find(({ x }) => x >= pointed)) || points.at(-1);
  const point = ({ clientX, currentTarget }) => {
    const box = currentTarget.getBoundingClientRect();
    setPointed((clientX - box.left) / box.width);
  };
  const isSummed = summary && pointed == null;
  return html`<${Card} title=${title} tools=${isSummed ? html`<span class="soft small">${summary}</span>`
      : html`<span class="soft small">${chosen.label}</span><b>${show(chosen.value)}</b>`}>
    <div class="padded stack tight"><span class="soft small">${show(top)}</span>
      <svg class="chart tone-${tone}" viewBox="0 0 1 1" preserveAspectRatio="none" role="img"
        aria-label="${title} from ${ends[0]} to ${ends[1]}: at most ${show(most)}, latest ${show(points.at(-1).value)}"
        onpointermove=${point} onpointerleave=${() => setPointed(null)}>
        <path class="rule" d="M0 0H1M0 .5H1${isSummed ? "" : `M${chosen.x} 0V1`}" />
        <path class="area" d="M${points[0].from ?? points[0].x} 1L${line}V1z" /><path d="M${line}" /></svg>
      <div class="row soft small"><span>${ends[0]}</span><span class="end">${ends[1]}</span></div></div><//>`;
}
