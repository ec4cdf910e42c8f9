"""The protocol by which two programs are timed against each other (benchmarks/README.md).

A Subject is a whole process from start to exit that leaves an answer behind. mrcore.bench.measure prepares and times
it, as for ``mrcore bench``. Then its answer is read, and all its files are removed. Ratios are taken inside each pair.
"""

import os
import signal
import statistics
import subprocess
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path

from benchmarks.peers.answer_checks.readers import Answer, AnswerError, Reader
from mrcore.bench.measure import Usage, environment, files_in, interleaved, measure, prepare, tail_of

BENCHMARKS = Path(__file__).resolve().parents[2]
ANSWER_CHECKS = BENCHMARKS / "peers" / "answer_checks"
CSRC = BENCHMARKS.parent / "csrc"
CLOSE_SAMPLING = 0.1  # of a core, in runs whose memory is the result


class SubjectError(Exception):
    """A subject failed with an exit status, took too long (``is_timeout``), or left no answer."""

    def __init__(self, message: str, is_timeout: bool = False, status: int = 0) -> None:
        super().__init__(message)
        self.is_timeout = is_timeout
        self.status = status


@dataclass(frozen=True, slots=True)
class Subject:
    """A program to be timed: ``command`` makes its argument list from the path of the output.

    ``source`` is the file or folder that it reads, None if nothing is to be prepared. With ``to_stdout`` the output is
    the file to which its standard output goes. Without ``read`` the output is not read afterwards.
    """

    name: str
    command: Callable[[Path], Sequence[str]]
    source: Path | None
    read: Reader | None
    to_stdout: bool = False
    folder: Path | None = None  # where it runs, instead of an empty directory
    is_watched: bool = False  # for its memory: this takes a little time from it
    output: str = "output"  # the name of what it writes, for a program that looks at the ending


@dataclass(frozen=True, slots=True)
class Run(Usage):
    answer: Answer | None = None
    is_watched: bool = False


@dataclass(frozen=True, slots=True)
class Pairs:
    """Runs of A and of B; runs of one index ran one after the other."""

    a: list[Run] = field(default_factory=list)
    b: list[Run] = field(default_factory=list)

    def ratios(self) -> list[float]:
        """Of every pair, how many times as long as A B took."""
        return [b.seconds / a.seconds for a, b in zip(self.a, self.b, strict=True)]

    def ratio(self) -> float:
        return statistics.median(self.ratios())

    def answers(self) -> set[Answer | None]:
        return {run.answer for run in self.a + self.b}


@dataclass(frozen=True, slots=True)
class Laboratory:
    """Where and how runs are made; ``work`` is a scratch directory on the disk that takes the outputs."""

    work: Path
    programs: Path  # the folder with the compiled helpers
    touch_mib: int
    timeout_s: float

    def run(self, subject: Subject) -> Run:
        """One run after the preparations."""
        prepare(files_in(subject.source) if subject.source else [], self.touch_mib << 20)
        return self.time(subject)

    def pairs(self, a: Subject, b: Subject, count: int) -> Pairs:
        pairs = Pairs()
        for subject, runs in interleaved([(a, pairs.a), (b, pairs.b)], count):
            runs.append(self.run(subject))
        return pairs

    def time(self, subject: Subject) -> Run:
        """One run with a directory for its files, which is gone with all that it held when the answer has been read."""
        with tempfile.TemporaryDirectory(prefix="run-", dir=self.work) as name:
            folder = Path(name)
            run = self.run_in(folder, subject)
            if subject.read is None:
                return run
            try:
                answer = subject.read(self.programs / "sum_lines", folder / subject.output, subject.source or folder)
            except (AnswerError, OSError) as error:
                raise SubjectError(f"{subject.name}: no answer: {error}") from error
            return replace(run, answer=answer)

    def run_in(self, folder: Path, subject: Subject) -> Run:
        output = folder / subject.output
        errors = folder / "stderr"
        with (
            open(output if subject.to_stdout else os.devnull, "wb") as stdout,
            errors.open("wb") as stderr,
        ):
            used = measure(
                subject.command(output),
                stdin=subprocess.DEVNULL,
                stdout=stdout,
                stderr=stderr,
                cwd=subject.folder or folder,
                env=environment(folder),
                timeout_s=self.timeout_s,
                sampling=CLOSE_SAMPLING if subject.is_watched else 0,
            )
        if used.status == -signal.SIGKILL and used.seconds >= self.timeout_s:
            raise SubjectError(f"{subject.name}: took more than {self.timeout_s:g} s", is_timeout=True)
        if used.status:
            raise SubjectError(f"{subject.name}: exit status {used.status}: {tail_of(errors)}", status=used.status)
        return Run(**asdict(used), is_watched=subject.is_watched)


@contextmanager
def laboratory(parent: Path | None, touch_mib: int, timeout_s: float) -> Iterator[Laboratory]:
    if parent is not None:
        parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="mrcore-peers-", dir=parent) as name:
        folder = Path(name).resolve()
        programs = folder / "programs"
        programs.mkdir()
        compile_c(programs / "sum_lines", ANSWER_CHECKS / "sum_lines.c", CSRC / "base" / "mr_hash.c")
        compile_c(programs / "check_groups", ANSWER_CHECKS / "check_groups.c")
        compile_c(programs / "compare_rows", ANSWER_CHECKS / "compare_rows.c", CSRC / "base" / "mr_hash.c")
        yield Laboratory(folder, programs, touch_mib, timeout_s)


def compile_c(program: Path, *sources: Path) -> None:
    compiler = os.environ.get("CC", "cc")
    command: list[str | Path] = [compiler, "-std=gnu23", "-D_GNU_SOURCE", "-O2", "-I", CSRC, "-o", program, *sources]
    subprocess.run(command, check=True)
