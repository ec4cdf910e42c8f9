"""Compares the outputs of peers and further jobs with the first job's. The sweep does so between the timed runs."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from mrcore.bench.fingerprint import Fingerprint, Kind, fingerprint_of
from mrcore.bench.report import Comparison, Result, Run, Setting

# Ordered best to worst; the worst verdict of any round is reported.
_VERDICTS = ("same", "reordered", "unknown", "differs")


class Outputs:
    """The fingerprints of a benchmark's outputs, which are taken before each output is removed."""

    def __init__(self) -> None:
        self._fingerprints: dict[tuple[Setting, str], Fingerprint] = {}

    def add(self, setting: Setting, run: Run, files: Sequence[Path]) -> None:
        """Fingerprints the output of a run, unless an earlier round wrote the same bytes."""
        if (setting, run.digest) not in self._fingerprints:
            self._fingerprints[setting, run.digest] = fingerprint_of(files)

    def compare(self, reference: Result, other: Result) -> Comparison | None:
        """Returns the worst comparison of the rounds in which both outputs were fingerprinted, or None without any.

        It also sets the ``records_out`` of a peer's runs where that is known.
        """
        comparisons = []
        for our_run, their_run in zip(reference.runs, other.runs, strict=False):
            ours = self._fingerprints.get((reference.setting, our_run.digest))
            theirs = self._fingerprints.get((other.setting, their_run.digest))
            if ours is None or theirs is None:
                continue
            our_name = reference.setting.program()
            is_sorted = reference.setting.job.partition(" ")[0] == "sort"
            comparison = compare_outputs(ours, theirs, is_sorted=is_sorted, our_name=our_name)
            if not other.setting.peer:
                comparison = _with_record_counts(comparison, our_run, their_run, our_name)
            elif comparison.verdict in ("same", "reordered"):
                their_run.records_out = our_run.records_out
            elif our_run.records_out is None:
                comparison = Comparison("unknown", "mrcore's job writes no records")
            elif theirs.kind is Kind.JSON_LINES or (_are_text(ours, theirs) and ours.lines == our_run.records_out):
                # Here each line is one record. In other outputs, a line may be a header or part of a record.
                their_run.records_out = theirs.lines
            comparisons.append(comparison)
        return max(comparisons, key=lambda comparison: _VERDICTS.index(comparison.verdict), default=None)


def compare_outputs(ours: Fingerprint, theirs: Fingerprint, *, is_sorted: bool, our_name: str = "mrcore") -> Comparison:
    """Returns how the output of another program relates to that of the job called ``our_name``.

    With ``is_sorted``, the line order must match too.
    """
    if ours.digest == theirs.digest and Kind.UNREADABLE not in (ours.kind, theirs.kind):
        return Comparison("same", "")
    if _are_text(ours, theirs):
        return _compare_lines(ours, theirs, is_sorted, our_name)
    if ours.kind is Kind.TOKEN_IDS and theirs.kind in (Kind.TOKEN_IDS, Kind.BINARY):
        size = f"{theirs.size:,} bytes of token ids"
        if ours.size == theirs.size:
            return Comparison("differs", f"{size} each, with other ids or in another order")
        return Comparison("differs", f"{size}, against {our_name}'s {ours.size:,}")
    if ours.kind is theirs.kind:
        return Comparison("unknown", f"both wrote {ours.kind}, whose records are not read, and the bytes differ")
    return Comparison("unknown", f"{our_name} wrote {ours.kind}, and the other {theirs.kind}")


def _with_record_counts(comparison: Comparison, ours: Run, theirs: Run, our_name: str) -> Comparison:
    """Decides an unknown comparison of two jobs by the numbers of records that they report, if these differ."""
    if comparison.verdict != "unknown" or ours.records_out is None or theirs.records_out in (None, ours.records_out):
        return comparison
    return Comparison("differs", f"{theirs.records_out:,} written, against {our_name}'s {ours.records_out:,} records")


def _are_text(ours: Fingerprint, theirs: Fingerprint) -> bool:
    """Returns whether both outputs are the same kind of text. An empty output matches any kind."""
    return ours.has_lines and theirs.has_lines and (ours.kind is theirs.kind or not ours.lines or not theirs.lines)


def _compare_lines(ours: Fingerprint, theirs: Fingerprint, is_sorted: bool, our_name: str) -> Comparison:
    """Compares two text outputs by line count, content and order. Another order differs only if ``is_sorted``."""
    lines = f"{theirs.lines:,} {'line' if theirs.lines == 1 else 'lines'}"
    if ours.lines != theirs.lines:
        return Comparison("differs", f"{lines}, against {our_name}'s {ours.lines:,}")
    if ours.unordered_digest != theirs.unordered_digest:
        return Comparison("differs", f"{lines} each, with other content")
    if ours.ordered_digest == theirs.ordered_digest:
        return Comparison("same", "")
    if is_sorted:
        return Comparison("differs", f"the same {lines}, in another order")
    return Comparison("reordered", "")
