"""Counters, gauges and histograms in Prometheus's text exposition format 0.0.4.

Labels never hold the name of a job, task or worker, because Prometheus keeps a series for each value. As a safeguard,
once a metric has ``SERIES_MAX`` series, new label values are counted as ``other``.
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
    """A counter or gauge with one value per combination of labels. Not thread-safe.

    Args:
        name: a name that ends in ``_total`` makes it a counter, any other a gauge.
        about: the one-line help text.
        labels: the label names.
    """

    def __init__(self, name: str, about: str, *labels: str) -> None:
        self.name = name
        self._about = about
        self._labels = labels
        self._kind = "counter" if name.endswith("_total") else "gauge"
        self._series: dict[tuple[str, ...], list[float]] = {}

    def add(self, amount: float, *labels: str) -> None:
        """Adds ``amount`` to the series with these label values."""
        self._find(labels, 1)[0] += amount

    def set(self, value: float, *labels: str) -> Metric:
        """Sets the series with these label values, and returns this metric."""
        self._find(labels, 1)[0] = value
        return self

    def _find(self, labels: tuple[str, ...], size: int) -> list[float]:
        """Returns the mutable list of numbers for these label values, creating it with ``size`` zeros if needed.

        Once there are ``SERIES_MAX`` label combinations, all new ones share the list labelled ``other``.
        """
        assert len(labels) == len(self._labels), self.name
        if labels not in self._series and len(self._series) >= SERIES_MAX:
            labels = (OTHER,) * len(labels)
        return self._series.setdefault(labels, [0] * size)

    def lines(self) -> Iterator[str]:
        """Yields the metric's lines in the exposition format."""
        yield f"# HELP {self.name} {self._about}"
        yield f"# TYPE {self.name} {self._kind}"
        for labels, numbers in sorted(self._series.items()):
            yield from self._samples([*zip(self._labels, labels, strict=True)], numbers)

    def _samples(self, labels: list[tuple[str, str]], numbers: list[float]) -> Iterator[str]:
        yield _sample(self.name, labels, numbers[0])


class Histogram(Metric):
    """A histogram: the number of observations up to each bound, and their sum. See :class:`Metric`."""

    def __init__(self, name: str, about: str, *labels: str, bounds: Sequence[float] = SECONDS) -> None:
        super().__init__(name, about, *labels)
        self._kind = "histogram"
        self._bounds = bounds

    def observe(self, value: float, *labels: str) -> None:
        """Counts a value."""
        numbers = self._find(labels, len(self._bounds) + 2)  # the buckets, an overflow bucket, and the sum
        numbers[bisect.bisect_left(self._bounds, value)] += 1
        numbers[-1] += value

    def merge(self, counts: Sequence[int], total: float, *labels: str) -> None:
        """Adds another histogram's data: its count per bucket, including the overflow bucket, and its sum."""
        numbers = self._find(labels, len(self._bounds) + 2)
        numbers[:] = [current + added for current, added in zip(numbers, [*counts, total], strict=True)]

    def _samples(self, labels: list[tuple[str, str]], numbers: list[float]) -> Iterator[str]:
        counts = list(itertools.accumulate(numbers[:-1]))
        for bound, count in zip([*map(repr, self._bounds), "+Inf"], counts, strict=True):
            yield _sample(f"{self.name}_bucket", [*labels, ("le", bound)], count)
        yield _sample(f"{self.name}_sum", labels, numbers[-1])
        yield _sample(f"{self.name}_count", labels, counts[-1])


def exposition(metrics: Iterable[Metric]) -> bytes:
    """Returns a complete response for Prometheus: ``mrcore_build_info``, followed by the metrics."""
    build = Metric("mrcore_build_info", "Always 1; the labels identify the build.", "version", "python")
    build.set(1, __version__, platform.python_version())
    return metrics_text([build, *metrics]).encode()


def metrics_text(metrics: Iterable[Metric]) -> str:
    """Returns the metrics in the exposition format, for appending to the text of other metrics."""
    return "".join([f"{line}\n" for metric in metrics for line in metric.lines()])


def _sample(name: str, labels: list[tuple[str, str]], value: float) -> str:
    """Formats one Prometheus sample line, such as ``name{label="text"} 3``."""
    pairs = ",".join([f'{label}="{_escaped(text)}"' for label, text in labels])
    return f"{name}{{{pairs}}} {value!r}" if pairs else f"{name} {value!r}"


def _escaped(text: str) -> str:
    return text.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")
