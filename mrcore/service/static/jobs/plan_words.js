// Rewrites the terse explain() text of a plan stage in plain words. Unrecognized text is left unchanged.

const PIECES = [
  [/^text ▸ lines\(\)/, "read text, line by line"], [/^text ▸/, "read text ▸"], [/^stage (\d+)/, "read stage $1"],
  [/^(?!cached)(\w+) ▸ /, "read $1: "],
  [/predicate pushdown: /, "skip data that cannot match "], [/ in each task/, " (partial, in each task)"],
  [/broadcast hash (join .*?) with stage (\d+)/g, "$1 with stage $2, held in memory"],
  [/^by key (hash|range)(?: in (\d+))?/, (_, by, parts) => `shuffle by key ${by}${parts ? ` into ${parts}` : ""}`],
  [/▸ all values/, "▸ gather the values of each key"], [/ \[python\]/g, " (in Python)"],
];
const RESULTS = [
  [/ \[python\]$/, ""],
  [/^(parquet|arrow) lines$/, "$1 files"], [/^(\w+) lines$/, "lines of $1"], [/^number$/, "one number"],
  [/^(top|first) (\d+)/, "the $1 $2"],
];

const reworded = (text, rules) => rules.reduce((found, [pattern, words]) => found.replace(pattern, words), text);

/** Why a stage calls Python for each element; null if native code does its work. */
export const whyPython = (stage) => stage?.tier.match(/^python: (.*)/)?.[1] ?? null;

/** Returns pairs of a label and a text. `isRead`: a later stage reads this one. */
export function stepsOf(stage, isRead) {
  const pieces = (label, text) => (text ? reworded(text, PIECES).split(" ▸ ") : [])
    .map((one, at) => [at ? "" : label, one]);
  const result = reworded(stage.emit, RESULTS)
    .replace(/elements|column file/, isRead ? "kept for later stages" : "returned to the program");
  const tier = whyPython(stage) ? `in Python, because ${whyPython(stage)}`
    : stage.tier === "native" ? "in native code" : stage.tier;
  return [
    ...stage.paths.map((path, at) => [at ? "" : "input", path]), ...stage.maps.flatMap((text) => pieces("map", text)),
    ...pieces("reduce", stage.reduce), ["result", result.replace(" ▸ ", ", ")], ["runs", tier],
  ];
}
