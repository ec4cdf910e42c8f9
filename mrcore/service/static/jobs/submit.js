// The form for submitting a command, or a Python job with its file. `?like=ID` prefills it from an earlier job.

import { html, useRef, useState } from "../vendor/htm-preact.js";
import { useAnswer } from "../shared/answers.js";
import { newKey, send } from "../shared/api.js";
import { Answered, Choice, Notice, maySubmit, useDeed } from "../shared/parts.js";
import { hrefOf, useTitle } from "../shared/route.js";
import { capital } from "../shared/words.js";
import { pathOf } from "./states.js";

const LABELS = {
  top: "Number of words", n: "Words per n-gram", of: "What to count", by: "Group by", agg: "Aggregates",
  to: "Output format", on: "Key columns", how: "Join type", where: "Conditions", select: "Columns", sort: "Sort by",
  key: "Sort keys", "field-separator": "Field separator", regexp: "Patterns", near: "Near duplicates",
  min: "Least score", tokens: "Token budget",
};
const TITLES = { run: "A job in Python", streaming: "A Hadoop Streaming job" };
const INPUTS = { sort: "Files", mix: "Sources as PATH=WEIGHT" };
const OUTPUTS = {
  grep: "A file", sort: "A file, or a folder for part files if it ends in a slash",
};
/** Blanks are a part of these options' values. */
const VERBATIM = ["regexp", "field-separator"];

const without = (chosen, name) => Object.fromEntries(Object.entries(chosen).filter(([one]) => one !== name));
const lines = (text) => text.split("\n").map((line) => line.trim()).filter(Boolean);
const valuesOf = (name, text) => (VERBATIM.includes(name) ? text.split("\n").filter(Boolean) : lines(text));
const isList = (kind) => kind === "list" || kind === "paths";
const loadsFile = (verb) => verb === "run" || verb === "score";
const hasBundle = (verb) => loadsFile(verb) || verb === "streaming";
/** Whether the user has set an option. Common options always have a field, which may be left empty. */
const isGiven = ({ name, kind }, chosen) =>
  name in chosen && (kind === "switch" || valuesOf(name, chosen[name]).length > 0);
const numberOf = (text) => (text === "" ? undefined : Number(text));

export function SubmitPage({ query, me }) {
  useTitle("Submit a job");
  const verbs = useAnswer("verbs");
  const like = useAnswer(query.like ? pathOf({ id: query.like }) : null);
  const form = (known, job) =>
    html`<${Form} key=${query.like} known=${known} like=${job?.submission ?? {}} me=${me} />`;
  return html`<h1>Submit a job</h1>
    ${me && !maySubmit(me) && html`<${Notice} tone="warn">Your token is read-only. Ask for one with the submitter scope.<//>`}
    <${Answered} answer=${verbs}>${(known) =>
      query.like ? html`<${Answered} answer=${like}>${(job) => form(known, job)}<//>` : form(known)}<//>`;
}

/** Returns the form's initial field values for a submission. */
function draftOf({ resources = {}, options = {}, ...like }, verb) {
  const text = (value) => (Array.isArray(value) ? value.join("\n") : String(value ?? ""));
  const texts = ["inputs", "output", "file", "arguments", "name", "reducers", "priority"]
    .map((name) => [name, text(like[name])]);
  const chosen = Object.entries(options).filter(([, value]) => value !== false);
  return {
    ...Object.fromEntries(texts), verb: like.verb ?? verb, bundle: like.bundle, combiner: like.combiner ?? true,
    left: like.inputs?.[0] ?? "", right: like.inputs?.[1] ?? "",
    workers: text(resources.workers), memory: text(resources.memory),
    options: Object.fromEntries(chosen.map(([name, value]) => [name.replaceAll("_", "-"), text(value)])),
  };
}

const inputsOf = (draft) => (draft.verb === "join" ? [draft.left.trim(), draft.right.trim()] : lines(draft.inputs));

function submissionOf(draft, known, fields, bundle) {
  const options = known.filter((one) => isGiven(one, draft.options)).map(({ name, kind }) => {
    return [name, kind === "switch" || (isList(kind) ? valuesOf(name, draft.options[name]) : draft.options[name])];
  });
  const taken = (name, value) => (fields.includes(name) ? value : undefined);
  const code = loadsFile(draft.verb) ? { bundle, file: draft.file.trim(), arguments: lines(draft.arguments) }
    : { bundle, file: bundle && (draft.upload?.name ?? (draft.file || undefined)) };
  return {
    verb: draft.verb, inputs: inputsOf(draft), output: taken("output", draft.output.trim() || undefined),
    name: draft.name, options: Object.fromEntries(options), reducers: taken("reducers", numberOf(draft.reducers)),
    priority: numberOf(draft.priority), combiner: taken("combiner", draft.combiner),
    resources: { workers: numberOf(draft.workers), memory: draft.memory.trim() || undefined },
    ...(hasBundle(draft.verb) ? code : {}),
  };
}

