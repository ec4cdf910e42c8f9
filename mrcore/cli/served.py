"""The process of a job that the service has accepted: the command, with a record that lasts from its start to its end.

The service starts this module and writes a :class:`mrcore.service.job_order.JobOrder` to its standard input. If the job
has a record already, another process has claimed it, and this one ends at once. Standard output and standard error go
into the record.
"""

from __future__ import annotations

import contextlib
import os
import signal
import sys
import threading
import time

from mrcore.cli.stop_requests import Requests

TYPE_CHECKING = False
if TYPE_CHECKING:
    import argparse

    from mrcore.service.job_order import JobOrder
    from mrcore.storage.job_history.history_served import ServedRecord

LOOK_S = 0.1
POLITE_S = 2.0
PATIENT_S = 10.0
"""After a request to cancel, the job gets SIGTERM after the first of these times, and is killed after both."""


class ServedJob:
    """Runs the command of an order, and ends its record."""

    def __init__(self, order: JobOrder, record: ServedRecord) -> None:
        self._order = order
        self._record = record
        self._error: BaseException | None = None
        self._ending = threading.Lock()

    def run(self, requests: Requests) -> int:
        """Returns the exit status."""
        from mrcore.cli.main import main
        from mrcore.storage.outputs.output_owners import Submitter, act_for

        act_for(Submitter(self._order.owner, self._order.is_admin))
        os.environ["TRACEPARENT"] = self._order.traceparent  # not that of the service's own start
        status = main(self._order.words, requests, self._perform)
        self._finish(status)
        return status

    def _perform(self, arguments: argparse.Namespace, closed: set[int]) -> int:
        from mrcore.cli.main import perform
        from mrcore.cli.served_inputs import check_inputs
        from mrcore.service.job_variables import load_variables
        from mrcore.storage.filesystem.files import reading

        arguments.record = self._record
        arguments.is_distrusted = self._order.submission.bundle is None  # NAME must not call what the file has imported
        threading.Thread(target=self._wait_for_cancel, name="mrcore-cancel", daemon=True).start()
        try:
            if (cwd := self._order.submission.cwd) is not None:
                with reading(os.fsencode(cwd)):
                    os.chdir(cwd)
            check_inputs(arguments, self._order.roots)
            os.environ.update(load_variables(self._order.variables))
            if "job" in arguments:
                self._compare_libraries(arguments.job)
            elif getattr(arguments, "executor", "") == "local" and arguments.verb != "streaming":
                # The thread prevents a fork.
                from mrcore.executors.local.early import start_for_native

                start_for_native(arguments.paths, arguments.workers)
            status = perform(arguments, closed)
            if "no_match_status" in arguments and status in (0, arguments.no_match_status):
                self._record.end("succeeded", counters={"matched": int(not status)})
                return 0
            return status
        except BaseException as error:
            self._error = error
            raise

    def _compare_libraries(self, job: str) -> None:
        """Warns of libraries that have another version here than at the submitter."""
        import msgspec

        from mrcore.cli.printing.output import write_note
        from mrcore.engine.python.libraries import LIBRARIES_FILE, LIBRARIES_MAX, differences, warning
        from mrcore.engine.spec import Library
        from mrcore.storage.filesystem.small_files import read_beginning

        path = os.path.join(os.path.dirname(job.partition(".py:")[0]), LIBRARIES_FILE)
        with contextlib.suppress(msgspec.DecodeError):  # another client may have made the bundle
            sent = msgspec.json.decode(read_beginning(os.fsencode(path), 1 << 20) or b"[]", type=list[Library])
            for difference in dict.fromkeys(differences(sent[:LIBRARIES_MAX])):
                write_note(warning(*difference, f"the service's machine {os.uname().nodename}"))

    def _wait_for_cancel(self) -> None:
        """Ends a job that does not look for the request itself: it plans, or runs a function in this process."""
        while not self._record.cancel_wanted():
            time.sleep(LOOK_S)
        time.sleep(POLITE_S)
        os.kill(os.getpid(), signal.SIGTERM)
        time.sleep(PATIENT_S)
        self._finish(128 + signal.SIGKILL)
        os.killpg(0, signal.SIGKILL)

    def _finish(self, status: int) -> None:
        from mrcore.service.job_variables import remove_variables

        error = self._error
        text = str(error) if isinstance(error, Exception) else f"it ended with status {status}: see its log"
        with self._ending:
            if not status:
                self._record.finish("succeeded")
                remove_variables(self._order.variables)  # nobody will resume the job
            elif self._record.cancel_wanted():
                self._record.finish("cancelled", "cancelled: on request")
            elif isinstance(error, KeyboardInterrupt):
                self._record.finish("interrupted")
            else:
                told = {"traceback": trace} if (trace := getattr(error, "user_traceback", "")) else {}
                self._record.finish("failed", text, error_type=type(error).__name__ if error else "", **told)


def _enter() -> None:
    requests = Requests()
    requests.install()
    import msgspec

    from mrcore.cli.entry import leave
    from mrcore.service.job_order import JobOrder
    from mrcore.storage.job_history.history_served import ServedRecord

    order = msgspec.json.decode(sys.stdin.buffer.read(), type=JobOrder)
    record = ServedRecord.claim(order.id, order.about())
    if record is not None:
        record.take_standard_files()
        leave(requests, ServedJob(order, record).run(requests))


if __name__ == "__main__":
    _enter()
