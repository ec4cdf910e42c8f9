// A job's downloads: its output files, a preview of their first lines, its report and its trace.

import { html, useEffect, useState } from "../vendor/htm-preact.js";
import { useAnswer, usePages } from "../shared/answers.js";
import { address, request } from "../shared/api.js";
import { Answered, Card, Empty, Notice, Pager, Table, mayChange } from "../shared/parts.js";
import { NONE, capital, count, size } from "../shared/words.js";
import { pathOf } from "./states.js";

const LIMIT = 25;
const PREVIEW_BYTES = 4096;
const TRACES = { chrome: "Chrome JSON", perfetto: "Perfetto", otlp: "OTLP" };
const REPORT_PAGE = "_report.html";
const REPORT_FILES = {
  [REPORT_PAGE]: "What each step removed, with examples", "_report.json": "Totals", "_removed.jsonl": "Removals",
  "_contaminated.jsonl": "Test examples that were found", "_unchecked.jsonl": "Test examples that were too short",
  "_skipped.jsonl": "Skipped rows",
};

const fileOf = (job, name) => address(pathOf(job, `output/${name.split("/").map(encodeURIComponent).join("/")}`));

/** A local job without an output has printed its result, or returned it to its program. */
const hasFiles = (job) => job.state === "succeeded" && Boolean(job.submission || job.output);

export function Output({ job, me }) {
  const answer = useAnswer(hasFiles(job) ? pathOf(job, "output") : null);
  return html`
    ${answer.error?.code === "output_replaced" ? html`<${Notice} tone="warn">${capital(answer.error.message)}<//>`
      : hasFiles(job)
      && html`<${Answered} answer=${answer}>${(output) => html`<${Files} job=${job} output=${output} />`}<//>`}
    ${job.state === "succeeded" && mayChange(me, job.owner) && html`<${Report} job=${job} />`}
    ${job.started && html`<${Card} title="Trace"><div class="padded row">
      <span class="soft">Each attempt as a span. Perfetto opens the first two, and OTLP is for collectors.</span>
      <div class="row end">${Object.entries(TRACES).map(([format, name]) => html`
        <a class="button" href=${address(pathOf(job, `trace?format=${format}`))} download>${name}</a>`)}</div>
    </div><//>`}`;
}

/** A report quotes the input, so the service sends it only to the job's owner and to admins. */
function Report({ job }) {
  const { data, error } = useAnswer(pathOf(job, "report"));
  if (error) return html`<${Notice} tone="warn">${capital(error.message)}<//>`;
  const urlOf = (file) => address(pathOf(job, `report/${file}`));
  const columns = [
    ["File", ({ file }) => html`<a class="mono" href=${urlOf(file)}
      ...${file === REPORT_PAGE ? { target: "_blank" } : { download: true }}>${file}</a>
      <div class="small soft">${REPORT_FILES[file]}</div>`],
    ["Size", (one) => size(one.bytes), "number"],
  ];
  return data?.path && html`<${Card} title="Report"
    tools=${html`<span class="soft">in <code>${data.path}</code></span>`}>
    ${data.files.length ? html`<${Table} label="Report" columns=${columns} rows=${data.files} />`
      : html`<${Empty} title="The report is in a remote store.">Read it there with your own credentials.<//>`}<//>`;
}

function Files({ job, output: { path, parts, has_manifest: hasManifest } }) {
  const pages = usePages(job.id);
  const [shown, setShown] = useState(parts.find((one) => one.bytes)?.file);
  const rows = parts.slice(pages.number * LIMIT, (pages.number + 1) * LIMIT);
  const columns = [
    ["File", ({ file }) => html`<a class="mono" href=${fileOf(job, file)} download>${file}</a>`],
    ["Records", (one) => count(one.records), "number"],
    ["Size", (one) => size(one.bytes), "number"],
    ["First lines", ({ file, bytes }) => (bytes ? html`<button class="quiet" aria-label="Show ${file}"
      onClick=${() => setShown(file)}>Show</button>` : NONE), "number"],
  ];
  const tools = html`<span class="soft">${size(parts.reduce((sum, one) => sum + one.bytes, 0))}
    ${path ? html` in <code>${job.output ?? path}</code>` : ", as the job printed it"}</span>
    ${hasManifest && html`<a href=${fileOf(job, "_manifest.json")} download>Manifest</a>`}`;
  return html`<div class="halves">
    <${Card} title="Files" tools=${tools}><${Table} label="Files" columns=${columns} rows=${rows} />
      <${Pager} pages=${pages} limit=${LIMIT} shown=${rows.length} total=${parts.length}
        next=${(pages.number + 1) * LIMIT < parts.length} /><//>
    ${shown && html`<${Preview} key=${shown} name=${shown} url=${fileOf(job, shown)} />`}</div>`;
}

function Preview({ name, url }) {
  const [got, setGot] = useState({});
  const again = () => void request(url, { headers: { Range: `bytes=0-${PREVIEW_BYTES - 1}` } })
    .then((response) => response.arrayBuffer()).then((data) => setGot({ data }), (error) => setGot({ error }));
  useEffect(again, []);
  return html`<${Card} title="First lines of ${name}"><${Answered} answer=${{ ...got, again }}>${(data) => {
    const text = new TextDecoder().decode(data);
    if (text.includes("\0")) return html`<${Empty} title="This file is not text." />`;
    const whole = data.byteLength < PREVIEW_BYTES ? text : text.slice(0, text.lastIndexOf("\n") + 1) || text;
    return html`<div class="padded">
      <pre class="preview" tabindex="0" role="group" aria-label=${name}>${whole}</pre></div>`;
  }}<//><//>`;
}