/** Uploads the file that the user has chosen, and returns its blob ID.
 *
 * A browser refuses to read a file that has changed since it was chosen, and fetch() reports that as a network error.
 */
async function uploaded(file) {
  try {
    return (await send("POST", "blobs", { body: file })).blob;
  } catch (error) {
    const start = file.size ? file.slice(0, 1) : file; // a missing file has the size 0, and its empty slice is readable
    const cause = await start.arrayBuffer().then(() => null, (unreadable) => unreadable.name);
    if (!cause) throw error;
    document.getElementById("upload").value = ""; // or choosing the same file again would not be a change
    const change = cause === "NotFoundError" ? "was moved or deleted" : "changed on disk";
    throw new Error(`the file ${file.name} ${change} after you chose it: choose it again`);
  }
}

function Form({ known, like, me }) {
  const verbs = Object.keys(known.verbs)
    .filter((one) => !hasBundle(one) || known.takes_bundles || (one === "run" && known.has_jobs_dir));
  const [draft, setDraft] = useState(() => draftOf(like, verbs.includes("run") ? "run" : verbs[0]));
  const change = (changes) => setDraft((old) => ({ ...old, ...changes }));
  const [deed, tried] = [useDeed(), useRef({})];
  const [isCode, options] = [loadsFile(draft.verb), known.verbs[draft.verb] ?? []];
  const fields = known.fields[draft.verb] ?? [];
  const isStreaming = draft.verb === "streaming";
  const submit = async () => {
    const upload = hasBundle(draft.verb) && draft.upload;
    const bundle = upload ? await uploaded(upload) : draft.bundle;
    const body = submissionOf(draft, options, fields, bundle);
    // If an answer gets lost and the user tries again, the same key keeps the job from running twice.
    if (tried.current.text !== JSON.stringify(body)) tried.current = { text: JSON.stringify(body), key: newKey() };
    location.assign(hrefOf("jobs", (await send("POST", "jobs", { body, key: tried.current.key })).id));
  };
  const field = (name, label, hint, more) => html`<${Field} id=${name} label=${label} hint=${hint} value=${draft[name]}
    onInput=${(event) => change({ [name]: event.target.value })} ...${more} />`;
  const [usual, under] = [options.filter((one) => one.is_usual), `under ${known.roots.join(" or ")}.`];
  const elsewhere = known.has_jobs_dir ? "; without code, under --jobs-dir" : "";
  const pick = ({ target: { files: [upload] } }) =>
    change({ upload, ...(upload?.name.endsWith(".py") && !draft.file.startsWith(`${upload.name}:`)
      ? { file: upload.name } : {}) });
  return html`<form class="card padded stack form" onSubmit=${(event) => (event.preventDefault(), deed.run(submit))}>
    <div class="fields">
      <div class="field"><label for="verb">What to run</label>
        <${Choice} id="verb" value=${draft.verb} choose=${(verb) => change({ verb })}
          options=${verbs.map((one) => [one, TITLES[one] ?? one])} /></div>
      ${field("name", "Name", "", { placeholder: (isCode && draft.file) || draft.verb, maxlength: 200 })}
    </div>
    ${isCode && known.takes_bundles && html`<${Field} id="upload" label="Code" type="file" accept=".py,.zip"
      required=${!draft.bundle && !known.has_jobs_dir} onChange=${pick}
      hint=${draft.bundle ? "Without a new file, the code of the earlier job runs."
        : "JOB.py, or a zip of it and its modules."} />`}
    ${isStreaming && html`<${Field} id="upload" label="Shipped files" type="file" onChange=${pick}
      hint=${draft.bundle ? "Without a new file, those of the earlier job are shipped."
        : "A program, or a zip of the working directory."} />`}
    ${isCode && html`<div class="fields">
      ${field("file", "Job file", `JOB.py or JOB.py:NAME${elsewhere}.`, { required: true })}
      ${field("arguments", "Arguments", "For its class or function, one per line.", { tag: "textarea", rows: 1 })}</div>`}
    ${draft.verb === "join" ? html`${field("left", "Left input", `A file, folder or pattern ${under}`, { required: true })}
        ${field("right", "Right input", "", { required: true })}`
      : field("inputs", "Inputs", `${INPUTS[draft.verb] ?? "Files, folders or patterns"}, one per line, ${under}`,
        { tag: "textarea", rows: 2, required: draft.verb !== "run" })}
    ${usual.length > 0 && html`<div class="fields">${usual.map((one) => html`<${Usual} key=${one.name} option=${one}
      chosen=${draft.options} change=${(chosen) => change({ options: chosen })} />`)}</div>`}
    ${fields.includes("output") && field("output", "Output", `${OUTPUTS[draft.verb] ?? "A folder for part files"}.${
      isStreaming ? "" : " Without one, the service keeps what the job prints."}`, { required: isStreaming })}
    <div class="fields">
      ${fields.includes("reducers")
        && field("reducers", "Reducers", "", { type: "number", min: 1, max: 4096, placeholder: "automatic" })}
      ${field("workers", "Workers", "", { type: "number", min: 0, max: 4096, placeholder: "one per core" })}
      ${field("memory", "Memory", "", { placeholder: "such as 4GiB" })}
      ${field("priority", "Priority", "", { type: "number", min: -1000, max: 1000, placeholder: "0" })}
    </div>
    ${fields.includes("combiner") && html`<label><input type="checkbox" checked=${draft.combiner}
      onChange=${(event) => change({ combiner: event.target.checked })} />Combine values before the shuffle</label>`}
    <${Options} known=${options.filter((one) => !one.is_usual)} chosen=${draft.options}
      change=${(chosen) => change({ options: chosen })} />
    ${deed.error && html`<${Notice} tone="bad">${deed.error}<//>`}
    <div class="row">
      <button class="primary" disabled=${!maySubmit(me)}>${deed.isBusy ? "Submitting…" : "Submit"}</button>
      <a href="#/jobs">Back to the jobs</a></div>
  </form>`;
}

function Field({ id, label, hint, tag = "input", ...given }) {
  return html`<div class="field"><div><label for=${id}>${label}</label>
      ${given.required && html` <span class="soft small" aria-hidden="true">required</span>`}</div>
    <${tag} id=${id} aria-describedby=${hint ? `${id}-hint` : undefined} spellcheck=${false} ...${given} />
    ${hint && html`<span id="${id}-hint" class="soft small">${hint}</span>`}</div>`;
}

/** The field of a required or commonly used option. */
function Usual({ option: { name, kind, help, choices, is_required: isRequired, unless }, chosen, change }) {
  const [id, label] = [`usual-${name}`, LABELS[name] ?? capital(name)];
  const set = (value) => change({ ...chosen, [name]: value });
  if (kind === "switch") {
    return html`<label><input type="checkbox" checked=${name in chosen}
      onChange=${(event) => (event.target.checked ? set("") : change(without(chosen, name)))}
      />${capital(help)}</label>`;
  }
  const hint = capital(help.replace(/ \(one of .*\)$/, "").replace("; repeatable", "; one per line"));
  const tag = choices.length ? "select" : isList(kind) ? "textarea" : "input";
  return html`<${Field} id=${id} label=${label} hint=${hint} tag=${tag} rows=${isList(kind) ? 2 : undefined}
    required=${isRequired && !(unless in chosen)} value=${chosen[name] ?? ""}
    onInput=${(event) => set(event.target.value)}
    children=${choices.length ? ["", ...choices].map((one) => html`<option value=${one}>${one || "default"}</option>`)
      : undefined} />`;
}

/** A verb has dozens of other options, so the form has a field only for those that the user adds. */
function Options({ known, chosen, change }) {
  const [wanted, setWanted] = useState("");
  const free = known.filter(({ name }) => !(name in chosen));
  const next = free.find(({ name }) => name === wanted);
  return html`
    ${known.filter(({ name }) => name in chosen).map(({ name, kind, help }) => html`<div class="field" key=${name}>
      <div class="row"><code id="option-${name}">--${name}</code>
        <button type="button" class="quiet end" aria-label="Remove --${name}"
          onClick=${() => change(without(chosen, name))}>Remove</button></div>
      ${kind !== "switch" && html`<${isList(kind) ? "textarea" : "input"} aria-labelledby="option-${name}" required
        value=${chosen[name]} onInput=${(event) => change({ ...chosen, [name]: event.target.value })} />`}
      <span class="soft small">${capital(help)}${isList(kind) && " (one per line)"}</span></div>`)}
    <div class="field"><label for="option">Add an option</label>
      <div class="row"><${Choice} id="option" value=${next?.name} choose=${setWanted}
          options=${[["", "Choose one"], ...free.map(({ name }) => [name, `--${name}`])]} />
        <button type="button" disabled=${!next} onClick=${() => change({ ...chosen, [wanted]: "" })}>Add</button></div>
      ${next && html`<span class="soft small">${capital(next.help)}</span>`}</div>`;
}
