"""The content of ``bench.json``, which docs/reference/formats/bench.md specifies."""

from __future__ import annotations

import os
import statistics
from collections.abc import Iterable
from typing import Literal, NamedTuple

import msgspec
from msgspec import Struct

from mrcore.base.config import MIB, show_size
from mrcore.bench.machine import Machine
from mrcore.errors import InputError, shown
from mrcore.storage.filesystem.files import reading


class Measure(NamedTuple):
    """A cost of a run that is compared with a baseline."""

    name: str  # in ``--tolerance`` and in reports
    key: str  # the field of a run, and its key in a summary
    baseline_key: str  # the key of the baseline's value in a summary
    title: str
    unit: str
    unit_size: int
    # The smallest difference that counts. Memory and disk space are sampled, so a small file is seen only in some runs.
    resolution: int

    def show(self, spread: Spread) -> str:
        """Formats a median and its range, with the unit."""
        return f"{spread.divided_by(self.unit_size)} {self.unit}"


WALL = Measure("wall", "seconds", "baseline_s", "wall time", "s", 1, 0)
CPU = Measure("cpu", "cpu_s", "baseline_cpu_s", "CPU time", "s", 1, 0)
MEASURES = (
    WALL,
    CPU,
    Measure("memory", "memory_bytes", "baseline_memory_bytes", "memory", "MiB", MIB, 2 * MIB),
    Measure("tmp", "tmp_bytes", "baseline_tmp_bytes", "temporary space", "MiB", MIB, 2 * MIB),
)


class Options(Struct, frozen=True, omit_defaults=True):
    """What to sweep, how to run, and what fails the benchmark. A memory budget of None is mrcore's default."""

    workers: list[int]
    memory: list[int | None]
    fraction: list[float]
    cache: list[str]
    repeat: int
    touch_bytes: int
    tolerance: dict[str, float] = {}  # by the name of a measure, the share by which it may grow
    require_same_output: bool = False

    def has_checks(self) -> bool:
        """Returns whether the user has said what must not change from the baseline."""
        return bool(self.tolerance or self.require_same_output)


class Setting(Struct, frozen=True, omit_defaults=True):
    """One program at one point of the sweep. A peer has no budget, and no workers unless its command takes them."""

    job: str
    peer: str | None
    workers: int | None
    memory: int | None
    fraction: float
    cache: str
    name: str | None = None  # what the user calls the job, to tell it from others in the same table

    def __str__(self) -> str:
        return ", ".join(filter(None, [self.peer or self.name or self.job, self.flags()]))

    def program(self) -> str:
        """Returns the name of the peer or the job within its table."""
        return self.peer or self.name or "mrcore"

    def point(self) -> tuple[int | None, int | None, float, str]:
        """Returns the swept values."""
        return self.workers, self.memory, self.fraction, self.cache

    def flags(self) -> str:
        """Returns the swept values as a short label, such as ``-j 4, cold``, omitting defaults."""
        parts = (
            self.workers and f"-j {self.workers}",
            self.memory and show_size(self.memory),
            self.fraction != 1 and f"fraction {self.fraction:g}",
            self.cache == "cold" and "cold",
        )
        return ", ".join(str(part) for part in parts if part)


class Run(Struct, omit_defaults=True):
    """The measurements of one run. Fields with a default may be unknown, and are absent in reports of 0.10.0."""

    seconds: float
    cpu_s: float
    other_cpu_s: float
    memory_bytes: int
    tmp_bytes: int
    mb_per_s: float
    documents: int | None
    documents_per_s: float | None
    stages: dict[str, float]
    output_bytes: int
    digest: str
    uncompressed_mb_per_s: float | None = None
    records_out: int | None = None
    ran_in: Literal["threads", "workers"] | None = None


