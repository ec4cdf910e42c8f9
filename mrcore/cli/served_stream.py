"""The process of a stream that the service has started: the command, which notes how it ends.

The service starts this module with the ID of a :class:`mrcore.service.stream_folder.StreamFolder`. Standard input is
the lock of that folder, and all that the process prints goes into its log.
"""

from __future__ import annotations

import contextlib
import glob
import os
import sys
import threading
import time

from mrcore.cli.stop_requests import Requests

TYPE_CHECKING = False
if TYPE_CHECKING:
    import argparse

    from mrcore.service.stream_folder import StreamEnd, StreamFolder, StreamOrder

LOOK_S = 1.0
TEXT_MAX = 1 << 16


class ServedStream:
    """Runs the command of an order."""

    def __init__(self, folder: StreamFolder, order: StreamOrder) -> None:
        self._folder, self._order = folder, order
        self._error: BaseException | None = None

    def run(self, requests: Requests) -> int:
        """Returns the exit status."""
        from mrcore.cli.main import main
        from mrcore.storage.outputs.output_owners import Submitter, act_for

        act_for(Submitter(self._order.owner, self._order.is_admin))
        threading.Thread(target=self._shorten_log, name="mrcore-log", daemon=True).start()
        status = main(self._order.words, requests, self._perform)
        with contextlib.suppress(OSError):  # then its record says how it has ended
            self._folder.write_end(self._end(status, is_asked=bool(requests.number)))
        return status

    def _perform(self, arguments: argparse.Namespace, closed: set[int]) -> int:
        from mrcore.cli.main import perform

        arguments.is_distrusted = self._order.submission.bundle is None  # as for a job
        try:
            self._confine(arguments.paths, all_files=getattr(arguments, "all_files", False))
            return perform(arguments, closed)
        except BaseException as error:
            self._error = error
            raise

    def _confine(self, paths: list[str], *, all_files: bool) -> None:
        """Refuses links out of the roots: later ones, and those of now, because planning reads the first rows."""
        from mrcore.connectors.files.confinement import confine_links
        from mrcore.connectors.files.listing import list_files
        from mrcore.connectors.files.open_file import open_file
        from mrcore.errors import InputError
        from mrcore.formats.discovery.paths import followed_paths, text_paths
        from mrcore.formats.discovery.skipping import Skipping
        from mrcore.storage.job_history.history_files import jobs_folder

        confine_links(self._order.roots, os.path.realpath(os.fsdecode(os.path.dirname(jobs_folder()))))
        skipping = Skipping(followed_paths(text_paths((), all_files=all_files), ()))  # tables skip more
        for path in map(os.fsencode, paths):
            found = [path] if os.path.isfile(path) else []
            if os.path.isdir(path) or glob.has_magic(path):
                with contextlib.suppress(InputError):  # the stream says that, if it lasts
                    found += [one for one, _ in list_files(path, skipping, is_bounded=False)]
            for one in found:
                if os.path.realpath(one) != one and (file := open_file(one)) is not None:
                    file.close()

    def _shorten_log(self) -> None:
        while True:
            time.sleep(LOOK_S)
            with contextlib.suppress(OSError):  # the next look tries it again
                self._folder.shorten_log()

    def _end(self, status: int, *, is_asked: bool) -> StreamEnd:
        from mrcore.errors import MrcoreError, plain_text
        from mrcore.service.stream_folder import StreamEnd
        from mrcore.storage.job_history.stream_records import record_by_id

        error, record = self._error, record_by_id(self._folder.id)
        if not status or (is_asked and not isinstance(error, Exception)):
            is_drained = record is not None and record.outcome == "drained"
            return StreamEnd("drained") if is_drained else StreamEnd("stopped", is_signalled=is_asked)
        text = str(error) if isinstance(error, MrcoreError) else f"it ended with status {status}: see its log"
        trace = getattr(error, "user_traceback", "")
        has_run = self._order.restarts > 0 or (record is not None and record.pid == os.getpid())
        is_permanent = not has_run or _is_permanent(error)  # who has just started it is there to see the error
        return StreamEnd("failed", plain_text(text[:TEXT_MAX]), plain_text(trace[-TEXT_MAX:]), is_permanent)


def _is_permanent(error: BaseException | None) -> bool:
    """Whether the program, the input or the state is at fault, so that a restart would only fail again."""
    from mrcore.errors import CorruptionError, InputError, UsageError

    if isinstance(error, InputError):  # by its text, because the error of a worker arrives without its cause
        return not str(error).startswith("cannot read")
    return isinstance(error, UsageError | CorruptionError)


def _enter() -> None:
    requests = Requests()
    requests.install()
    from mrcore.cli.entry import leave
    from mrcore.service.stream_folder import StreamFolder, write_pid

    write_pid(os.dup(0), os.getpid())  # it stays open, and no program that this one starts inherits it
    os.dup2(nothing := os.open(os.devnull, os.O_RDONLY), 0)
    os.close(nothing)
    folder = StreamFolder(sys.argv[1])
    if (order := folder.order()) is not None:
        leave(requests, ServedStream(folder, order).run(requests))


if __name__ == "__main__":
    _enter()
