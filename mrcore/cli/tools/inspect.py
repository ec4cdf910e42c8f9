"""``mrcore inspect``: shows what is in a file that mrcore wrote, and checks whether it is intact.

Run files and journals are read completely, so that every checksum and every number in them is checked. For an output
directory, the parts are read and compared with its manifest. Nothing is written.
"""

from __future__ import annotations

import argparse
import contextlib
import itertools
import os
import sys

from mrcore.base.urls import is_url
from mrcore.cli.arguments.input_options import add_store
from mrcore.cli.arguments.store_urls import normalized_input_path, object_at, pieces_of
from mrcore.cli.parser import Commands, add_command, add_verbose
from mrcore.cli.printing.output import check_open, write_out
from mrcore.cli.tools.inspect_journal import journal_lines
from mrcore.errors import CorruptionError, InputError, UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence
    from typing import Any

    from mrcore.storage.intermediate.run_footer import Segment
    from mrcore.storage.intermediate.runfile import RunReader

SUPPORTED_FILES_HINT = "inspect reads run files, journals, output directories and their _manifest.json"
MANIFEST = b"_manifest.json"
MANIFEST_BYTES_MAX = 64 << 20  # about 100 times the size of a manifest with the maximum number of parts
READ_BYTES = 1 << 20
LINES_PER_WRITE = 1000
EVENT_TIME_BYTES = 8  # the key of an event is its time and its order; see mrcore.kernels.streaming.event_records

_NOTES = """\
A run file holds a job's intermediate records, in segments that each belong to one partition. For each segment, inspect
prints a line with the partition, run number, byte offset, record count, raw size, stored size, and raw size of the
largest block.

--records prints each record as 'key TAB value'. For an inverted index, the value is a list of the form
'document:count,...'. Window functions store batches of rows, each of which counts as one record.

The exit status is 1 if the file is corrupt.
"""


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore inspect``."""
    parser = add_command(
        verbs,
        "inspect [options] PATH",
        "show and verify a file that mrcore wrote",
        "mrcore inspect counts/\nmrcore inspect counts/_work/p0.0.0.0 --records 5  # unfinished job",
        _NOTES,
    )
    parser.set_defaults(run=run)
    parser.add_argument(
        "file",
        metavar="PATH",
        help="an output directory, its _manifest.json, a recovery journal, or a run file of intermediate records",
    )
    parser.add_argument("--blocks", action="store_true", help="also show the blocks of a run file")
    parser.add_argument(
        "--records",
        type=int,
        nargs="?",
        const=-1,
        metavar="N",
        help="show all records, or N from each segment of a run file",
    )
    add_store(parser)
    add_verbose(parser)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Describes and verifies a run file, a journal or an output directory, and returns the exit status."""
    if arguments.records is not None and arguments.records < -1:
        raise UsageError(f"--records out of range: {arguments.records}: write 0 or more")
    check_open()
    path = normalized_input_path(arguments.file)
    is_directory = object_at(path) is None if is_url(path) else os.path.isdir(path)
    manifest = os.path.join(path, MANIFEST) if is_directory else path
    if is_directory and not (object_at(manifest) or os.path.lexists(manifest)):
        raise InputError(f"not a finished output directory: {shown(path)}: {SUPPORTED_FILES_HINT}")
    if os.path.basename(manifest) == MANIFEST:
        _write_lines(output_lines(manifest))
    elif is_url(path):  # run files and journals are never in a store
        raise InputError(f"not an output directory or its _manifest.json: {shown(path)}: name one of these")
    elif (magic := _magic(path)) == b"mrcjnl":
        _write_lines(journal_lines(path, arguments.records))
    elif magic == b"mrcrun":
        _write_lines(run_lines(path, blocks=arguments.blocks, records=arguments.records))
    else:
        raise InputError(f"not an mrcore file: {shown(path)}: {SUPPORTED_FILES_HINT}")
    return 0


def _write_lines(lines: Iterable[str]) -> None:
    """Prints lines in batches as they come. If an error occurs, the lines before it are printed first."""
    batch: list[str] = []
    try:
        for line in lines:
            batch.append(line)
            if len(batch) == LINES_PER_WRITE:
                write_out(*batch)
                batch.clear()
    except BaseException:
        write_out(*batch)
        raise
    write_out(*batch)


def _magic(path: bytes) -> bytes:
    """Returns the first six bytes of a file, or empty bytes if it is not a regular file."""
    from mrcore.storage.inputs.mapped import sample

    if os.path.exists(path) and not os.path.isfile(path):  # reading a pipe could block
        return b""
    return sample(path, 0, 6)


