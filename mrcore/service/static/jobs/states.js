// Helpers for job states, shared by the job pages.

export const STATES = ["queued", "running", "succeeded", "failed", "cancelled", "interrupted", "crashed", "detached"];

export const isLive = (job) => job.state === "queued" || job.state === "running";

export const isFault = (job) => job.state === "failed" || job.state === "crashed";

export const toneOf = (phase) => (phase === "map" || phase === "reduce" ? phase : "other");

/** Returns `map 17` for the task `p0.0.17`, and `map 17, attempt 2` for its attempt `p0.0.17.1`. */
export function nameOf(id, phase = "task") {
  const [, , task, attempt] = id.split(".");
  return task ? `${phase} ${task}${attempt > 0 ? `, attempt ${(attempt % 1000) + 1}` : ""}` : id;
}

export const pathOf = (job, rest = "") => `jobs/${encodeURIComponent(job.id)}${rest && "/"}${rest}`;

/** Returns a fetched job, updated from an event if that is newer. The two may arrive in either order. */
export function latest(read, heard) {
  const rank = (job) => (isLive(job) ? STATES.indexOf(job.state) : 2);
  if (!heard) return read;
  const isLater = rank(heard) === 1 && rank(read) === 1 ? heard.seconds > read.seconds : rank(heard) > rank(read);
  return isLater ? { ...read, ...heard } : read;
}

/** Returns useAnswer options that poll while the job runs, and fetch once more when it ends. */
export const following = (job, everyMs = 1000) =>
  ({ everyMs: job.state === "running" ? everyMs : 0, version: job.state });
