"""``--follow``: runs a verb as a stream, until somebody ends it. ``wordcount`` prints the counts that have changed."""

from __future__ import annotations

import argparse
import contextlib
import os

from mrcore.base.notes import note
from mrcore.base.urls import is_url
from mrcore.cli.arguments.options import settle_output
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

LOOK_S = 0.5
"""How often to look whether somebody still reads the output."""
_OF_JOBS = {  # options of batch jobs, and their defaults
    "top": None, "single": False, "overwrite": False, "resume": False, "json": False,
    "reducers": None, "split": None, "tmp_limit": None, "max_attempts": 4, "skip_bad": 0, "skipped": None,
    "speculation": "auto", "task_timeout": 0, "dry_run": False, "field": None,
    "coordinator": None, "executor": "local", "detach": False, "token_file": None,
    "replicas": None, "hedge": None, "verify_tasks": None, "to": None, "plain_types": False,
}  # fmt: skip
USELESS = {name: default for name, default in _OF_JOBS.items() if name not in OPTIONS}
"""Those of them that a stream does not have."""
FOLLOW_ONLY = tuple([name.replace("_", "-") for name in OPTIONS if name not in _OF_JOBS])
"""The flags of streams that batch jobs do not have, without their dashes."""


def add_follow(parser: Parser, *, counts: bool = True) -> None:
    """Adds the options. The verb has those of batch jobs already. Without ``counts``, it copies rows."""
    group = parser.group("streaming")
    if counts:
        group.add_argument("--follow", action="store_true", help="follow files or a topic, and print updated counts")
        group.add_argument("--every", metavar="TIME", help="update interval, such as 500ms or 1m (default: 1s)")
    else:
        group.add_argument("--follow", action="store_true", help="copy the messages of a topic as they arrive")
    group.add_argument("--state", metavar="DIR", help="checkpoint directory or URL, to resume after a restart")
    group.add_argument("--drain", action="store_true", help="read existing input, and end permanently")
    add_stream_options(group)
    add_consumer_group(parser)


def check_follows(arguments: argparse.Namespace) -> bool:
    """Returns whether the verb follows files, when it has checked that its options fit together."""
    if not arguments.follow:
        for name in ("every", "state", "drain", *stream_options_of(arguments)):
            if getattr(arguments, name, None) not in (None, False) and name not in _OF_JOBS:
                remedy = "add --follow, or remove it"
                raise UsageError(f"{flag_of(name)} applies only to streams: {remedy}")
        return False
    is_copy = "every" not in arguments
    usable = {"field": names_server(*arguments.paths), "to": is_copy or names_server(arguments.output)}
    for name, default in USELESS.items():
        if getattr(arguments, name, default) != default and not usable.get(name):
            raise UsageError(f"--{name.replace('_', '-')} cannot be used with --follow: remove it")
    if arguments.output is not None and arguments.state is None:
        raise UsageError("-o with --follow requires a checkpoint directory: add --state DIR")
    if arguments.tmp is not None and arguments.state is not None:
        note("--tmp has no effect with --state, which holds all files of the stream: remove it")
    if arguments.progress == "on":
        note("--progress has no effect with --follow: 'mrcore stream show STATE' shows a stream's progress")
    return True


def follow(keys: KeyExtraction, arguments: argparse.Namespace) -> int:
    """Counts until somebody ends it, and returns the exit status."""
    return run_stream(arguments, lambda spool: _sink_of(keys, _text_of(keys, arguments, spool), arguments))


def run_stream(arguments: argparse.Namespace, make_sink: Callable[[bytes], Sink]) -> int:
    """Runs the stream of a verb until somebody ends it, and returns the exit status.

    Args:
        make_sink: gets a path at which it may spool standard input; empty: there is none.
    """
    from mrcore.dataflow.executors import Local
    from mrcore.dataflow.readers.followed_tables import stream_state
    from mrcore.dataflow.streams import stream_to
    from mrcore.storage.intermediate.workdir import choose_tmp, temporary

    settle_output(arguments)
    with contextlib.ExitStack() as opened:
        how = {"state": arguments.state, "sync": "interval"}
        spool = b""
        if arguments.state is None:
            asked = None if arguments.tmp is None else os.fsencode(arguments.tmp)
            work = opened.enter_context(temporary(choose_tmp(asked, small=True, option="--tmp")[0]))
            how = {"state": work.file("state"), "sync": "none"}
            spool = work.file("spool")
        with stream_state(os.fsencode(how["state"])):
            sink = make_sink(spool)
        # Each epoch costs a server or a store a request, so those have longer ones by default.
        is_quick = "every" in arguments and not names_server(arguments.output) and not is_url(how["state"])
        how |= {"epoch": "10ms"} if is_quick else {}
        resources = Local(workers=arguments.workers or 1, memory=arguments.memory)
        handle = stream_to(sink, resources, {**how, **stream_options_of(arguments)}, is_command=True)
        _attend(handle, arguments)
    return 0


