"""The Nexmark queries in DuckDB, whose answers the streams must equal as multisets of rows. Nothing here is timed.

Windows are computed by arithmetic and the best rows by ranking, so that the oracle shares no plan with the streams.
"""

from __future__ import annotations

from pathlib import Path

from expected_rows import ExpectedRows
from nexmark_events import COLUMNS, path_of

SQL_TYPES = {int: "BIGINT", str: "VARCHAR"}
QUERIES = {
    "q0": "SELECT auction, bidder, price, date_time, extra FROM bids",
    "q1": "SELECT auction, bidder, 0.908 * price AS price, date_time, extra FROM bids",
    "q2": "SELECT auction, price FROM bids WHERE auction % 123 = 0",
    "q5": """
        SELECT epoch_ms((date_time // 2000 - steps_back) * 2000) AS window_start, auction, count(*) AS num
        FROM bids, range(5) AS steps (steps_back)
        GROUP BY window_start, auction
        QUALIFY rank() OVER (PARTITION BY window_start ORDER BY num DESC) = 1
    """,
    "q7": """
        SELECT auction, bidder, price, date_time, extra FROM bids
        QUALIFY rank() OVER (PARTITION BY date_time // 10000 ORDER BY price DESC) = 1
    """,
    "q8": """
        SELECT DISTINCT id, name, epoch_ms(date_time // 10000 * 10000) AS window_start FROM persons
        WHERE EXISTS (
            FROM auctions WHERE seller = persons.id AND auctions.date_time // 10000 = persons.date_time // 10000)
    """,
}


def answer_to(query: str, events: Path) -> ExpectedRows:
    """Returns the answer to one query over a folder of events."""
    tables = []
    for table, columns in COLUMNS.items():
        types = {name: SQL_TYPES[kind] for name, kind in columns.items()}
        tables.append(f"{table} AS (FROM read_ndjson('{path_of(events, table)}', columns = {types}))")
    return ExpectedRows(f"WITH {', '.join(tables)} {QUERIES[query]}")
