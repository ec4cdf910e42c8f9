// The Chord ring: each host's key range and successors.

import { html } from "../vendor/htm-preact.js";
import { Badge, Card, Empty, Notice, Table } from "../shared/parts.js";
import { NONE, plural } from "../shared/words.js";

const RADIUS = 96;
const NAMED_MAX = 24;
const TONES = ["map", "reduce", "other"];

const turnOf = (seat) => parseInt(seat.place.slice(0, 12), 16) / 16 ** 12;
const pointAt = (turn, radius) => [radius * Math.sin(2 * Math.PI * turn), -radius * Math.cos(2 * Math.PI * turn)];

export function Ring({ ring }) {
  const seats = [...ring.seats].sort((one, other) => turnOf(one) - turnOf(other));
  // Neighbours differ in colour, also the last and the first.
  const toneAt = (at) => TONES[at && at === seats.length - 1 && at % 3 === 0 ? 1 : at % 3];
  const columns = [
    ["Seat", (_, at) => html`<span class="key tone-${toneAt(at)}">${at + 1}</span>`],
    ["Host", (one) => one.host],
    ["Place", (one) => one.place, "mono"],
    ["Keys", (one) => `${(100 * one.share).toFixed(1)} %`, "number"],
    ["Predecessor", (one) => one.predecessor || html`<${Badge} tone="warn" state="no answer" />`],
    ["Successors", (one) => one.successors.join(", ") || NONE, "prose"],
  ];
  return html`<${Card} title="Ring">${ring.fault && html`<${Notice} tone="warn">${ring.fault}<//>`}
    ${seats.length ? html`<div class="seats"><${Drawing} seats=${seats} toneAt=${toneAt} />
        <${Table} label="Hosts in the ring" columns=${columns} rows=${seats} /></div>`
      : html`<${Empty} title="No ring.">It forms when ${ring.hosts_min} hosts have workers. The cluster
          has ${plural(ring.hosts, "host")}.<//>`}<//>`;
}

/** Draws the ring. Each host owns the arc that ends at its position. A curve leads to its first successor, so that a
 * wrong successor stands out. */
function Drawing({ seats, toneAt }) {
  return html`<svg class="ring" viewBox="-170 -140 340 280" role="img"
    aria-label="A ring of ${plural(seats.length, "seat")}. The table has the same data.">
    ${seats.map((seat, at) => {
      const [from, to] = [turnOf(seats.at(at - 1)), turnOf(seat)];
      const part = (to - from + 1) % 1 || 0.999;
      const next = seats.find((one) => one.host === seat.successors[0]);
      return html`<path class="arc tone-${toneAt(at)}"
          d="M${pointAt(to - part, RADIUS)}A${RADIUS} ${RADIUS} 0 ${Number(part > 0.5)} 1 ${pointAt(to, RADIUS)}" />
        ${next && html`<path class="link" d="M${pointAt(to, RADIUS)}Q0 0 ${pointAt(turnOf(next), RADIUS)}" />`}`;
    })}
    ${seats.map((seat, at) => {
      const [[cx, cy], [x, y]] = [RADIUS, RADIUS + 20].map((radius) => pointAt(turnOf(seat), radius));
      return html`<circle class="seat" cx=${cx} cy=${cy} r="6"><title>${seat.host}</title></circle>
        ${seats.length <= NAMED_MAX && html`<text x=${x} y=${y}>${at + 1}</text>`}`;
    })}</svg>`;
}
