"""``mrcore stream run``: runs the stream that a Python function defines, until it is stopped or drained."""

from __future__ import annotations

import argparse
import contextlib
import os
import sys

from mrcore.cli.arguments.input_options import add_store
from mrcore.cli.arguments.output_options import OUTPUT_FORMATS, add_escape_formulas, add_output_compression
from mrcore.cli.arguments.server_options import add_server_output, names_server
from mrcore.cli.parser import Commands, add_command, add_verbose
from mrcore.cli.printing.output import write_note
from mrcore.cli.streams.stream_options import add_stream_options, stream_options_of
from mrcore.errors import UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.dataflow.sink import Sink
    from mrcore.streaming.runner.handle import StreamHandle
    from mrcore.streaming.runner.run import StreamResult

INTERVAL_S = 0.5
"""The interval at which the progress line is redrawn."""
_EXAMPLES = """\
mrcore stream run clicks.py 'logs/*.csv' -o clicks/ --state clicks.state
mrcore stream run jobs.py:errors app.log --state errors.state -- 'err(or)?'
"""
_NOTES = """\
In JOB.py:NAME, NAME is a function that takes the input paths, followed by any arguments after -- as strings. It returns
a dataset read with follow=True, or the result of a call such as write_csv(..., run=False). You can omit NAME if the
file has only one function.

To stop the stream, use Ctrl-C, SIGTERM or 'mrcore stream stop'. To resume it, run the original command again. A second
Ctrl-C kills the stream, which is also safe: each row is still written exactly once.

For failover, keep the state in an object store (--state s3://bucket/name/), and run the same command with --standby on
a second machine. It takes over when the first process ends.
"""


