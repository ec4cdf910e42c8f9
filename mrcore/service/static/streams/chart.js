// One figure of a stream over the last two minutes.

import { html, useState } from "../vendor/htm-preact.js";
import { Card } from "../shared/parts.js";
import { moment } from "../shared/words.js";

const SPAN_S = 120;

/** `show` makes a text of a value. The scale begins at zero. */
export function Chart({ title, series, name, show, tone }) {
  const [pointed, setPointed] = useState(null);
  const end = Date.parse(series.at(-1).at);
  const points = series.filter((one) => one[name] != null)
    .map((one) => ({ at: one.at, x: SPAN_S - (end - Date.parse(one.at)) / 1000, value: one[name] }))
    .filter(({ x }) => x >= 0);
  if (!points.length) return null;
  const most = Math.max(...points.map((one) => one.value));
  const line = points.map(({ x, value }) => `${x} ${1 - value / (most || 1)}`).join("L");
  const chosen = (pointed != null && points.find(({ x }) => x >= pointed)) || points.at(-1);
  const point = ({ clientX, currentTarget }) => {
    const box = currentTarget.getBoundingClientRect();
    setPointed(((clientX - box.left) / box.width) * SPAN_S);
  };
  return html`<${Card} title=${title}
    tools=${html`<span class="soft small">${moment(chosen.at)}</span><b>${show(chosen.value)}</b>`}>
    <div class="padded stack tight"><span class="soft small">${show(most)}</span>
      <svg class="chart tone-${tone}" viewBox="0 0 ${SPAN_S} 1" preserveAspectRatio="none" role="img"
        aria-label="${title} in the last two minutes: at most ${show(most)}, latest ${show(points.at(-1).value)}"
        onpointermove=${point} onpointerleave=${() => setPointed(null)}>
        <path class="rule" d="M0 0H${SPAN_S}M0 .5H${SPAN_S}M${chosen.x} 0V1" />
        <path class="area" d="M${points[0].x} 1L${line}V1z" /><path d="M${line}" /></svg>
      <div class="row soft small"><span>${moment(new Date(end - 1000 * SPAN_S).toISOString())}</span>
        <span class="end">${moment(series.at(-1).at)}</span></div></div><//>`;
}