class Spread(Struct):
    """A median and its range."""

    median: float
    min: float
    max: float

    @classmethod
    def of(cls, values: Iterable[float]) -> Spread:
        """Returns the median and range of one or more values."""
        ordered = sorted(values)
        return cls(statistics.median(ordered), ordered[0], ordered[-1])

    def divided_by(self, unit_size: int) -> Spread:
        """Returns the same values in a larger unit."""
        return Spread(self.median / unit_size, self.min / unit_size, self.max / unit_size)

    def __str__(self) -> str:
        lowest = number(self.min)
        highest = number(self.max)
        return number(self.median) + (f" ({lowest}-{highest})" if lowest != highest else "")


class Comparison(Struct, frozen=True):
    """How an output relates to that of the first job, or to the baseline's."""

    verdict: Literal["same", "reordered", "differs", "unknown"]
    detail: str  # how it differs, or why that is unknown

    def __str__(self) -> str:
        return f"{self.label()}: {self.detail}" if self.detail else self.label()

    def label(self) -> str:
        """Returns the verdict in plain words."""
        return {"reordered": "same, in another order", "unknown": "not compared"}.get(self.verdict, self.verdict)


class BaselineComparison(Struct, frozen=True):
    """How a result relates to its baseline. The baseline's values are in the result's summary."""

    output: Comparison
    regressions: list[str]  # the measures that fail the benchmark by their names, and "output"


class Failure(Struct, frozen=True):
    """Why a setting has no more runs."""

    status: int  # negative: the signal that killed the program
    reason: str  # empty if the program's messages may contain secrets

    def __str__(self) -> str:
        return f"{self.outcome()}: {self.reason}" if self.reason else self.outcome()

    def outcome(self) -> str:
        """Returns how the program ended, as the predicate of a sentence."""
        if self.status == 0:
            return "printed no job report"
        return f"failed with status {self.status}" if self.status > 0 else f"was killed by signal {-self.status}"


class Result(Struct, omit_defaults=True):
    """All runs of a setting."""

    setting: Setting
    input_bytes: int
    runs: list[Run]
    summary: dict[str, Spread]
    uncompressed_bytes: int | None = None
    comparison: Comparison | None = None
    baseline: BaselineComparison | None = None
    failure: Failure | None = None
    output_names_copy: bool = False  # the output contains the path of the temporary copy of a fraction


class CorpusFacts(Struct):
    """Identifies the input."""

    paths: list[str]
    files: int
    bytes: int
    digest: str


class Report(Struct):
    """A whole benchmark."""

    format: Literal["mrcore-bench"]
    version: Literal[1, 2]
    started: str
    machine: Machine
    versions: dict[str, str]
    options: Options
    corpus: CorpusFacts
    results: list[Result]
    warnings: list[str]
    failures: list[str]

    def has_started(self) -> bool:
        """Returns whether any run has been measured or has failed."""
        return any(result.runs or result.failure for result in self.results)

    def is_finished(self) -> bool:
        """Returns whether each setting has run in all rounds, or has failed."""
        return all(result.failure or len(result.runs) >= self.options.repeat for result in self.results)

    def is_complete(self) -> bool:
        """Returns whether each setting has run in all rounds."""
        return all(len(result.runs) >= self.options.repeat for result in self.results)

    def has_named_jobs(self) -> bool:
        """Returns whether the jobs are compared with each other, in one table."""
        return any(result.setting.name for result in self.results)

    def count_runs(self) -> str:
        """Returns how many of the planned runs were measured, as in ``7 of 10 runs``."""
        measured = sum(len(result.runs) for result in self.results)
        return f"{measured} of {len(self.results) * self.options.repeat} runs"


def number(value: float) -> str:
    """Formats a number with three significant digits, or as an integer from 100 upward."""
    if value >= 99.95 or not value:
        return f"{value:,.0f}"
    return f"{value:#.3g}" if value >= 0.001 else "<0.001"


def read_report(path: str) -> Report:
    """Returns an earlier report, or raises InputError."""
    with reading(os.fsencode(path)), open(path, "rb") as file:
        try:
            return msgspec.json.decode(file.read(), type=Report)
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            raise InputError(
                f"not a benchmark report of version 1 or 2: {shown(path)}: {error}: name a bench.json"
            ) from error
