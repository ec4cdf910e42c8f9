"""The jobs in DuckDB: duckdb_jobs.py JOB FORMULATION INPUT OUTPUT THREADS, or --version.

The input of an index is a folder, relative to the working directory.
"""

import sys
from pathlib import Path

import duckdb

# A line is a CSV row of one column; the delimiter is a byte that is in no corpus.
LINES = (
    "read_csv('{input}', delim = '\x01', header = false, quote = '', escape = '', auto_detect = false,"
    " columns = {{'line': 'varchar'}}, max_line_size = 4000000, strict_mode = false)"
)
WORDS = f"select unnest(string_split(line, ' ')) as w from {LINES}"
COUNT = f"select w, count(*) as n from ({WORDS}) where w <> '' group by w"
# Empty strings are filtered after the grouping, where there is only one left.
COUNT_LATE = f"select w, n from (select w, count(*) as n from ({WORDS}) group by w) where w <> ''"
COUNT_REGEX = (
    f"select w, count(*) as n from (select unnest(regexp_split_to_array(line, ' +')) as w from {LINES})"
    " where w <> '' group by w"
)

TOKENS = f"select string_split(line, ' ') as t from {LINES}"
COUNT_JOINED = "select g, count(*) from ({}) group by g"
NEIGHBOURS = f"select unnest(t[:-2]) as a, unnest(t[2:]) as b from ({TOKENS})"

FILES = "read_text('{input}/**')"
FILE_WORDS = "string_split(replace(content, '\n', ' '), ' ')"
POSTINGS = f"select filename as f, unnest(list_distinct({FILE_WORDS})) as w from {FILES}"
FILE_LINES = LINES.replace("'{input}'", "'{input}/**'").replace("delim", "filename = true, delim")

# Groups of rows: a file of CSV with names in its first line, `k,v,n`.
GROUP = "select k, count(*) as n, sum(n) as s, sum(v) as t, avg(v) as m from {} group by k"
# The mean is one of two sums that are there already.
GROUP_DIVIDED = "select *, t / n as m from (select k, count(*) as n, sum(n) as s, sum(v) as t from {} group by k)"
TYPES = "{{'k': 'integer', 'v': 'double', 'n': 'integer'}}"
CSV_TYPES = "{{'k': 'varchar', 'v': 'double', 'n': 'integer'}}"
PLAIN = f"auto_detect = false, header = true, delim = ',', columns = {CSV_TYPES}"

TOP_OF_FIELD = (
    "select w, count(*) as n from (select unnest(string_split(text, ' ')) as w from {}) where w <> ''"
    " group by w order by n desc, w limit 100"
)

# ORDER BY holds either way; preserve_insertion_order chooses how COPY writes the rows.
# DuckDB reads an empty line as null, which it would sort last.
SORT = dict.fromkeys(("ordered", "insertion-order"), f"select line from {LINES} order by line nulls first")

FORMULATIONS = {
    "sort": SORT,
    "sort-in-1g": SORT,
    "wordcount": {"split": COUNT, "filter-late": COUNT_LATE, "regex": COUNT_REGEX},
    "bigrams": {
        # Two lists unnested side by side, grouped by both columns.
        "two-lists": f"select a || ' ' || b, n from (select a, b, count(*) as n from ({NEIGHBOURS}) group by a, b)",
        "two-lists-joined": COUNT_JOINED.format(f"select a || ' ' || b as g from ({NEIGHBOURS})"),
        "zip": "select p[1] || ' ' || p[2], n from (select p, count(*) as n from"
        f" (select unnest(list_zip(t[:-2], t[2:])) as p from ({TOKENS})) group by p)",
        # The word after a word in the order of the file; an empty one ends each line.
        "lead": "select w || ' ' || v, count(*) from (select w, lead(w) over () as v from"
        f" (select unnest(string_split(line || ' ', ' ')) as w from {LINES})) where w <> '' and v <> '' group by w, v",
    },
    "index": {
        "list-sort": f"select w, array_to_string(list_sort(list(f)), ',') from ({POSTINGS}) where w <> '' group by w",
        "distinct-of-lines": "select w, array_to_string(list_sort(list(f)), ',') from"
        f" (select distinct filename as f, unnest(string_split(line, ' ')) as w from {FILE_LINES})"
        " where w <> '' group by w",
    },
    "group-csv": {
        "inferred": GROUP.format("read_csv('{input}')"),
        "typed": GROUP.format(f"read_csv('{{input}}', types = {CSV_TYPES})"),
        "plain": GROUP_DIVIDED.format(f"read_csv('{{input}}', {PLAIN})"),
    },
    "group-jsonl": {
        "inferred": GROUP.format("read_json('{input}')"),
        "typed": GROUP_DIVIDED.format(f"read_json('{{input}}', format = 'newline_delimited', columns = {TYPES})"),
    },
    "top-field": {
        "inferred": TOP_OF_FIELD.format("read_json('{input}')"),
        "typed": TOP_OF_FIELD.format(
            "read_json('{input}', format = 'newline_delimited', columns = {{'text': 'varchar'}})"
        ),
    },
}
IN_ORDER = {"lead", "insertion-order"}  # rows must come in the order of the file


def main() -> None:
    if sys.argv[1:] == ["--version"]:
        print(f"DuckDB {duckdb.__version__}")
        return
    job, formulation, source, target, threads = sys.argv[1:]
    connection = duckdb.connect()
    connection.execute(f"set threads = {threads}")
    if job == "sort-in-1g":
        connection.execute("set memory_limit = '1GiB'")
    connection.execute(f"set temp_directory = '{Path(target).parent}'")
    connection.execute(f"set preserve_insertion_order = {str(formulation in IN_ORDER).lower()}")
    query = FORMULATIONS[job][formulation].format(input=source)
    form = "" if job.startswith("group-") else ", delimiter '\t', header false, quote '', escape ''"
    connection.execute(f"copy ({query}) to '{target}' (format csv{form})")


if __name__ == "__main__":
    main()
