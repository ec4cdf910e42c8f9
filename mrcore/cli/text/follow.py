"""``--follow``: runs a command as a stream until it is stopped. ``wordcount`` prints the counts that change."""

from __future__ import annotations

import argparse
import contextlib
import os

from mrcore.base.notes import note
from mrcore.base.urls import is_url
from mrcore.cli.arguments.options import resolve_dash_output
from mrcore.cli.arguments.server_options import add_consumer_group, names_server
from mrcore.cli.parser import Parser
from mrcore.cli.printing.output import check_open
from mrcore.cli.streams.stream_options import add_stream_options, stream_options_of
from mrcore.errors import UsageError
from mrcore.streaming.planner.stream_options import OPTIONS, flag_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.dataflow.sink import Sink
    from mrcore.engine.spec import KeyExtraction
    from mrcore.plan.nodes import Node
    from mrcore.streaming.runner.handle import StreamHandle

OUTPUT_POLL_INTERVAL_S = 0.5
"""How often to check whether the reader of standard output has closed the pipe."""
_BATCH_OPTION_DEFAULTS = {  # options of batch jobs, and their defaults
    "top": None, "single": False, "overwrite": False, "resume": False, "json": False,
    "reducers": None, "split": None, "tmp_limit": None, "max_attempts": 4, "skip_bad": 0, "skipped": None,
    "speculation": "auto", "task_timeout": 0, "dry_run": False, "field": None,
    "coordinator": None, "executor": "local", "detach": False, "token_file": None,
    "replicas": None, "hedge": None, "verify_tasks": None, "to": None, "plain_types": False,
}  # fmt: skip
BATCH_ONLY_OPTIONS = {name: default for name, default in _BATCH_OPTION_DEFAULTS.items() if name not in OPTIONS}
"""The batch job options that streams do not support, with their defaults."""
FOLLOW_ONLY = tuple([name.replace("_", "-") for name in OPTIONS if name not in _BATCH_OPTION_DEFAULTS])
"""The flags of streams that batch jobs do not have, without their dashes."""


def add_follow(parser: Parser, *, counts: bool = True) -> None:
    """Adds ``--follow`` and the stream options to a command that already has the batch job options.

    ``counts`` is true for a command that emits counts, and false for one that copies rows.
    """
    group = parser.group("streaming")
    if counts:
        group.add_argument(
            "--follow",
            action="store_true",
            help="keep reading growing files or a Kafka topic, and print updated counts",
        )
        group.add_argument(
            "--every", metavar="TIME", help="how often --follow prints counts, such as 500ms or 1m (default: 1s)"
        )
    else:
        group.add_argument("--follow", action="store_true", help="copy a Kafka topic's messages as they arrive")
    group.add_argument("--state", metavar="DIR", help="checkpoint directory or URL, to resume after a restart")
    group.add_argument("--drain", action="store_true", help="read the existing input, then end the stream permanently")
    add_stream_options(group)
    add_consumer_group(parser)


def check_follows(arguments: argparse.Namespace) -> bool:
    """Returns whether ``--follow`` was given. Raises UsageError for options that do not apply in the chosen mode."""
    if not arguments.follow:
        for name in ("every", "state", "drain", *stream_options_of(arguments)):
            if getattr(arguments, name, None) not in (None, False) and name not in _BATCH_OPTION_DEFAULTS:
                remedy = "add --follow, or remove the option"
                raise UsageError(f"{flag_of(name)} applies only to streams: {remedy}")
        return False
    is_copy = "every" not in arguments
    usable = {"field": names_server(*arguments.paths), "to": is_copy or names_server(arguments.output)}
    for name, default in BATCH_ONLY_OPTIONS.items():
        if getattr(arguments, name, default) != default and not usable.get(name):
            raise UsageError(f"--{name.replace('_', '-')} cannot be used with --follow: remove it")
    if arguments.output is not None and arguments.state is None:
        raise UsageError("-o with --follow requires a checkpoint directory: add --state DIR")
    if arguments.tmp is not None and arguments.state is not None:
        note("--tmp has no effect with --state, which holds all files of the stream: remove --tmp")
    if arguments.progress == "on":
        note("--progress has no effect with --follow: 'mrcore stream show STATE' shows a stream's progress")
    return True


def follow(keys: KeyExtraction, arguments: argparse.Namespace) -> int:
    """Counts words as a stream until it is stopped, and returns the exit status."""
    return run_stream(arguments, lambda spool: _sink_of(keys, _text_of(arguments, spool), arguments))


def run_stream(arguments: argparse.Namespace, make_sink: Callable[[bytes], Sink]) -> int:
    """Runs a command as a stream until it is stopped, and returns the exit status.

    Args:
        make_sink: builds the stream and returns its sink. It receives a path at which to buffer standard input, or
            ``b""`` with ``--state``.
    """
    from mrcore.dataflow.executors import Local
    from mrcore.dataflow.readers.followed_tables import stream_state
    from mrcore.dataflow.streams import stream_to
    from mrcore.storage.intermediate.workdir import choose_tmp, temporary

    resolve_dash_output(arguments)
    with contextlib.ExitStack() as stack:
        options = {"state": arguments.state, "sync": "interval"}
        spool = b""
        if arguments.state is None:
            requested_tmp = None if arguments.tmp is None else os.fsencode(arguments.tmp)
            work = stack.enter_context(temporary(choose_tmp(requested_tmp, small=True, option="--tmp")[0]))
            options = {"state": work.file("state"), "sync": "none"}
            spool = work.file("spool")
        with stream_state(os.fsencode(options["state"])):
            sink = make_sink(spool)
        # With a server or an object store, each epoch costs a request, so keep the longer default epoch.
        uses_short_epochs = "every" in arguments and not names_server(arguments.output) and not is_url(options["state"])
        options |= {"epoch": "10ms"} if uses_short_epochs else {}
        executor = Local(workers=arguments.workers or 1, memory=arguments.memory)
        handle = stream_to(sink, executor, {**options, **stream_options_of(arguments)}, is_command=True)
        _run_until_stopped(handle, arguments)
    return 0


