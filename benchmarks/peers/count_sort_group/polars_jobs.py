"""The jobs in Polars: polars_jobs.py JOB FORMULATION INPUT OUTPUT THREADS, or --version.

They run in its streaming engine, unless a name ends in -in-memory. The input of an index is a folder, relative to the
working directory.
"""

import os
import sys
from collections.abc import Callable
from pathlib import Path

if len(sys.argv) == 6:
    os.environ["POLARS_MAX_THREADS"] = sys.argv[5]  # read once, when Polars is imported

import polars as pl

WORDS = pl.col("line").str.split(" ")


# Word count.


def explode(source: str) -> pl.LazyFrame:
    words = pl.scan_lines(source, name="line").select(WORDS.alias("w")).explode("w")
    return words.filter(pl.col("w") != "").group_by("w").agg(pl.len())


def filter_late(source: str) -> pl.LazyFrame:
    """Empty strings are filtered after the grouping, where there is only one left."""
    words = pl.scan_lines(source, name="line").select(WORDS.list.explode().alias("w"))
    return words.group_by("w").agg(pl.len()).filter(pl.col("w") != "")


def spaces_end_rows(source: str) -> pl.LazyFrame:
    """The CSV reader splits at spaces; what it takes for one word across a line end is split after a first count."""
    rows = pl.scan_csv(
        source, separator="\x01", eol_char=" ", has_header=False, quote_char=None, schema={"w": pl.String}
    )
    words = rows.group_by("w").agg(pl.len()).with_columns(pl.col("w").str.split("\n")).explode("w")
    return words.filter(pl.col("w") != "").group_by("w").agg(pl.col("len").sum())


# Bigrams: neighbours in a line.


def neighbours(source: str) -> pl.LazyFrame:
    """Two columns of words; a line of fewer than two has none."""
    tokens = pl.scan_lines(source, name="line").select(WORDS.alias("t")).filter(pl.col("t").list.len() > 1)
    first = pl.col("t").list.slice(0, pl.col("t").list.len() - 1)
    return tokens.select(first.alias("a"), pl.col("t").list.slice(1).alias("b")).explode("a", "b")


def two_lists(source: str) -> pl.LazyFrame:
    joined = pl.concat_str("a", "b", separator=" ")
    return neighbours(source).group_by("a", "b").agg(pl.len()).select(joined, pl.col("len"))


def two_lists_joined(source: str) -> pl.LazyFrame:
    return neighbours(source).select(pl.concat_str("a", "b", separator=" ").alias("g")).group_by("g").agg(pl.len())


# Inverted index.


def files_below(source: str) -> list[str]:
    """In the order of their paths' bytes."""
    return sorted(os.fspath(path) for path in Path(source).rglob("*") if path.is_file())


def texts(files: list[str]) -> list[str]:
    return [Path(file).read_bytes().decode() for file in files]


def postings(source: str, names_are_numbers: bool = False) -> pl.LazyFrame:
    """A row for every word of a file: ``w``, and in ``f`` the file's name, in the order of names."""
    files = files_below(source)
    f = pl.Series(files, dtype=pl.Enum(files)) if names_are_numbers else files
    words = pl.col("text").str.replace_all("\n", " ", literal=True).str.split(" ").list.unique()
    rows = pl.LazyFrame({"f": f, "text": texts(files)}).select("f", words.alias("w")).explode("w")
    return rows.filter(pl.col("w") != "")


def index_names(source: str) -> pl.LazyFrame:
    return postings(source).group_by("w").agg(pl.col("f").sort()).with_columns(pl.col("f").list.join(","))


def index_numbers(source: str) -> pl.LazyFrame:
    """Numbers are sorted; they become names when the lists are joined."""
    lists = postings(source, names_are_numbers=True).group_by("w").agg(pl.col("f").sort())
    return lists.with_columns(pl.col("f").cast(pl.List(pl.String)).list.join(","))


def index_in_order(source: str) -> pl.LazyFrame:
    """Groups keep the order of their rows, which is that of the files: nothing is sorted."""
    return postings(source).group_by("w", maintain_order=True).agg(pl.col("f").str.join(","))


# Sorted lines.


