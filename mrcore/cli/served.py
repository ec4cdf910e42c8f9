"""The process that runs a job submitted to the service, and keeps the job's record from start to end.

The service starts this module and writes a :class:`mrcore.service.job_order.JobOrder` to its standard input. If the job
already has a record, another process has claimed it, and this process exits at once. Standard output and standard error
are redirected into the record.
"""

from __future__ import annotations

import contextlib
import os
import signal
import sys
import threading
import time

from mrcore.base.server_urls import server_kind
from mrcore.cli.stop_requests import StopRequests

TYPE_CHECKING = False
if TYPE_CHECKING:
    import argparse

    from mrcore.service.job_order import JobOrder
    from mrcore.storage.job_history.history_served import ServedRecord

CANCEL_POLL_INTERVAL_S = 0.1
SIGTERM_DELAY_S = 2.0
SIGKILL_DELAY_S = 10.0
"""A cancelled job gets SIGTERM after ``SIGTERM_DELAY_S`` seconds, and SIGKILL after another ``SIGKILL_DELAY_S``."""


class ServedJob:
    """Runs the command of a submitted job, and writes the outcome to the job's record."""

    def __init__(self, order: JobOrder, record: ServedRecord) -> None:
        self._order = order
        self._record = record
        self._error: BaseException | None = None
        self._finish_lock = threading.Lock()

    def run(self, requests: StopRequests) -> int:
        """Runs the job on behalf of its submitter, records the outcome and returns the exit status."""
        from mrcore.cli.main import main
        from mrcore.storage.outputs.output_owners import Submitter, act_for

        act_for(Submitter(self._order.owner, self._order.is_admin))
        os.environ["TRACEPARENT"] = self._order.traceparent  # replaces the trace context inherited from the service
        status = main(self._order.words, requests, self._perform)
        self._finish(status)
        return status

    def _perform(self, arguments: argparse.Namespace, closed: set[int]) -> int:
        """Sets up the job's directory and environment, checks its inputs, runs it and returns the exit status."""
        from mrcore.cli.main import perform
        from mrcore.cli.served_inputs import check_inputs
        from mrcore.service.job_variables import load_variables
        from mrcore.storage.filesystem.files import reading
        from mrcore.storage.inputs.confinement import confine_links
        from mrcore.storage.job_history.history_files import jobs_folder

        arguments.record = self._record
        # Without a bundle, the NAME in FILE.py:NAME must be a job, not any callable that the file imports.
        arguments.is_distrusted = self._order.submission.bundle is None
        threading.Thread(target=self._wait_for_cancel, name="mrcore-cancel", daemon=True).start()
        try:
            if (cwd := self._order.submission.cwd) is not None:
                with reading(os.fsencode(cwd)):
                    os.chdir(cwd)
            # From here on, every listing of this process stops at a link that leads outside the roots.
            confine_links(self._order.roots, os.path.realpath(os.fsdecode(os.path.dirname(jobs_folder()))))
            check_inputs(arguments, self._order.roots)
            os.environ.update(load_variables(self._order.variables))
            if self._order.resumes is not None:
                _resume_failed_work_in_store(arguments)
            if "job" in arguments:
                self._compare_libraries(arguments.job)
            elif getattr(arguments, "executor", "") == "local" and arguments.verb != "streaming":
                # Start the workers early, because this process cannot fork while the cancel thread runs.
                from mrcore.executors.local.early import start_for_native

                start_for_native(arguments.paths, arguments.workers)
            status = perform(arguments, closed)
            if "no_match_status" in arguments and status in (0, arguments.no_match_status):
                self._record.end("succeeded", "", counters={"matched": int(not status)}, **self._stamp_if_unplanned())
                return 0
            if not status:
                self._record.end("succeeded", "", **self._stamp_if_unplanned())
            return status
        except BaseException as error:
            self._error = error
            raise

    def _stamp_if_unplanned(self) -> dict[str, object]:
        """Returns the output's stamp, unless the command has run a planned job, which records the stamp itself.

        A small sort has no plan, and neither has a resumed job that finds its output complete.
        """
        from mrcore.service.job_reading import output_of
        from mrcore.storage.job_history.history_reader import StoredJob
        from mrcore.storage.outputs.output_stamps import stamp_fields

        record = StoredJob(self._record.id, self._record.folder)
        output = None if "plan" in record.about else output_of(record)
        return {} if output is None or server_kind(output) else stamp_fields(os.fsencode(output))

    def _compare_libraries(self, job: str) -> None:
        """Warns about libraries whose version on this machine differs from the submitter's."""
        import msgspec

        from mrcore.cli.printing.output import write_note
        from mrcore.engine.python.libraries import LIBRARIES_FILE, LIBRARIES_MAX, differences, warning
        from mrcore.engine.spec import Library
        from mrcore.storage.filesystem.small_files import read_beginning

        path = os.path.join(os.path.dirname(job.partition(".py:")[0]), LIBRARIES_FILE)
        # A different client may have built the bundle.
        with contextlib.suppress(msgspec.DecodeError, UnicodeDecodeError, RecursionError):
            submitted_libraries = msgspec.json.decode(
                read_beginning(os.fsencode(path), 1 << 20) or b"[]", type=list[Library]
            )
            for difference in dict.fromkeys(differences(submitted_libraries[:LIBRARIES_MAX])):
                write_note(warning(*difference, f"the service's machine {os.uname().nodename}"))

    def _wait_for_cancel(self) -> None:
        """Waits for a cancellation request, then stops this process with SIGTERM and finally SIGKILL.

        This covers jobs that do not poll for cancellation, because they are planning or running a user function in this
        process.
        """
        while not self._record.cancel_wanted():
            time.sleep(CANCEL_POLL_INTERVAL_S)
        time.sleep(SIGTERM_DELAY_S)
        os.kill(os.getpid(), signal.SIGTERM)
        time.sleep(SIGKILL_DELAY_S)
        self._finish(128 + signal.SIGKILL)
        os.killpg(0, signal.SIGKILL)

    def _finish(self, status: int) -> None:
        """Records the job's final state, based on its exit status and any exception that it raised."""
        from mrcore.service.job_variables import remove_variables

        error = self._error
        text = str(error) if isinstance(error, Exception) else f"the job exited with status {status}: see its log"
        with self._finish_lock:
            if not status:
                self._record.finish("succeeded")
                remove_variables(self._order.variables)  # a successful job is never resumed
            elif self._record.cancel_wanted():
                self._record.finish("cancelled", "cancelled: on request")
            elif isinstance(error, KeyboardInterrupt):
                self._record.finish("interrupted")
            else:
                details = {"traceback": trace} if (trace := getattr(error, "user_traceback", "")) else {}
                self._record.finish("failed", text, error_type=type(error).__name__ if error else "", **details)


