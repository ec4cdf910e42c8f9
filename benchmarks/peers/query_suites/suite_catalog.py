"""The suites that compare.py knows, and where their tables come from."""

import subprocess
from collections.abc import Callable
from pathlib import Path

from benchmarks.peers.harness.paired_runs import BENCHMARKS, SubjectError
from benchmarks.peers.harness.session import Bench, Corpus, Job
from benchmarks.peers.query_suites.comparison import Question, Suite, Tables

TO_PARQUET = BENCHMARKS / "corpora" / "to_parquet.py"
HITS = BENCHMARKS / "corpora" / "hits.py"
TPCH_TABLES = ("lineitem", "orders", "customer", "part", "partsupp", "supplier", "nation", "region")

Find = Callable[[Bench, Corpus], Tables]

GROUPS = (
    Question("q1", "sum by 100 texts", 1, ("id1", "sum:v1")),
    Question("q2", "sum by 10,000 pairs of texts", 2, ("id1,id2", "sum:v1")),
    Question("q3", "sum and mean by many texts", 1, ("id3", "sum:v1", "mean:v3")),
    Question("q4", "three means by 100 ints", 1, ("id4", "mean:v1", "mean:v2", "mean:v3")),
    Question("q5", "three sums by many ints", 1, ("id6", "sum:v1", "sum:v2", "sum:v3")),
    Question("q6", "median and deviation by 10,000 pairs of ints", 2),
    Question("q7", "difference of extremes by many texts", 1),
    Question("q8", "the two largest by many ints", "all"),
    Question("q9", "squared correlation by 10,000 pairs", 2, least=1),
    Question("q10", "sum and count by six columns, nearly all groups of one", 6),
)
JOINS = (
    Question("j1", "with a small table by an int", "all"),
    Question("j2", "with a medium table by an int", "all"),
    Question("j3", "the same, and rows without a partner", "all"),
    Question("j4", "with a medium table by a text", "all"),
    Question("j5", "with a table of the same size by an int", "all"),
)
TPCH = (
    Question("q1", "sums and means of nearly all lines", 2),
    Question("q2", "cheapest suppliers of some parts", "all"),
    Question("q3", "ten orders of the largest revenue", 3),
    Question("q4", "orders with late lines", 1),
    Question("q5", "revenue of local suppliers", 1),
    Question("q6", "one sum behind a filter", 0),
    Question("q7", "trade between two nations", 3),
    Question("q8", "a nation's share of a market", 1),
    Question("q9", "profit by nation and year", 2),
    Question("q10", "twenty customers who returned most", 7),
    Question("q11", "most valuable stock of a nation", 1),
    Question("q12", "late lines by ship mode", 1),
    Question("q13", "customers by their number of orders", 1),
    Question("q14", "share of promoted parts", 0),
    Question("q15", "the supplier of the largest revenue", 4),
    Question("q16", "suppliers by kind of part", 3),
    Question("q17", "revenue of small quantities", 0),
    Question("q18", "large orders", 5),
    Question("q19", "revenue of three kinds of deal", 0),
    Question("q20", "suppliers with excess stock", "all"),
    Question("q21", "suppliers who alone were late", 1),
    Question("q22", "rich customers without orders", 1),
)
CLICKBENCH = (
    Question("q1", "count of all rows", 0),
    Question("q2", "count behind a filter", 0),
    Question("q3", "sum, count and mean", 0),
    Question("q4", "mean of 64-bit ints", 0),
    Question("q5", "distinct users", 0),
    Question("q6", "distinct phrases", 0),
    Question("q7", "first and last date", "all"),
    Question("q8", "count by a few ints", 1),
    Question("q9", "distinct users by region", 1),
    Question("q10", "four totals by region", 1),
    Question("q11", "distinct users by phone model", 1),
    Question("q12", "the same by two columns", 2),
    Question("q13", "most frequent phrases", 1),
    Question("q14", "distinct users by phrase", 1),
    Question("q15", "most frequent phrases of engines", 2),
    Question("q16", "most frequent users", 1),
    Question("q17", "most frequent users and phrases", 2),
    Question("q18", "first groups of users and phrases", 2),
    Question("q19", "the same with the minute, most frequent", 3),
    Question("q20", "rows of one user", "all"),
    Question("q21", "count of URLs with a word", 0),
    Question("q22", "phrases of these, with the least URL", 2),
    Question("q23", "phrases by words in titles and URLs", 3),
    Question("q24", "first ten whole rows with a word", "all"),
    Question("q25", "first phrases by time", "all"),
    Question("q26", "first phrases in their order", "all"),
    Question("q27", "first phrases by both", "all"),
    Question("q28", "mean length of URLs by site", 1),
    Question("q29", "the same of referers by host, found with a pattern", 2),
    Question("q30", "90 sums", "all"),
    Question("q31", "three totals by engine and address", 2),
    Question("q32", "the same in groups of one row, behind a filter", 2),
    Question("q33", "the same of all rows", 2),
    Question("q34", "most frequent URLs", 1),
    Question("q35", "the same with a constant key", 2),
    Question("q36", "most frequent addresses, with three derived keys", 4),
    Question("q37", "one site: most frequent URLs", 1),
    Question("q38", "one site: most frequent titles", 1),
    Question("q39", "one site: links, with an offset", 1),
    Question("q40", "one site: sources and URLs", 5),
    Question("q41", "one site: pages of one referer", 2),
    Question("q42", "one site: window sizes of one page", 2),
    Question("q43", "one site: views by minute", 1),
)
RANKS = (Question("pagerank", "ten rounds", 1, ("pagerank",)),)
MIXED = (
    Question("filter", "one row in a hundred", "all"),
    Question("million", "count and sum by a million ints", 1),
    Question("join", "with 100,000 rows, then sums by 1,000 texts", 1),
    Question("medians", "by 100,000 ints", 1),
    Question("sort", "by two columns", "all", sorted=2),
    Question("labels", "three rounds of label propagation", 1),
)
KEY_GROUPS = (
    Question("group", "count, two sums and a mean by 100,000 ints", 1, ("k", "count", "sum:n", "sum:v", "mean:v")),
)


