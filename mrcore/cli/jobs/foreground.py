"""Runs a job in the foreground, and reports its progress and outcome on standard error."""

from __future__ import annotations

import argparse
import os
import sys
import time

from mrcore.cli.printing.output import write_note
from mrcore.errors import shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from typing import Protocol, TypeVar

    from mrcore.runtime.job_control import JobControl
    from mrcore.runtime.sinks.base import Sink

    class FinishedJob(Protocol):
        """The result of a job."""

        @property
        def counters(self) -> Mapping[str, int]: ...

        @property
        def used(self) -> Mapping[str, int]: ...

        @property
        def report(self) -> str: ...

    R = TypeVar("R", bound=FinishedJob)

LONG_JOB_S = 2.0  # a summary line is printed after a job that takes longer than this


def run_in_foreground(
    arguments: argparse.Namespace,
    inputs: Sequence[bytes | str],
    sink: Sink | None,
    work: Callable[[JobControl], R],
    *,
    may_log: bool = False,
) -> R:
    """Runs a job, with a progress line if enabled, and returns its result.

    After a long job, prints where the output is. Also reports skipped records.
    """
    from mrcore.runtime.job_control import JobControl
    from mrcore.runtime.sinks.single import DescriptorSink

    reads_terminal = ("-" in inputs or b"-" in inputs) and os.isatty(0)
    if reads_terminal and not arguments.quiet:
        write_note("mrcore: reading standard input (end with Ctrl-D)")
    shows_progress = _shows_progress(arguments, reads_terminal=reads_terminal)
    start = time.monotonic()
    control = JobControl()
    control.command = arguments.command
    control.record = getattr(arguments, "record", None)
    # A cluster job may have to wait, and the display shows why.
    may_wait = getattr(arguments, "executor", "local") != "local" and not arguments.quiet
    if not (shows_progress or may_log or may_wait):
        result = work(control)
    else:
        from mrcore.runtime.display import Display

        with Display(control, sys.stderr if shows_progress else None) as display:
            if isinstance(sink, DescriptorSink):
                sink.announce = display.settle
            result = work(control)
    seconds = time.monotonic() - start
    if seconds > LONG_JOB_S and arguments.output is not None and not arguments.quiet:
        remark = fallback_remark(result.used) if result.used.get("records_fallback") else ""
        write_note(closing_line(arguments.output, result.counters, seconds) + remark)
    if (skipped := result.counters.get("records_skipped", 0)) and not arguments.quiet:
        subject = "1 record was" if skipped == 1 else f"{skipped:,} records were"
        write_note(f"mrcore: {subject} skipped: {_skipped_records_hint(arguments, result.report)}")
    return result


def _skipped_records_hint(arguments: argparse.Namespace, report: str) -> str:
    """Returns a hint on where to find the list of skipped records."""
    if arguments.skipped is not None:
        return f"see {shown(arguments.skipped)}"
    if not report:
        return "rerun with --skipped FILE for a list"
    return f"see {shown(os.path.join(report, '_skipped.jsonl'))}"


def _shows_progress(arguments: argparse.Namespace, *, reads_terminal: bool) -> bool:
    """Whether to show a progress line. By default there is none while the user types the input."""
    mode = arguments.progress
    return not (mode == "off" or arguments.quiet or (mode == "auto" and (reads_terminal or not os.isatty(2))))


def closing_line(output: str, counters: Mapping[str, int], seconds: float) -> str:
    """Returns a summary line with the output's path, its size in records and bytes, and the elapsed time."""
    elapsed = f"{seconds:.1f} s" if seconds < 60 else f"{int(seconds) // 60} min {int(seconds) % 60:02d} s"
    records = counters["records_out"]
    size = counters["bytes_out"]
    return (
        f"mrcore: {shown(output)}: {records:,} {'record' if records == 1 else 'records'}, {size:,} bytes, in {elapsed}"
    )


def fallback_remark(used: Mapping[str, int]) -> str:
    """Returns a summary suffix that counts the records that ran natively and those that fell back to Python.

    Returns "" if the job had no user functions that were translated to native code.
    """
    if "records_fallback" not in used:
        return ""
    return (
        f"; {used['records_translated']:,} records ran as native code, {used['records_fallback']:,} fell back to Python"
    )