# ---- run files ---------------------------------------------------------------------------


def run_lines(path: bytes, *, blocks: bool, records: int | None) -> Iterator[str]:
    """Verifies a run file, and yields lines that describe it and each of its segments.

    Args:
        records: number of records to show from each segment; -1: all.

    Raises:
        CorruptionError: the file is corrupt at the reported byte. Everything before it has been described.
        InputError: the file cannot be read.
    """
    from mrcore.storage.intermediate.runfile import RunReader

    with RunReader(path, own=False) as reader:  # another user's file is safe, because nothing is unpickled
        segments = reader.check_footer()
        total = sum(segment.records for segment in segments)
        yield (
            f"run file, version {reader.version}, kind {reader.kind}: {reader.size:,} bytes, "
            f"{reader.partitions:,} partitions, {len(segments):,} segments, {total:,} records"
        )
        if segments:
            yield "partition   run         byte      records          raw       stored  largest block"
        for partition, runs in itertools.groupby(segments, key=lambda segment: segment.partition):
            for index, segment in enumerate(runs):
                check_segment(reader, segment)
                yield (
                    f"{partition:9d} {index:5d} {segment.offset:12d} {segment.records:12d} {segment.raw_bytes:12d} "
                    f"{segment.size:12d} {segment.block_max:14d}"
                )
                if blocks:
                    for offset, raw_size, stored_size in reader.block_sizes(segment):
                        yield f"  block at byte {offset}: {raw_size} bytes, {stored_size} stored"
                limit = None if records == -1 else min(records or 0, sys.maxsize)
                shown_records = itertools.islice(read_records(reader, segment), limit)
                yield from (f"  {shown(key)}\t{_show_value(value)}" for key, value in shown_records)


class _Pickle:
    """A pickled value that is not loaded."""

    def __init__(self, data: bytes) -> None:
        self._size = len(data)

    def __repr__(self) -> str:
        return f"(a pickle of {self._size:,} bytes)"


def _show_value(value: object) -> str:
    """Formats a record's value: a posting list as ``document:count,...``, bytes as hex, and others as text."""
    if isinstance(value, list):
        return ",".join(f"{document}:{count}" for document, count in value)
    if isinstance(value, bytes):
        return value.hex(" ")
    return ", ".join(map(repr, value)) if isinstance(value, tuple) else str(value)


def check_segment(reader: RunReader, segment: Segment) -> None:
    """Reads a segment and checks its checksums, its records, their order and their number."""
    from mrcore.kernels.shuffle.merge import Merge
    from mrcore.storage.intermediate.runfile import UNSORTED

    if reader.kind in (*UNSORTED, "buckets"):
        if (records := sum(1 for _ in read_records(reader, segment))) != segment.records:
            raise reader.corrupt(
                segment.offset, f"the segment has {records} records, but the footer says {segment.records}"
            )
        return
    if reader.kind == "values" and _has_own_layout(reader, segment):
        return
    name = f"corrupt run file: {shown(reader.path)}, byte {segment.offset}, in this segment"
    # Only the job that wrote aggregate states can decode them.
    kind = "values" if reader.kind == "states" else reader.kind
    merge = Merge([reader.blocks(segment)], "nothing", names=[name], kind=kind)
    for _ in merge:
        pass
    if merge.records_out != segment.records or merge.records_in != segment.records:
        raise reader.corrupt(
            segment.offset,
            f"the segment has {merge.records_in} records of {merge.records_out} keys, but the footer says "
            f"{segment.records}",
        )


def _has_own_layout(reader: RunReader, segment: Segment) -> bool:
    """Whether a segment of the kind ``values`` holds something other than counted, sorted records.

    The file does not name the operator that wrote it. Window functions count their batches. Keyed operators and spilled
    aggregates count a whole segment as one record. If the result is true, all checksums have been verified.
    """
    from mrcore.stages.analytic.batch_runs import batches_in

    batch_counts = itertools.takewhile(bool, (len(batches_in(block)) for block in reader.blocks(segment)))
    if (batch_count := sum(batch_counts)) and batch_count == segment.records:
        return True
    if segment.records != 1:
        return False
    has_raw_values = False
    has_only_event_keys = True  # the value of an event begins with a hash, which may happen to parse as Python values
    for key, value in read_records(reader, segment):
        has_raw_values |= not isinstance(value, tuple)
        has_only_event_keys &= len(key) > EVENT_TIME_BYTES
    # The last segment of a keyed operator's partition holds only the latest time.
    return has_raw_values or has_only_event_keys or segment.raw_bytes == EVENT_TIME_BYTES


