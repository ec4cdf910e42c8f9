"""Explains the errors that occur while the driver or a worker imports a job file, or another module of the user."""

from __future__ import annotations

import traceback

from mrcore.base.terminal import escape_controls
from mrcore.base.tracebacks import is_of_import, remove_import_frames
from mrcore.errors import MrcoreError, OutputExistsError, SerializationError, UsageError, shown


def job_at_import(error: Exception) -> str:
    """Returns the place and the remedy if a module started a job on import that cannot run here, and else "".

    Such a job cannot be refused beforehand. It is valid if a worker can repeat or skip it, as when it collects a small
    lookup table, or runs only if its output is missing.
    """
    if not isinstance(error, OutputExistsError | UsageError) or not error._is_from_job:
        return ""
    frames = traceback.walk_tb(error.__traceback__)
    places = [(frame.f_code.co_filename, line) for frame, line in frames if frame.f_code.co_name == "<module>"]
    if not places:
        return ""
    path, line = places[-1]
    return (
        f"{shown(path)} starts a job at line {line} whenever it is imported, as each worker does: remove that call, "
        'or put it under if __name__ == "__main__":'
    )


def worker_error(error: Exception) -> MrcoreError:
    """Returns the error to report for an exception that a worker met while it loaded a job's code."""
    if advice := job_at_import(error):
        return UsageError(advice)
    if isinstance(error, SerializationError | UsageError):
        return error
    if isinstance(error, ModuleNotFoundError):
        failure = SerializationError(
            f"a module of the job is missing in the worker: {error.name}: put it next to the job's file, or install it"
        )
    else:
        failure = SerializationError(
            f"the worker cannot load the job: {type(error).__name__}: {shown(str(error))}: move the failing code from "
            "the import or __setstate__ into the function"
        )
    report = traceback.TracebackException.from_exception(error, compact=True)
    if is_of_import(report):
        remove_import_frames(report)
        failure.user_traceback = escape_controls("".join(report.format()).rstrip("\n"))  # it may quote data
    return failure