def _enter() -> None:
    """Reads a job from standard input and runs it, unless another process has already claimed it."""
    requests = StopRequests()
    requests.install()
    import msgspec

    from mrcore.cli.entry import exit_process
    from mrcore.service.job_order import JobOrder
    from mrcore.storage.job_history.history_served import ServedRecord

    order = msgspec.json.decode(sys.stdin.buffer.read(), type=JobOrder)
    record = ServedRecord.claim(order.id, order.about())
    if record is not None:
        record.redirect_stdio()
        exit_process(requests, ServedJob(order, record).run(requests))


def _resume_failed_work_in_store(arguments: argparse.Namespace) -> None:
    """Replaces ``--overwrite`` with ``--resume`` if the output is in a store that holds the work of a failed run.

    The service does this for a directory, but does not contact stores.
    """
    from mrcore.base.urls import is_url
    from mrcore.runtime.sinks.names import parts_sink

    output = os.fsencode(getattr(arguments, "output", None) or "")
    may_resume = "resume" in arguments and arguments.overwrite and not getattr(arguments, "single", False)
    if may_resume and is_url(output) and parts_sink(output, overwrite=False, resume=True).has_failed_work():
        arguments.overwrite = False
        arguments.resume = True


if __name__ == "__main__":
    _enter()
