"""A suite: questions to tables, each answered by mrcore, DuckDB and Polars, and the geometric mean of the ratios.

PySpark answers those that `queries/` has for it.

Every engine answers a question once, as a whole process that leaves files. The faster peer then goes on in pairs with
mrcore, if more than one pair is wanted. Answers are compared by value. A question that mrcore cannot express yet is
named with its error, and counts in no mean.

With --started, each engine also answers several times in one process; see warm_process.py.
"""

import shutil
import statistics
import subprocess
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from benchmarks.peers.answer_checks.readers import Answer, parts, run_program
from benchmarks.peers.harness.paired_runs import ANSWER_CHECKS, Run, Subject, SubjectError
from benchmarks.peers.harness.session import Bench, Comparison, Corpus, comparison, print_header, print_row
from benchmarks.peers.query_suites.warm_timing import time_in_turns
from mrcore.bench.measure import files_in, prepare

HERE = Path(__file__).resolve().parent
OURS = "mrcore"
THREADS = 2
SCRIPTS = {"duckdb": "run_duckdb.py", "polars": "run_polars.py", "pyspark": "run_pyspark.py", OURS: "run_mrcore.py"}
RUN_MRCORE = HERE / SCRIPTS[OURS]
NOT_THERE_YET = 3  # exit status of run_mrcore.py

Tables = dict[str, Path]


@dataclass(frozen=True, slots=True)
class Question:
    """What is asked, and what is known of the answer.

    Attributes:
        keys: how many columns say which row it is; "all" where nothing is computed.
        exact: what reference_answers.py takes behind the first table to make the right answer. Without it, that of the
            first peer is taken for right.
        sorted: how many columns the rows are sorted by, from the first one on.
        least: numbers below it may be off as this one may.
    """

    name: str
    about: str
    keys: int | str
    exact: tuple[str, ...] = ()
    sorted: int = 0
    least: float = 0


@dataclass(frozen=True, slots=True)
class Suite:
    """The questions of one set; `find` returns its tables, which it may have to make first."""

    name: str
    questions: tuple[Question, ...]
    find: Callable[[Bench, Corpus], Tables]

    def play(self, bench: Bench, corpus: Corpus) -> list[Comparison]:
        peers = [peer.name for peer in bench.peers() if peer.name in SCRIPTS]
        if not (HERE / "queries" / self.name / "pyspark.py").exists():
            peers = [name for name in peers if name != "pyspark"]
        if not peers and not bench.options.alone:
            raise SubjectError("neither DuckDB nor Polars is installed: --install brings them, --alone does without")
        tables = self.find(bench, corpus)
        wanted = bench.options.questions
        titles = [f"{name}, s (CPU s)" for name in (OURS, *peers)]
        ratio_titles = ["time, best peer / ours", "CPU, best peer / ours"]
        if bench.options.started:
            ratio_titles.append("started CPU, best peer / ours")
            titles = [f"{name}, s (CPU s; started)" for name in (OURS, *peers)]
        print_header("question", *titles, *ratio_titles, "numbers off by")
        chosen = [one for one in self.questions if not wanted or one.name in wanted]
        found = [Contest(bench, self.name, one, tables, peers).play() for one in chosen]
        there = [one.ratios() for one in found if one.ratios()]
        if there:
            means = [f"**{statistics.geometric_mean(ratios):.2f}**" for ratios in zip(*there, strict=True)]
            print_row(f"geometric mean of {len(there)} of {len(found)}", *[""] * len(titles), *means, "")
        for one in found:
            for name, error in one.errors.items():
                print(f"\n{one.question.name}, {name}: {error}", flush=True)
        return [entry for contest in found for entry in contest.comparisons()]


