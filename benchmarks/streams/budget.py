"""The peak resident memory of each kind of stream, with many keys and with long ones."""

from __future__ import annotations

import shutil
from pathlib import Path

from children import measure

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
LONG_BYTES, LONG_SHARE = 1500, 10


def budget(folder: Path, keys: int, memory: str, kinds: list[str]) -> None:
    """Prints a row for each kind: with so many keys of 20 bytes, and with a tenth as many of 1,500 bytes."""
    sizes = {keys: 20, keys // LONG_SHARE: LONG_BYTES}
    for count, size in sizes.items():
        with (folder / f"{size}.csv").open("w") as file:
            file.write("t,k,v\n")
            for at in range(count):
                file.write(f"{1_700_000_000 + at // 1000},{at * 7919 % count:0{size}},{at % 9}\n")
    for kind in kinds:
        found = []
        for count, size in sizes.items():
            program, place = PROGRAM.replace("{dataset}", KINDS[kind]), folder / "stream"
            took = measure(program, folder, folder / f"{size}.csv", place / "out", place / "state", memory)
            found.append(f"{count:,} keys: {took}")
            shutil.rmtree(place)
        print(f"{kind}: {'; '.join(found)}", flush=True)
