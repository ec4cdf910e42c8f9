"""``mrcore view rebuild``: recomputes a view as a batch job up to its stream's offsets, then switches to it."""

from __future__ import annotations

import argparse
import contextlib
import functools
import os
import time

from mrcore.cli.parser import Commands, add_command, add_verbose
from mrcore.cli.printing.output import write_note
from mrcore.errors import InputError, MrcoreError, UsageError, did_you_mean, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from mrcore.dataflow.dataset import Dataset
    from mrcore.dataflow.unbounded.view_ends import ViewResult

VIEW_SEARCH_PATH = (".", "views")
"""The directories searched by default for a view that is given by name."""
_EXAMPLES = """\
mrcore view rebuild counts --every 1h
mrcore view rebuild views/ --state counts.state   # first time, without at=
mrcore view rebuild words/ jobs.py:words corpus/
"""
_NOTES = """\
By default, the rebuild runs the same program as the running stream that updates the view. To use another function, pass
JOB.py:NAME, as you would to 'mrcore stream run'.

A rebuild reads each input that has follow=True up to the position that the stream has reached. If your function has no
such input, the result is a batch-only view, which no stream updates.

Interrupting a rebuild is safe, because readers see the old version of the view until the new one is complete.

With --every, a failed rebuild is reported and tried again at the next interval. Only a failure of the first rebuild
ends the command.
"""


def add_rebuild(actions: Commands) -> None:
    """Registers ``mrcore view rebuild``."""
    usage = "rebuild [options] VIEW [JOB.py[:NAME] [PATH ...]]"
    parser = add_command(actions, usage, "recompute a view's results with a batch job", _EXAMPLES, _NOTES)
    parser.set_defaults(run=run, job_arguments=[])
    parser.add_argument("view", metavar="VIEW", help="the view's directory or name")
    parser.add_argument(
        "job",
        nargs="?",
        metavar="JOB.py[:NAME]",
        help="function that computes the view (default: the one that the view's stream runs)",
    )
    parser.add_argument("paths", nargs="*", metavar="PATH", default=[], help="the function's input files")
    parser.add_argument("--every", metavar="TIME", help="repeat at this interval, such as 1h, until Ctrl-C")
    parser.add_argument(
        "--views", action="append", metavar="DIR", help="where to look for a view by name (default: ./ and ./views/)"
    )
    parser.add_argument(
        "--state", metavar="DIR", help="the stream's state directory (default: the one recorded in the view)"
    )
    parser.add_argument("--name", metavar="NAME", help="view name, if the stream has several or there is no stream")
    parser.add_argument(
        "--overwrite", action="store_true", help="replace a view that has a different name or belongs to another stream"
    )
    parser.add_argument("-j", "--workers", type=int, metavar="N", help="worker processes (default: one per core)")
    parser.add_argument("--memory", metavar="SIZE", help="total memory budget (default: half of available RAM)")
    parser.add_argument("-q", "--quiet", action="store_true", help="do not report new versions")
    add_verbose(parser)


