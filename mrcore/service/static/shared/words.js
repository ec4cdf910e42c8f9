// Formats numbers, sizes and times for display. A count or a size may be a BigInt; see parseJson in api.js.

export const NONE = "–";

export const count = (number) =>
  (number == null ? NONE : (typeof number === "bigint" ? number : Math.round(number)).toLocaleString("en-US"));

export const plural = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;

const digits = (number) => number.toFixed(number < 9.95 ? 1 : 0);

export const percent = (share) => `${digits(100 * share)} %`;

export function size(value) {
  if (value == null) return NONE;
  const bytes = Number(value);
  const power = Math.min(5, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return power ? `${digits(bytes / 1024 ** power)} ${"KMGTP"[power - 1]}iB` : `${Math.round(bytes)} B`;
}

export function duration(seconds) {
  if (seconds == null) return NONE;
  if (seconds <= 0) return "0 s";
  if (seconds < 0.9995) return `${digits(seconds * 1000)} ms`;
  if (seconds < 59.5) return `${digits(seconds)} s`;
  const whole = Math.round(seconds);
  if (whole < 3600) return `${Math.floor(whole / 60)} min ${whole % 60} s`;
  if (whole < 86400) return `${Math.floor(whole / 3600)} h ${Math.floor(whole / 60) % 60} min`;
  return `${Math.floor(whole / 86400)} d ${Math.floor(whole / 3600) % 24} h`;
}

/** Formats a timestamp in the browser's time zone. Today's date is omitted. */
export function moment(text) {
  const [date, now] = [new Date(text), new Date()];
  if (!text || isNaN(date)) return text || NONE;
  if (date.toDateString() === now.toDateString()) return date.toLocaleTimeString("en-GB");
  const day = { day: "numeric", month: "short" };
  const more = date.getFullYear() === now.getFullYear() ? { hour: "2-digit", minute: "2-digit" } : { year: "numeric" };
  return date.toLocaleString("en-GB", { ...day, ...more });
}

export const byName = new Intl.Collator("en", { numeric: true }).compare;

export const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);
