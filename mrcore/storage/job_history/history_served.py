"""The records of jobs that the service has accepted. Whoever makes such a record has *claimed* the job.

The service gives a job its ID when it is submitted. Only one process can make a folder of this name, so only one runs
the job, however often the service starts one for it. The service claims a job itself to cancel it while it waits.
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
"""In the place of a worker's name: the log with the standard error of the job's command."""


class ServedRecord(JobRecord):
    """A record that lasts as long as its process: it begins before the job is planned, and ends behind its output."""

    events_bytes_max = 1 << 30  # two million tasks
    # somebody may be watching
    buffer_age_ns = 50_000_000
    status_interval_ns = 50_000_000

    def __init__(self, identity: str, folder: bytes, lock: int, events: int) -> None:
        super().__init__(identity, folder, lock, events)
        self._about: dict[str, object] = {}
        self._ending: dict[str, object] = {}

    @classmethod
    def claim(cls, identity: str, about: dict[str, object]) -> ServedRecord | None:
        """Makes the record of a job; returns None if it has one.

        Raises:
            OSError: the record cannot be written.
        """
        root = served_folder()
        make_folders(root)
        hidden = os.path.join(root, b"." + new_id().encode())  # not by its ID: two may try at the same time
        os.mkdir(hidden, 0o700)
        record = None
        try:
            record = cls._open(identity, hidden)
            record._about = record._publish(root, about)
        except OSError as error:
            if record is not None:
                record._close()
            remove_tree(hidden, ignore_errors=True)
            if error.errno in (errno.ENOTEMPTY, errno.EEXIST):
                return None
            raise
        return record

    def take_standard_files(self) -> None:
        """Sends standard output and standard error of this process into the record. Its standard input is empty.

        Raises:
            OSError: the files cannot be made.
        """
        written = os.O_WRONLY | os.O_CREAT | os.O_APPEND
        result = os.path.join(self.folder, RESULT.encode())
        places = [(os.devnull.encode(), os.O_RDONLY), (result, written), (self.log_file(DRIVER), written)]
        for standard, (path, flags) in enumerate(places):
            os.dup2(fd := os.open(path, flags, 0o600), standard)
            os.close(fd)

    def tell(self, about: dict[str, object]) -> ServedRecord:
        """Adds what is known when the job is planned; returns this record."""
        self._ending = {}  # of a first run that has failed, if the job is repeated with wider types
        self._tried(lambda: self._replace(JOB, about | self._about))
        return self

    def end(self, outcome: str, error: str = "", **fields: object) -> None:
        """Notes what the job says of its end. The command may still fail, so only :meth:`finish` writes it."""
        self._tried(self._flush)
        self._ending = self._ending or fields

    def finish(self, outcome: str, error: str = "", **fields: object) -> None:
        """See :meth:`mrcore.storage.job_history.history.JobRecord.end`."""
        super().end(outcome, error, **self._ending | fields)