def find_view(arguments: argparse.Namespace, *, may_be_new: bool = False) -> bytes:
    """Returns the directory of the view that the user gave as a path or a name.

    Raises:
        InputError: no such view exists, and ``may_be_new`` is false.
        UsageError: several views have that name.
    """
    from mrcore.views.documents import CURRENT
    from mrcore.views.queries import folders_by_name

    path = os.path.realpath(os.fsencode(arguments.view))
    if os.path.lexists(os.path.join(path, CURRENT)):
        return path
    directories_by_name = folders_by_name(map(os.fsencode, arguments.views or VIEW_SEARCH_PATH))
    matches = directories_by_name.get(arguments.view, [path] if may_be_new else [])
    if not matches:
        remedy = did_you_mean(arguments.view, directories_by_name) or ": name its directory, or add --views DIR"
        raise InputError(f"no such view: {shown(arguments.view)}{remedy}")
    if len(matches) > 1:
        raise UsageError(f"ambiguous view name: {', '.join(map(shown, matches))}: name one of these directories")
    return matches[0]


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Rebuilds the view, and returns the exit status."""
    from mrcore.cli.jobs.run import prepare_for_user_code, redirect_stdout_to_stderr
    from mrcore.windowing.times import parse_duration

    every_s = None if arguments.every is None else parse_duration(arguments.every, "--every", least=1) / 1e6
    directory = find_view(arguments, may_be_new=bool(arguments.state or arguments.job))
    if arguments.requests.is_installed:
        prepare_for_user_code(arguments)
    with redirect_stdout_to_stderr():
        dataset = _dataset_of_file(arguments, directory) if arguments.job else None
        rebuild = functools.partial(_rebuild, arguments, directory, dataset)
        start_s = time.monotonic()
        rebuild()
        while every_s is not None:
            while (remaining_s := start_s + every_s - time.monotonic()) > 0:
                time.sleep(min(remaining_s, 3600))
            start_s = time.monotonic()
            try:
                rebuild()
            except MrcoreError as error:  # may be temporary, as with a restarting stream or a full disk
                write_note(f"mrcore: rebuild failed, the view is unchanged: {shown(str(error))}")
    return 0


def _rebuild(arguments: argparse.Namespace, folder: bytes, dataset: Dataset[Any] | None) -> None:
    """Writes a new version of the view, from ``dataset`` or, if that is None, from the running stream's plan.

    Unbounded input is read up to the stream's current source offsets.
    """
    from mrcore.connectors.files.cut import Cut
    from mrcore.dataflow.dataset import Dataset
    from mrcore.dataflow.executors import Local
    from mrcore.engine.udf.pickling import load_program
    from mrcore.streaming.runner.control import ask_for

    name = arguments.name
    if dataset is None or not dataset.plan.is_bounded:
        state, name = _stream_of(arguments, folder)
        if dataset is None:
            dataset = Dataset(load_program(ask_for(state, "plan", name or "")))
        dataset = dataset.upto(Cut.decode(ask_for(state, "cut")))
    executor = Local(arguments.workers, arguments.memory)
    result = dataset.write_view(folder, name=name, overwrite=arguments.overwrite, executor=executor)
    if not arguments.quiet:
        write_note(_summary(result))


def _stream_of(arguments: argparse.Namespace, folder: bytes) -> tuple[bytes, str | None]:
    """Returns the state directory of the view's stream, and the view's name.

    They are looked up for each rebuild, because another stream may have taken over the view.
    """
    from mrcore.views.switch import read_current

    if arguments.state is not None:
        return os.path.abspath(os.fsencode(arguments.state)), arguments.name
    current = read_current(folder)
    if current is None or current.stream is None:
        raise UsageError(
            f"the view has no stream: {shown(folder)}: pass a stream's state directory with --state, or name a "
            "JOB.py that does not follow files"
        )
    return os.fsencode(current.stream.state), arguments.name or current.name


def _dataset_of_file(arguments: argparse.Namespace, folder: bytes) -> Dataset[Any]:
    """Loads the user's file, and returns the dataset that its function builds."""
    from types import FunctionType

    from mrcore.cli.jobs.run import make_job
    from mrcore.dataflow.dataset import Dataset
    from mrcore.dataflow.readers.followed_tables import stream_state
    from mrcore.dataflow.sink import Sink

    def is_default(value: object) -> bool:
        return isinstance(value, FunctionType) and not value.__name__.startswith("_")

    def to_dataset(made: object, name: str) -> Dataset[Any]:
        if isinstance(made, Sink):  # a stream's function may return a sink: use its input
            return Dataset(made.end.inputs[0])
        if not isinstance(made, Dataset):
            raise UsageError(f"{name} must return a dataset, but returned {type(made).__name__}")
        return made

    state = None
    with contextlib.suppress(UsageError):  # a view may have no stream
        state = _stream_of(arguments, folder)[0]
    with stream_state(state):
        return make_job(arguments, is_default, to_dataset)


def _summary(result: ViewResult) -> str:
    """Returns the line printed after a rebuild: the view's new version, its key count and its last epoch."""
    from mrcore.cli.streams.stream_lines import counted

    cut = "" if result.cut is None else f", up to epoch {result.cut}"
    return f"mrcore: {shown(result.name)}: version {result.version} has {counted(result.keys, 'key')}{cut}"
