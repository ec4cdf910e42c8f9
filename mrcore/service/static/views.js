// The views of the service, and a form that looks their keys up.

import { html } from "./vendor/htm-preact.js";
import { useAnswer, usePages } from "./shared/answers.js";
import { jsonOf } from "./shared/api.js";
import { Answered, Card, Choice, Empty, Facts, Notice, Table, When } from "./shared/parts.js";
import { hrefOf, setQuery, useTitle } from "./shared/route.js";
import { NONE, count, plural, size } from "./shared/words.js";
import { eventTime } from "./streams/list.js";

const LIMIT = 50;
const EVERY_MS = 2000;
const WAYS = [["", "Begins with"], ["key", "Is exactly"], ["top", "Largest that begin with"]];

const told = (part) => (part ? `${plural(part.keys, "key")}, ${size(part.bytes)}` : NONE);
const COLUMNS = [
  ["View", (one) => html`<a href=${hrefOf("views", one.name)}>${one.name}</a>`],
  ["Key", (one) => one.key.join(", ")],
  ["Batch part", (one) => told(one.batch), "number"],
  ["Live part", (one) => told(one.live), "number"],
  ["Stream", (one) => one.stream ?? NONE],
  ["Version", (one) => count(one.as_of.version), "number"],
  ["Switched", (one) => html`<${When} at=${one.switched} />`, "number"],
];

export function ViewList() {
  useTitle("Views");
  const answer = useAnswer("views", { everyMs: EVERY_MS });
  return html`<h1>Views</h1><${Answered} answer=${answer}>${({ views, problems }) => html`
    ${Object.entries(problems).map(([name, why]) => html`<${Notice} tone="warn">${name}: ${why}<//>`)}
    <div class="card">${views.length ? html`<${Table} label="Views" columns=${COLUMNS} rows=${views} />`
      : html`<${Empty} title="No views.">The service has those in the folders that <code>--views</code> names.<//>`}
    </div>`}<//>`;
}

export function ViewPage({ id, query }) {
  useTitle(id);
  return html`<h1>${id}</h1><${Answered} answer=${useAnswer("views")}>${({ views, problems }) => {
    const view = views.find((one) => one.name === id);
    if (view) return html`<${LookUp} view=${view} query=${query} />`;
    const why = Object.hasOwn(problems, id) ? problems[id] : "There is no such view.";
    return html`<div class="card"><${Empty} title=${why}><a href="#/views">Go to the views</a><//></div>`;
  }}<//>`;
}

/** Returns the query URL. The last filled key column may be a prefix if it is text; earlier ones match exactly. */
function questionOf(view, query, by) {
  const texts = view.key.map((_, at) => query[`k${at}`] ?? "");
  const given = texts.slice(0, texts.findLastIndex(Boolean) + 1);
  const isText = !/^(int|float|bool|time|date|dur)/.test(view.columns[view.key[given.length - 1]]);
  const open = isText && query.way !== "key" ? given.length - 1 : -1;
  const pairs = given.map((text, at) => [at === open ? "prefix" : "key", text]);
  const more = query.way === "top" ? [["top", LIMIT], ...(by ? [["by", by]] : [])] : [["limit", LIMIT]];
  return `views/${encodeURIComponent(view.name)}?${new URLSearchParams([...pairs, ...more])}`;
}

function LookUp({ view, query }) {
  const numbers = Object.keys(view.columns)
    .filter((one) => !view.key.includes(one) && /^(int|float)/.test(view.columns[one]));
  const by = numbers.length > 1 && (query.by ?? numbers[0]);
  const question = questionOf(view, query, by);
  const pages = usePages(question);
  const path = question + (pages.cursor ? `&after=${encodeURIComponent(pages.cursor)}` : "");
  const answer = useAnswer(path, { everyMs: view.stream ? EVERY_MS : 0, keeps: true });
  const shown = (value) => (value == null ? NONE : typeof value === "object" ? jsonOf(value) : String(value));
  const column = (name) => [name, (row) => shown(row[name]), numbers.includes(name) ? "number" : ""];
  return html`<div class="row" role="search">
      <${Choice} label="Which keys" value=${query.way} options=${WAYS} choose=${(way) => setQuery({ way })} />
      ${view.key.map((name, at) => html`<input type="search" class="search" aria-label=${name} placeholder=${name}
        value=${query[`k${at}`] ?? ""} onInput=${(event) => setQuery({ [`k${at}`]: event.target.value })} />`)}
      ${query.way === "top" && by && html`<${Choice} label="By" value=${by}
        options=${numbers.map((one) => [one, `by ${one}`])} choose=${(value) => setQuery({ by: value })} />`}</div>
    <${Answered} answer=${answer}>${({ as_of: asOf, rows, next }) => html`
      <div class="card padded"><${Facts} facts=${{
        Version: asOf.version, Cut: asOf.cut, Epoch: asOf.epoch, Watermark: asOf.watermark && eventTime(asOf.watermark),
        "Batch part": told(view.batch), "Live part": told(view.live),
      }} /></div>
      <${Card} title="Rows">${rows.length
        ? html`<${Table} label="Rows" columns=${Object.keys(rows[0]).map(column)} rows=${rows} />`
        : html`<${Empty} title="The view has no such key." />`}
        ${(next || pages.number > 0) && html`<footer class="row"><span class="soft">Page ${pages.number + 1}</span>
          <button class="end" disabled=${!pages.number} onClick=${pages.back}>Previous</button>
          <button disabled=${!next || answer.isStale} onClick=${() => pages.on(next)}>Next</button></footer>`}
      <//>`}<//>`;
}
