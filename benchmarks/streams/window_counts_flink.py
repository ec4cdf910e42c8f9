"""The count of ``window_counts.py`` in Flink SQL. ``flink_tables.py`` has the settings."""

import sys
from pathlib import Path

from flink_tables import FlinkJob, event_time
from window_counts_job import COLUMNS, DISORDER_S, WINDOW_S, events_in

COUNTS = f"""
    SELECT window_start, window_end, key, COUNT(*) AS n
    FROM TABLE(TUMBLE(TABLE events, DESCRIPTOR(happened), INTERVAL '{WINDOW_S}' SECOND))
    GROUP BY window_start, window_end, key
"""


def main(case: str, source: str, folder: str) -> None:
    job = FlinkJob(Path(folder))
    columns = [f"`{name}` BIGINT" for name in COLUMNS]
    job.add_source("events", [*columns, event_time("ts", DISORDER_S)], events_in(source, case), case)
    job.run(COUNTS)


if __name__ == "__main__":
    main(*sys.argv[1:])
