"""Runs a command line, and turns its errors into a message and an exit status.

Data goes to standard output, everything else to standard error. An error is one line, ``mrcore: what: where: what to
do``. Tracebacks of mrcore's own code are shown only with ``-v``. Each command (``verb`` in the code) has a module in
this package with ``add_parser`` and ``run``, and imports the rest of mrcore only when it is used.
"""

from __future__ import annotations

import errno
import os
import sys

from mrcore.cli.printing.output import write_note, write_out
from mrcore.cli.stop_requests import Stopped, StopRequests
from mrcore.errors import (
    BudgetError,
    DiskFullError,
    InputError,
    JobDetached,
    MrcoreError,
    SerializationError,
    UsageError,
    UserCodeError,
    shown,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    import argparse
    from collections.abc import Callable

    Perform = Callable[[argparse.Namespace, set[int]], int]

_TABLE_SUFFIXES = (".csv", ".csv.gz", ".parquet")  # users rarely intend to process these as plain text
_SIGINT = 2  # importing `signal` takes longer than printing the help page


def main(argv: list[str] | None = None, requests: StopRequests | None = None, instead: Perform | None = None) -> int:
    """Runs the command and returns its exit status: 0, or a status that :mod:`mrcore.errors` defines.

    Args:
        argv: the command-line arguments; by default those of this process.
        requests: the stop signal handler, if the command owns the process.
        instead: a function to call in place of :func:`perform`.
    """
    requests = requests or StopRequests()  # not installed, so it receives no signals
    try:
        requests.enable_interrupts()
        status = _run(argv, requests, instead or perform)
        requests.disable_interrupts()
    except JobDetached as detached:
        requests.disable_interrupts()
        status = _fail("".join(["the job continues on the cluster", *getattr(detached, "__notes__", ())]), 0)
    except KeyboardInterrupt as interrupt:
        requests.disable_interrupts()
        signal_number = interrupt.number if isinstance(interrupt, Stopped) else _SIGINT
        text = "interrupted" if signal_number == _SIGINT else "terminated"
        status = _fail("".join([text, *getattr(interrupt, "__notes__", ())]), 128 + signal_number)
    return status


def perform(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs a parsed command line and returns the exit status.

    Args:
        closed: the standard file descriptors that were closed when the process started.
    """
    has_urls = any(":/" in word for word in arguments.command)
    if has_urls or "kafka_config" in arguments:
        from mrcore.cli.arguments.server_options import may_use_servers

        if may_use_servers(arguments):
            return _perform_with_servers(arguments, closed)
    return _perform(arguments, closed)


def _perform_with_servers(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Validates and applies the Kafka and PostgreSQL options, runs the command and returns its exit status."""
    from mrcore.cli.arguments.server_options import names_server
    from mrcore.cli.servers.usage import check_servers

    check_servers(arguments.parser, arguments)
    if getattr(arguments, "kafka_config", None) is not None and arguments.verb != "submit":
        from mrcore.cli.servers.datasets import use_kafka_config

        use_kafka_config(arguments.kafka_config)
    # A Python job reads its paths itself.
    inputs = () if "job_arguments" in arguments else getattr(arguments, "paths", ())
    if not names_server(*inputs, getattr(arguments, "output", None)):
        return _perform(arguments, closed)
    from mrcore.cli.servers.flags import naming_flags

    with naming_flags(arguments):
        return _perform(arguments, closed)


def _perform(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Configures object stores, prepares the process, runs the command and returns its exit status."""
    if has_urls := any(":/" in word for word in arguments.command):
        from mrcore.cli.arguments.store_urls import check_urls

        check_urls(arguments.parser, arguments)
    for text in getattr(arguments, "store", None) or ():
        from mrcore.storage.stores.settings import configure_from_text

        configure_from_text(text)
    if arguments.verb != "submit":  # a submitted job runs in the service
        _prepare_process(arguments)
        _skip_reports(arguments)
        if has_urls:
            from mrcore.cli.arguments.store_urls import start_workers

            start_workers(arguments)
    first_path = "".join(getattr(arguments, "paths", ())[:1])  # saved now, because sort replaces the paths
    status: int = _run_verb(arguments, closed)
    if sys.stdout is not None:
        write_out()
    if arguments.verb in ("sort", "top", "distinct") and not arguments.quiet and first_path.endswith(_TABLE_SUFFIXES):
        from mrcore.cli.guesses.tables_as_text import note_table_as_text

        note_table_as_text(arguments, first_path)
    return status


def _run_verb(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs the command and returns its exit status.

    If it fails because column types inferred from a sample were wrong, it is rerun with types inferred from all rows.
    """
    from mrcore.base.notes import without_repeated_notes

    arguments.inferences = {}  # rows_of() adds one for each table
    original_arguments = dict(vars(arguments))  # commands modify their arguments
    notes: set[str] = set()

    def run() -> int:
        with without_repeated_notes(notes):
            status: int = arguments.run(arguments, closed)
        return status

    def rerun() -> int:
        vars(arguments).update(original_arguments, is_widened=True)
        return run()

    try:
        return run()
    except MrcoreError as error:
        if not arguments.inferences:
            raise
        from mrcore.plan.widening import rerun_widened

        return rerun_widened(error, list(arguments.inferences.values()), rerun)


def _skip_reports(arguments: argparse.Namespace) -> None:
    """Removes the reports of earlier jobs from ``arguments.paths``.

    Readers skip them too, but a command creates several readers, and each would print its own note. The two paths of
    a join are never a shell's expansion of a pattern.
    """
    if (
        arguments.verb != "join"
        and len(getattr(arguments, "paths", ())) > 1
        and not getattr(arguments, "all_files", True)
    ):
        from mrcore.formats.discovery.paths import text_paths

        if len(data_paths := text_paths(arguments.paths)) < len(arguments.paths):
            arguments.paths = list(data_paths)


def _load_msgspec() -> None:
    """Imports msgspec without typing_extensions, which is optional and loads a dozen more modules.

    mrcore's own structs do not need that package, but those of a user's job might.
    """
    if "typing_extensions" not in sys.modules:
        sys.modules["typing_extensions"] = None  # type: ignore[assignment]  # makes importing it fail
        try:
            import msgspec  # noqa: F401
        finally:
            del sys.modules["typing_extensions"]


def _prepare_process(arguments: argparse.Namespace) -> None:
    """Speeds up later imports, and enables the lookup of input files on cluster workers if needed."""
    from mrcore.base.importing import install_finder

    install_finder()  # loads the job's modules faster
    is_native = "paths" in arguments and "job_arguments" not in arguments
    if arguments.requests.is_installed and is_native and getattr(arguments, "needs_msgspec", True):
        _load_msgspec()
    if getattr(arguments, "executor", "") == "cluster":
        from mrcore.cli.arguments.options import place_of
        from mrcore.distributed.driver.input_finder import use_cluster_inputs

        use_cluster_inputs(place_of(arguments))  # the input may be on the workers' disks
    elif "MRCORE_COORDINATOR" in os.environ:
        _enable_remote_inputs(arguments)


def _run(argv: list[str] | None, requests: StopRequests, run: Perform) -> int:
    """Parses the command line and passes it to ``run``. Prints any error, and returns the exit status."""
    verbose = False
    failure_status = 0
    words = sys.argv[1:] if argv is None else argv

    def fail(text: str, status: int, error: Exception) -> int:
        return _fail(text, failure_status or status, error if verbose else None)

    try:
        closed = _open_standard_descriptors()
        if words in (["--help"], ["-h"]) and sys.stdout is not None:
            from mrcore.cli.overview import overview

            write_out(overview())
            return 0
        from mrcore.cli.parsing import parse

        arguments = parse(words)
        arguments.command = ("mrcore", *words)
        arguments.requests = requests
        verbose = getattr(arguments, "verbose", False)
        failure_status = getattr(arguments, "failure_status", 0)  # set by commands that use one status for all errors
        return run(arguments, closed)
    except (UserCodeError, SerializationError) as error:
        if error.user_traceback:
            write_note(error.user_traceback)
        return fail(str(error), error.exit_code, error)
    except (InputError, UsageError) as error:
        from mrcore.cli.guesses.advice import for_failure

        return fail(for_failure(words, str(error)) or str(error), error.exit_code, error)
    except MrcoreError as error:
        return fail(str(error), error.exit_code, error)
    except BrokenPipeError:
        return 0  # the reader closed the pipe early, as `head` does
    except MemoryError as error:
        return fail("out of memory: lower --memory or -j", BudgetError.exit_code, error)
    except Exception as error:
        if isinstance(error, OSError) and error.errno in (errno.EMFILE, errno.ENFILE):
            return fail("too many open files: raise the limit (ulimit -n), or lower -j", 1, error)
        if isinstance(error, OSError) and error.errno in (errno.ENOSPC, errno.EDQUOT):
            text = f"no space left: {error.filename or 'on a disk that the command writes to'}: free some space"
            return fail(text, DiskFullError.exit_code, error)
        text = (
            f"internal defect: {type(error).__name__}: {error}: run again with -v, and report this bug with the "
            "traceback"
        )
        return fail(text, 1, error)


def _open_standard_descriptors() -> set[int]:
    """Reopens any closed descriptor among 0, 1 and 2 on /dev/null, and returns those that were closed.

    Otherwise a data file could be opened with one of these numbers.
    """
    closed = set()
    for fd in (0, 1, 2):
        try:
            os.fstat(fd)
        except OSError:
            closed.add(fd)
            os.open(os.devnull, os.O_RDWR)
            os.set_inheritable(fd, True)
    if sys.stderr is None:
        sys.stderr = open(2, "w", closefd=False)  # noqa: SIM115 - it stays open
    return closed


def _enable_remote_inputs(arguments: argparse.Namespace) -> None:
    """Lets commands without cluster options, such as ``head``, read files on the disks of cluster workers."""
    from mrcore.storage.inputs.remote_files import split_host_path

    if any(split_host_path(os.fsencode(path)) for path in getattr(arguments, "paths", ())):
        from mrcore.distributed.driver.input_finder import use_default_cluster_inputs

        use_default_cluster_inputs()


def _fail(text: str, status: int, error: Exception | None = None) -> int:
    """Prints an error message, after the traceback of ``error`` if given, and returns ``status``. Hides secrets."""
    from mrcore.base.urls import without_secrets

    if error is not None:
        import traceback

        write_note(without_secrets("".join(traceback.format_exception(error)).rstrip()))
    write_note(f"mrcore: {shown(without_secrets(text))}")
    return status
