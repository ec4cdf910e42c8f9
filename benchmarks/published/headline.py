"""The rows that the README and the charts repeat, under titles that need no table around them."""

from __future__ import annotations

from published import batch, streams
from published.charts import Chart
from published.rows import Compared, Row, Suite

_WORD_COUNT = Compared("word count, 1 GiB", batch.ZIPF)
_REAL_WORDS = Compared("word count, 140 MB in many scripts, from `.jsonl.gz`", batch.REAL_WORDS, "words/gz")
_SORT = Compared("sort, 1 GB of lines", batch.SORT)
_GROUP_CSV = Compared("group 100 million rows of CSV", batch.GROUP_CSV)
_GROUP_PARQUET = Compared("group 100 million rows of Parquet", batch.GROUP_PARQUET)
_CRAWL = Compared("crawl to token shards, CPU time", batch.CRAWL_STEPS, "whole", quantity="cpu_s")
_PYTHON_COUNT = Compared("word count by a translated Python mapper, 256 MiB", batch.PYTHON_COUNT)
_GREP = Compared("grep for a rare literal, 1 GiB", batch.GREP, "plain/rare literal")
_GREP_RE2 = Compared("grep for a pattern that needs RE2, 1 GiB", batch.GREP, "plain/pattern, by RE2")

TABLES: dict[str, list[Row]] = {
    "headline": [_WORD_COUNT, _REAL_WORDS, _PYTHON_COUNT, _SORT, _GROUP_CSV, _GROUP_PARQUET, _CRAWL, _GREP, _GREP_RE2]
}

CHARTS = {
    "headline": Chart(
        "mrcore against the fastest peer",
        [
            _WORD_COUNT,
            _SORT,
            _GROUP_CSV,
            _GROUP_PARQUET,
            _CRAWL,
            Compared("group 100 million JSON lines", batch.GROUP_JSON),
            Compared("near deduplication, CPU time", batch.LONG, "near", quantity="cpu_s"),
            _PYTHON_COUNT,
            Compared("stream of CSV, windowed count", streams.WINDOWS, "csv", quantity="net_s"),
            Compared("Kafka into a window, CPU time", streams.KAFKA_IN, "count", quantity="million_cpu_s"),
            _GREP,
            Suite("TPC-H queries, scale 10", batch.TPCH_10, batch.BETTER),
            Suite("TPC-H queries, scale 1", batch.TPCH, batch.BETTER, "tpch/q"),
            Suite("ClickBench queries", batch.CLICKBENCH, batch.BETTER, "clickbench/q"),
            Suite("single methods, a million rows", batch.METHODS, "Polars", "plain/"),
        ],
    ),
    "suites": Chart(
        "Each query against the faster of DuckDB and Polars, and the geometric mean",
        [row for row in batch.TABLES["suites"] if isinstance(row, Suite) and row.quantity == "seconds"],
        has_points=True,
    ),
}
