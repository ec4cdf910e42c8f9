"""Compares the outputs of peers with mrcore's. The sweep calls it between runs, so it is never timed."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from mrcore.bench.conclusions import partner_of
from mrcore.bench.fingerprint import Fingerprint, Kind, fingerprint_of
from mrcore.bench.report import Comparison, Report, Result, Run, Setting

_VERDICTS = ("same", "reordered", "unknown", "differs")  # the last one that any round has is reported


class Outputs:
    """The fingerprints of a benchmark's outputs, which are taken before each output is removed."""

    def __init__(self) -> None:
        self._fingerprints: dict[tuple[Setting, str], Fingerprint] = {}

    def add(self, setting: Setting, run: Run, files: Sequence[Path]) -> None:
        """Reads the output of a run, unless an earlier round has written the same bytes."""
        if (setting, run.digest) not in self._fingerprints:
            self._fingerprints[setting, run.digest] = fingerprint_of(files)

    def compare(self, report: Report) -> None:
        """Gives each peer its comparison and its counts, and warns of those that are not known to agree."""
        for result in report.results:
            if not result.setting.peer:
                continue
            comparison = self._compare_rounds(partner_of(report, result), result)
            result.comparison = comparison
            # A peer without any output has a warning of its own.
            if comparison.verdict in ("differs", "unknown") and all(run.output_bytes for run in result.runs):
                report.warnings.append(f"the output of the peer {result.setting}: {comparison}")

    def _compare_rounds(self, own: Result, peer: Result) -> Comparison:
        comparisons = []
        for own_run, peer_run in zip(own.runs, peer.runs, strict=True):
            ours = self._fingerprints[own.setting, own_run.digest]
            theirs = self._fingerprints[peer.setting, peer_run.digest]
            comparison = compare_outputs(ours, theirs, is_sorted=own.setting.job.partition(" ")[0] == "sort")
            if comparison.verdict in ("same", "reordered"):
                peer_run.records_out = own_run.records_out
            elif own_run.records_out is None:
                comparison = Comparison("unknown", "mrcore's job writes no records")
            elif theirs.kind is Kind.JSON_LINES or (_are_text(ours, theirs) and ours.lines == own_run.records_out):
                # Otherwise a line may be a header, or a part of a record.
                peer_run.records_out = theirs.lines
            comparisons.append(comparison)
        return max(comparisons, key=lambda comparison: _VERDICTS.index(comparison.verdict))


def compare_outputs(ours: Fingerprint, theirs: Fingerprint, *, is_sorted: bool) -> Comparison:
    """Returns how a peer's output relates to mrcore's. With ``is_sorted``, the order is a part of the answer."""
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
    """Whether both are the same kind of text. An empty output is of any kind."""
    return ours.has_lines and theirs.has_lines and (ours.kind is theirs.kind or not ours.lines or not theirs.lines)


def _compare_lines(ours: Fingerprint, theirs: Fingerprint, is_sorted: bool) -> Comparison:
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