def add_run(actions: Commands) -> None:
    """Registers ``mrcore stream run``."""
    usage = "run --state DIR [options] JOB.py[:NAME] [PATH ...]"
    parser = add_command(actions, usage, "run or resume a stream written in Python", _EXAMPLES, _NOTES, is_grouped=True)
    parser.set_defaults(run=run, job_arguments=[])
    parser.featured = ("--format", "--sync", "--epoch", "--snapshot", "--upgrade", "--skip-bad", "--standby")
    parser.add_argument("job", metavar="JOB.py[:NAME]", help="Python file, and the function in it")
    parser.add_argument("paths", nargs="*", metavar="PATH", default=[], help="files, directories or patterns to follow")
    common = parser.common
    output = parser.group("output")
    common.add_argument("--state", metavar="DIR", required=True, help="checkpoint directory or URL, to resume from")
    common.add_argument("-o", "--output", metavar="DIR", help="directory, Kafka topic or database to write to")
    common.add_argument(
        "--drain",
        action="store_true",
        help="read the existing input, close all windows, and end the stream permanently",
    )
    common.add_argument("-j", "--workers", type=int, metavar="N", help="worker processes (default: 1)")
    common.add_argument("--memory", metavar="SIZE", help="total memory budget (default: 256 MiB)")
    common.add_argument("-q", "--quiet", action="store_true", help="show no progress")
    add_verbose(parser)
    output.add_argument("--format", choices=OUTPUT_FORMATS, help="output format (default: csv; tsv for counts)")
    add_escape_formulas(output)
    add_output_compression(output)
    add_stream_options(streaming := parser.group("streaming"))
    add_store(streaming)
    add_server_output(parser, "--format")


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs the stream to its end, and returns the exit status."""
    from mrcore.cli.jobs.run import prepare_for_user_code, redirect_stdout_to_stderr
    from mrcore.dataflow.executors import Local
    from mrcore.dataflow.streams import stream_to
    from mrcore.plan.reader_flags import naming_arguments

    if arguments.requests.is_installed:
        prepare_for_user_code(arguments)
    with redirect_stdout_to_stderr(), naming_arguments():
        options = {"state": arguments.state, **stream_options_of(arguments)}
        handle = stream_to(_sink_of(arguments), Local(arguments.workers, arguments.memory), options, is_command=True)
        result = _run_until_stopped(handle, arguments)
    arguments.is_drained = result.is_drained  # for the service
    if not arguments.quiet:
        from mrcore.cli.streams.stream_lines import counted

        outcome = f"{'drained' if result.is_drained else 'stopped'} after {counted(result.rows, 'row')}"
        destination = arguments.output or next(iter(result.outputs), arguments.state)  # a view in memory has no path
        write_note(f"mrcore: {shown(destination)}: {outcome} in {counted(result.epochs, 'epoch')}")
    return 0


def _sink_of(arguments: argparse.Namespace) -> Sink:
    """Loads the user's file, calls its function, and returns the stream's sink."""
    from types import FunctionType

    from mrcore.cli.jobs.run import make_job
    from mrcore.dataflow.readers.followed_tables import stream_state

    def is_default(value: object) -> bool:
        return isinstance(value, FunctionType) and not value.__name__.startswith("_")

    with stream_state(os.fsencode(arguments.state)):
        return make_job(arguments, is_default, lambda result, name: _end_of(result, name, arguments))


def _end_of(result: object, name: str, arguments: argparse.Namespace) -> Sink:
    """Returns the sink for a stream function's result: the result itself, or one that writes the dataset to ``-o``."""
    from mrcore.dataflow.dataset import Dataset
    from mrcore.dataflow.sink import Sink
    from mrcore.plan.nodes import Write
    from mrcore.plan.properties import columns_of

    if isinstance(result, Sink):
        if arguments.output is not None:
            raise UsageError(f"{name} returns a sink with its own output: remove -o, or return a dataset")
        if arguments.escape_formulas or arguments.output_compression != "auto":
            remedy = (
                "remove --escape-formulas and --output-compression, and pass escape_formulas= or compression= to "
                "the sink"
            )
            raise UsageError(f"{name} returns a sink with its own output options: {remedy}")
        sink_format = result.end.format.replace("tabs", "tsv") if isinstance(result.end, Write) else ""
        if arguments.format not in (None, sink_format):
            write_note(f"mrcore: note: --format has no effect, because {name} returns a sink with its own format")
    elif not isinstance(result, Dataset):
        problem = f"{name} returned {type(result).__name__}, which cannot run as a stream"
        raise UsageError(f"{problem}: return a dataset, or a sink created with run=False")
    elif arguments.output in (None, "", "-"):
        raise UsageError("the stream has no output: name a directory with -o")
    elif names_server(arguments.output):
        from mrcore.cli.servers.datasets import server_sink

        result = server_sink(result, arguments)
    else:
        form = arguments.format or ("tsv" if columns_of(result.plan) is None else "csv")
        compression = arguments.output_compression
        escapes = arguments.escape_formulas
        if form in ("csv", "tsv"):
            write = result.write_csv if form == "csv" else result.write_tsv
            result = write(arguments.output, run=False, compression=compression, escape_formulas=escapes)
        elif escapes:
            raise UsageError(f"--escape-formulas applies only to CSV and TSV, not {form}: remove it")
        else:
            result = result.write_files(arguments.output, format=form, run=False, compression=compression)
    if result.end.is_bounded:
        raise UsageError(f"{name} has only bounded input: read it with follow=True, or use 'mrcore run'")
    return result


def _run_until_stopped(handle: StreamHandle, arguments: argparse.Namespace) -> StreamResult:
    """Runs the stream in a background thread, waits for it and returns its result.

    A stop signal thus interrupts only the waiting thread, which then stops the stream cleanly.
    """
    arguments.requests.disable_interrupts()  # defer signals until there is a running stream to stop
    try:
        handle.start()
        arguments.requests.enable_interrupts()
        if arguments.drain:
            handle.ask_to_end(drains=True)
        if not arguments.quiet and os.isatty(2):
            _show(handle)
        return handle.wait()
    except KeyboardInterrupt as interrupt:
        handle.stop()
        interrupt.add_note(f": {shown(arguments.state)}: run the same command to resume")
        raise


def _show(handle: StreamHandle) -> None:
    """Displays a progress line until the stream ends."""
    from mrcore.cli.streams.stream_lines import progress_text
    from mrcore.runtime.progress.status_line import StatusLine

    line = StatusLine(sys.stderr)
    with line.watched():
        while handle.status == "running":
            with contextlib.suppress(TimeoutError):
                handle.wait(INTERVAL_S)
            if (status := handle.describe()) is not None:
                line.show(f"mrcore: {progress_text(status)}")
