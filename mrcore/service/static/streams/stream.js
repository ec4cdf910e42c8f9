// The page of one stream: its lag, bottleneck, source offsets and log.

import { html, useEffect, useState } from "../vendor/htm-preact.js";
import { useAnswer } from "../shared/answers.js";
import { address, newKey, request, send } from "../shared/api.js";
import { Chart } from "../shared/chart.js";
import {
  Answered, Badge, Card, Careful, Empty, Facts, Listing, LogText, Notice, Share, Traceback, When, mayChange, useDeed,
} from "../shared/parts.js";
import { useTitle } from "../shared/route.js";
import { NONE, count, duration, moment, percent, size } from "../shared/words.js";
import { eventTime, isAlive, lag } from "./list.js";

const [LOG_MS, SPAN_MS] = [3000, 120000];
const FILES = [
  ["File", (one) => one.path || one.name, "prose"],
  ["State", (one) => one.state],
  ["Rows", (one) => count(one.rows), "number"],
  ["Read", (one) => size(one.offset), "number"],
  ["Lag", (one) => size(one.lag_bytes), "number"],
  ["Watermark", (one) => eventTime(one.watermark), "number"],
];
const PARTITIONS = [
  ["Partition", (one) => one.name, "prose"],
  ["State", (one) => one.state],
  ["Rows", (one) => count(one.rows), "number"],
  ["Offset", (one) => count(one.offset), "number"],
  ["Lag", lag, "number"],
  ["Watermark", (one) => eventTime(one.watermark), "number"],
];
const SOURCE = ["Source", (one) => one.source];
const OPERATORS = [
  ["Operator", (one) => html`${one.name} ${one.silent_s != null
    && html`<${Badge} tone="warn" state="silent for ${duration(one.silent_s)}" />`}
    <div class="small soft">${aboutOperator(one)}</div>`],
  ["Watermark", (one) => eventTime(one.watermark), "number"],
  ["State size", (one) => size(one.state_bytes), "number"],
  ["In per second", (one) => rate(one.rows_in_per_s), "number"],
  ["Out per second", (one) => rate(one.rows_out_per_s), "number"],
  ["Rows in", (one) => count(one.rows_in), "number"],
  ["Rows out", (one) => count(one.rows_out), "number"],
];
const COUNTERS = [["Counter", ([name]) => name, "prose mono"], ["Value", ([, value]) => count(value), "number"]];

const rate = (rows) => (rows > 0 && rows < 1 ? rows.toFixed(1) : count(rows));
const aboutOperator = ({ kind, inputs }) => inputs.length > 0 && `${kind} of ${inputs.join(", ")}`;
const hasMessages = (partition) => /^[a-z]+:\/\//.test(partition.name);
const hasSeveralSources = (stream) => stream.graph.filter((one) => one.kind === "source").length > 1;

export function StreamPage({ id, me }) {
  const path = `streams/${encodeURIComponent(id)}`;
  const answer = useAnswer(path, { everyMs: 1000 });
  useTitle(answer.data ? `${answer.data.name} (${answer.data.state})` : id);
  if (answer.error?.status === 404) {
    return html`<h1>Stream ${id}</h1><div class="card" role="status">
      <${Empty} title="There is no such stream, or it was deleted.">
        <a href="#/streams">Go to the streams</a><//></div>`;
  }
  return html`<${Answered} answer=${answer}>${(stream) => html`
    <${Heading} stream=${stream} path=${path} me=${me} changed=${answer.again} />
    ${stream.error && html`<${Notice} tone="bad">${stream.error}<//>`}
    ${stream.outages.map((outage) => html`<${Notice} tone="warn">
      <strong>Waiting for a server:</strong> ${outage}<//>`)}
    ${stream.restart_at && html`<${Notice} tone="warn">
      The service restarts it at <${When} at=${stream.restart_at} />.<//>`}
    ${stream.graph.filter((one) => one.silent_s != null).map((one) => html`<${Notice} tone="warn">
      <strong>${one.name}</strong> is silent and holds back the watermark, so rows of the other sources wait in the
      state. With <code>exclude_idle=</code> in its <code>with_time()</code>, the stream goes on without it.<//>`)}
    <${Traceback} of=${stream} />
    <${Summary} stream=${stream} />
    ${stream.series.length > 1 && html`<div class="halves thirds">
      <${Recent} title="Rows in per second" series=${stream.series} name="rows_per_s" show=${count} tone="map" />
      <${Recent} title="Rows out per second" series=${stream.series} name="rows_out_per_s" show=${count} tone="reduce" />
      ${stream.series.some((one) => one.lag_bytes)
        && html`<${Recent} title="Lag" series=${stream.series} name="lag_bytes" show=${size} tone="twin" />`}
      ${stream.series.some((one) => one.lag_messages) && html`<${Recent} title="Lag in messages"
        series=${stream.series} name="lag_messages" show=${count} tone="twin" />`}</div>`}
    <${Listing} title="Operators" columns=${OPERATORS} rows=${stream.graph}
      tools=${html`<span class="soft">as of the last epoch</span>`} />
    <div class="halves"><${Stages} stream=${stream} />
      <${Listing} title="Counters" columns=${COUNTERS}
        rows=${Object.entries(stream.counters).filter(([name, value]) => value && name !== "rows_late")} /></div>
    <${Processes} processes=${stream.processes} />
    <${Inputs} title="Partitions" columns=${PARTITIONS} stream=${stream}
      rows=${stream.partitions.filter(hasMessages)} />
    <${Inputs} title="Files" columns=${FILES} stream=${stream}
      rows=${stream.partitions.filter((one) => !hasMessages(one))} />
    <${Log} url=${address(`${path}/log`)} state=${stream.state} follows=${isAlive(stream)} />`}<//>`;
}

