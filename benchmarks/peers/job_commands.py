"""What is timed: mrcore as its users run it, and the same job in what they would pick instead."""

import subprocess
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from benchmarks.peers.answer_checks import readers
from benchmarks.peers.harness.paired_runs import Subject

HERE = Path(__file__).resolve().parent
PYTHON_JOBS = HERE / "python_jobs"


@dataclass(frozen=True, slots=True)
class Task:
    """One question to a text: how mrcore is asked, and what its answer looks like."""

    name: str  # as the peers' scripts know it
    verb: tuple[str, ...]
    read: readers.Reader
    is_named_from_parent: bool = False  # the input is named relative to its parent: the name is in the answer
    is_watched: bool = False  # the peak memory of every program is reported

    def argument(self, source: Path) -> str:
        return source.name if self.is_named_from_parent else str(source)

    def words(self) -> str:
        """The verb as a table shows it: of a file only its name."""
        return " ".join(Path(word).name for word in self.verb)

    def folder(self, source: Path) -> Path | None:
        return source.parent if self.is_named_from_parent else None


WORD_COUNT = Task("wordcount", ("wordcount",), readers.read_counts)
BIGRAMS = Task("bigrams", ("ngrams", "-n", "2"), readers.read_bigrams)
INDEX = Task("index", ("index",), readers.read_index, is_named_from_parent=True)
GROUP = ("aggregate", "--by", "k", "--agg", "n=count,s=sum:n,t=sum:v,m=mean:v")
CSV_GROUPS = Task("group-csv", GROUP, readers.read_groups_of_rows)
JSON_GROUPS = Task("group-jsonl", GROUP, readers.read_groups_of_rows)
FIELD_TOP = Task("top-field", ("top", "100", "--field", "text"), readers.read_top)
SORT = Task("sort", ("sort",), readers.read_bytes)
SORT_BY_NUMBER = Task("sort-by-number", ("sort", "-k2,2n"), readers.read_bytes)
SORT_IN_1_GIB = Task("sort-in-1g", ("sort", "-S", "1G"), readers.read_bytes, is_watched=True)


def python_task(name: str, file: str, read: readers.Reader, is_named_from_parent: bool = False) -> Task:
    """A job whose functions are Python: ``mrcore run FILE``."""
    return Task(name, ("run", str(PYTHON_JOBS / file)), read, is_named_from_parent)


PYTHON_WORD_COUNT = python_task("wordcount", "mrcore_wordcount.py", readers.read_counts)
PYTHON_INDEX = python_task("index", "mrcore_index.py:Lists", readers.read_index_of_lists, is_named_from_parent=True)
PYTHON_GROUPS = python_task("groupby", "mrcore_groupby.py", readers.read_groups)


@dataclass(frozen=True, slots=True)
class Peer:
    """Another engine, and at least two formulations of each task that it knows, of which the fastest counts."""

    name: str
    script: str
    formulations: Mapping[Task, tuple[str, ...]]
    install: str = ""  # what brings it, where that is not on every machine

    def command(self, python: str, *arguments: str) -> list[str]:
        interpreter = [] if self.script.endswith(".sh") else [python]
        return [*interpreter, str(HERE / self.script), *arguments]

    def version(self, python: str) -> str | None:
        """None when it cannot be run here."""
        try:
            done = subprocess.run(self.command(python, "--version"), capture_output=True, text=True)
        except OSError:
            return None
        return done.stdout.strip() if done.returncode == 0 else None

    def subjects(self, task: Task, python: str, source: Path, threads: int) -> dict[str, Subject]:
        def subject(formulation: str) -> Subject:
            def command(output: Path) -> Sequence[str]:
                words = (task.name, formulation, task.argument(source), str(output), str(threads))
                return self.command(python, *words)

            name = f"{self.name} {formulation}"
            return Subject(name, command, source, task.read, folder=task.folder(source), is_watched=task.is_watched)

        return {formulation: subject(formulation) for formulation in self.formulations.get(task, ())}


PEER_TITLES = {
    "duckdb": "DuckDB", "polars": "Polars", "gnu": "GNU tools", "records": "multiprocessing", "dask": "Dask",
    "pyspark": "PySpark",
}  # fmt: skip
"""What results call the peers whose names here are others."""