def sort_lines(source: str) -> pl.LazyFrame:
    return pl.scan_lines(source, name="line").sort("line")


def sort_csv(source: str) -> pl.LazyFrame:
    rows = pl.scan_csv(source, separator="\x01", has_header=False, quote_char=None, schema={"line": pl.String})
    return rows.sort("line")


# Groups of rows: a file of CSV with names in its first line, `k,v,n`, and a mean that is one of two sums already made.

ROWS = {"k": pl.Int32, "v": pl.Float64, "n": pl.Int64}  # a sum has the type of its column
CSV_ROWS = ROWS | {"k": pl.String}
SUMS = (pl.len().alias("n"), pl.col("n").sum().alias("s"), pl.col("v").sum().alias("t"))


def group_inferred(source: str) -> pl.LazyFrame:
    return pl.scan_csv(source).group_by("k").agg(*SUMS, pl.col("v").mean().alias("m"))


def group_typed(source: str) -> pl.LazyFrame:
    return pl.scan_csv(source, schema=CSV_ROWS).group_by("k").agg(*SUMS, pl.col("v").mean().alias("m"))


def group_divided(source: str) -> pl.LazyFrame:
    sums = pl.scan_csv(source, schema=CSV_ROWS).group_by("k").agg(*SUMS)
    return sums.with_columns((pl.col("t") / pl.col("n")).alias("m"))


def group_categorical(source: str) -> pl.LazyFrame:
    sums = pl.scan_csv(source, schema=ROWS | {"k": pl.Categorical}).group_by("k").agg(*SUMS)
    return sums.with_columns((pl.col("t") / pl.col("n")).alias("m"))


def group_json_inferred(source: str) -> pl.LazyFrame:
    return pl.scan_ndjson(source).group_by("k").agg(*SUMS, pl.col("v").mean().alias("m"))


def group_json_typed(source: str) -> pl.LazyFrame:
    sums = pl.scan_ndjson(source, schema=ROWS).group_by("k").agg(*SUMS)
    return sums.with_columns((pl.col("t") / pl.col("n")).alias("m"))


def top_of_field(rows: pl.LazyFrame) -> pl.LazyFrame:
    words = rows.select(pl.col("text").str.split(" ").alias("w")).explode("w").filter(pl.col("w") != "")
    return words.group_by("w").agg(pl.len().alias("n")).sort(["n", "w"], descending=[True, False]).head(100)


def field_inferred(source: str) -> pl.LazyFrame:
    return top_of_field(pl.scan_ndjson(source))


def field_typed(source: str) -> pl.LazyFrame:
    return top_of_field(pl.scan_ndjson(source, schema={"text": pl.String}))


FORMULATIONS: dict[str, dict[str, Callable[[str], pl.LazyFrame]]] = {
    "wordcount": {"explode": explode, "filter-late": filter_late, "spaces-end-rows": spaces_end_rows},
    "bigrams": {"two-lists": two_lists, "two-lists-joined": two_lists_joined},
    "index": {"names": index_names, "numbers": index_numbers, "in-order-in-memory": index_in_order},
    "sort": {"lines": sort_lines, "csv": sort_csv, "lines-in-memory": sort_lines},
    "group-csv": {
        "inferred": group_inferred,
        "typed": group_typed,
        "divided": group_divided,
        "categorical": group_categorical,
    },
    "group-jsonl": {"inferred": group_json_inferred, "typed": group_json_typed},
    "top-field": {"inferred": field_inferred, "typed": field_typed},
}
IN_MEMORY = "-in-memory"  # a formulation that ends so is not run in the streaming engine


def main() -> None:
    if sys.argv[1:] == ["--version"]:
        print(f"Polars {pl.__version__}")
        return
    job, formulation, source, target, _ = sys.argv[1:]
    answer = FORMULATIONS[job][formulation](source)
    csv = {} if job.startswith("group-") else {"separator": "\t", "include_header": False, "quote_style": "never"}
    if formulation.endswith(IN_MEMORY):
        answer.collect(engine="in-memory").write_csv(target, **csv)
    else:
        answer.sink_csv(target, **csv, engine="streaming")


if __name__ == "__main__":
    main()
