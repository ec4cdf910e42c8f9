// The cluster page: hosts, workers, jobs and why they wait, coordinators, the ring, and dataset placement.

import { html } from "../vendor/htm-preact.js";
import { useAnswer } from "../shared/answers.js";
import { Answered, Badge, Card, Empty, Facts, Listing, Notice, Share, Table, When, isAdmin } from "../shared/parts.js";
import { useTitle } from "../shared/route.js";
import { NONE, count, plural, size } from "../shared/words.js";
import { Ring } from "./ring.js";

const EVERY_MS = 2000;
const TONES = { live: "good", alive: "good", lost: "bad", evicted: "bad", dead: "bad" };

const health = (state) => html`<${Badge} state=${state} tone=${TONES[state] ?? "warn"} />`;
const part = (some, all, label) =>
  html`<${Share} share=${some / all} label=${label} text="${count(some)} of ${count(all)}" />`;

const ROOM = [
  ["Busy slots", (one) => part(one.busy, one.slots, `${one.name}: busy slots`)],
  ["Memory", (one) => size(one.memory_bytes), "number"],
  ["Disk used", (one) => size(one.disk_used_bytes), "number"],
  ["Disk free", (one) => size(one.disk_free_bytes), "number"],
];
const HOSTS = [
  ["Host", (one) => one.name], ["Workers", (one) => count(one.workers), "number"], ...ROOM,
  ["Versions", ({ builds }) =>
    html`<span class=${builds.length > 1 ? "warn" : ""}>${builds.join("; ")}</span>`, "prose"],
];
const WORKERS = [
  ["State", (one) => health(one.state)],
  ["Worker", (one) => html`${one.name}${one.evidence && html`<div class="bad small">${one.evidence}</div>`}`, "prose"],
  ["Host", (one) => one.host], ...ROOM,
  ["Clock ahead", (one) => (one.clock_ahead_ms == null ? NONE : `${count(one.clock_ahead_ms)} ms`), "number"],
  ["Version", (one) => one.build],
];
const JOBS = [
  ["Job", (one) => one.name], ["Driver", (one) => one.driver],
  ["Tasks done", (one) => part(one.done, one.tasks, `${one.name}: tasks done`)],
  ["Running", (one) => count(one.running), "number"],
  ["Waits for", (one) => (one.waits ? html`<span class="warn">${one.waits}</span>` : NONE), "prose"],
];
const COORDINATORS = [
  ["Address", (one) => one.address],
  ["Role", (one) => html`<${Badge} state=${one.leads ? "leader" : "follower"} tone=${one.leads ? "busy" : ""} />`],
  ["Log", ({ behind }) => (behind == null ? html`<${Badge} tone="bad" state="no answer" />`
    : behind ? html`<${Badge} tone="warn" state="${count(behind)} behind" />` : "up to date")],
];
const MEMBERS = [
  ["Status", (one) => health(one.status)], ["Member", (one) => one.name], ["Host", (one) => one.host],
  ["In the ring", (one) => (one.in_ring ? "yes" : "no")],
    ["Since", (one) => html`<${When} at=${one.since} />`, "number"],
];
const DATASETS = [
  ["Dataset", (one) => `cluster:${one.name}`], ["Parts", (one) => count(one.parts), "number"],
  ["Size", (one) => size(one.bytes), "number"],
  ["Copies", ({ least, replicas }) => html`<${Badge} state="${least} of ${replicas}"
    tone=${least >= replicas ? "good" : least ? "warn" : "bad"} />`],
  ["Held by", ({ holders }) => holders?.map((one) => `${one.host}: ${plural(one.parts, "part")}, ${size(one.bytes)}`)
    .join(" · ") ?? NONE, "prose"],
  ["Written", (one) => html`<${When} at=${one.written} />`, "number"],
];
const DISKS = [
  ["Folder", (one) => one.path, "prose"],
  ["Disk used", ({ path, total_bytes: total, free_bytes: free }) => (total
    ? html`<${Share} share=${1 - free / total} label="${path}: disk used"
      tone=${free < total / 10 ? "failed" : "map"} />`
    : html`<${Badge} tone="bad" state="no answer" />`)],
  ["Free", (one) => size(one.free_bytes), "number"], ["Size", (one) => size(one.total_bytes), "number"],
];

export function ClusterPage({ me }) {
  useTitle("Cluster");
  const answer = useAnswer("cluster", { everyMs: EVERY_MS });
  const workers = useAnswer(answer.data?.coordinator ? "cluster/workers" : null, { everyMs: EVERY_MS }).data?.workers;
  return html`<div class="row"><h1>Cluster</h1>
      ${answer.data && html`<span class="soft end">as of <${When} at=${answer.data.at} /></span>`}</div>
    <${Answered} answer=${answer}>${(cluster) => html`
      ${cluster.coordinator ? html`<${Hosts} cluster=${cluster} workers=${workers ?? []} me=${me} />`
        : html`<${Notice}>Jobs run on the machine of the service. For a cluster, start it
          with <code>mrcore serve --coordinator HOST</code>.<//>`}
      <${Machine} machine=${cluster.machine} />`}<//>`;
}

function Hosts({ cluster, workers, me }) {
  const { hosts, log } = cluster;
  const sum = (name) => hosts.reduce((all, one) => all + one[name], 0);
  const facts = {
    Hosts: hosts.length, Workers: sum("workers"), "Busy slots": `${count(sum("busy"))} of ${count(sum("slots"))}`,
    Memory: size(sum("memory_bytes")), Jobs: isAdmin(me) && cluster.jobs.length,
    [log ? "Leader" : "Coordinator"]:
      log ? cluster.coordinators.find((one) => one.leads)?.address : cluster.coordinator,
    Term: log?.term, View: log?.view,
  };
  return html`<div class="card padded"><${Facts} facts=${facts} large /></div>
    ${Object.entries(cluster.missing).map(([name, why]) =>
      html`<${Notice} tone="warn">No data for ${name}: ${why}<//>`)}
    ${!hosts.length && html`<div class="card"><${Empty} title="No workers.">Start one
      with <code>mrcore worker --coordinator ${cluster.coordinator}</code>.<//></div>`}
    <${Listing} title="Jobs of the cluster" columns=${JOBS} rows=${cluster.jobs} />
    <${Listing} title="Hosts" columns=${HOSTS} rows=${hosts} />
    <${Listing} title="Coordinators" columns=${COORDINATORS} rows=${cluster.coordinators}
      tools=${log && html`<span class="soft">${count(log.final)} log entries are committed</span>`} />
    ${cluster.ring && html`<${Ring} ring=${cluster.ring} />`}
    <${Listing} title="Datasets" columns=${DATASETS} rows=${cluster.datasets} />
    <${Listing} title="Workers" columns=${WORKERS} rows=${workers} />
    <${Listing} title="Members" columns=${MEMBERS} rows=${cluster.members} />`;
}

function Machine({ machine }) {
  const facts = {
    Host: machine.host, Version: machine.build, Cores: machine.cores, Load: machine.load.toFixed(1),
    "Running jobs": html`<a href="#/jobs?state=running">${machine.running} of ${machine.running_max}</a>`,
    "Queued jobs": html`<a href="#/jobs?state=queued">${count(machine.queued)}</a>`,
    "Memory reserved": `${size(machine.memory_reserved_bytes)} of ${size(machine.memory_bytes)}`,
    "Memory free": size(machine.memory_free_bytes),
  };
  return html`<${Card} title="The machine of the service"><div class="padded"><${Facts} facts=${facts} /></div>
    <${Table} label="Disks" columns=${DISKS} rows=${machine.disks} /><//>`;
}
