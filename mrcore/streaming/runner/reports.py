"""Warns on standard error about stream input that was left out of the results or has a wrong time.

Each kind is reported when it first occurs, then at most once a minute, and with its total when the stream ends.
"""

from __future__ import annotations

import math

from msgspec.structs import replace

from mrcore.base.findings import Kind
from mrcore.base.notes import note
from mrcore.engine.rows.untimed import LATE, LATE_FOR_OPERATORS, UNTIMED
from mrcore.errors import shown
from mrcore.storage.epochs.epoch_records import split_partition_name
from mrcore.streaming.planner.stream_options import as_flags
from mrcore.windowing.times import TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Mapping, Sequence

    from mrcore.base.findings import Finding
    from mrcore.storage.epochs.epoch_records import PartitionCut
    from mrcore.streaming.epochs.source_marks import SourceProgress

INTERVAL_S = 60.0
SILENCE_US = 5_000_000
"""A source that holds back the others is reported once its event time has not advanced for this long."""
KINDS = (
    Kind(LATE.counter, LATE.what, "with_time(..., disorder=) sets the out-of-orderness bound, and late() keeps them"),
    Kind(UNTIMED.counter, UNTIMED.what, "with_time(..., format=) or unit= sets how the column is parsed"),
    Kind(
        "rows_future",
        "future-dated rows, which do not advance the watermark",
        "their windows stay open until that time; check the writer's clock and unit=, or raise "
        "with_time(..., max_ahead=)",
    ),
    Kind("records_skipped", "malformed or refused rows that were skipped", ""),
    Kind("files_lost", "files that disappeared before they were read", "keep rotated files longer, or read faster"),
    Kind("lines_refused", "lines from senders that were rejected", "check the format and the length of their lines"),
    Kind("lines_cut_off", "lines from senders truncated by a closed connection", "end each line with a newline"),
)


def silent_among(sources: Sequence[SourceProgress], rest_us: int) -> list[SourceProgress]:
    """Returns the sources that hold back the watermark and have been silent for at least ``SILENCE_US``.

    Args:
        rest_us: how long the workers have had nothing to read. A stream that is merely slow has no silent source.
    """
    holding = [source for source in sources if source.is_holding]
    min_watermark = min([source.watermark for source in holding], default=None)
    if min_watermark is None or min_watermark == max([source.watermark for source in sources]):
        return []
    shortest_us = min([source.silence_us for source in sources])
    return [
        source
        for source in holding
        if source.watermark == min_watermark and max(rest_us, source.silence_us - shortest_us) >= SILENCE_US
    ]


class Reports:
    """Prints the rate-limited warnings of one run of a stream.

    Args:
        totals: the counters at the start of the run.
        is_command: whether warnings name command-line flags instead of Python arguments.
        letters: the path of the dead-letter file.
        has_keyed: whether late rows may come from ``process()`` or a join.
    """

    def __init__(
        self, totals: Mapping[str, int], *, is_command: bool = False, letters: bytes = b"", has_keyed: bool = False
    ) -> None:
        self._kinds = (replace(KINDS[0], what=LATE_FOR_OPERATORS), *KINDS[1:]) if has_keyed else KINDS
        self._reported_totals = dict(totals)
        self._is_command = is_command
        self._letters = f"see {shown(letters)}"
        self._last_report_s: dict[str, float] = {}
        self._empty_s = 0.0  # since when a partition has been empty while others had rows
        self._reported_kinds: dict[Kind, None] = {}
        self._has_counted_partitions = False

    def report_findings(self, findings: Iterable[Finding]) -> None:
        """Prints a warning for each kind of problem in the data, the first time that it occurs."""
        for finding in findings:
            if finding.kind.is_told and finding.kind not in self._reported_kinds:
                self._reported_kinds[finding.kind] = None
                self._note(finding.text(is_final=False))

    def report_increases(self, totals: Mapping[str, int], now_s: float) -> None:
        """Prints the counters that have grown, each at most once per ``INTERVAL_S``."""
        for kind in self._kinds:
            total = totals.get(kind.counter, 0)
            reported_total = self._reported_totals.get(kind.counter, 0)
            if total > reported_total and now_s - self._last_report_s.get(kind.counter, -math.inf) >= INTERVAL_S:
                self._reported_totals[kind.counter] = total
                self._last_report_s[kind.counter] = now_s
                count = f"{total - reported_total:,} more, {total:,} so far" if reported_total else f"{total:,} so far"
                self._note(f"{kind.what}: {count}: {kind.advice or self._letters}")

    def report_silent_source(self, source: SourceProgress, path: bytes, now_s: float) -> None:
        """Warns that a silent source holds back the watermark, at most once per ``INTERVAL_S``."""
        name = f"source {source.number}"
        if now_s - self._last_report_s.get(name, -math.inf) >= INTERVAL_S:
            self._last_report_s[name] = now_s
            self._note(
                f"{shown(path)} has been silent for {source.silence_us // 1_000_000:,} s, and holds back the "
                "watermark: rows of the other inputs wait in the state. To continue without a silent input, give it "
                "with_time(..., exclude_idle='1m'); its later rows may then be late"
            )

    def report_empty_partitions(
        self, cuts: Collection[PartitionCut], lag: Callable[[PartitionCut], int | None], now_s: float
    ) -> None:
        """Warns that partitions without messages hold back the watermark, once that has lasted ``SILENCE_US``."""
        empty = [cut for cut in cuts if cut.state == "waiting" and lag(cut) == 0]
        if not empty or all(cut.times[0] == TIME_MIN for cut in cuts):
            self._empty_s = 0.0
            return
        self._empty_s = self._empty_s or now_s
        if (
            now_s - self._empty_s >= SILENCE_US / 1e6
            and now_s - self._last_report_s.get("empty", -math.inf) >= INTERVAL_S
        ):
            self._last_report_s["empty"] = now_s
            others = f", as do {len(empty) - 1:,} more" if len(empty) > 1 else ""
            self._note(
                f"{shown(split_partition_name(empty[0].name)[1])} has had no messages, and holds back the watermark"
                f"{others}: no window closes. With with_time(..., exclude_idle='1m'), the stream continues without "
                "silent partitions"
            )

    def report_unused_workers(self, cuts: Collection[PartitionCut], workers: int) -> None:
        """Warns once if there are fewer partitions than workers, so that some workers run no user functions."""
        if not cuts or self._has_counted_partitions:
            return
        self._has_counted_partitions = True
        count = 1 + max([cut.number for cut in cuts])
        if count < workers:
            self._note(
                f"only {count} of {workers} workers can read so far: one worker runs the functions on each file or "
                f"partition, and the input has {count}: divide it into {workers} or more files or partitions, or use "
                "fewer workers"
            )

    def report_totals(self, totals: Mapping[str, int]) -> None:
        """Prints all counters that are not zero, at the end of the run."""
        for kind in self._kinds:
            if total := totals.get(kind.counter, 0):
                advice = "" if kind.counter in self._last_report_s else f": {kind.advice or self._letters}"
                self._note(f"{kind.what}: {total:,} in all{advice}")

    def _note(self, text: str) -> None:
        note(as_flags(text) if self._is_command else text)
