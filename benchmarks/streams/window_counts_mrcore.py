"""The cases of ``window_counts.py`` in mrcore, with one worker and a checkpoint every ten seconds."""

import sys
from pathlib import Path

from window_counts_job import COLUMNS, DISORDER_S, WINDOW_S, events_in

import mrcore as mr

MEMORY = "256MiB"


def main(case: str, source: str, folder: str) -> None:
    path = events_in(source, case)
    if case == "parquet":
        events = mr.read_parquet(path, follow=True)
    else:
        events = mr.read_csv(path, header=list(COLUMNS), schema=dict.fromkeys(COLUMNS, int), follow=True)
    timed = events.with_time("ts", unit="ms", disorder=f"{DISORDER_S}s")
    if case == "large":
        counts = timed.window(mr.Tumbling("30d")).group_by("key").agg(n=mr.count()).select("key", "n")
    else:
        counts = timed.window(mr.Tumbling(f"{WINDOW_S}s")).group_by("key").agg(n=mr.count())
    sink = counts.write_jsonl(Path(folder, "out"), run=False)
    mr.submit([sink], state=Path(folder, "state"), executor=mr.Local(workers=1, memory=MEMORY)).drain()


if __name__ == "__main__":
    main(*sys.argv[1:])
