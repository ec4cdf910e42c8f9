"""The records of jobs that the service has accepted. The process that creates such a record *claims* the job.

The service assigns a job's ID on submission. Only one process can create the directory with this name, so the job runs
only once, however many processes the service starts for it. To cancel a queued job, the service claims the job itself.
"""

from __future__ import annotations

import errno
import os

from mrcore.storage.filesystem.removal import remove_tree
from mrcore.storage.job_history.history import JobRecord
from mrcore.storage.job_history.history_files import JOB, make_folders, new_id, served_folder

RESULT = "result"
"""The file with the standard output of the job's command."""
DRIVER = "driver"
"""The pseudo worker name of the log with the standard error of the job's command."""


class ServedRecord(JobRecord):
    """A record that spans the whole driver process, from before planning until after the output is written."""

    events_bytes_max = 1 << 30  # two million tasks
    # Short intervals, because a client may be following the job live.
    buffer_age_ns = 50_000_000
    status_interval_ns = 50_000_000

    def __init__(self, identity: str, folder: bytes, lock: int, events: int) -> None:
        super().__init__(identity, folder, lock, events)
        self._metadata: dict[str, object] = {}
        self._end_fields: dict[str, object] = {}

    @classmethod
    def claim(cls, job_id: str, metadata: dict[str, object]) -> ServedRecord | None:
        """Creates and returns the record of a job, or returns None if the job was already claimed.

        Raises:
            OSError: the record cannot be written.
        """
        root = served_folder()
        make_folders(root)
        hidden = os.path.join(root, b"." + new_id().encode())  # not the job's ID: two processes may race
        os.mkdir(hidden, 0o700)
        record = None
        try:
            record = cls._open(job_id, hidden)
            record._metadata = record._publish(root, metadata)
        except OSError as error:
            if record is not None:
                record._close()
            remove_tree(hidden, ignore_errors=True)
            if error.errno in (errno.ENOTEMPTY, errno.EEXIST):
                return None
            raise
        return record

    def redirect_stdio(self) -> None:
        """Redirects standard output and error of this process into the record, and standard input from /dev/null.

        Raises:
            OSError: the files cannot be created.
        """
        write_flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND
        result = os.path.join(self.folder, RESULT.encode())
        targets = [(os.devnull.encode(), os.O_RDONLY), (result, write_flags), (self.log_file(DRIVER), write_flags)]
        for standard_fd, (path, flags) in enumerate(targets):
            os.dup2(fd := os.open(path, flags, 0o600), standard_fd)
            os.close(fd)

    def add_metadata(self, metadata: dict[str, object]) -> ServedRecord:
        """Adds the metadata of the planned job to ``job.json``, and returns this record."""
        self._end_fields = {}  # may be left from a failed first run, if the job is retried with wider types
        self._write_best_effort(lambda: self._replace(JOB, metadata | self._metadata))
        return self

    def end(self, outcome: str, error: str = "", **fields: object) -> None:
        """Saves the job's final status fields. The command may still fail, so only :meth:`finish` writes them."""
        self._write_best_effort(self._flush)
        self._end_fields = self._end_fields or fields

    def finish(self, outcome: str, error: str = "", **fields: object) -> None:
        """Writes the command's outcome with the fields that :meth:`end` saved, and releases the lock."""
        super().end(outcome, error, **self._end_fields | fields)