def _text_of(arguments: argparse.Namespace, spool: bytes) -> Node:
    """Returns the plan node that follows the input text: topics, growing files, or standard input via ``spool``."""
    from msgspec.structs import replace

    from mrcore.cli.arguments.row_options import text_of_files
    from mrcore.cli.jobs.graph_run import text_of
    from mrcore.dataflow.readers.listening import listen
    from mrcore.formats.discovery.paths import options_of, with_options_of
    from mrcore.formats.text.encodings import is_read_by_lines
    from mrcore.plan.nodes import FollowedScan

    if names_server(*arguments.paths):
        return text_of(arguments)
    scan = text_of_files(arguments)
    paths = scan.paths
    decoding = options_of(paths).decoding
    reads_files = "-" not in (paths or ("-",))
    if reads_files and decoding in ("utf-16:strict", "utf-32:strict"):  # a stream detects these by the byte order mark
        paths = with_options_of(paths, paths)
        paths.decoding = ""
    elif decoding and not is_read_by_lines(decoding):
        raise UsageError(f"--follow cannot decode {arguments.encoding} line by line: pipe the text through iconv")
    if reads_files:
        return FollowedScan(paths, raw=scan.raw)
    if len(paths) > 1 or not spool:
        raise UsageError("--follow cannot combine standard input with other files or with --state: remove one of them")
    text = listen("-", spool=os.fsdecode(spool), format="text").plan
    assert isinstance(text, FollowedScan)
    if not decoding:
        return text
    spooled = with_options_of(text.paths, text.paths)
    spooled.decoding = decoding
    return replace(text, paths=spooled)


def _sink_of(keys: KeyExtraction, text: Node, arguments: argparse.Namespace) -> Sink:
    """Returns the sink that counts the words of ``text``, and emits the changed counts every ``--every``."""
    from mrcore.dataflow.sink import Sink, in_memory, writer_factory_for
    from mrcore.plan.nodes import Changes, Counting, Group, Tokens, Write
    from mrcore.runtime.sinks.names import target_of
    from mrcore.runtime.sinks.spelling import COMMAND
    from mrcore.streaming.sinks.printed import PrintedEnd
    from mrcore.windowing.times import parse_duration

    every_us = parse_duration(arguments.every or "1s", "--every", least=1)
    if names_server(arguments.output):
        return _server_sink_of(Tokens(text, keys), arguments)
    counts = Group(Tokens(text, keys), Counting(arguments.min_count))
    target = target_of(b"", COMMAND, compression=arguments.output_compression, is_stream=True)
    text_options = target.text_options("tsv", escape_formulas=arguments.escape_formulas)
    end = Write(Changes(counts, every_us), "tsv", text=text_options)
    if arguments.output is not None:
        return Sink(end, writer_factory_for(arguments.output, single=False, overwrite=False, resume=False))
    if target.compression:
        raise UsageError("--output-compression with --follow requires part files: add -o DIR")
    check_open()
    return Sink(end, in_memory, PrintedEnd(is_raw=arguments.raw_control_chars))


def _server_sink_of(words: Node, arguments: argparse.Namespace) -> Sink:
    """Returns the sink that writes changed word counts to a topic or a table. The default key is the word."""
    from mrcore.cli.jobs.graph_run import key_column_of
    from mrcore.cli.servers.datasets import server_sink
    from mrcore.dataflow.dataset import Dataset
    from mrcore.dataflow.expr.expressions import col
    from mrcore.engine.aggregates.registry import AGGREGATES
    from mrcore.engine.functions.row_makers import Named
    from mrcore.formats.row_form import Column
    from mrcore.plan.nodes import Apply

    key = key_column_of(arguments)
    assert key is not None
    rows = Dataset[object](Apply(words, "map", Named((Column(key, "string"),))))
    counts = rows.group_by(key).agg(count=AGGREGATES["count"].build(None)).changes(every=arguments.every or "1s")
    arguments.output_key = arguments.output_key or [key]
    if arguments.min_count > 1:
        counts = counts.where(col("count") >= arguments.min_count)
    return server_sink(counts, arguments)


def _run_until_stopped(handle: StreamHandle, arguments: argparse.Namespace) -> None:
    """Runs the stream in a background thread, until it ends or the reader of standard output closes the pipe."""
    import select

    stdout_poll = select.poll()
    stdout_poll.register(1, 0)
    arguments.requests.disable_interrupts()  # defer signals until there is a running stream to stop
    try:
        handle.start()
        arguments.requests.enable_interrupts()
        if arguments.drain:
            handle.ask_to_end(drains=True)
        while handle.status == "running":
            with contextlib.suppress(TimeoutError):
                handle.wait(OUTPUT_POLL_INTERVAL_S)
            if arguments.output is None and stdout_poll.poll(0):  # detects a closed pipe even when nothing is printed
                handle.stop()
        arguments.is_drained = handle.wait().is_drained  # for the service
    except KeyboardInterrupt:
        with contextlib.suppress(BrokenPipeError):
            handle.stop()
        raise
