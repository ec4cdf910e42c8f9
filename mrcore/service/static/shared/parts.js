// Small components shared by all pages. All text goes into text nodes: no page ever sets HTML.

import { html, useLayoutEffect, useRef, useState } from "../vendor/htm-preact.js";
import { link } from "./api.js";
import { NONE, capital, count, moment, percent } from "./words.js";

const TONES = {
  busy: ["running", "starting"],
  good: ["succeeded", "committed", "drained"],
  warn: ["interrupted", "detached", "lost", "stopping", "draining", "restarting"],
  bad: ["failed", "crashed"],
};

export function Badge({ state, tone = Object.keys(TONES).find((one) => TONES[one].includes(state)) }) {
  return html`<span class="badge ${tone ?? ""}">${state}</span>`;
}

export const When = ({ at }) => (at ? html`<time datetime=${at} title=${at}>${moment(at)}</time>` : NONE);

export function Meter({ share, label, tone = "map" }) {
  const done = Math.max(0, Math.min(100, 100 * share || 0));
  return html`<span class="meter tone-${tone}" role="progressbar" aria-label=${label}
    aria-valuenow=${Math.floor(done)}><span style=${{ width: `${done}%` }} /></span>`;
}

export function Notice({ tone = "", children }) {
  return html`<div class="notice ${tone}" role=${tone === "bad" ? "alert" : "status"}>${children}</div>`;
}

export function Empty({ title, children }) {
  return html`<div class="empty"><strong>${title}</strong>${children && html`<p>${children}</p>`}</div>`;
}

export function Card({ title, tools, children }) {
  return html`<section class="card">
    <header class="row"><h2>${title}</h2>${tools && html`<div class="row end">${tools}</div>`}</header>${children}
  </section>`;
}

/** Shows name-value pairs, omitting those without a value. */
export function Facts({ facts, large }) {
  const known = Object.entries(facts).filter(([, value]) => value || value === 0);
  return html`<dl class="facts ${large ? "large" : ""}">
    ${known.map(([name, value]) => html`<div key=${name}><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>`;
}

/** Each column is `[heading, row => cell, class]`. */
export function Table({ label, columns, rows, keyOf = (_, index) => index }) {
  const shown = columns.filter(Boolean);
  return html`<div class="scrolls" tabindex="0" role="group" aria-label=${label}><table>
    <thead><tr>${shown.map(([name, , kind]) => html`<th scope="col" class=${kind}>${name}</th>`)}</tr></thead>
    <tbody>${rows.map((row, index) => html`<tr key=${keyOf(row, index)}>
      ${shown.map(([, cell, kind]) => html`<td class=${kind}>${cell(row, index)}</td>`)}</tr>`)}</tbody>
  </table></div>`;
}

/** Renders a useAnswer result: its data through the child function, a loading indicator, or the error. */
export function Answered({ answer: { data, error, again }, children }) {
  const isToldAbove = data && (link === "away" || link === "ended");
  return html`
    ${error && !isToldAbove && html`<${Notice} tone="bad"><div class="row">
      <span>${capital(error.message)}</span><button class="quiet end" onClick=${again}>Try again</button></div><//>`}
    ${data ? children(data) : !error && html`<div class="empty loading" role="status">Loading…</div>`}`;
}

export function Pager({ pages, limit, shown, total, next }) {
  const first = pages.number * limit;
  const range = shown ? `${count(first + 1)}–${count(first + shown)}` : "0";
  return html`<footer class="row"><span class="soft">${range} of ${count(total)}</span>
    ${(pages.number > 0 || next) && html`
      <button class="end" disabled=${!pages.number} onClick=${pages.back}>Previous</button>
      <button disabled=${!next} onClick=${() => pages.on(next)}>Next</button>`}
  </footer>`;
}

/** A list to choose from. Each option is a value, or `[value, text]`. */
export function Choice({ label, value = "", options, choose, id }) {
  const pairs = options.map((one) => (Array.isArray(one) ? one : [one, one]));
  if (!pairs.some(([one]) => one === value)) pairs.push([value, value]);
  return html`<select id=${id} aria-label=${label} value=${value} onChange=${(event) => choose(event.target.value)}>
    ${pairs.map(([one, text]) => html`<option key=${one} value=${one}>${text}</option>`)}</select>`;
}

/** Returns `{run, isBusy, error}` for a button's asynchronous action. Clicks are ignored while it runs. */
export function useDeed() {
  const [state, setState] = useState({});
  const isBusy = useRef(false);
  const run = async (deed) => {
    if (isBusy.current) return;
    isBusy.current = true;
    setState({ isBusy: true });
    setState(await deed().then(() => ({}), (error) => ({ error: capital(error.message) })));
    isBusy.current = false;
  };
  return { ...state, run };
}

/** A button that asks for confirmation of an irreversible action. Its children describe the effect. */
export function Careful({ label, question, yes, act, disabled, children }) {
  const [asks, setAsks] = useState(false);
  const dialog = useRef();
  useLayoutEffect(() => void (asks && dialog.current.showModal()), [asks]);
  return html`<button class="danger" disabled=${disabled} onClick=${() => setAsks(true)}>${label}</button>
    ${asks && html`<dialog ref=${dialog} aria-label=${question} onClose=${() => setAsks(false)}>
      <form method="dialog" class="stack"><h2>${question}</h2><p>${children}</p>
        <div class="row"><button class="end">Go back</button><button class="danger" onClick=${act}>${yes}</button></div>
      </form></dialog>`}`;
}

export const isAdmin = (me) => me?.scope === "admin";

/** Whether the user may change an owner's job or stream. The service enforces this; here it only hides buttons. */
export const mayChange = (me, owner) => isAdmin(me) || (me?.scope === "submitter" && me.name === owner);

export const maySubmit = (me) => mayChange(me, me?.name);

/** Shows a traceback. Paths of bundle files are stripped of the directory into which the service unpacked them. */
export function Traceback({ of: { traceback, error_type: kind } }) {
  return traceback && html`<${Card} title="Traceback" tools=${kind && html`<code class="soft">${kind}</code>`}>
    <div class="padded"><pre class="wraps">${traceback.replace(/"[^"\n]*\/code\/[0-9a-f]{64}[^/]*\//g, '"')}</pre></div>
  <//>`;
}

/** Shows growing log text. It scrolls to the end, unless the user has scrolled away. */
export function LogText({ text, short }) {
  const [box, isAtEnd] = [useRef(), useRef(true)];
  useLayoutEffect(() => void (isAtEnd.current && (box.current.scrollTop = box.current.scrollHeight)), [text]);
  const note = ({ target }) => (isAtEnd.current = target.scrollHeight - target.scrollTop - target.clientHeight < 24);
  return html`<pre class="log ${short ? "short" : ""}" ref=${box} tabindex="0" role="group" aria-label="Text of the log"
    onScroll=${note}>${text}</pre>`;
}

/** A meter for a table cell, followed by its value. */
export function Share({ share, label, tone, text = percent(share) }) {
  return html`<span class="share"><${Meter} share=${share} label=${label} tone=${tone} /><span>${text}</span></span>`;
}

/** A card that has only a table. Without rows, it is left out. */
export function Listing({ title, tools, columns, rows }) {
  return rows.length > 0
    && html`<${Card} title=${title} tools=${tools}><${Table} label=${title} columns=${columns} rows=${rows} /><//>`;
}
