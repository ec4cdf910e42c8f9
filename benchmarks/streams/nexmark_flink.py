"""The Nexmark queries in Flink SQL: nexmark_flink.py QUERY EVENTS FOLDER

EVENTS is a folder that ``nexmark_events.py`` has written, and ``flink_tables.py`` has the settings. Queries 5, 7 and 8
are window joins, which drop their old state.
"""

import sys
from pathlib import Path

from flink_tables import FlinkJob, event_time
from nexmark_events import COLUMNS, DISORDER_S, path_of

SQL_TYPES = {int: "BIGINT", str: "STRING"}
UNTIMED_QUERIES = {
    "q0": "SELECT auction, bidder, price, date_time, extra FROM bids",
    "q1": "SELECT auction, bidder, 0.908 * price AS price, date_time, extra FROM bids",
    "q2": "SELECT auction, price FROM bids WHERE MOD(auction, 123) = 0",
}
TIMED_QUERIES = {
    "q5": """
        WITH counts AS (
            SELECT window_start, window_end, auction, COUNT(*) AS num
            FROM TABLE(HOP(TABLE bids, DESCRIPTOR(happened), INTERVAL '2' SECOND, INTERVAL '10' SECOND))
            GROUP BY window_start, window_end, auction
        ), maxima AS (
            SELECT window_start, window_end, MAX(num) AS num FROM counts GROUP BY window_start, window_end
        )
        SELECT counts.window_start, auction, counts.num
        FROM counts JOIN maxima
        ON counts.window_start = maxima.window_start AND counts.window_end = maxima.window_end
            AND counts.num = maxima.num
    """,
    # This was at least as fast as an interval join, and as the regular join of Flink's own suite.
    "q7": """
        WITH windowed AS (
            SELECT * FROM TABLE(TUMBLE(TABLE bids, DESCRIPTOR(happened), INTERVAL '10' SECOND))
        ), maxima AS (
            SELECT window_start, window_end, MAX(price) AS price FROM windowed GROUP BY window_start, window_end
        )
        SELECT auction, bidder, windowed.price, date_time, extra
        FROM windowed JOIN maxima
        ON windowed.window_start = maxima.window_start AND windowed.window_end = maxima.window_end
            AND windowed.price = maxima.price
    """,
    "q8": """
        WITH registered AS (
            SELECT window_start, window_end, id, name
            FROM TABLE(TUMBLE(TABLE persons, DESCRIPTOR(happened), INTERVAL '10' SECOND))
            GROUP BY window_start, window_end, id, name
        ), sellers AS (
            SELECT window_start, window_end, seller
            FROM TABLE(TUMBLE(TABLE auctions, DESCRIPTOR(happened), INTERVAL '10' SECOND))
            GROUP BY window_start, window_end, seller
        )
        SELECT id, name, registered.window_start
        FROM registered JOIN sellers
        ON registered.window_start = sellers.window_start AND registered.window_end = sellers.window_end
            AND id = seller
    """,
}
QUERIES = UNTIMED_QUERIES | TIMED_QUERIES


def run_job(query: str, events: Path, folder: Path) -> None:
    """Runs a query to its end."""
    job = FlinkJob(folder)
    for table, types in COLUMNS.items():
        columns = [f"`{name}` {SQL_TYPES[kind]}" for name, kind in types.items()]
        # Where no window needs them, mrcore computes no watermarks either.
        if query in TIMED_QUERIES:
            columns.append(event_time("date_time", DISORDER_S))
        job.add_source(table, columns, path_of(events, table), "json")
    job.run(QUERIES[query])


if __name__ == "__main__":
    run_job(sys.argv[1], Path(sys.argv[2]), Path(sys.argv[3]))