def read_records(reader: RunReader, segment: Segment) -> Iterator[tuple[bytes, object]]:
    """Yields the (key, value) records of a segment in order.

    Depending on the kind of run, a value is a sum, a list of (document, count), a tuple of values, text or bytes.
    Pickles are not loaded, because the file may be malicious.

    Raises:
        CorruptionError: a block is corrupt. The message gives the file and the block's offset.
    """
    from mrcore.kernels.shuffle.buckets import BucketReader
    from mrcore.kernels.shuffle.merge import decode
    from mrcore.kernels.text.postings import decode as decode_postings

    block_sizes = reader.block_sizes(segment)
    for block in reader.blocks(segment):
        offset = next(block_sizes)[0]
        try:
            if reader.kind == "sum":
                yield from decode(block)
            elif reader.kind == "unsorted sum":
                yield from (pair for chunk in _chunks(bytes(block)) for pair in decode(chunk))
            elif reader.kind == "unsorted lines":
                yield from (pair for chunk in _chunks(bytes(block)) for pair in _bytes_records(chunk))
            elif reader.kind == "buckets":
                sorted_blocks = BucketReader([[block]], len(block), len(block), len(block))
                yield from (pair for sorted_block in sorted_blocks for pair in _bytes_records(bytes(sorted_block)))
            elif reader.kind == "posting":
                yield from ((key, decode_postings(value)) for key, value in _bytes_records(bytes(block)))
            elif reader.kind == "states":
                yield from _bytes_records(bytes(block))
            else:
                yield from _value_records(bytes(block), is_uncounted=segment.records == 1)
        except CorruptionError as error:
            raise reader.corrupt(offset, str(error)) from error


def _value_records(block: bytes, *, is_uncounted: bool) -> Sequence[tuple[bytes, object]]:
    """Returns the records in a block of the kind ``values``. Only Python values are decoded, each record's as a tuple.

    Args:
        is_uncounted: the block need not consist of records; see :func:`_has_own_layout`.
    """
    from mrcore.kernels.python.codec import decode_values
    from mrcore.stages.analytic.batch_runs import batches_in

    if batches := batches_in(block):
        return [(b"", f"(a batch of {rows:,} rows in {stop - start:,} bytes)") for rows, start, stop in batches]
    try:
        records = list(_bytes_records(block))
    except CorruptionError:
        if not is_uncounted:
            raise
        return [(b"", f"({len(block):,} bytes)")]
    with contextlib.suppress(CorruptionError):
        return [(key, tuple(decode_values(value, _Pickle))) for key, value in records]
    if all(value.endswith(b"\n") for _, value in records):  # the lines of Hadoop Streaming
        return [(key, shown(value[:-1])) for key, value in records]
    return records


def _chunks(block: bytes) -> Iterator[bytes]:
    """Yields the payload of each chunk in a block of the distribution shuffle.

    A chunk has an 8-byte header, whose last four bytes are the payload size in little-endian order.
    """
    offset = 0
    while offset < len(block):
        end = offset + 8 + int.from_bytes(block[offset + 4 : offset + 8], "little")
        if not offset + 8 < end <= len(block):
            raise CorruptionError("a chunk does not parse: it is empty or extends past the end of its block")
        yield block[offset + 8 : end]
        offset = end


