"""The process that runs a stream for the service, and records how the stream ended.

The service starts this module with the ID of a :class:`mrcore.service.stream_folder.StreamFolder`. Standard input is
that directory's lock file, and all output of the process goes to the directory's log.
"""

from __future__ import annotations

import contextlib
import glob
import os
import sys
import threading
import time

from mrcore.base.urls import is_url
from mrcore.cli.stop_requests import StopRequests

TYPE_CHECKING = False
if TYPE_CHECKING:
    import argparse

    from mrcore.service.stream_folder import StreamEnd, StreamFolder, StreamOrder

MAINTENANCE_INTERVAL_S = 1.0
# The maximum length, in characters, of a recorded error message or traceback.
TEXT_MAX = 1 << 16


class ServedStream:
    """Runs the command of a submitted stream, and records its outcome."""

    def __init__(self, folder: StreamFolder, order: StreamOrder) -> None:
        self._folder = folder
        self._order = order
        self._error: BaseException | None = None
        self._has_claimed_state = False
        self._is_drained = False  # tracked here, because state in an object store leaves no record of a drain

    def run(self, requests: StopRequests) -> int:
        """Runs the stream on behalf of its submitter, records the outcome and returns the exit status."""
        from mrcore.cli.main import main
        from mrcore.storage.outputs.output_owners import Submitter, act_for

        act_for(Submitter(self._order.owner, self._order.is_admin))
        threading.Thread(target=self._run_maintenance, name="mrcore-log", daemon=True).start()
        status = main(self._order.words, requests, self._perform)
        with contextlib.suppress(OSError):  # if this fails, the stream's record still has the outcome
            self._folder.write_end(self._end(status, is_asked=bool(requests.number)))
        return status

    def _perform(self, arguments: argparse.Namespace, closed: set[int]) -> int:
        """Checks access to the stream's inputs and state, runs the command and returns its exit status."""
        from mrcore.cli.main import perform

        # Without a bundle, FILE.py:NAME must not name an arbitrary callable that the file imports.
        arguments.is_distrusted = self._order.submission.bundle is None
        try:
            files = [path for path in arguments.paths if not is_url(path)]
            self._confine(files, all_files=getattr(arguments, "all_files", False))
            self._guard_store(claims=False)
            status = perform(arguments, closed)
            self._guard_store(claims=True)
            self._is_drained = getattr(arguments, "is_drained", False)
            return status
        except BaseException as error:
            self._error = error
            raise

    def _confine(self, paths: list[str], *, all_files: bool) -> None:
        """Rejects input symlinks that point outside the allowed roots.

        Links that appear later are checked when the stream opens them. Existing links are checked now, because planning
        reads the first rows.
        """
        from mrcore.connectors.files.listing import list_files
        from mrcore.connectors.files.open_file import open_file
        from mrcore.errors import InputError
        from mrcore.formats.discovery.paths import followed_paths, text_paths
        from mrcore.formats.discovery.skipping import Skipping
        from mrcore.storage.inputs.confinement import confine_links
        from mrcore.storage.job_history.history_files import jobs_folder

        confine_links(self._order.roots, os.path.realpath(os.fsdecode(os.path.dirname(jobs_folder()))))
        # Table readers skip even more files.
        skipping = Skipping(followed_paths(text_paths((), all_files=all_files), ()))
        for path in map(os.fsencode, paths):
            file_paths = [path] if os.path.isfile(path) else []
            if os.path.isdir(path) or glob.has_magic(path):
                with contextlib.suppress(InputError):  # the stream reports the error if it persists
                    file_paths += [file_path for file_path, _ in list_files(path, skipping, is_bounded=False)]
            for file_path in file_paths:
                if os.path.realpath(file_path) != file_path and (file := open_file(file_path)) is not None:
                    file.close()

    def _guard_store(self, *, claims: bool) -> None:
        """Rejects object store state owned by another submitter. With ``claims``, also records the owner."""
        from mrcore.storage.outputs.output_guard import guard_url

        if is_url(self._order.state) and not self._has_claimed_state:
            guard_url(self._order.state.encode(), claims=claims)
            self._has_claimed_state = claims

    def _run_maintenance(self) -> None:
        """Periodically trims the log, and claims the state in an object store once the stream has started."""
        from mrcore.errors import MrcoreError
        from mrcore.service.stream_states import record_of

        while True:
            time.sleep(MAINTENANCE_INTERVAL_S)
            with contextlib.suppress(OSError, MrcoreError):  # retried in the next iteration
                self._folder.shorten_log()
                if is_url(self._order.state) and not self._has_claimed_state:
                    record = record_of(self._folder.id, self._order.state)
                    if record is not None and record.pid == os.getpid():
                        self._guard_store(claims=True)

    def _end(self, status: int, *, is_asked: bool) -> StreamEnd:
        """Returns the stream's outcome: drained, stopped or failed. ``is_asked`` means a stop signal arrived."""
        from mrcore.errors import MrcoreError, plain_text
        from mrcore.service.stream_folder import StreamEnd
        from mrcore.storage.job_history.stream_records import record_by_id

        error = self._error
        record = record_by_id(self._folder.id)
        if not status or (is_asked and not isinstance(error, Exception)):
            is_drained = self._is_drained or (record is not None and record.outcome == "drained")
            return StreamEnd("drained") if is_drained else StreamEnd("stopped", is_signalled=is_asked)
        text = str(error) if isinstance(error, MrcoreError) else f"the stream exited with status {status}: see its log"
        trace = getattr(error, "user_traceback", "")
        has_run = (
            self._order.restarts > 0 or self._has_claimed_state or (record is not None and record.pid == os.getpid())
        )
        # A stream that never ran is not restarted: the user who just started it will see the error.
        is_permanent = not has_run or _is_permanent(error)
        return StreamEnd("failed", plain_text(text[:TEXT_MAX]), plain_text(trace[-TEXT_MAX:]), is_permanent)


def _is_permanent(error: BaseException | None) -> bool:
    """Whether the program, the input or the state is at fault, so that a restart would only fail again."""
    from mrcore.errors import CorruptionError, ErrorCode, InputError, UsageError, code_of

    if isinstance(error, InputError):
        return code_of(error)[0] != ErrorCode.UNREADABLE
    return isinstance(error, UsageError | CorruptionError)


def _enter() -> None:
    """Takes over the lock passed as standard input, and runs the stream whose ID is the first argument."""
    requests = StopRequests()
    requests.install()
    from mrcore.cli.entry import exit_process
    from mrcore.service.stream_folder import StreamFolder, write_pid

    write_pid(os.dup(0), os.getpid())  # the duplicate stays open, and child programs do not inherit it
    os.dup2(null_fd := os.open(os.devnull, os.O_RDONLY), 0)
    os.close(null_fd)
    folder = StreamFolder(sys.argv[1])
    if (order := folder.order()) is not None:
        exit_process(requests, ServedStream(folder, order).run(requests))


if __name__ == "__main__":
    _enter()
