"""Counters, gauges and histograms, and their text for Prometheus (its exposition format 0.0.4).

No label has the name of a job, a task or a worker as its value, because each value is a series that Prometheus keeps.
A metric refuses to grow all the same: beyond ``SERIES_MAX`` series, new values of labels count as ``other``.
"""

from __future__ import annotations

import bisect
import itertools
import platform

from mrcore.version import __version__

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
SERIES_MAX = 500
OTHER = "other"
SECONDS = (0.001, 0.005, 0.025, 0.1, 0.5, 2.5, 10.0, 60.0, 300.0, 1800.0, 10800.0)
"""Upper bounds of the buckets of a histogram of times."""


class Metric:
    """A number for each combination of labels. One thread may use it at a time.

    Args:
        name: one that ends in ``_total`` is a counter, any other a gauge.
        about: a line for people.
        labels: their names.
    """

    def __init__(self, name: str, about: str, *labels: str) -> None:
        self.name = name
        self._about = about
        self._labels = labels
        self._kind = "counter" if name.endswith("_total") else "gauge"
        self._series: dict[tuple[str, ...], list[float]] = {}

    def add(self, amount: float, *labels: str) -> None:
        """Adds to the number of these values of the labels."""
        self._find(labels, 1)[0] += amount

    def set(self, value: float, *labels: str) -> Metric:
        """Replaces the number of these values of the labels; returns this metric."""
        self._find(labels, 1)[0] = value
        return self

    def _find(self, labels: tuple[str, ...], size: int) -> list[float]:
        assert len(labels) == len(self._labels), self.name
        if labels not in self._series and len(self._series) >= SERIES_MAX:
            labels = (OTHER,) * len(labels)
        return self._series.setdefault(labels, [0] * size)

    def lines(self) -> Iterator[str]:
        """Yields its text."""
        yield f"# HELP {self.name} {self._about}"
        yield f"# TYPE {self.name} {self._kind}"
        for labels, numbers in sorted(self._series.items()):
            yield from self._samples([*zip(self._labels, labels, strict=True)], numbers)

    def _samples(self, labels: list[tuple[str, str]], numbers: list[float]) -> Iterator[str]:
        yield _sample(self.name, labels, numbers[0])


class Histogram(Metric):
    """How many values were at most each of some bounds, and their sum; see :class:`Metric`."""

    def __init__(self, name: str, about: str, *labels: str, bounds: Sequence[float] = SECONDS) -> None:
        super().__init__(name, about, *labels)
        self._kind = "histogram"
        self._bounds = bounds

    def observe(self, value: float, *labels: str) -> None:
        """Counts a value."""
        numbers = self._find(labels, len(self._bounds) + 2)  # buckets, one for all beyond them, and the sum
        numbers[bisect.bisect_left(self._bounds, value)] += 1
        numbers[-1] += value

    def merge(self, counts: Sequence[int], total: float, *labels: str) -> None:
        """Adds what somebody else has counted: for each bucket and for all beyond them, and the sum of the values."""
        numbers = self._find(labels, len(self._bounds) + 2)
        numbers[:] = [mine + its for mine, its in zip(numbers, [*counts, total], strict=True)]

    def _samples(self, labels: list[tuple[str, str]], numbers: list[float]) -> Iterator[str]:
        counts = list(itertools.accumulate(numbers[:-1]))
        for bound, count in zip([*map(repr, self._bounds), "+Inf"], counts, strict=True):
            yield _sample(f"{self.name}_bucket", [*labels, ("le", bound)], count)
        yield _sample(f"{self.name}_sum", labels, numbers[-1])
        yield _sample(f"{self.name}_count", labels, counts[-1])


def exposition(metrics: Iterable[Metric]) -> bytes:
    """Returns the text of metrics, behind that of ``mrcore_build_info``."""
    build = Metric("mrcore_build_info", "Always 1; the labels identify the build.", "version", "python")
    build.set(1, __version__, platform.python_version())
    return metrics_text([build, *metrics]).encode()


def metrics_text(metrics: Iterable[Metric]) -> str:
    """Returns the text of metrics, which may stand behind that of others."""
    return "".join([f"{line}\n" for metric in metrics for line in metric.lines()])


def _sample(name: str, labels: list[tuple[str, str]], value: float) -> str:
    pairs = ",".join([f'{label}="{_escaped(text)}"' for label, text in labels])
    return f"{name}{{{pairs}}} {value!r}" if pairs else f"{name} {value!r}"


def _escaped(text: str) -> str:
    return text.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")