function Inputs({ title, columns, rows, stream }) {
  return html`<${Listing} title=${title} columns=${hasSeveralSources(stream) ? [SOURCE, ...columns] : columns}
    rows=${rows} tools=${html`<span class="soft">
      ${rows.length} of ${count(stream.partition_count)}, as of the last epoch</span>`} />`;
}

/** Charts one value over the last two minutes. */
function Recent({ series, name, ...chart }) {
  const start = Date.parse(series.at(-1).at) - SPAN_MS;
  const points = series
    .map((one) => ({ x: (Date.parse(one.at) - start) / SPAN_MS, value: one[name], label: moment(one.at) }));
  return html`<${Chart} ...${chart} points=${points.filter(({ x, value }) => x >= 0 && value != null)}
    ends=${[moment(new Date(start).toISOString()), moment(series.at(-1).at)]} />`;
}

function Heading({ stream, path, me, changed }) {
  const deed = useDeed();
  const post = (what, how) => deed.run(() => send("POST", `${path}/${what}`, how).then(changed));
  const [alive, runs] = [isAlive(stream), stream.state === "running"];
  const isEnding = stream.state === "stopping" || stream.state === "draining";
  return html`<div class="row"><h1>${stream.name}</h1><span role="status"><${Badge} state=${stream.state} /></span>
      <span class="soft mono">${stream.id}</span>
      ${mayChange(me, stream.owner) && html`<div class="row end">
        ${(alive ? stream.state !== "stopping" : stream.state === "restarting")
           && html`<button onClick=${() => post("stop")}
          title="Stops the stream so that it can be resumed">Stop</button>`}
        ${stream.can_start && html`<button class="primary"
          onClick=${() => post("start", { key: newKey() })}>Start again</button>`}
        ${runs && html`<${Careful} label="Drain" question="Drain this stream?" yes="Drain the stream"
          act=${() => post("drain")}>It reads the available input, closes all windows, and ends permanently.<//>`}
        ${isEnding && html`<${Careful} label="Kill" question="Kill this stream?" yes="Kill the stream"
          act=${() =>
            post("stop?kill=true")}>It is marked as crashed. Its output stays exactly-once when it resumes.<//>`}
        ${!alive && html`<${Careful} label="Delete" question="Delete this stream?" yes="Delete the stream"
          act=${() => deed.run(() => send("DELETE", path).then(() => location.assign("#/streams")))}>
          The service deletes its entry and its log. Its state and its output are kept.<//>`}</div>`}</div>
    ${deed.error && html`<${Notice} tone="bad">${deed.error}<//>`}`;
}

function Summary({ stream }) {
  const { checkpoint, watermark_lag_s: behind } = stream;
  const large = {
    "Rows per second": isAlive(stream) && count(stream.rows_per_s),
    Lag: (stream.lag_messages ?? stream.lag_bytes) != null && lag(stream),
    Watermark: stream.watermark && eventTime(stream.watermark),
    "Watermark lag": isAlive(stream) && behind != null && duration(behind),
    "Late rows": (stream.watermark || stream.late_rows > 0) && count(stream.late_rows),
    "State size": size(stream.state_bytes),
    "Last checkpoint": checkpoint && html`<${When} at=${checkpoint.at} />`,
  };
  const small = {
    Epoch: count(stream.epoch),
    Checkpoint: checkpoint && `epoch ${count(checkpoint.epoch)}, in ${duration(checkpoint.seconds)}`,
    "Since its start": `${count(stream.rows_in)} rows in, ${count(stream.rows_out)} out`,
    Owner: stream.owner || "local",
    Started: html`<${When} at=${stream.started} />`,
    Restarts: stream.restarts > 0 && count(stream.restarts),
    "Last restart after": stream.last_error,
    "Figures of": stream.updated && html`<${When} at=${stream.updated} />`,
    State: stream.state_path,
    Output: stream.output,
  };
  return html`<div class="card padded stack"><${Facts} facts=${large} large /><${Facts} facts=${small} /></div>`;
}

function Stages({ stream: { operators, bottleneck } }) {
  const columns = [
    ["Stage", ({ name }) =>
      html`${name} ${name === bottleneck && html`<${Badge} tone="warn" state="bottleneck" />`}`],
    ["Busy", (one) => html`<${Share} share=${one.busy} label="${one.name}: busy" />`],
    ["Backpressure", (one) =>
      html`<${Share} share=${one.backpressure} label="${one.name}: backpressure" tone="twin" />`],
  ];
  return html`<${Listing} title="Stages" columns=${columns} rows=${operators}
    tools=${html`<span class="soft">shares of the last ten seconds</span>`} />`;
}

function Processes({ processes }) {
  const kinds = [...new Set(processes.flatMap((one) => Object.keys(one.shares)))];
  const share = (kind) =>
    [kind, ({ shares }) => (kind in shares ? percent(shares[kind]) : NONE), "number"];
  return processes.length > 1
    && html`<${Listing} title="Processes" columns=${[["Process", (one) => one.name], ...kinds.map(share)]}
      rows=${processes} />`;
}

/** Shows the end of a stream's log. Fetch errors are ignored, since the page already reports service failures. */
function Log({ url, state, follows }) {
  const [text, setText] = useState("");
  useEffect(() => {
    const read = () => request(url).then((response) => response.text()).then(setText, () => {});
    const timer = follows && setInterval(() => document.hidden || read(), LOG_MS);
    read();
    return () => clearInterval(timer);
  }, [url, state]);
  return text && html`<${Card} title="End of the log"><${LogText} text=${text} short /><//>`;
}
