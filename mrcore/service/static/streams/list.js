// The list of streams, with their throughput and lag.

import { html } from "../vendor/htm-preact.js";
import { useAnswer } from "../shared/answers.js";
import { Answered, Badge, Empty, Table, When, isAdmin } from "../shared/parts.js";
import { hrefOf, useTitle } from "../shared/route.js";
import { NONE, count, percent, plural, size } from "../shared/words.js";

export const isAlive = (stream) => ["starting", "running", "stopping", "draining"].includes(stream.state);

/** Event time has no zone, so it is shown as it is, down to seconds. */
export const eventTime = (text) => text.replace("T", " ").replace(/\.\d+$/, "") || NONE;

/** Formats the unread input of a stream or partition, in messages or bytes. */
export const lag = (one) => (one.lag_messages == null ? size(one.lag_bytes) : plural(one.lag_messages, "message"));

const COLUMNS = [
  ["State", (one) => html`<${Badge} state=${one.state} />
    ${one.outages.length > 0 && html` <${Badge} tone="warn" state="waiting for a server" />`}`],
  ["Stream", (one) => html`<a href=${hrefOf("streams", one.id)}>${one.name}</a>
    <div class="small ${one.error ? "bad" : "soft"}">${one.error ?? one.state_path}</div>`, "prose"],
  ["Rows per second", (one) => (isAlive(one) ? count(one.rows_per_s) : NONE), "number"],
  ["Lag", lag, "number"],
  ["Watermark", (one) => eventTime(one.watermark), "number"],
  ["Late rows", (one) => count(one.late_rows), "number"],
  ["State size", (one) => size(one.state_bytes), "number"],
  ["Checkpoint", (one) => html`<${When} at=${one.checkpoint?.at} />`, "number"],
  ["Busy", (one) => (!isAlive(one) ? NONE : one.bottleneck
    ? html`<${Badge} tone="warn" state="${percent(one.busy)}: ${one.bottleneck}" />`
    : percent(one.busy)), "number"],
];

export function StreamList({ me }) {
  useTitle("Streams");
  const answer = useAnswer("streams", { everyMs: 1000 });
  return html`<h1>Streams</h1><div class="card"><${Answered} answer=${answer}>${({ streams }) => (streams.length
    ? html`<${Table} label="Streams" columns=${COLUMNS} rows=${streams} keyOf=${(one) => one.id} />`
    : html`<${Empty} title="No streams yet.">Start one through the <a href="docs#start_stream">API</a>${isAdmin(me)
        && html`, or with <code>mrcore stream run</code>`}.<//>`)}<//></div>`;
}
