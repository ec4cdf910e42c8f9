"""The rows that the README and the charts repeat, under titles that need no table around them."""

from __future__ import annotations

from published import batch, streams
from published.charts import Chart
from published.rows import Compared, Row, Suite

_LINUX_WORDS = Compared("word count, 1 GiB of Linux source code", batch.LINUX)
_REAL_WORDS = Compared("word count, 140 MB of manuals in many languages", batch.REAL_WORDS, "words/txt")
_GZIP_WORDS = Compared("word count, 140 MB of manuals in `.jsonl.gz`", batch.REAL_WORDS, "words/gz")
_JSON_JOB = Compared("your own job on JSON lines, run natively", batch.JSON_MAPPER, "json-words")
_TRANSLATED = Compared("your own word count of the manuals, run natively", batch.FUNCTIONS, "wordcount")
_INTERPRETED = Compared("your own word count of the manuals, run in Python", batch.FUNCTIONS, "untranslated")
_SORT = Compared("sort, 1 GiB of Linux source code", batch.SORT_LINUX)
_GROUP_CSV = Compared("group 100 million rows of CSV by a text key", batch.GROUP_CSV)
_GROUP_PARQUET = Compared("group 100 million rows of Parquet", batch.GROUP_PARQUET)
_CRAWL = Compared("WET files to token shards, CPU time", batch.CRAWL_STEPS, "whole", quantity="cpu_s")
_SUBSTRINGS = Compared(
    "substring dedup of the manuals, CPU time", batch.PASSAGES, "substrings", "pydivsufsort", "cpu_s"
)
_GREP = Compared("grep for a rare literal, 1 GiB", batch.GREP, "plain/rare literal")
_GREP_RE2 = Compared("grep for a pattern that needs RE2, 1 GiB", batch.GREP, "plain/pattern, by RE2")

_TEXT_JOBS = [_LINUX_WORDS, _REAL_WORDS, _JSON_JOB, _INTERPRETED]
_MAIN_JOBS = [*_TEXT_JOBS, _SORT, _GROUP_CSV, _GROUP_PARQUET, _SUBSTRINGS, _CRAWL]

TABLES: dict[str, list[Row]] = {"headline": [*_MAIN_JOBS, _GREP, _GREP_RE2]}

CHARTS = {
    "headline": Chart(
        "mrcore against the fastest peer",
        [
            *_MAIN_JOBS,
            _GZIP_WORDS,
            _TRANSLATED,
            Compared("group 100 million JSON lines", batch.GROUP_JSON),
            Compared("near deduplication, CPU time", batch.LONG, "near", quantity="cpu_s"),
            Compared("stream of CSV, windowed count", streams.WINDOWS, "csv", quantity="net_s"),
            Compared("Kafka into a window, CPU time", streams.KAFKA_IN, "count", quantity="million_cpu_s"),
            _GREP,
            _GREP_RE2,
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
