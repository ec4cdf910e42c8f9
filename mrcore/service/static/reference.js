// The API reference, rendered from the service's OpenAPI document.

import { html, render } from "./vendor/htm-preact.js";
import { request } from "./shared/api.js";
import { Badge, Notice, Table } from "./shared/parts.js";
import { Top } from "./shared/top.js";
import { capital, count } from "./shared/words.js";

const TONES = { get: "busy", post: "good", put: "warn", delete: "bad" };
/** Tags with only one or two operations are listed in another tag's section. */
const SECTIONS = {
  blobs: "jobs", verbs: "jobs", stream: "jobs", me: "tokens", codes: "tokens", audit: "tokens", version: "service",
};

const sectionOf = ({ operation: { tags: [tag] } }) => SECTIONS[tag] ?? tag;

/** Shows a text in which backticks enclose code. */
const prose = (text = "") => text.split(/`+/).map((piece, at) => (at % 2 ? html`<code>${piece}</code>` : piece));

const between = (things, word) => things.flatMap((one, at) => (at ? [word, one] : [one]));

function typeOf(schema = {}) {
  if (schema.$ref) {
    const name = schema.$ref.split("/").pop();
    return html`<a href="#type-${name}">${name}</a>`;
  }
  if (schema.anyOf) return between(schema.anyOf.map(typeOf), " or ");
  if (schema.enum) return between(schema.enum.map((one) => html`<code>${one}</code>`), ", ");
  if (schema.items) return ["list of ", typeOf(schema.items)];
  if (schema.additionalProperties) return ["object of ", typeOf(schema.additionalProperties)];
  const range = "minimum" in schema && "maximum" in schema
    ? `, ${count(schema.minimum)} to ${count(schema.maximum)}` : "";
  return (schema.type ?? "any") + range;
}

function Fields({ label, fields }) {
  const usual = ({ default: value }) => value != null && value !== "" && typeof value !== "object"
    && html` <span class="soft">Default: <code>${String(value)}</code></span>`;
  const columns = [
    [label, (one) => html`<code>${one.name}</code>
      <span class="soft small"> ${[one.in, one.required && "required"].filter(Boolean).join(", ")}</span>`],
    ["Type", (one) => typeOf(one.schema)],
    ["Meaning", (one) => [prose(one.description), usual(one.schema)], "prose"],
  ];
  return fields.length > 0 && html`<div class="card">
    <${Table} label=${label} columns=${columns} rows=${fields} /></div>`;
}

const contentOf = ({ content = {} }) => between(Object.entries(content).map(([kind, { schema }]) =>
  (schema?.$ref ? typeOf(schema) : html`<code>${kind}</code>`)), " or ");

function Operation({ method, path, operation }) {
  const { operationId, summary, description, parameters, requestBody, responses } = operation;
  const answers = Object.entries(responses).filter(([, one]) => !one.$ref)
    .map(([status, one]) => [status, one.content && " with ", contentOf(one)]);
  return html`<details id=${operationId}>
    <summary><${Badge} state=${method.toUpperCase()} tone=${TONES[method]} /><code>${path}</code>
      <span class="soft">${prose(summary)}</span></summary>
    <div class="stack"><p>${prose(description)}</p><${Fields} label="Parameter" fields=${parameters ?? []} />
      ${requestBody && html`<p><b>Takes</b> ${contentOf(requestBody)}</p>`}
      <p><b>Answers</b> ${between(answers, "; ")}</p></div></details>`;
}

function Type({ name, schema: { description, properties = {}, required = [] } }) {
  const fields = Object.entries(properties).map(([field, schema]) =>
    ({ name: field, schema, description: schema.description, required: required.includes(field) }));
  return html`<details id="type-${name}"><summary><code>${name}</code>
    <span class="soft">${prose(description?.match(/^.*?\.(?=\s|$)/s)?.[0])}</span></summary>
    <div class="stack"><p>${prose(description)}</p><${Fields} label="Field" fields=${fields} /></div></details>`;
}

function Reference({ api: { info, paths, components } }) {
  const all = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, operation]) => ({ path, method, operation })));
  const tags = [...new Set(all.map(sectionOf))];
  const example = `curl -H "Authorization: Bearer $MRCORE_TOKEN" ${new URL("api/v1/jobs", location.href)}`;
  return html`<main class="reference" tabindex="-1">
    <nav aria-label="Sections">
      ${[...tags, "types"].map((tag) => html`<a href="#about-${tag}">${capital(tag)}</a>`)}</nav>
    <div class="stack"><h1>API reference</h1>
      <p>${info.description} Each error is a <a href="#type-Problem">Problem</a>. Programs can read all this
        as <a href="openapi.json">openapi.json</a>.</p>
      <pre class="wraps card">${example}</pre>
      ${tags.map((tag) => html`<h2 id="about-${tag}">${capital(tag)}</h2><div class="card">
        ${all.filter((one) => sectionOf(one) === tag).map((one) => html`<${Operation} ...${one} />`)}</div>`)}
      <h2 id="about-types">Types</h2><div class="card">${Object.keys(components.schemas).sort().map((name) =>
        html`<${Type} name=${name} schema=${components.schemas[name]} />`)}</div>
    </div></main>`;
}

function openTarget() {
  const target = document.getElementById(location.hash.slice(1));
  if (target instanceof HTMLDetailsElement) target.open = true;
  target?.scrollIntoView();
}

const content = await request("openapi.json").then((response) => response.json()).then(
  (api) => html`<${Reference} api=${api} />`,
  (error) => html`<main tabindex="-1"><${Notice} tone="bad">${capital(error.message)}<//></main>`,
);
render(html`<${Top} current="docs" base="./" />${content}`, document.getElementById("app"));
addEventListener("hashchange", openTarget);
openTarget();
