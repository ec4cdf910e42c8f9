"""Runs ``mrcore grep``: turns its arguments into a search in this process, and writes the output and the messages."""

from __future__ import annotations

import argparse
import contextlib
import os
import stat

from mrcore import resources
from mrcore.base import config
from mrcore.base.urls import is_url, without_secrets
from mrcore.cli.arguments.encoding_options import decoding_in
from mrcore.cli.printing.output import write_note, write_pieces
from mrcore.engine.search.file_search import FileSearch
from mrcore.engine.search.line_searcher import UNLIMITED
from mrcore.engine.search.patterns import Query, compile_query, differing_as_unicode
from mrcore.engine.search.posix import show_pattern
from mrcore.engine.search.report import FileResult, Layout, Report, selection_for
from mrcore.engine.search.sources import Listing, find_sources
from mrcore.errors import InputError, UsageError, shown
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs import standard_input
from mrcore.storage.inputs.mapped import STDIN, open_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from mrcore.engine.search.sources import Source

_READ_BYTES = 1 << 20
_UNICODE_REMEDY = "add --unicode to match characters, or set LC_ALL=C"


def run_grep(arguments: argparse.Namespace, closed: set[int]) -> tuple[bool, bool]:
    """Runs the search and writes its output. Returns (whether a line was selected, whether the command failed)."""
    operands = [os.fsencode(path) for path in arguments.paths] or ([] if arguments.recursive else [STDIN])
    if 0 in closed and (STDIN in operands or "-" in arguments.pattern_files):
        raise InputError("cannot read: standard input: it is closed")
    budget = resources.available_memory() // 2 if arguments.memory is None else config.parse_size(arguments.memory)
    decoding = decoding_in(arguments)
    layout = _layout_of(arguments, len(operands))
    query = _query_of(arguments, layout)
    if _selects_nothing(query, layout, is_inverted=arguments.invert_match) and layout.prints != "other names":
        _write((), arguments, lambda: True)  # as GNU grep does, without opening a file or printing a count
        return False, False

    if arguments.requests.is_installed and not any(map(is_url, [*operands, arguments.output or ""])):
        from mrcore.formats.arrow.arrow_library import NumPy

        NumPy.is_wanted = False  # nothing else in this process will need it
    matcher = compile_query(query, budget // 2, _note)
    if not query.is_unicode and (pattern := differing_as_unicode(query)) and _has_utf8_locale():
        _note(f"{show_pattern(pattern)} is matched byte by byte, although the locale is UTF-8: {_UNICODE_REMEDY}")
    files = _FileResults(arguments, reads_standard_input=STDIN in operands)
    selection = selection_for(
        layout,
        is_inverted=arguments.invert_match,
        has_listed=not operands or not _is_one_file(operands[0]),
        needs_last_line=files.input_offset is not None and layout.count_max < UNLIMITED,
    )
    threads = resources.cores() if arguments.workers is None else arguments.workers
    search = FileSearch(matcher, selection, threads=threads, budget=budget)
    sources: Iterable[Source] = _decoded(find_sources(operands, _listing_of(arguments, layout)), decoding)
    if arguments.output is not None:
        sources = list(sources)  # list now, before the partial output file appears in a searched directory
    report = Report(layout, selection, files.handle, search.plan.context_bytes)
    with contextlib.closing(search.pieces(sources)) as batches:
        _write(report.output(batches), arguments, lambda: not files.has_failed)
    return report.has_selected, files.has_failed and not (arguments.silent and report.has_selected)


def _layout_of(arguments: argparse.Namespace, operand_count: int) -> Layout:
    """Returns what grep prints (lines, matches, counts, file names or nothing), with its prefixes and context."""
    layout = Layout(shows_names=arguments.shows_names, shows_numbers=arguments.line_number)
    if arguments.shows_names is None and operand_count > 1:
        layout = layout._replace(shows_names=True)
    if arguments.max_count is not None and arguments.max_count >= 0:
        layout = layout._replace(count_max=min(arguments.max_count, UNLIMITED))
    if arguments.silent:
        return layout._replace(prints="nothing")
    if arguments.lists or arguments.count:
        return layout._replace(prints=arguments.lists or "count")
    if arguments.only_matching:
        return layout._replace(prints="matches")
    sides = [
        arguments.context if side is None else side for side in (arguments.before_context, arguments.after_context)
    ]
    if sides == [None, None]:
        return layout
    return layout._replace(context=(min(sides[0] or 0, UNLIMITED), min(sides[1] or 0, UNLIMITED)))


def _query_of(arguments: argparse.Namespace, layout: Layout) -> Query:
    """Returns the search query: the patterns from the command line and from ``-f`` files, and how to match them."""
    patterns = [line for text in arguments.regexp for line in os.fsencode(text).split(b"\n")]
    for path in map(os.fsencode, arguments.pattern_files):
        with open_input(path) as fd, reading(path), open(fd, "rb", closefd=False) as file:
            patterns += [line.removesuffix(b"\n") for line in file]
    return Query(
        patterns,
        "fixed" if arguments.fixed_strings else "extended" if arguments.extended_regexp else "basic",
        arguments.ignore_case,
        "line" if arguments.line_regexp else "words" if arguments.word_regexp else "part",
        wants_matches=layout.prints == "matches" and not arguments.invert_match,
        is_unicode=arguments.unicode or arguments.encoding is not None,
    )


def _has_utf8_locale() -> bool:
    """Whether the user selected a UTF-8 locale.

    Reads the original environment, because in the C locale Python sets LC_CTYPE=C.UTF-8 in ``os.environ`` (PEP 538).
    """
    try:
        with open("/proc/self/environ", "rb") as file:
            variables = dict([entry.partition(b"=")[::2] for entry in file.read().split(b"\0")])
    except OSError:
        variables = dict(os.environb)
    locale = variables.get(b"LC_ALL") or variables.get(b"LC_CTYPE") or variables.get(b"LANG", b"")
    return b"utf8" in locale.lower().replace(b"-", b"")


def _decoded(sources: Iterable[Source], decoding: str) -> Iterator[Source]:
    """Yields the sources, each set to be decoded with ``decoding``."""
    for source in sources:
        source.encoding = decoding
        yield source


def _selects_nothing(query: Query, layout: Layout, *, is_inverted: bool) -> bool:
    """Whether the options alone show that no line can be selected, as with ``-m 0``."""
    if not query.patterns:
        return not is_inverted or not layout.count_max
    return not layout.count_max or (is_inverted and query.extent == "part" and not any(query.patterns))


def _is_one_file(operand: bytes) -> bool:
    return operand == STDIN or os.path.isfile(operand)


def _listing_of(arguments: argparse.Namespace, layout: Layout) -> Listing:
    """Returns the rules that determine which files are searched."""
    output = None
    if arguments.output is None and layout.prints in ("lines", "matches") and layout.count_max > 1:
        status = os.fstat(1)  # identify the output file, because searching it would never end
        output = (status.st_dev, status.st_ino) if stat.S_ISREG(status.st_mode) else None
    return Listing(
        name_rules=[(os.fsencode(pattern), includes) for pattern, includes in arguments.name_rules],
        skipped_folders=[os.fsencode(pattern) for pattern in arguments.exclude_dir],
        links=arguments.links,
        label=os.fsencode(arguments.label),
        output=output,
    )


def _note(text: str) -> None:
    from mrcore.base.notes import note

    note(text)


class _FileResults:
    """Reports per-file errors, and positions standard input for the next command that reads it.

    Attributes:
        input_offset: the offset of standard input if it is a regular file, otherwise None.
    """

    def __init__(self, arguments: argparse.Namespace, *, reads_standard_input: bool) -> None:
        self._is_silent = arguments.no_messages
        self._noted_formats: list[str] = []
        self.has_failed = False
        self.input_offset: int | None = None
        if reads_standard_input and stat.S_ISREG(os.fstat(standard_input.descriptor()).st_mode):
            self.input_offset = os.lseek(standard_input.descriptor(), 0, os.SEEK_CUR)

    def handle(self, result: FileResult) -> None:
        """Handles one searched file: prints its error or format note, and advances standard input past it."""
        source = result.source
        if result.error is not None:
            self.has_failed = True
            if not (self._is_silent and isinstance(result.error, InputError)):
                write_note(f"mrcore: {shown(without_secrets(str(result.error)))}")
        if source.raw_format and source.raw_format not in self._noted_formats and not self._is_silent:
            self._noted_formats.append(source.raw_format)
            remedy = (
                f"add --encoding {source.raw_format}" if source.raw_format.startswith("utf-") else "unpack the file"
            )
            _note(
                f"{source.raw_format} data is searched as raw bytes: {shown(source.name)}: to search the text, {remedy}"
            )
        if source.is_standard_input and self.input_offset is not None:
            with reading(b"standard input"):
                self.input_offset = _seek_standard_input(
                    self.input_offset, None if source.is_compressed else result.last_line
                )


def _seek_standard_input(start: int, lines: int | None) -> int:
    """Seeks standard input to ``lines`` lines after ``start``, or to its end if None. Returns the new offset."""
    fd = standard_input.descriptor()
    while lines is not None and (text := os.pread(fd, _READ_BYTES, start)):
        if (count := text.count(b"\n")) >= lines:
            return os.lseek(fd, start + len(text) - len(text.split(b"\n", lines)[-1]), os.SEEK_SET)
        lines -= count
        start += len(text)
    return os.lseek(fd, 0, os.SEEK_END)


def _write(pieces: Iterable[bytes], arguments: argparse.Namespace, is_complete: Callable[[], bool]) -> None:
    """Writes grep's output. An ``--output`` file is committed only if ``is_complete()`` is true at the end."""
    if arguments.output is None and arguments.output_compression in ("auto", "none"):
        if not arguments.silent:
            write_pieces(pieces, is_raw=arguments.raw_control_chars)
        else:  # -q prints nothing, so standard output may be closed
            list(pieces)
        return
    from mrcore.formats.text.text_encoder import TextEncoder
    from mrcore.formats.text.text_options import TextOptions
    from mrcore.runtime.sinks.names import single_sink, target_of
    from mrcore.runtime.sinks.single import DescriptorSink, FileSink
    from mrcore.runtime.sinks.spelling import COMMAND

    spelling = COMMAND._replace(output="--output", single="")
    path = os.fsencode(arguments.output or "")
    target = target_of(path, spelling, single=True, compression=arguments.output_compression)
    target.check_name("text")
    compression = target.compression
    if not path and os.isatty(1):
        raise UsageError(f"{compression} data is binary, and standard output is a terminal: name a file with --output")
    sink: FileSink | DescriptorSink = DescriptorSink(1)
    if path:
        sink = single_sink(path, overwrite=arguments.overwrite, inherited=True, spelling=spelling)
    if isinstance(sink, DescriptorSink):
        sink.is_raw = arguments.raw_control_chars
    try:
        sink.create()
        sink.write(TextEncoder(TextOptions("", compression)).encode(pieces), 0)
        if is_complete():
            sink.commit({})
            sink.settle()
        else:
            sink.abandon()
    except BaseException:
        sink.undo()
        sink.abandon()
        raise