BENCH_EXTRA = "pip install '.[bench]' in the clone"
PEERS = (
    Peer(
        "chdb",
        "count_sort_group/chdb_jobs.py",
        {
            WORD_COUNT: ("whitespace", "char", "small-blocks"),
            BIGRAMS: ("pairs", "joined", "joined-small-blocks"),
            INDEX: ("whole-files", "unique-of-whole-files"),
            SORT: ("lines", "large-blocks"),
        },
        install=BENCH_EXTRA,
    ),
    Peer(
        "duckdb",
        "count_sort_group/duckdb_jobs.py",
        {
            WORD_COUNT: ("split", "filter-late", "regex"),
            BIGRAMS: ("two-lists", "two-lists-joined", "zip", "lead"),
            INDEX: ("list-sort", "distinct-of-lines"),
            SORT: ("ordered", "insertion-order"),
            SORT_IN_1_GIB: ("ordered", "insertion-order"),
            CSV_GROUPS: ("inferred", "typed", "plain"),
            JSON_GROUPS: ("inferred", "typed"),
            FIELD_TOP: ("inferred", "typed"),
        },
        install=BENCH_EXTRA,
    ),
    Peer(
        "polars",
        "count_sort_group/polars_jobs.py",
        {
            WORD_COUNT: ("explode", "filter-late", "spaces-end-rows"),
            BIGRAMS: ("two-lists", "two-lists-joined"),
            INDEX: ("names", "numbers", "in-order-in-memory"),
            SORT: ("lines", "csv", "lines-in-memory"),
            CSV_GROUPS: ("inferred", "typed", "divided", "categorical"),
            JSON_GROUPS: ("inferred", "typed"),
            FIELD_TOP: ("inferred", "typed"),
        },
        install=BENCH_EXTRA,
    ),
    Peer(
        "multiprocessing",
        "python_jobs/multiprocessing_jobs.py",
        {
            WORD_COUNT: ("chunks", "lines"),
            PYTHON_WORD_COUNT: ("chunks", "lines"),
            PYTHON_INDEX: ("lists", "joined"),
        },
    ),
    Peer(
        "gnu",
        "count_sort_group/gnu_jobs.sh",
        {
            WORD_COUNT: ("sort", "awk"),
            SORT: ("8G", "64M"),
            SORT_BY_NUMBER: ("8G", "64M"),
            SORT_IN_1_GIB: ("1G", "64M"),
        },
    ),
    Peer(
        "records",
        "python_jobs/multiprocessing_mappers.py",
        {
            PYTHON_WORD_COUNT: ("get", "defaultdict", "counter"),
            PYTHON_INDEX: ("in-parent", "partitioned", "joined"),
            PYTHON_GROUPS: ("lists", "arrays"),
        },
    ),
    Peer(
        "dask",
        "python_jobs/dask_jobs.py",
        {PYTHON_WORD_COUNT: ("foldby", "frequencies", "split-frequencies")},
        "pip install 'dask[bag]'",
    ),
    Peer(
        "pyspark",
        "python_jobs/pyspark_jobs.py",
        {PYTHON_WORD_COUNT: ("coarse", "fine"), PYTHON_GROUPS: ("coarse", "fine")},
        "pip install pyspark, and Java 25",
    ),
)

Ours = Callable[[str, Path], Subject]  # the program and the input


def to_directory(task: Task, workers: int = 2, *options: str, is_watched: bool = False) -> Ours:
    """Part files: sorted, checksummed and fsynced as ever."""

    def subject(mrcore: str, source: Path) -> Subject:
        settings = ["-j", str(workers), *options]
        return Subject(
            " ".join(["mrcore", task.words(), *settings, "-o DIR"]),
            lambda output: [mrcore, *task.verb, task.argument(source), "-o", str(output), *settings],
            source,
            task.read,
            folder=task.folder(source),
            is_watched=is_watched,
        )

    return subject


def to_csv_file(task: Task, workers: int = 2) -> Ours:
    """One file of CSV, sorted as a whole."""

    def subject(mrcore: str, source: Path) -> Subject:
        settings = ["--workers", str(workers), "--single"]
        return Subject(
            " ".join(["mrcore", task.words(), *settings, "-o FILE"]),
            lambda output: [mrcore, *task.verb, task.argument(source), *settings, "-o", str(output)],
            source,
            task.read,
            output="output.csv",
        )

    return subject


def to_sorted_file(task: Task, workers: int = 2) -> Ours:
    """``mrcore sort``, with the flags of GNU sort."""

    def subject(mrcore: str, source: Path) -> Subject:
        words = [*task.verb, f"--parallel={workers}", "-o"]
        return Subject(
            " ".join(["mrcore", *words, "FILE"]),
            lambda output: [mrcore, *words, str(output), str(source)],
            source,
            task.read,
            is_watched=task.is_watched,
        )

    return subject


def to_stdout(task: Task, workers: int = 2) -> Ours:
    def subject(mrcore: str, source: Path) -> Subject:
        words = [mrcore, *task.verb, "-j", str(workers)]
        name = " ".join(["mrcore", *words[1:], "> FILE"])
        return Subject(name, lambda _: [*words, task.argument(source)], source, task.read, to_stdout=True)

    return subject


def fixed(name: str, command: list[str]) -> Subject:
    """A command as it stands, whose output is not read."""
    return Subject(name, lambda _: command, None, None, to_stdout=True)