# of the rows of rows-20m
NAMES = 1_000
KEYS = 100_000


def csv_tables(*names: str) -> Find:
    """Takes tables of a corpus that is a folder."""
    return lambda bench, corpus: {name: corpus.path / f"{name}.csv" for name in names}


def parquet_tables(*names: str) -> Find:
    """Converts them first, unless that was done."""

    return lambda bench, corpus: {name: as_parquet(bench, corpus) / f"{name}.parquet" for name in names}


def as_parquet(bench: Bench, corpus: Corpus) -> Path:
    """Returns the file or folder of Parquet with the rows or lines of a corpus."""
    done = subprocess.run([bench.options.peer_python, TO_PARQUET, corpus.path], capture_output=True, text=True)
    if done.returncode:
        raise SubjectError(f"no Parquet was written; --install brings PyArrow: {done.stderr.strip()[-200:]}")
    return Path(done.stdout.strip())


def rows_of_parquet(bench: Bench, corpus: Corpus) -> Tables:
    """Does the same for a corpus that is a file."""
    return {"rows": as_parquet(bench, corpus)}


def tpch_tables(scale: str) -> Find:
    """Makes the tables of TPC-H, unless they are there."""

    def find(bench: Bench, _: Corpus) -> Tables:
        folder = bench.options.corpora / f"tpch-{scale}"
        if not folder.exists():
            program = Path(bench.options.peer_python).with_name("tpchgen-cli")
            partial = folder.with_suffix(".partial")
            if not program.exists():
                raise SubjectError(f"no {program}, which makes the tables of TPC-H: --install brings it")
            subprocess.run([program, "parquet", "--quiet", "-s", scale, "--output-dir", partial], check=True)
            partial.rename(folder)
        return {name: folder / f"{name}.parquet" for name in TPCH_TABLES}

    return find


