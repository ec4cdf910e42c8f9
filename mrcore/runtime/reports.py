"""Publishes the report of a job: its skipped rows, and the lists, totals and page of a corpus job.

These files quote the input, so they never go into an output, which people copy and share. They go to the first of:

1. the directory or URL that the user has named, which is one of the job's sinks;
2. ``OUT.report/`` beside a local output, unless it cannot be written or is not mrcore's;
3. the job's history record.

The report is published just before the outputs, and taken back if their commit fails. A job also removes the report of
the output that it replaces, so that a report beside an output always describes that output.
"""

from __future__ import annotations

import contextlib
import os

from mrcore.base.notes import note
from mrcore.errors import OutputExistsError, shown
from mrcore.formats.discovery.inputs import OUTPUT_SKIPPED
from mrcore.formats.discovery.report_folders import REPORT_MARKER
from mrcore.storage.outputs.report_folder import IN_RECORD, folder_beside

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from mrcore.engine.spec import TaskResult
    from mrcore.formats.discovery.inputs import Input
    from mrcore.runtime.sinks.base import Sink
    from mrcore.runtime.sinks.group import SinkGroup
    from mrcore.runtime.sinks.report import ReportSink
    from mrcore.runtime.skipped import Skipped


class JobReport:
    """Collects the files of a job's report, and publishes them. Leaving its context without :meth:`settle` undoes that.

    Attributes:
        path: the published report's directory or URL; empty if there is none. A job with several outputs has a copy
            of its skipped rows beside each, and this is the first.
    """

    def __init__(self, sinks: SinkGroup, inputs: Sequence[Input]) -> None:
        self._named = sinks.report
        self._outputs = [sink for sink in sinks.sinks if sink is not None and sink is not self._named]
        self._inputs = inputs
        self._files: list[TaskResult] = []
        self._published: list[ReportSink] = []
        self._stack = contextlib.ExitStack()
        self.path = b"" if self._named is None else self._named.path

    def __enter__(self) -> JobReport:
        return self

    def __exit__(self, *error: object) -> None:
        self._stack.close()

    @property
    def upload(self) -> str:
        """The URL prefix to which a task uploads a file of the report; empty if the driver needs the file."""
        return "" if self._named is None else self._named.upload

    def check_free(self, names: Sequence[str]) -> None:
        """Raises OutputExistsError if the user has named a directory in which a file of theirs has such a name."""
        from mrcore.runtime.sinks.report import ReportSink

        if isinstance(self._named, ReportSink):
            self._named.check_free(names)

    def take(self, file: TaskResult) -> None:
        """Adds a finished file, whose ``folder`` is its name."""
        if self._named is None:
            self._files.append(file)
        else:
            self._named.take(file)

    def publish(self, job: Mapping[str, object], skipped: Skipped, record_folder: Callable[[], bytes | None]) -> None:
        """Publishes the report, unless the user has named its place: that is committed with the job's other sinks.

        Args:
            job: the description of the job, for the report's manifest.
            record_folder: returns the directory of the job's history record, which it creates if necessary; None if
                the history cannot be written.
        """
        needs_record = False
        obstacles: list[OutputExistsError] = []
        for output in self._outputs:
            has_report = self._named is None and bool(self._files or (skipped.total and output.is_resumable))
            folder = _folder_of(output)
            if has_report and folder:
                try:
                    sink = self._open_beside(output, folder)
                except OutputExistsError as error:
                    obstacles.append(error)
                else:
                    self._commit(sink, job, skipped)
                    continue
            elif folder and os.path.lexists(os.path.join(folder, REPORT_MARKER)):
                with contextlib.suppress(OutputExistsError):  # it is another user's, or this job reads or writes it
                    self._open_beside(output, folder).withdraw()
            needs_record |= has_report
        if needs_record and not self.path:
            if obstacles:
                note(f"the report cannot go beside the output: {obstacles[0]}")
            self._publish_in_record(record_folder(), job, skipped)

    def settle(self) -> None:
        """Makes the report final, after the outputs have been committed."""
        for sink in self._published:
            sink.settle()
        self._stack.close()

    def _open_beside(self, output: Sink, folder: bytes) -> ReportSink:
        """Opens the report directory of an output.

        Raises:
            OutputExistsError: it cannot or may not be written, it is not mrcore's, or the job reads a file in it.
        """
        from mrcore.runtime.sinks.report import ReportSink
        from mrcore.runtime.sinks.separation import check_no_path_overlap
        from mrcore.storage.inputs.confinement import is_allowed

        if not is_allowed(folder):  # the output is an allowed directory itself, or a job's code has named it
            raise OutputExistsError(f"not allowed: {shown(folder)}: it is outside the folders that the service allows")
        # No option is needed to replace a report: people remove an output to run its job again, and leave the report.
        sink = ReportSink(folder, overwrite=True, spelling=output.spelling)
        sink.check_replaceable()
        if os.path.lexists(folder):
            check_no_path_overlap((), self._inputs, [sink])
        self._open(sink)
        return sink

    def _open(self, sink: ReportSink) -> None:
        with contextlib.ExitStack() as stack:
            stack.callback(sink.abandon)
            stack.enter_context(sink.open(b""))
            sink.check_free([file.folder for file in self._files])
            stack.callback(sink.undo)
            self._stack.enter_context(stack.pop_all())
        self._published.append(sink)

    def _commit(self, sink: ReportSink, job: Mapping[str, object], skipped: Skipped) -> None:
        for file in self._files:
            sink.take(file)
        sink.commit(job, None, skipped)
        self.path = self.path or sink.path

    def _publish_in_record(self, record: bytes | None, job: Mapping[str, object], skipped: Skipped) -> None:
        from mrcore.runtime.sinks.report import RecordReportSink

        if record is None:
            note("the report is not kept, because the job history cannot be written: set XDG_STATE_HOME to a directory")
            return
        sink = RecordReportSink(os.path.join(record, IN_RECORD))
        self._open(sink)
        self._commit(sink, job, skipped)
        sink.settle()  # it replaces nothing, and a run that finishes an interrupted commit in a store refers to it
        note(f"the report is in the job's history record: {shown(sink.path)}")


def _folder_of(output: Sink) -> bytes:
    """Returns the default report directory of a local file or directory; empty for any other output."""
    path = output.path
    if path is None or output.is_final or not output.durable:
        return b""
    return folder_beside(path)


def find_report(output: Sink, named: Sink | None, counters: Mapping[str, int]) -> bytes:
    """Returns the report directory of an output that an earlier run has completed; empty if it has none.

    Args:
        named: the sink of the report directory that the user has named, if any.
        counters: the counters of that run.
    """
    assert output.path is not None
    if named is not None and named.path is not None:
        return named.path
    if folder := _folder_of(output):
        if os.path.lexists(os.path.join(folder, REPORT_MARKER)) and not os.path.islink(folder):
            return folder
        # Outputs of mrcore 0.13.0 and older hold their reports.
        if any(os.path.lexists(os.path.join(output.path, name)) for name in (OUTPUT_SKIPPED, b"_report.json")):
            return output.path
    if not (counters.get("records_skipped") or "documents_removed" in counters):
        return b""
    from mrcore.storage.job_history.history_reader import report_in_history

    return report_in_history(os.fsdecode(output.path), counters)
