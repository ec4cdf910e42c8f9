"""Compares the outputs of peers with mrcore's. The sweep calls it between runs, so it is never timed."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from mrcore.bench.conclusions import matching_mrcore_result
from mrcore.bench.fingerprint import Fingerprint, Kind, fingerprint_of
from mrcore.bench.report import Comparison, Report, Result, Run, Setting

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

    def compare(self, report: Report) -> None:
        """Compares each peer's output with mrcore's, and stores the verdict and record counts in the report.

        Adds a warning for each peer whose output differs or could not be compared.
        """
        for result in report.results:
            if not result.setting.peer:
                continue
            comparison = self._compare_rounds(matching_mrcore_result(report, result), result)
            result.comparison = comparison
            # A peer that wrote no output gets a separate warning.
            if comparison.verdict in ("differs", "unknown") and all(run.output_bytes for run in result.runs):
                report.warnings.append(f"the output of the peer {result.setting}: {comparison}")

    def _compare_rounds(self, mrcore_result: Result, peer_result: Result) -> Comparison:
        """Returns the worst comparison of all rounds, and sets the peer's ``records_out`` where it is known."""
        comparisons = []
        for mrcore_run, peer_run in zip(mrcore_result.runs, peer_result.runs, strict=True):
            ours = self._fingerprints[mrcore_result.setting, mrcore_run.digest]
            theirs = self._fingerprints[peer_result.setting, peer_run.digest]
            comparison = compare_outputs(ours, theirs, is_sorted=mrcore_result.setting.job.partition(" ")[0] == "sort")
            if comparison.verdict in ("same", "reordered"):
                peer_run.records_out = mrcore_run.records_out
            elif mrcore_run.records_out is None:
                comparison = Comparison("unknown", "mrcore's job writes no records")
            elif theirs.kind is Kind.JSON_LINES or (_are_text(ours, theirs) and ours.lines == mrcore_run.records_out):
                # Here each line is one record. In other outputs, a line may be a header or part of a record.
                peer_run.records_out = theirs.lines
            comparisons.append(comparison)
        return max(comparisons, key=lambda comparison: _VERDICTS.index(comparison.verdict))


def compare_outputs(ours: Fingerprint, theirs: Fingerprint, *, is_sorted: bool) -> Comparison:
    """Returns how the output of a peer (a competing program) relates to mrcore's.

    With ``is_sorted``, the line order must match too.
    """
    if ours.digest == theirs.digest and Kind.UNREADABLE not in (ours.kind, theirs.kind):
        return Comparison("same", "")
    if _are_text(ours, theirs):
        return _compare_lines(ours, theirs, is_sorted)
    if ours.kind is Kind.TOKEN_IDS and theirs.kind in (Kind.TOKEN_IDS, Kind.BINARY):
        size = f"{theirs.size:,} bytes of token ids"
        if ours.size == theirs.size:
            return Comparison("differs", f"{size} each, with other ids or in another order")
        return Comparison("differs", f"{size}, against mrcore's {ours.size:,}")
    if ours.kind is theirs.kind:
        return Comparison("unknown", f"both wrote {ours.kind}, whose records are not read, and the bytes differ")
    return Comparison("unknown", f"mrcore wrote {ours.kind}, and the peer {theirs.kind}")


def _are_text(ours: Fingerprint, theirs: Fingerprint) -> bool:
    """Returns whether both outputs are the same kind of text. An empty output matches any kind."""
    return ours.has_lines and theirs.has_lines and (ours.kind is theirs.kind or not ours.lines or not theirs.lines)


def _compare_lines(ours: Fingerprint, theirs: Fingerprint, is_sorted: bool) -> Comparison:
    """Compares two text outputs by line count, content and order. Another order differs only if ``is_sorted``."""
    lines = f"{theirs.lines:,} {'line' if theirs.lines == 1 else 'lines'}"
    if ours.lines != theirs.lines:
        return Comparison("differs", f"{lines}, against mrcore's {ours.lines:,}")
    if ours.unordered_digest != theirs.unordered_digest:
        return Comparison("differs", f"{lines} each, with other content")
    if ours.ordered_digest == theirs.ordered_digest:
        return Comparison("same", "")
    if is_sorted:
        return Comparison("differs", f"the same {lines}, in another order")
    return Comparison("reordered", "")
