"""Writes the report of a job into a local directory, which only its owner may enter because reports quote the input."""

from __future__ import annotations

import contextlib
import os
import stat

from mrcore.formats.discovery.inputs import OUTPUT_MANIFEST, OUTPUT_WORK
from mrcore.formats.discovery.report_folders import REPORT_MARKER
from mrcore.runtime.sinks.directory import METADATA_FILE_NAMES, DirectorySink
from mrcore.storage.filesystem.files import writing
from mrcore.storage.filesystem.ownership import why_not_own
from mrcore.storage.filesystem.removal import list_names
from mrcore.storage.intermediate.work_files import unmanaged_path_error
from mrcore.storage.outputs.manifest import REPORTS, read_parts

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.storage.intermediate.workdir import WorkDir


class ReportSink(DirectorySink):
    """An output directory whose files are reports.

    Its marker file tells readers that it holds no data, and later jobs that it is mrcore's. The marker is not part of
    the commit, so it is there at whatever moment a job is killed. A directory that has the user's own files is not
    marked, because readers would leave those out.
    """

    is_report = True
    _directory_mode = 0o700

    def check_replaceable(self) -> None:
        """Raises OutputExistsError if the path exists, and is not a report that a job of this user has written."""
        try:
            status = os.lstat(self.path)
        except OSError:  # open() reports any other problem than its absence
            return
        problem = "it is not the report of a job"
        if stat.S_ISDIR(status.st_mode) and self.holds_report():
            problem = why_not_own(status, self.path)
        if problem:
            raise unmanaged_path_error(self.path, problem, "move it away")

    def holds_report(self) -> bool:
        """Returns whether a job has written the directory as its report."""
        if os.path.lexists(self._path_in_output(REPORT_MARKER)):
            return True
        # The report directories of mrcore 0.13.0 and older have no marker.
        files = read_parts(self._path_in_output(OUTPUT_MANIFEST))
        return bool(files) and all(file.file in REPORTS for file in files or ())

    def _open_work(self) -> WorkDir:
        work = super()._open_work()
        try:
            own_names = {OUTPUT_WORK, OUTPUT_MANIFEST, *METADATA_FILE_NAMES, *map(os.fsencode, self._listed_parts)}
            with writing(self.path), contextlib.suppress(FileExistsError):
                if own_names.issuperset(self._existing_names()):
                    open(self._path_in_output(REPORT_MARKER), "xb").close()
        except BaseException:
            (work.keep if self.resumed else work.remove)()
            raise
        return work

    def _existing_names(self) -> list[bytes]:
        return [name for name in super()._existing_names() if name != REPORT_MARKER]

    def withdraw(self) -> None:
        """Takes an earlier report away, in place of a commit. :meth:`abandon` then removes the directory."""
        self._put_old_aside()
        self._created_directories = [self.path]

    def abandon(self) -> None:
        """Removes the marker if no report is left, and the directory if this job has created or emptied it."""
        with contextlib.suppress(OSError):
            if {OUTPUT_MANIFEST, OUTPUT_WORK}.isdisjoint(list_names(self.path)):
                os.unlink(self._path_in_output(REPORT_MARKER))
        super().abandon()


class RecordReportSink(ReportSink):
    """The report directory in a job's history record."""

    def open(self, tmp: bytes) -> WorkDir:
        """Creates the directory. It belongs to this job alone, so no other owner is looked up or recorded."""
        return self._open_work()