@dataclass(slots=True)
class Contest:
    """One question: the runs of each engine, and the errors of those that did not answer."""

    bench: Bench
    suite: str
    question: Question
    tables: Tables
    peers: Sequence[str]
    runs: dict[str, list[Run]] = field(default_factory=dict)
    errors: dict[str, str] = field(default_factory=dict)
    started_cpu_s: dict[str, float] = field(default_factory=dict)  # the median, of the engines that were asked for it

    def play(self) -> "Contest":
        room = self.bench.laboratory
        for table in self.tables.values():
            prepare(files_in(table))
        self._prepare()
        try:
            for name in (*self.peers, OURS):
                try:
                    self.runs[name] = [room.run(self._subject(name))]
                except SubjectError as error:
                    self.errors[name] = str(error).splitlines()[-1]
                    self.bench.failed |= error.status != NOT_THERE_YET
            if self.ratios():
                best = self._best()
                more = room.pairs(self._subject(OURS), self._subject(best), self.bench.options.pairs - 1)
                self.runs[OURS] += more.a
                self.runs[best] += more.b
            if self.bench.options.started:
                self.started_cpu_s = self._time_started()
        finally:
            self._right.unlink(missing_ok=True)
        ratios = [f"{ratio:.2f}" for ratio in self.ratios()] or [""] * (3 if self.bench.options.started else 2)
        cells = [self._cell(name) for name in (OURS, *self.peers)]
        errors = [self.runs[name][0].answer.error for name in (OURS, *self.peers) if name in self.runs]
        print_row(f"{self.question.name}: {self.question.about}", *cells, *ratios, ", ".join(errors))
        return self

    def ratios(self) -> tuple[float, ...]:
        """How many times as long as ours the best peer took, and how much more processor time the most frugal one.

        The last follows a second time for started processes, if they were timed.
        """
        if OURS not in self.runs or len(self.runs) == 1:
            return ()
        ours = self.runs[OURS]
        best = self.runs[self._best()]
        wall = statistics.median(theirs.seconds / run.seconds for run, theirs in zip(ours, best, strict=True))
        cpu = min(median_cpu_s(self.runs[name]) for name in self.runs if name != OURS)
        ratios = (wall, cpu / median_cpu_s(ours))
        theirs = [seconds for name, seconds in self.started_cpu_s.items() if name != OURS]
        return (*ratios, min(theirs) / self.started_cpu_s[OURS]) if theirs else ratios

    def comparisons(self) -> list[Comparison]:
        """Returns the runs beside those of the fastest peer, and the started times beside the most frugal peer's."""
        if not self.ratios():
            return []
        name = self.question.name
        best = self._best()
        comparisons = [comparison(name, self.runs[OURS], best, self.runs[best])]
        if peers := [peer for peer in self.started_cpu_s if peer != OURS]:
            frugal = min(peers, key=self.started_cpu_s.__getitem__)
            ours = [{"cpu_s": self.started_cpu_s[OURS]}]
            theirs = [{"cpu_s": self.started_cpu_s[frugal]}]
            comparisons.append(comparison(f"started/{name}", [], frugal) | {"ours": ours, "theirs": theirs})
        return comparisons

    def _time_started(self) -> dict[str, float]:
        with tempfile.TemporaryDirectory(dir=self.bench.laboratory.work) as folder:
            outputs = {name: Path(folder, f"{name}.csv") for name in self.runs if name != "pyspark"}
            commands = {name: self._subject(name).command(output) for name, output in outputs.items()}
            return time_in_turns(commands, self.bench.options.started)

    def _best(self) -> str:
        return min((name for name in self.runs if name != OURS), key=lambda name: self.runs[name][0].seconds)

    def _cell(self, name: str) -> str:
        if name not in self.runs:
            return "not there yet" if name == OURS else "failed"
        runs = self.runs[name]
        warm = f"; {self.started_cpu_s[name]:.3f}" if name in self.started_cpu_s else ""
        return f"{statistics.median(run.seconds for run in runs):.2f} ({median_cpu_s(runs):.2f}{warm})"

    def _subject(self, name: str) -> Subject:
        options = self.bench.options
        python = options.mrcore_python if name == OURS else options.peer_python
        tables = [f"{table}={path}" for table, path in self.tables.items()]

        def command(output: Path) -> Sequence[str]:
            words = (self.suite, self.question.name, str(output), str(THREADS))
            return [python, str(HERE / SCRIPTS[name]), *words, *tables]

        return Subject(name, command, None, self._read, output="output.csv")

    # Answers.

    @property
    def _right(self) -> Path:
        return self.bench.laboratory.work / "right.csv"

    def _prepare(self) -> None:
        """Makes the right answer, if there is another way than to ask a peer."""
        first = next(iter(self.tables.values()))
        if self.question.exact and self.peers:
            python = self.bench.options.peer_python
            script = ANSWER_CHECKS / "reference_answers.py"
            subprocess.run([python, script, self._right, first, *self.question.exact], check=True)

    def _read(self, sum_lines: Path, output: Path, _: Path) -> Answer:
        """Compares an answer with the right one, which it is itself if there is none."""
        files = parts(output)
        if not self._right.exists():
            join_files(files, self._right)
        known = [str(self.question.keys), str(self.question.sorted), str(self.question.least)]
        rows, error = run_program([sum_lines.with_name("compare_rows"), *known, self._right, *files])
        return Answer(int(rows), "by value", 0, ("rows", "differences"), error)


def join_files(files: Sequence[Path], target: Path) -> None:
    """Makes one file of CSV of several, each with names in its first line."""
    with target.open("wb") as out:
        for index, file in enumerate(files):
            with file.open("rb") as text:
                if index:
                    text.readline()
                shutil.copyfileobj(text, out, 1 << 20)


def median_cpu_s(runs: Sequence[Run]) -> float:
    return statistics.median(run.cpu_s for run in runs)
