"""The jobs that compare.py knows by name."""

from benchmarks.peers.harness.fastest_peer import Race
from benchmarks.peers.harness.session import Job
from benchmarks.peers.job_commands import (
    BIGRAMS,
    CSV_GROUPS,
    FIELD_TOP,
    INDEX,
    JSON_GROUPS,
    PYTHON_GROUPS,
    PYTHON_INDEX,
    PYTHON_WORD_COUNT,
    SORT,
    SORT_BY_NUMBER,
    SORT_IN_1_GIB,
    WORD_COUNT,
    to_csv_file,
    to_directory,
    to_sorted_file,
    to_stdout,
)
from benchmarks.peers.query_suites.suite_catalog import SUITES
from benchmarks.peers.startup_and_memory import play_memory, play_startup

COUNT = Race(WORD_COUNT, to_directory(WORD_COUNT)).play
COUNT_IN_128_MIB = Race(WORD_COUNT, to_directory(WORD_COUNT, 2, "--memory", "128MiB"), against=("chdb",)).play
COUNT_BIGRAMS = Race(BIGRAMS, to_directory(BIGRAMS)).play
BUILD_INDEX = Race(INDEX, to_directory(INDEX)).play
SORT_LINES = Race(SORT, to_sorted_file(SORT)).play
SORT_NUMBERS = Race(SORT_BY_NUMBER, to_sorted_file(SORT_BY_NUMBER)).play
SORT_EXTERNALLY = Race(SORT_IN_1_GIB, to_sorted_file(SORT_IN_1_GIB)).play
GROUP_CSV = Race(CSV_GROUPS, to_csv_file(CSV_GROUPS)).play
GROUP_JSON = Race(JSON_GROUPS, to_csv_file(JSON_GROUPS)).play
FIND_TOP_OF_FIELD = Race(FIELD_TOP, to_stdout(FIELD_TOP)).play
PYTHON_COUNT = Race(PYTHON_WORD_COUNT, to_directory(PYTHON_WORD_COUNT)).play
PYTHON_BUILD_INDEX = Race(PYTHON_INDEX, to_directory(PYTHON_INDEX)).play
PYTHON_GROUP = Race(PYTHON_GROUPS, to_directory(PYTHON_GROUPS)).play

JOBS = {
    "zipf-128m": Job("word count of 128 MiB of Zipf text, a rehearsal", "zipf-128m", COUNT),
    "zipf-1g": Job("word count of 1 GiB of Zipf text, 300,000 words", "zipf-1g", COUNT),
    "linux-1g": Job("word count of 1 GiB of kernel source", "linux-1g", COUNT),
    "distinct-64m": Job("word count of 64 MiB of random tokens, a rehearsal", "distinct-64m", COUNT),
    "distinct-512m": Job("word count of 512 MiB of random tokens, nearly all distinct", "distinct-512m", COUNT),
    "distinct-64m-128m": Job("the one below with 64 MiB, a rehearsal", "distinct-64m", COUNT_IN_128_MIB),
    "distinct-512m-128m": Job(
        "distinct-512m in 128 MiB of memory, against chdb without a limit", "distinct-512m", COUNT_IN_128_MIB
    ),
    "index-25k": Job("inverted index of 25,000 files of kernel source, 320 MB", "tree-25k", BUILD_INDEX),
    "bigrams-16m": Job("the one below with 16 MiB, a rehearsal", "zipf-16m", COUNT_BIGRAMS),
    "bigrams-256m": Job("bigrams of 256 MiB of Zipf text", "zipf-256m", COUNT_BIGRAMS),
    "sort-16m": Job("the one below with 16 MB, a rehearsal", "lines-16m", SORT_LINES),
    "sort-1g": Job("sort of 1 GB of random lines of 100 bytes", "lines-1g", SORT_LINES),
    "sort-linux": Job("sort of 1 GiB of kernel source", "linux-1g", SORT_LINES),
    "sort-16m-1g": Job("the one below with 16 MB, a rehearsal", "lines-16m", SORT_EXTERNALLY),
    "sort-5g-1g": Job("sort of 5 GB of such lines in 1 GiB of memory", "lines-5g", SORT_EXTERNALLY),
    "sort-key-16m": Job("the one below with 16 MiB of numbers, a rehearsal", "pairs-16m", SORT_NUMBERS),
    "sort-key": Job("sort -k2,2n of 512 MiB of numbered kernel source", "numbered-512m", SORT_NUMBERS),
    "group-csv-1m": Job("the one below with a million rows, a rehearsal", "users-1m", GROUP_CSV),
    "group-csv-5m": Job("the one below with 5 million rows", "users-5m", GROUP_CSV),
    "group-csv-100m": Job(
        "count, sums and a mean for each of 100,000 text keys, 2.5 GB of CSV", "users-100m", GROUP_CSV
    ),
    "group-jsonl-1m": Job("the one below with a million lines, a rehearsal", "jsonl-1m", GROUP_JSON),
    "group-jsonl-100m": Job("group-csv-100m with integer keys, 3.4 GB of JSON lines", "jsonl-100m", GROUP_JSON),
    "group-jsonl-gz": Job("the same of 20 million lines in gzip, 226 MB", "gz-jsonl-20m", GROUP_JSON),
    "top-field-16m": Job("the one below with 16 MiB, a rehearsal", "messages-16m", FIND_TOP_OF_FIELD),
    "top-field": Job("the 100 most frequent words in a field of JSON, 256 MiB", "messages-256m", FIND_TOP_OF_FIELD),
    "python-wordcount-16m": Job("the one below with 16 MiB, a rehearsal", "zipf-16m", PYTHON_COUNT),
    "python-wordcount": Job("word count of 256 MiB by a Python generator of pairs", "zipf-256m", PYTHON_COUNT),
    "python-index": Job("index-25k by a Python generator of postings", "tree-25k", PYTHON_BUILD_INDEX),
    "python-groupby-16m": Job("the one below with 16 MiB, a rehearsal", "pairs-16m", PYTHON_GROUP),
    "python-groupby": Job("20 million pairs of a number and a fraction, grouped", "pairs-282m", PYTHON_GROUP),
    "startup": Job("the time before the work begins", None, play_startup),
    "memory-16m": Job("the one below with 16 MiB, a rehearsal", "zipf-16m", play_memory),
    "memory": Job("peak memory of a word count in small budgets", "distinct-512m", play_memory),
    **SUITES,
}
