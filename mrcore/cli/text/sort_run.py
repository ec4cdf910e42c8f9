"""Runs ``mrcore sort``: as a check or a merge in this process, in memory if the input is small, or else as a job.

Only a job loads the planner and the executors, and needs a temporary directory.
"""

from __future__ import annotations

import argparse
import contextlib
import functools
import os

from mrcore import resources
from mrcore.base import config
from mrcore.cli.printing.output import check_open, write_pieces
from mrcore.errors import BudgetError, InputError, OutputExistsError, UsageError, shown
from mrcore.formats.codecs.compressed import HEAD_BYTES, compression_of
from mrcore.formats.discovery.inputs import find_inputs, partial_record
from mrcore.formats.discovery.paths import Operands
from mrcore.runtime.consumed_input import consume_standard_input
from mrcore.runtime.sinks.spelling import COMMAND
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.mapped import STDIN, open_input, shown_name
from mrcore.storage.inputs.remote_files import dataset_of, expect_samples, local_copy, reader_from

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Generator, Iterable, Iterator, Sequence

    from mrcore.formats.codecs.decompression import ReadInto
    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.text.line_order import LineOrder
    from mrcore.plan.options import Options
    from mrcore.plan.physical.stages import StageGraph
    from mrcore.runtime.sinks.base import Sink
    from mrcore.runtime.sinks.single import DescriptorSink, FileSink

DISORDER = 1
"""The exit status of a check that fails."""

_SPELLING = COMMAND._replace(single="", tmp="-T")
_BLOCK_BYTES = 256 << 10
_BUDGET_MIN = 16 * config.MIB  # a smaller -S is raised to this
# The memory that an in-process sort needs: copies of the text, plus a fixed number of bytes per line.
_TEXT_COPIES = 4
_LINE_BYTES = 64


def run_sort(order: LineOrder, arguments: argparse.Namespace, closed: set[int]) -> int:
    """Resolves the inputs, then sorts, merges or checks them. Returns the exit status."""
    _check_output(arguments)
    names = [os.fsencode(path) for path in arguments.paths or ["-"]]
    if arguments.files0_from is not None:
        names = _read_names(os.fsencode(Operands([arguments.files0_from])[0]))
    if 0 in closed and STDIN in names:
        raise InputError("cannot read: standard input: it is closed")
    if arguments.check and len(names) > 1:
        raise UsageError(f"extra operand {shown(names[1])!r}: -c and -C check one file: remove the operand")
    paths = Operands(names)
    raw = arguments.compression == "none"
    inputs = find_inputs(paths, raw=raw)
    status = _sort(order, paths, inputs, arguments)
    if not arguments.dry_run:
        consume_standard_input(inputs)
    return status


