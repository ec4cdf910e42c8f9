"""Runs a job or a peer once in its own directory, and reads its output."""

from __future__ import annotations

import json
import os
import re
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

from mrcore.bench.corpus import Content, Corpus, content_of
from mrcore.bench.measure import environment, files_in, measure, tail_of
from mrcore.bench.peer import peer_command, placeholders
from mrcore.bench.report import Failure, Run, Setting
from mrcore.errors import MrcoreError, shown
from mrcore.formats.discovery.inputs import OUTPUT_EXTRAS, OUTPUT_WORK
from mrcore.runtime.kept_work import KEPT_WORK_START

_SAMPLING = 0.01
_BOOKKEEPING = frozenset(map(os.fsdecode, OUTPUT_EXTRAS))
_TRACEBACK_BYTES = 16_384
# A syntax error has no first line of its own.
_TRACEBACK = re.compile(r'^(Traceback \(most recent call last\):|  File ").*', re.MULTILINE | re.DOTALL)


class Job(NamedTuple):
    """A job of mrcore that a benchmark runs.

    Attributes:
        title: the command without its inputs and secrets, by which reports know the job.
        command: builds the command line of a run from the input paths, the output path and a setting. The command
            must print a job report, as ``--json`` does.
        name: what the user calls the job, if it is compared with other jobs.
        file_index: which word of the title names the job's Python file, if it has one.
        has_secrets: the title hides arguments, which the job's error messages might repeat.
        remedy: a sentence to add to the message if the job fails.
    """

    title: str
    command: Callable[[list[str], str, Setting], list[str]]
    name: str | None = None
    file_index: int | None = None
    has_secrets: bool = False
    remedy: str = ""


class FailedRunError(MrcoreError):
    """A job or a peer did not succeed.

    Attributes:
        failure: what reports may say about it. The message can say more.
        user_traceback: that of the job's own code, or an empty string.
    """

    failure: Failure
    user_traceback = ""


class Trial(NamedTuple):
    """A setting with its program, which is a job or a peer's shell command, and its input."""

    setting: Setting
    program: Job | str
    corpus: Corpus
    content: Content
    uncompressed_bytes: int | None

    def command(self, folder: Path) -> list[str]:
        """Returns the trial's command, with its output under ``folder``."""
        setting = self.setting
        output = str(folder / "output")
        if isinstance(self.program, str):
            return peer_command(setting.peer or "", self.program, self.corpus.expanded_paths(), output, setting.workers)
        return self.program.command(self.corpus.paths, output, setting)

    def run(self, folder: Path) -> Run:
        """Runs the trial in the current directory and returns its measurements.

        All files of the run go into ``folder``, which must be empty.

        Raises:
            FailedRunError: the program failed.
        """
        output, tmp, stdout_path, stderr_path = (folder / name for name in ("output", "tmp", "stdout", "stderr"))
        tmp.mkdir()
        # Keep runs out of the user's job history.
        history = {} if self.setting.peer else {"XDG_STATE_HOME": str(folder)}
        with stdout_path.open("wb") as stdout, stderr_path.open("wb") as stderr:
            usage = measure(
                self.command(folder),
                sampling=_SAMPLING,
                folders=[tmp, output / os.fsdecode(OUTPUT_WORK)],
                stdin=subprocess.DEVNULL,
                stdout=stdout,
                stderr=stderr,
                env=environment(tmp) | history,
            )
        if usage.status:
            raise self._error_of(usage.status, stderr_path)
        job_report = {} if self.setting.peer else self._report_in(stdout_path)
        if "result" in job_report and not output.exists():
            output.write_text(json.dumps(job_report["result"]))
        written = content_of(self.output_files(folder))
        counters = job_report.get("counters", {})
        is_plain = self.corpus.inputs and all(map(self.corpus.is_plain, self.corpus.inputs))
        documents = counters.get("records_in") or (self.content.lines if is_plain else None)
        return Run(
            usage.seconds,
            usage.cpu_s,
            usage.other_cpu_s,
            usage.memory_bytes,
            max(usage.folder_bytes, job_report.get("tmp", {}).get("peak", 0)),
            self.content.size / 1e6 / usage.seconds,
            documents,
            documents and documents / usage.seconds,
            {name: seconds for name, seconds in job_report.get("seconds", {}).items() if name != "total"},
            written.size,
            written.digest,
            None if self.uncompressed_bytes is None else self.uncompressed_bytes / 1e6 / usage.seconds,
            None if "result" in job_report else counters.get("records_out"),
            None if self.setting.peer else "threads" if job_report.get("threads") else "workers",
        )

    def output_files(self, folder: Path) -> list[Path]:
        """Returns the output files of a run in ``folder``, without bookkeeping files."""
        is_printed = isinstance(self.program, str) and "output" not in placeholders(self.program)
        output = folder / ("stdout" if is_printed else "output")
        return [path for path in files_in(output) if path.parent != output or path.name not in _BOOKKEEPING]

    def _report_in(self, stdout_path: Path) -> dict[str, Any]:
        """Returns the JSON job report in the first line of a run's standard output."""
        with stdout_path.open("rb") as file:
            try:
                return dict(json.loads(file.readline()))
            except ValueError, TypeError:
                raise self._error(Failure(0, "check that the job runs to completion")) from None

    def _error_of(self, status: int, stderr_path: Path) -> FailedRunError:
        """Returns the error for a program that ended with ``status``. A negative status is a signal."""
        tail = f"\n{tail_of(stderr_path, _TRACEBACK_BYTES)}"
        printed, separator, message = tail.rpartition("\nmrcore: ")
        if not separator or message.startswith("note: "):  # not an error of mrcore
            printed = ""
            message = tail_of(stderr_path)
        # A long job offers to resume its finished tasks, but the benchmark removes them with the run's directory.
        message = message.partition(f"; {KEPT_WORK_START}")[0]
        error = self._error(Failure(status, shown(" ".join(message.split())) or "run it by itself to see why"))
        if traceback := _TRACEBACK.search(printed):
            error.user_traceback = traceback[0]
        return error

    def _error(self, failure: Failure) -> FailedRunError:
        """Returns the error for a failure. Its exit status is that of a job, or else 1."""
        if isinstance(self.program, str):
            error = FailedRunError(f"peer {self.setting} {failure}")
            # The shell repeats a command that it cannot run, and the command may contain secrets.
            error.failure = Failure(failure.status, "")
            return error
        failure = Failure(failure.status, ". ".join(filter(None, [failure.reason, self.program.remedy])))
        error = FailedRunError(f"{self.setting} {failure}")
        error.failure = Failure(failure.status, "") if self.program.has_secrets else failure
        error.exit_code = max(failure.status, 1)
        return error
