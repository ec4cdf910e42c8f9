// Requests to the service. All URLs are relative to the page, so that they work behind any proxy.

/** The event bus for `job`, `deleted` and `reset` (see live.js), and for `link`, the connection status. */
export const news = new EventTarget();

/** The connection status: connecting, live, polling, away (unreachable) or ended (signed out). */
export let link = "connecting";

export function tell(kind, detail) {
  news.dispatchEvent(new CustomEvent(kind, { detail }));
}

export function setLink(state) {
  if (link !== state) tell("link", (link = state));
}

/** An error response from the service. Status 0 means that the service did not respond. */
export class Refusal extends Error {
  constructor(status, code, detail) {
    super(detail);
    Object.assign(this, { status, code });
  }
}

/** Returns a query with its question mark, without the values that are empty. */
export function queryOf(values) {
  const given = Object.entries(values).filter(([, value]) => value != null && value !== "");
  return given.length ? `?${new URLSearchParams(given)}` : "";
}

export const address = (path) => `api/v1/${path}`;

/** Parses JSON. An integer that a Number cannot hold exactly, such as a 64-bit ID, becomes a BigInt. */
export function parseJson(text) {
  const exact = (_, value, context) =>
    (!Number.isSafeInteger(value) && /^-?\d+$/.test(context?.source) ? BigInt(context.source) : value);
  return /\d{16}/.test(text) ? JSON.parse(text, exact) : JSON.parse(text); // a reviver is several times slower
}

/** The inverse of parseJson. */
export const jsonOf = (content) =>
  JSON.stringify(content, (_, value) => (typeof value === "bigint" ? JSON.rawJSON(String(value)) : value));

/** Returns the response to a request, or throws a Refusal. */
export async function request(url, options = {}) {
  const silence = (why) => new Refusal(0, "away", `the service does not answer: ${why}: try again`);
  const response = await fetch(url, options).catch((error) => Promise.reject(silence(error.message)));
  if (response.ok) return response;
  if (response.status === 401) setLink("ended");
  const problem = await response.json().catch(() => null);
  if (!problem?.code) throw silence(`a proxy returned ${response.status}`);
  throw new Refusal(response.status, problem.code, problem.detail);
}

export async function get(path, signal) {
  return parseJson(await (await request(address(path), { signal })).text());
}

/** Sends a write request with a file or JSON body. An idempotency `key` makes retries safe. */
export async function send(method, path, { body, key } = {}) {
  const headers = key ? { "Idempotency-Key": key } : {};
  if (body) headers["Content-Type"] = body instanceof Blob ? "application/octet-stream" : "application/json";
  const bytes = body instanceof Blob ? body : jsonOf(body);
  const response = await request(address(path), { method, headers, body: bytes });
  return response.status === 204 ? null : parseJson(await response.text());
}

export const newKey = () => crypto.getRandomValues(new Uint32Array(4)).join("-");
