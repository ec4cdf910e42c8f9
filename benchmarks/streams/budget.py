#!/usr/bin/env python3
"""Prints the peak private memory of each kind of stream, with many keys and with long ones. It times nothing.

Run: benchmarks/streams/budget.py --keys 1000000 --memory 64MiB
"""

from __future__ import annotations

import argparse
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

PROGRAM = """\
import operator, sys
import mrcore as mr

path, out, state, memory = sys.argv[1:]
rows, text = mr.read_csv(path, schema="t int, k string, v int", follow=True), mr.read_text(path, follow=True)
kept, mapped = rows.filter(lambda row: True), rows.map(lambda row: dict(row))
timed = lambda rows: rows.with_time("t", unit="s")
once = lambda rows: timed(rows).distinct("k", within="1d")
groups = lambda rows, windows=mr.Tumbling("1d"), **how: timed(rows).window(windows, **how).group_by("k")
sums = lambda groups: groups.agg(n=mr.count(), total=mr.sum("v"))
series = lambda groups: groups.agg(median=mr.median("v"), all=mr.collect("v"), kinds=mr.distinct("v"))
pairs = rows.map(lambda row: (row["k"], row["v"]))
SLIDING, SESSIONS = mr.Sliding("1d", every="12h"), mr.Sessions("12h")
end = ({dataset}).write_jsonl(out, run=False)
mr.submit([end], state=state, executor=mr.Local(memory=memory), snapshot="1s").drain()
# The budget does not count the mapped files of Python and its libraries.
status = dict(line.split(":", 1) for line in open("/proc/self/status"))
print(1024 * (int(status["VmHWM"].split()[0]) - int(status["RssFile"].split()[0])))
"""
KINDS = {
    "tumbling": "sums(groups(rows))",
    "sliding": "sums(groups(rows, SLIDING))",
    "sessions": "sums(groups(rows, SESSIONS))",
    "grace-early": "sums(groups(rows, grace='1h', early='1s'))",
    "series": "series(groups(rows))",
    "distinct-within": "sums(once(rows).window(mr.Tumbling('1d')).group_by('k'))",
    "changes": "sums(rows.group_by('k')).changes()",
    "words": "text.words().count().changes()",
    "rows": "rows.where(mr.col('v') > 0)",
    "function-behind": "sums(groups(rows)).map(dict)",
    "filter": "sums(groups(kept))",
    "filter-sliding": "sums(groups(kept, SLIDING))",
    "filter-sessions": "sums(groups(kept, SESSIONS))",
    "filter-grace-early": "sums(groups(kept, grace='1h', early='1s'))",
    "filter-distinct-within": "sums(once(kept).window(mr.Tumbling('1d')).group_by('k'))",
    "extract": r"sums(groups(text.extract(r'(?P<t>\d+),(?P<k>.*),(?P<v>\d+)', types={'t': int, 'v': int})))",
    "map": "sums(groups(mapped))",
    "map-series": "series(groups(mapped))",
    "map-sessions": "sums(groups(mapped, SESSIONS))",
    "map-grace-early": "sums(groups(mapped, grace='1h', early='1s'))",
    "flat_map": "sums(groups(rows.flat_map(lambda row: [row, row])))",
    "map_batches": "sums(groups(rows.map_batches(lambda batch: batch, schema={'t': int, 'k': str, 'v': int})))",
    "late-sessions": "groups(rows, SESSIONS).late()",
    "python-rows": "mapped",
    "filter-changes": "sums(kept.group_by('k')).changes()",
    "series-changes": "series(rows.group_by('k')).changes()",
    "distinct-within-changes": "series(once(rows).group_by('k')).changes()",
    "reduce_by_key": "pairs.reduce_by_key(operator.add).changes()",
    "aggregate": "pairs.reduce_by_key(mr.Aggregate(0, operator.add, operator.add)).changes()",
    "distinct": "pairs.map(operator.itemgetter(0)).distinct().changes()",
}
SHORT_KEY_BYTES = 20
LONG_KEY_BYTES = 1500


def peaks_of(folder: Path, keys: int, memory: str, kinds: Sequence[str]) -> Iterator[tuple[str, int]]:
    """Yields the bytes that each kind takes: with so many short keys, and with a tenth as many long ones."""
    for count, key_bytes in ((keys, SHORT_KEY_BYTES), (keys // 10, LONG_KEY_BYTES)):
        path = folder / f"{key_bytes}.csv"
        with path.open("w") as file:
            file.write("t,k,v\n")
            for index in range(count):
                file.write(f"{1_700_000_000 + index // 1000},{index * 7919 % count:0{key_bytes}},{index % 9}\n")
        for kind in kinds:
            program = PROGRAM.replace("{dataset}", KINDS[kind])
            with tempfile.TemporaryDirectory(dir=folder) as place:
                command = [sys.executable, "-P", "-c", program, path, f"{place}/out", f"{place}/state", memory]
                yield f"{kind}, {count:,} keys of {key_bytes} bytes", int(subprocess.check_output(command))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--memory", default="64MiB")
    parser.add_argument("--kinds", nargs="+", choices=list(KINDS), default=list(KINDS))
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="mrcore-budget-") as folder:
        for name, peak_bytes in peaks_of(Path(folder), options.keys, options.memory, options.kinds):
            print(f"{name}: {peak_bytes / 2**20:.0f} MiB", flush=True)


if __name__ == "__main__":
    main()
