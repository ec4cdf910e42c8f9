"""The content of ``bench.json``, which docs/reference/formats/bench.md specifies."""

from __future__ import annotations

import os
import statistics
from collections.abc import Iterable
from typing import Literal

import msgspec
from msgspec import Struct

from mrcore.base.config import show_size
from mrcore.bench.machine import Machine
from mrcore.errors import InputError, shown
from mrcore.storage.filesystem.files import reading


class Options(Struct, frozen=True):
    """What to sweep, and how to run. A memory budget of None is mrcore's default."""

    workers: list[int]
    memory: list[int | None]
    fraction: list[float]
    cache: list[str]
    repeat: int
    touch_bytes: int


class Setting(Struct, frozen=True):
    """One program at one point of the sweep. A peer has no budget, and no workers unless its command takes them."""

    job: str
    peer: str | None
    workers: int | None
    memory: int | None
    fraction: float
    cache: str

    def __str__(self) -> str:
        return ", ".join(filter(None, [self.peer or self.job, self.flags()]))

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

    def __str__(self) -> str:
        return number(self.median) + (f" ({number(self.min)}-{number(self.max)})" if self.min < self.max else "")


class Comparison(Struct, frozen=True):
    """How a peer's output relates to mrcore's."""

    verdict: Literal["same", "reordered", "differs", "unknown"]
    detail: str  # how it differs, or why that is unknown

    def __str__(self) -> str:
        return f"{self.label()}: {self.detail}" if self.detail else self.label()

    def label(self) -> str:
        """Returns the verdict in plain words."""
        return {"reordered": "same, in another order", "unknown": "not compared"}.get(self.verdict, self.verdict)


class Result(Struct, omit_defaults=True):
    """All runs of a setting."""

    setting: Setting
    input_bytes: int
    runs: list[Run]
    summary: dict[str, Spread]
    uncompressed_bytes: int | None = None
    comparison: Comparison | None = None


class CorpusFacts(Struct):
    """Identifies the input."""

    paths: list[str]
    files: int
    bytes: int
    digest: str


class Report(Struct):
    """A whole benchmark."""

    format: Literal["mrcore-bench"]
    version: Literal[1]
    started: str
    machine: Machine
    versions: dict[str, str]
    options: Options
    corpus: CorpusFacts
    results: list[Result]
    warnings: list[str]
    failures: list[str]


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
                f"not a benchmark report of version 1: {shown(path)}: {error}: name a bench.json"
            ) from error