def _sort(order: LineOrder, paths: Operands, inputs: list[Input], arguments: argparse.Namespace) -> int:
    """Picks and runs a strategy: a check, a merge, an in-memory sort or a job. Returns the exit status."""
    raw = arguments.compression == "none"
    if arguments.check:
        return _check(order, inputs, arguments.decoding, is_quiet=arguments.check == "quiet")
    budget = _budget_of(arguments)
    needs_job = _has_parts(arguments) or arguments.dry_run or arguments.json or arguments.executor != "local"
    if arguments.merge and not needs_job:  # a job sorts instead, which has the same result for sorted inputs
        from mrcore.engine.text.sorted_lines import merge_sorted

        openers = [functools.partial(_blocks, source, order, arguments.decoding) for source in inputs]
        with contextlib.closing(merge_sorted(order, openers, arguments.tmp, budget)) as blocks:
            _write(blocks, arguments)
        return 0
    small_bytes = min(config.SMALL_INPUT, budget // _TEXT_COPIES)
    with contextlib.ExitStack() as stack:
        held_bytes = 0
        spooled_bytes = 0
        pipes = [source.path for source in inputs if source.is_stream]
        if pipes and arguments.resume:
            problem = f"--resume cannot read a pipe again: {shown(pipes[0])}"
            raise UsageError(f"{problem}: save it as a file, or remove --resume")
        if pipes and not arguments.dry_run and arguments.executor == "local":  # cluster jobs reject pipes
            from mrcore.formats.discovery.spool import Spool

            tmp = None if arguments.tmp is None else os.fsencode(arguments.tmp)
            limit = None if arguments.tmp_limit is None else config.parse_size(arguments.tmp_limit)
            spool = stack.enter_context(Spool(tmp, _SPELLING.tmp, small_bytes // 2, limit))
            paths = Operands(spool.replace(paths, pipes))
            inputs = find_inputs(paths, raw=raw)
            held_bytes = spool.memory_bytes
            spooled_bytes = spool.disk_bytes
        if not (needs_job or arguments.workers or arguments.split):
            texts = _read_small(inputs, order, arguments.decoding, small_bytes, budget - held_bytes)
            if texts is not None:
                from mrcore.engine.text.line_sort import sort_in_memory

                _write(sort_in_memory(order, texts), arguments)
                return 0
        _run_job(order, paths, arguments, held_bytes, spooled_bytes)
    return 0


def _check_output(arguments: argparse.Namespace) -> None:
    """Validates ``-o`` and the options that depend on the kind of output."""
    output = arguments.output
    if output == "":
        raise UsageError("empty output path: name a file with -o")
    if not _has_parts(arguments):
        if arguments.resume or arguments.detach or arguments.reducers is not None:
            flag = "--resume" if arguments.resume else "--detach" if arguments.detach else "--reducers"
            raise UsageError(f"{flag} requires an output directory: write -o DIR/, with the slash")
        if output is not None and os.path.isdir(output):
            raise OutputExistsError(f"output is a directory: {shown(output)}: name a file, or add / for part files")
    if arguments.json and output is None:
        raise UsageError("--json requires an output path: add -o PATH")
    if arguments.json or arguments.dry_run or (output is None and not arguments.check):
        check_open()


def _has_parts(arguments: argparse.Namespace) -> bool:
    """Whether the output is part files: in a directory, or in a dataset of a cluster."""
    output = arguments.output or ""
    return output.endswith("/") or (arguments.executor == "cluster" and dataset_of(os.fsencode(output)) is not None)


def _budget_of(arguments: argparse.Namespace) -> int:
    """Returns the memory budget in bytes: ``--memory``, else ``-S`` (clamped), else half of available memory."""
    if arguments.memory is not None:
        return config.parse_size(arguments.memory)
    if arguments.buffer_size is not None:
        return max(_BUDGET_MIN, min(arguments.buffer_size, resources.available_memory()))
    return resources.available_memory() // 2


# ---- reading and writing in this process ------------------------------------------------------


def _read_names(path: bytes) -> list[bytes]:
    """Returns the NUL-terminated file names listed in the ``--files0-from`` file."""
    with local_copy(path, must_exist=True) as copy, open_input(copy) as fd, reading(path):
        text = b"".join(iter(lambda: os.read(fd, _BLOCK_BYTES), b""))
    if not text:
        raise InputError(f"no input from {shown(path)!r}: --files0-from needs at least one name")
    names = text.removesuffix(b"\0").split(b"\0")
    for number, name in enumerate(names, 1):
        if name in (b"", STDIN):
            problem = "'-' is not allowed as a file name" if name else "invalid zero-length file name"
            raise InputError(f"{problem}: {shown(path)}, name {number}: remove it from the list")
    return names


def _blocks(source: Input, order: LineOrder, decoding: str) -> Generator[memoryview]:
    """Yields the bytes of an input, decompressed and decoded. A block is valid until the next one is requested."""
    view = memoryview(bytearray(_BLOCK_BYTES))
    size = 0
    with open_input(source.path, source.state) as fd, reading(shown_name(source.path)):
        read = _reader(fd, source)
        if decoding:
            from mrcore.formats.codecs.decompression import text_reader

            read = text_reader(read, "", source.path, decoding)
        while count := read(view):
            size += count
            yield view[:count]
    if order.record_size and size % order.record_size:
        raise partial_record(source.path, size, order.record_size)


def _reader(fd: int, source: Input) -> ReadInto:
    """Returns a ``readinto``-style function that reads an input, decompressing it if needed.

    A file is read up to the size that it had when it was listed, and a pipe to its end.
    """
    head = b""
    remaining = source.size
    compression = source.packing
    read_more = reader_from(fd) or (lambda view: os.readv(fd, [view]))
    if remaining is None and not source.raw:
        # A pipe cannot be rewound, so keep the bytes that are read to detect its compression.
        while len(head) < HEAD_BYTES and (data := os.read(fd, HEAD_BYTES - len(head))):
            head += data
        compression = compression_of(source.path, head)
        remaining = len(head) if len(head) < HEAD_BYTES else None  # a terminal reports its end only once

    def read(view: memoryview) -> int:
        nonlocal head, remaining
        if count := min(len(head), len(view)):
            view[:count] = head[:count]
            head = head[count:]
        elif remaining != 0:
            count = read_more(view[:remaining])
        remaining = None if remaining is None else remaining - count
        return count

    if not compression:
        return read
    from mrcore.formats.codecs.decompression import Decompressor

    return Decompressor(read, compression, source.path, looks=False).readinto


def _check(order: LineOrder, inputs: Sequence[Input], decoding: str, *, is_quiet: bool) -> int:
    """Checks that the input is sorted, for ``-c`` and ``-C``. Returns 0 if it is, and otherwise 1."""
    from mrcore.engine.text.sorted_lines import first_disorder

    if len(inputs) != 1:
        raise UsageError(f"-c and -C check one file, but the operand expands to {len(inputs):,} files: name one")
    with contextlib.closing(_blocks(inputs[0], order, decoding)) as blocks:
        disorder = first_disorder(order, blocks)
    if disorder is None:
        return 0
    if not is_quiet:
        from mrcore.base.terminal import escape_pieces, needs_escapes

        text = b"sort: %s:%d: disorder: %s%c" % (shown_name(inputs[0].path), *disorder, order.terminator)
        with contextlib.suppress(OSError), open(2, "wb", closefd=False) as stderr:
            stderr.writelines(escape_pieces([text]) if needs_escapes(2) else [text])
    return DISORDER


def _read_small(
    inputs: Sequence[Input], order: LineOrder, decoding: str, bytes_max: int, budget: int
) -> list[bytes] | None:
    """Returns the content of each input, for an in-memory sort.

    Returns None if the inputs total more than ``bytes_max``, or if sorting them would need more memory than ``budget``.
    """
    if sum(source.bytes for source in inputs) > bytes_max:
        return None
    texts = list[bytes]()
    size = 0
    with expect_samples((source.path, 0, source.size or 0) for source in inputs):
        for source in inputs:
            pieces = []
            with contextlib.closing(_blocks(source, order, decoding)) as blocks:
                for block in blocks:
                    if (size := size + len(block)) > bytes_max:
                        return None
                    pieces.append(bytes(block))
            texts.append(b"".join(pieces))
    copies = _TEXT_COPIES + len(order.keys)
    line_bytes = _LINE_BYTES * (1 + len(order.keys))
    if size * (copies + line_bytes) <= budget:  # fits even with one line per byte, so skip counting lines
        return texts
    lines = size // order.record_size if order.record_size else sum(text.count(order.terminator) for text in texts)
    return texts if size * copies + lines * line_bytes <= budget else None


def _write(blocks: Iterable[bytes], arguments: argparse.Namespace) -> None:
    """Writes sorted blocks to standard output or to the ``-o`` file, which is rolled back on failure."""
    if arguments.output is None and arguments.output_compression in ("auto", "none"):
        write_pieces(blocks, is_raw=arguments.raw_control_chars)
        return
    sink = _single_sink(arguments)
    if sink.compression:
        blocks = _compressed(blocks, sink.compression)
    try:
        sink.create()
        sink.write(blocks, 0)
        sink.commit({})
        sink.settle()
    except BaseException:
        sink.undo()
        sink.abandon()
        raise


def _compressed(blocks: Iterable[bytes], compression: str) -> Iterator[bytes]:
    from mrcore.formats.text.text_encoder import TextEncoder
    from mrcore.formats.text.text_options import TextOptions

    return TextEncoder(TextOptions("", compression)).encode(blocks)


def _single_sink(arguments: argparse.Namespace) -> FileSink | DescriptorSink:
    """Returns the sink for standard output or a single ``-o`` file. An existing file is replaced, as in GNU sort."""
    from mrcore.runtime.sinks.names import single_sink, target_of
    from mrcore.runtime.sinks.replacing import ReplacingSink
    from mrcore.runtime.sinks.single import DescriptorSink, FileSink

    path = os.fsencode(arguments.output or "")
    sink: FileSink | DescriptorSink = DescriptorSink(1)
    if path:
        sink = single_sink(path, overwrite=True, inherited=True, spelling=_SPELLING)
    if type(sink) is FileSink:
        sink = ReplacingSink(path, _SPELLING)
    elif isinstance(sink, DescriptorSink):
        sink.is_raw = arguments.raw_control_chars
        sink.spelling = _SPELLING
    target = target_of(path, _SPELLING, single=True, compression=arguments.output_compression)
    target.check_name("text")
    sink.compression = target.compression
    if sink.compression and not path and os.isatty(1):
        raise UsageError(f"{sink.compression} data is binary, and standard output is a terminal: name a file with -o")
    return sink


# ---- as a job ---------------------------------------------------------------------------------


def _run_job(
    order: LineOrder, paths: Operands, arguments: argparse.Namespace, held_bytes: int, spooled_bytes: int
) -> None:
    """Sorts the input as a job.

    Buffered piped input already uses ``held_bytes`` of the memory budget and ``spooled_bytes`` of the disk budget.
    """
    arguments.paths = list(paths)
    arguments.single = not _has_parts(arguments)
    from mrcore.cli.arguments.options import options_of
    from mrcore.cli.jobs.graph_run import perform, report
    from mrcore.formats.text.text_options import TextOptions
    from mrcore.plan.nodes import Scan, SortLines, Write
    from mrcore.plan.options import check_reducers
    from mrcore.plan.physical.lower import graph_of

    check_reducers(arguments.reducers)
    sink, compression = _job_sink(arguments)
    paths.decoding = arguments.decoding
    lines = SortLines(Scan(paths, raw=arguments.compression == "none"), order)
    text = TextOptions("", compression) if compression else None
    graph = graph_of(Write(lines, "text", sink.ordered, arguments.reducers, text=text))
    options = options_of(arguments)
    if arguments.memory is not None or arguments.buffer_size is not None:
        options = options._replace(memory=_budget_of(arguments) - held_bytes)
    if options.tmp_limit is not None:
        options = options._replace(tmp_limit=options.tmp_limit - spooled_bytes)
    options = _fit_workers_and_memory(graph, options, arguments)
    report(graph, options, arguments, None if arguments.dry_run else perform(graph, options, arguments, sink))


def _job_sink(arguments: argparse.Namespace) -> tuple[Sink, str]:
    """Returns the sink of a sort job, and the output's compression."""
    if arguments.single:
        sink = _single_sink(arguments)
        return sink, sink.compression
    from mrcore.cli.jobs.graph_run import sink_of

    parts = sink_of(arguments)
    assert parts is not None
    return parts, arguments.target.compression


def _fit_workers_and_memory(graph: StageGraph, options: Options, arguments: argparse.Namespace) -> Options:
    """Returns options under which the job fits its memory budget, treating ``--parallel`` and ``-S`` as hints.

    First reduces the number of workers, then raises the budget, up to the available memory.
    """
    from mrcore.plan.options import WORKERS_MAX
    from mrcore.plan.physical.sizing import size_graph

    has_worker_limit = arguments.parallel is not None and options.workers is None
    if has_worker_limit:
        options = options._replace(workers=min(arguments.parallel, WORKERS_MAX))
    if arguments.memory is not None or (options.memory is None and not has_worker_limit):
        return options
    while has_worker_limit and options.workers is not None and options.workers > 1:
        with contextlib.suppress(BudgetError):
            size_graph(graph, options)
            return options
        options = options._replace(workers=options.workers * 3 // 4)
    if options.memory is None:
        return options
    memory = options.memory
    while True:
        try:
            size_graph(graph, options._replace(memory=memory))
        except BudgetError:
            if (memory := memory * 5 // 4) > resources.available_memory():
                raise
        else:
            return options._replace(memory=memory)