def _bytes_records(block: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Yields the (key, value) pairs of a block, in which each key and value is prefixed by its varint length."""
    offset = 0

    def read_field() -> bytes:
        nonlocal offset
        size = 0
        shift = 0
        while True:
            if offset == len(block) or shift > 63:
                raise CorruptionError("a record does not parse: its length prefix is truncated or too long")
            size |= (block[offset] & 0x7F) << shift
            offset = offset + 1
            shift = shift + 7
            if block[offset - 1] < 0x80:
                break
        if size > len(block) - offset:
            raise CorruptionError("a record does not parse: it extends past the end of its block")
        offset += size
        return block[offset - size : offset]

    while offset < len(block):
        yield read_field(), read_field()


# ---- output directories ------------------------------------------------------------------


def output_lines(manifest: bytes) -> Iterator[str]:
    """Verifies an output directory against its manifest, and yields a summary line and a line per part.

    Raises:
        CorruptionError: the manifest is not valid; or, after the lines about all parts, a part differs from the
            manifest.
        InputError: the manifest cannot be read.
    """
    parts = _read_manifest(manifest)
    directory = os.path.dirname(manifest)
    finished = object_at(success := os.path.join(directory, b"_SUCCESS")) or os.path.exists(success)
    yield (
        f"output of {len(parts):,} parts: {sum(part['records'] for part in parts):,} records, "
        f"{sum(part['bytes'] for part in parts):,} bytes" + ("" if finished else ": unfinished, there is no _SUCCESS")
    )
    corrupt_count = 0
    for part in parts:
        problem = _check_part(os.path.join(directory, os.fsencode(part["file"])), part)
        corrupt_count += bool(problem)
        yield (
            f"{'FAIL' if problem else 'ok  '}  {shown(part['file'])}: {part['records']} records, {part['bytes']} bytes"
            + (f": {problem}" if problem else "")
        )
    if corrupt_count:
        location = shown(directory or b".")
        raise CorruptionError(
            f"corrupt output: {location}: {corrupt_count} of {len(parts)} parts are missing or do not match the "
            "manifest: run the job again"
        )


def _read_manifest(path: bytes) -> list[dict[str, Any]]:
    """Reads an output manifest and returns its part entries. Raises CorruptionError if it is invalid."""
    import json

    from mrcore.formats.discovery.inputs import OUTPUT_VERSION
    from mrcore.storage.inputs.mapped import sample

    if os.path.exists(path) and not os.path.isfile(path):
        raise InputError(f"not an mrcore file: {shown(path)}: {SUPPORTED_FILES_HINT}")
    try:
        manifest = json.loads(sample(path, 0, MANIFEST_BYTES_MAX))
        if manifest["format"] != "mrcore-output":
            raise ValueError(f"its format is {manifest['format']!r}, expected 'mrcore-output'")
        version = manifest["version"]
        if type(version) is not int or not 1 <= version <= OUTPUT_VERSION:
            raise ValueError(f"it has version {version!r}, but this mrcore reads versions 1 to {OUTPUT_VERSION}")
        parts: list[dict[str, Any]] = manifest["parts"]
        if not isinstance(parts, list):
            raise ValueError("the field 'parts' is not a list")
        for index, part in enumerate(parts):
            if part_problem := _part_entry_problem(part, version):
                raise ValueError(f"part {index}: {part_problem}")
    except (ValueError, KeyError, TypeError, RecursionError) as error:
        problem = f"the field {error} is missing" if isinstance(error, KeyError) else str(error)
        remedy = "run its job again with --overwrite"
        raise CorruptionError(f"corrupt manifest: {shown(path)}: {problem}: {remedy}") from error
    return parts


def _part_entry_problem(part: object, version: int) -> str:
    """Returns why an entry of a manifest is not a valid part; an empty string if it is."""
    from mrcore.storage.outputs.manifest import is_part_name, is_relative

    if not isinstance(part, dict):
        return "the entry is not an object"
    name = part.get("file")
    if not isinstance(name, str) or ("/" in name and not (is_part_name if version < 6 else is_relative)(name)):
        return "the field 'file' is not a valid file name"
    if "\0" in name or name in ("", ".", ".."):
        return "the field 'file' is not a valid file name"
    try:
        os.fsencode(name)
    except UnicodeEncodeError:
        return "the field 'file' is not a valid file name"
    if not isinstance(part.get("xxh3"), str):
        return "the field 'xxh3' is not a string"
    count_keys = ("records", "bytes")
    invalid_keys = [key for key in count_keys if type(part.get(key)) is not int or not 0 <= part[key] < 1 << 63]
    return f"the field {invalid_keys[0]!r} is not a valid count" if invalid_keys else ""


def _check_part(path: bytes, part: dict[str, Any]) -> str:
    """Compares a part file's size and checksum with its manifest entry. Returns the problem, or "" if none."""
    from xxhash import xxh3_64

    if (stored := object_at(path)) is None and not os.path.isfile(path):
        return "missing" if not os.path.lexists(path) else "not a file"
    checksum = xxh3_64()
    size = 0
    for data in _pieces(path) if stored is None else pieces_of(stored):
        checksum.update(data)
        size += len(data)
    if size != part["bytes"]:
        return f"it has {size} bytes"
    return "" if checksum.hexdigest() == part["xxh3"] else "checksum mismatch"


def _pieces(path: bytes) -> Iterator[bytes]:
    from mrcore.storage.inputs.mapped import open_input

    with open_input(path) as fd:
        yield from iter(lambda: os.read(fd, READ_BYTES), b"")
