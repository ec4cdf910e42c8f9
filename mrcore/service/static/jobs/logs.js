// Shows the end of a log. While the job runs, Range requests fetch only the new bytes.

import { html, useEffect, useState } from "../vendor/htm-preact.js";
import { useAnswer, useNews } from "../shared/answers.js";
import { address, queryOf, request } from "../shared/api.js";
import { Answered, Card, Choice, Empty, LogText } from "../shared/parts.js";
import { setQuery } from "../shared/route.js";
import { size } from "../shared/words.js";
import { whyPython } from "./plan_words.js";
import { following, isLive, nameOf, pathOf } from "./states.js";

const KEPT_BYTES = 256 * 1024;
const FOLLOW_MS = 1000;

export function Logs({ job, query }) {
  const answer = useAnswer(pathOf(job, "workers"), following(job, 3000));
  return html`<${Answered} answer=${answer}>${({ workers }) =>
    html`<${Chosen} job=${job} workers=${workers.filter((one) => one.name)} wanted=${query.log} />`}<//>`;
}

/** False if the job is known to have printed nothing: it has succeeded in native code, and its logs are empty. */
export function useHasLogs(job) {
  const mayBeSilent = job?.state === "succeeded" && !job.failed_attempts && job.plan.length && !job.plan.some(whyPython);
  const { data } = useAnswer(mayBeSilent ? pathOf(job, "workers") : null);
  return mayBeSilent ? data && (data.driver_log_bytes || data.workers.some((one) => one.log_bytes)) : job?.started;
}

/** Shows the selected log: `all`, `failed:true`, `worker:NAME` or `attempt:ID`. Only worker logs are append-only. */
function Chosen({ job, workers, wanted }) {
  const talker = workers.find((one) => one.log_bytes)?.name ?? "driver";
  const [usual] = useState(isLive(job) ? `worker:${talker}` : "all");
  const log = wanted ?? usual;
  const [, kind, name] = log.match(/^(worker|attempt|failed):(.*)$/) ?? [];
  const url = address(pathOf(job, `logs${kind ? queryOf({ [kind]: name }) : ""}`));
  const options = [
    ["all", "All tasks"], ["failed:true", "Failed attempts"], ["worker:driver", "Driver"],
    ...workers.map((one) => [`worker:${one.name}`, `Worker ${one.name} (${size(one.log_bytes)})`]),
    ...(kind === "attempt" ? [[log, `Log of ${nameOf(name)}`]] : []),
  ];
  const follows = kind === "worker" && isLive(job);
  const answer = useTail(url, follows, job.state);
  const tools = html`
    ${follows && html`<span class="soft">following</span>`}
    ${!follows && isLive(job) && html`<button onClick=${answer.again}>Refresh</button>`}
    <${Choice} label="Log" value=${log} options=${options} choose=${(value) => setQuery({ log: value })} />
    <a class="button" href=${url} download="${job.id}.log">Download</a>`;
  return html`<${Card} title="Log" tools=${tools}><${Answered} answer=${answer}>${(tail) =>
    (tail.total ? html`<${Text} key=${url} tail=${tail} />`
      : html`<${Empty} title="Nothing was printed here." />`)}<//><//>`;
}

function Text({ tail: { bytes, total } }) {
  const isCut = bytes.length < total;
  const text = new TextDecoder().decode(isCut ? bytes.subarray(bytes.subarray(0, 4096).indexOf(10) + 1) : bytes);
  return html`<${LogText} text=${text} />
    <footer class="row soft">${isCut && `The last ${size(bytes.length)} of `}${size(total)}</footer>`;
}

/** Returns a result like useAnswer's, with the last `bytes` of a log and its `total` size. */
function useTail(url, follows, state) {
  const [got, setGot] = useState({});
  const [round, setRound] = useState(0);
  const again = () => setRound((old) => old + 1);
  useNews("reset", () => got.error && again());
  useEffect(() => {
    let [tail, timer, isOver] = [undefined, 0, false];
    const step = async () => {
      let error;
      if (!tail || !document.hidden) tail = await longer(url, tail).catch((wrong) => ((error = wrong), tail));
      if (isOver) return;
      setGot((old) => (old.data === tail && !old.error && !error ? old : { url, data: tail, error }));
      if (follows) timer = setTimeout(step, FOLLOW_MS);
    };
    step();
    return () => ((isOver = true), clearTimeout(timer));
  }, [url, follows, state, round]);
  return { ...(got.url === url ? got : {}), again };
}

/** Returns `tail` extended by the log's new bytes. If they exceed KEPT_BYTES, it skips to the end. */
async function longer(url, tail) {
  // Request the last known byte again, so that an unchanged log does not cause a 416 error.
  const range = tail?.total ? `${tail.total - 1}-${tail.total + KEPT_BYTES}` : `-${KEPT_BYTES}`;
  const response = await request(url, { headers: { Range: `bytes=${range}` } })
    .catch((error) => (error.status === 416 ? null : Promise.reject(error)));
  if (!response) return { bytes: new Uint8Array(), total: 0 };
  const bytes = new Uint8Array(await response.arrayBuffer());
  const [, last, total] = response.headers.get("Content-Range")?.match(/-(\d+)\/(\d+)/)?.map(Number) ?? [];
  if (!total || !tail?.total) return { bytes: bytes.slice(-KEPT_BYTES), total: total ?? bytes.length };
  if (last + 1 < total) return longer(url);
  if (total === tail.total) return tail;
  const joined = new Uint8Array(tail.bytes.length - 1 + bytes.length);
  joined.set(tail.bytes);
  joined.set(bytes, tail.bytes.length - 1);
  return { bytes: joined.slice(-KEPT_BYTES), total };
}