def clickbench(millions: int) -> Suite:
    """Returns the suite on so many million page views. It generates them, unless they are there."""

    def find(bench: Bench, _: Corpus) -> Tables:
        path = bench.options.corpora / f"hits-{millions}m.parquet"
        command = [bench.options.peer_python, HITS, str(millions * 1_000_000), path]
        done = subprocess.run(command, capture_output=True, text=True)
        if done.returncode:
            raise SubjectError(f"no {path}; --install brings NumPy and PyArrow: {done.stderr.strip()[-200:]}")
        return {"hits": path}

    return Suite("clickbench", CLICKBENCH, find)


def edges(_: Bench, corpus: Corpus) -> Tables:
    return {"edges": corpus.path}


def rows_and_names(bench: Bench, corpus: Corpus) -> Tables:
    """A table of rows, and one with a name for each of their keys."""
    names = bench.laboratory.work / "names.csv"
    names.write_text("k,name\n" + "".join(f"{key},name{key % NAMES}\n" for key in range(KEYS)))
    return {"rows": corpus.path, "names": names}


def parquet_and_names(bench: Bench, corpus: Corpus) -> Tables:
    return rows_and_names(bench, corpus) | rows_of_parquet(bench, corpus)


GROUP_CSV = Suite("db_benchmark", GROUPS, csv_tables("groups")).play
GROUP_PARQUET = Suite("db_benchmark", GROUPS, parquet_tables("groups")).play
JOIN_CSV = Suite("db_benchmark", JOINS, csv_tables("x", "small", "medium", "big")).play
PAGERANK = Suite("pagerank", RANKS, edges).play
KEY_GROUPS_PARQUET = Suite("mixed", KEY_GROUPS, rows_of_parquet).play
MIXED_PARQUET = Suite("mixed", MIXED, parquet_and_names).play

SUITES = {
    "db-benchmark-1m": Job("the next one with a million rows, a rehearsal", "db-benchmark-1m", GROUP_CSV),
    "db-benchmark": Job("db-benchmark: groups of 10 million rows of CSV", "db-benchmark-10m", GROUP_CSV),
    "db-benchmark-parquet-1m": Job("the next one, a rehearsal", "db-benchmark-1m", GROUP_PARQUET),
    "db-benchmark-parquet": Job("the same groups, from Parquet", "db-benchmark-10m", GROUP_PARQUET),
    "group-parquet-100m": Job("the groups of group-jsonl-100m, from Parquet", "rows-100m", KEY_GROUPS_PARQUET),
    "db-joins-1m": Job("the next one with a million rows, a rehearsal", "db-benchmark-1m", JOIN_CSV),
    "db-joins": Job("db-benchmark: five joins of 10 million rows of CSV", "db-benchmark-10m", JOIN_CSV),
    "tpch-small": Job("the next one at scale 0.1, a rehearsal", None, Suite("tpch", TPCH, tpch_tables("0.1")).play),
    "tpch": Job("the 22 queries of TPC-H at scale 1, from Parquet", None, Suite("tpch", TPCH, tpch_tables("1")).play),
    "tpch-reuse": Job("the same in a second spelling", None, Suite("tpch_reuse", TPCH, tpch_tables("1")).play),
    "tpch-10": Job("the first spelling at scale 10", None, Suite("tpch", TPCH, tpch_tables("10")).play),
    "clickbench-2m": Job("the next one with 2 million rows, a rehearsal", None, clickbench(2).play),
    "clickbench": Job("43 queries derived from ClickBench, on 10 million generated rows", None, clickbench(10).play),
    "pagerank-1m": Job("the next one with a million edges, a rehearsal", "edges-1m", PAGERANK),
    "pagerank": Job("ranks of a million nodes with 10 million edges, ten rounds", "edges-10m", PAGERANK),
    "rows-parquet-1m": Job("the next one with a million rows, a rehearsal", "rows-1m", MIXED_PARQUET),
    "rows-parquet": Job("a filter, groups, a join, a sort and a loop, from Parquet", "rows-20m", MIXED_PARQUET),
}