def _text_of(keys: KeyExtraction, arguments: argparse.Namespace, spool: bytes) -> Node:
    from msgspec.structs import replace

    from mrcore.cli.jobs.graph_run import text_of, text_of_files
    from mrcore.dataflow.readers.listening import listen
    from mrcore.formats.discovery.paths import like, options_of
    from mrcore.formats.json.json_words import are_words, note_json_names
    from mrcore.formats.text.encodings import is_read_by_lines
    from mrcore.plan.nodes import FollowedScan

    if names_server(*arguments.paths):
        return text_of(arguments)
    scan = text_of_files(arguments)
    paths = scan.paths
    decoding = options_of(paths).decoding
    reads_files = "-" not in (paths or ("-",))
    if reads_files and decoding in ("utf-16:strict", "utf-32:strict"):  # a stream goes by their byte order marks
        paths = like(paths, paths)
        paths.decoding = ""
    elif decoding and not is_read_by_lines(decoding):
        raise UsageError(f"--follow cannot decode {arguments.encoding} line by line: pipe the text through iconv")
    if scan.form is None and are_words(keys.tokenizer):
        note_json_names(map(os.fsencode, paths))
    if reads_files:
        return FollowedScan(paths, raw=scan.raw)
    if len(paths) > 1 or not spool:
        raise UsageError("--follow cannot combine standard input with other files or with --state: remove one of them")
    text = listen("-", spool=os.fsdecode(spool), format="text").plan
    assert isinstance(text, FollowedScan)
    if not decoding:
        return text
    spooled = like(text.paths, text.paths)
    spooled.decoding = decoding
    return replace(text, paths=spooled)


def _sink_of(keys: KeyExtraction, text: Node, arguments: argparse.Namespace) -> Sink:
    from mrcore.dataflow.sink import Sink, in_memory, place_at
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
        return Sink(end, place_at(arguments.output, single=False, overwrite=False, resume=False))
    if target.compression:
        raise UsageError("--output-compression with --follow requires part files: add -o DIR")
    check_open()
    return Sink(end, in_memory, PrintedEnd(is_raw=arguments.raw_control_chars))


def _server_sink_of(words: Node, arguments: argparse.Namespace) -> Sink:
    """Returns the end that sends the rows of changed counts. By default, the word is their key."""
    from mrcore.cli.servers.datasets import server_sink
    from mrcore.dataflow.dataset import Dataset
    from mrcore.dataflow.expr.expressions import col
    from mrcore.engine.aggregates.registry import AGGREGATES
    from mrcore.engine.functions.row_makers import Named
    from mrcore.formats.row_form import Column
    from mrcore.plan.nodes import Apply

    rows = Dataset[object](Apply(words, "map", Named((Column("word", "string"),))))
    counts = rows.group_by("word").agg(count=AGGREGATES["count"].build(None)).changes(every=arguments.every or "1s")
    arguments.output_key = arguments.output_key or ["word"]
    if arguments.min_count > 1:
        counts = counts.where(col("count") >= arguments.min_count)
    return server_sink(counts, arguments)


def _attend(handle: StreamHandle, arguments: argparse.Namespace) -> None:
    """Runs the stream in a thread of its own, until it ends or nobody reads its output any more."""
    import select

    readers = select.poll()
    readers.register(1, 0)
    arguments.requests.hold()  # until the thread runs, there is nothing to end
    try:
        handle.start()
        arguments.requests.let_go()
        if arguments.drain:
            handle.ask_to_end(drains=True)
        while handle.status == "running":
            with contextlib.suppress(TimeoutError):
                handle.wait(LOOK_S)
            if arguments.output is None and readers.poll(0):  # also while there is nothing to print
                handle.stop()
        arguments.is_drained = handle.wait().is_drained  # for the service
    except KeyboardInterrupt:
        with contextlib.suppress(BrokenPipeError):
            handle.stop()
        raise
