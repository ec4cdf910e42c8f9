"""The result objects of a job, and the readers that load its output files back into Python."""

from __future__ import annotations

import array
import functools
import os
import sys
import time
from typing import Any

import msgspec

from mrcore.base.notes import note
from mrcore.base.tuples import NamedTuple
from mrcore.errors import BadRecordError, InputError, shown
from mrcore.formats.row_form import Columnar, JsonLines, RowForm, file_format
from mrcore.plan.physical.outputs import Records, TokenShards
from mrcore.storage.inputs.remote_files import dataset_of, local_copy

READ_BACK_BLOCK_BYTES = 1 << 18  # the bytes of output that are read and parsed at a time
_USE_READ = "read() yields the output, as in dict(result.read()), and outputs has its paths"

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from mrcore.formats.row_form import Column, TableForm
    from mrcore.formats.text.text_options import TextOptions
    from mrcore.plan.physical.outputs import Lines
    from mrcore.plan.physical.sizing import Sizing
    from mrcore.plan.physical.stages import Stage

    Reader = Callable[[str], Iterator[Any]]


class JobResult(NamedTuple):
    """The result of a job: its output paths, counters and timings.

    Attributes:
        outputs: paths of the files that were written.
        counters: your own counters, and built-in ones such as ``bytes_in``, ``records_in``, ``records_out``,
            ``bytes_out``, ``records_skipped``, ``spills``, ``map_tasks`` and ``reduce_tasks``.
        seconds: the time of each phase, and the ``total``.
        used: resource usage. Unlike the counters, these figures depend on where tasks ran.
            - ``memory_peak`` is the peak memory of any task, and ``tmp_peak`` is the peak size of the intermediate
              files, both in bytes.
            - On a cluster, ``network_between_workers`` and ``network_to_driver`` are the bytes of task output fetched
              by workers and by your program. They include attempts that failed or whose output was not used.
            - If mrcore translated a Python mapper to native code, ``records_translated`` counts the records that ran
              natively, and ``records_fallback`` the records that needed CPython.
        plan: how the job was run: workers, memory, splits.
        id: the job's name in the history (``mrcore jobs``); empty if it has none.
        was_complete: whether an earlier run had completed the output, so that nothing was run.
        elements: the output of a job that returns it in memory.
        number: the result of a job that computes one number.
        skipped: the rows and records that ``skip_bad`` skipped, each as a dict of ``file``, ``row`` or ``line``,
            ``byte``, ``column``, ``reason`` and ``text``. If there are very many, only the first are listed. For a
            message from a source such as Kafka, the position is given by ``source``, ``partition`` and ``offset``.
        report: the private directory with the job's list of skipped rows, and with the lists and totals of a corpus
            job; empty if it has none. By default that is ``OUT.report`` beside the output, or a directory in the job's
            history record if the output is in an object store.

    Example:
        >>> sales = mr.read_csv("sales.csv")
        >>> result = sales.filter(year=2026).write_csv("recent.csv")
        >>> result.outputs, result.counters["records_in"], result.counters["records_out"]
        (('recent.csv',), 4, 2)
    """

    outputs: tuple[str, ...]
    counters: dict[str, int]
    seconds: dict[str, float]
    used: dict[str, int]
    plan: Sizing
    readers: tuple[Reader, ...] = ()  # one for each output
    id: str = ""
    was_complete: bool = False
    elements: list[Any] | None = None
    number: int | None = None
    skipped: tuple[dict[str, Any], ...] = ()
    report: str = ""

    def __repr__(self) -> str:
        """Returns a one-line summary, suitable for a notebook."""
        other_outputs = f" and {len(self.outputs) - 1} more" if self.outputs[1:] else ""
        location = repr(self.outputs[0]) + other_outputs if self.outputs else "in memory"
        records = self.counters.get("records_out", 0)
        record_count = f"{records:,} {'record' if records == 1 else 'records'}"
        return f"<JobResult: {record_count}, {self.seconds.get('total', 0.0):.3f} s, {location}>"

    if not TYPE_CHECKING:  # type: ignore[misc]

        def __getattr__(self, name):
            raise AttributeError(f"'JobResult' object has no attribute {name!r}: {_USE_READ}")

        def __getitem__(self, index):
            if isinstance(index, str | bytes):
                raise TypeError(f"a JobResult has no item {index!r}: {_USE_READ}")
            return tuple.__getitem__(self, index)

        def __iter__(self):
            # It remains iterable for programs that unpack it. Warn only in the user's script, because libraries
            # legitimately iterate over a tuple to copy or display it.
            if sys._getframe(1).f_globals.get("__name__") == "__main__":
                note(f"iterating over a JobResult gives its attributes: {_USE_READ}")
            return tuple.__iter__(self)

    @property
    def distinct(self) -> int | None:
        """An alias of ``number``, for compatibility with mrcore 0.1.0."""
        return self.number

    @property
    def types(self) -> tuple[tuple[str | None, ...], ...]:
        """The column types of each output, as listed in ``_manifest.json``.

        It is empty unless the output consists of pairs or text from Python functions.

        Example:
            >>> mr.from_items([("a", 1.5)]).map(tuple).write_tsv("pairs/").types
            (('str', 'float'),)
        """
        return tuple(map(_types_of, self.readers))

    def read(self) -> Iterator[Any]:
        """Yields the elements of the output with their types, one part file after another.

        Raises:
            BadRecordError: the output has text that is invalid in the dataset's encoding. Native code does not check
                text as it writes.
            CorruptionError, InputError: a file of the output is corrupt, or cannot be read.

        Example:
            >>> result = mr.from_items([("a", 1), ("a", 2)]).reduce_by_key(mr.Mean()).write_tsv("means/")
            >>> list(result.read())
            [('a', 1.5)]
        """
        yield from self.elements or ()
        for path, read in zip(self.outputs, self.readers, strict=True):
            if (dataset := dataset_of(os.fsencode(path))) is not None:
                raise InputError(
                    f"the output is stored on the workers: cluster:{shown(dataset)}: use a reader like mr.read_text()"
                )
            with local_copy(os.fsencode(path), must_exist=True) as copy:
                yield from read(os.fsdecode(copy))


PipelineResult = JobResult  # in mrcore 0.1.0, jobs with Python functions had a separate result class


class JobResults(tuple[JobResult, ...]):
    """The results of a job with several sinks: one per sink, in the order given.

    In each result, ``records_out`` and ``bytes_out`` count only that sink's output. All other counters cover the whole
    job.

    Attributes:
        outputs: paths of all files that were written.
        counters: the counters of the whole job.

    Example:
        >>> sales = mr.read_csv("sales.csv")
        >>> results = mr.run([sales.write_csv("a.csv", run=False), sales.head(1).write_csv("b.csv", run=False)])
        >>> results.outputs, results.counters["records_out"], results[1].counters["records_out"]
        (('a.csv', 'b.csv'), 5, 1)
    """

    __slots__ = ()

    @property
    def outputs(self) -> tuple[str, ...]:
        """The output paths of all results."""
        return tuple(path for result in self for path in result.outputs)

    @property
    def counters(self) -> dict[str, int]:
        """The counters of the job, with ``records_out`` and ``bytes_out`` summed over its results."""
        names = ("records_out", "bytes_out")
        return self[0].counters | {name: sum(result.counters.get(name, 0) for result in self) for name in names}


def readers_of(stage: Stage, types: Iterable[tuple[str | None, ...]]) -> tuple[Reader, ...]:
    """Returns a reader for each file that a stage wrote.

    Args:
        types: column types of each file; empty for a native stage.
    """
    if isinstance(stage.emit, Records):
        return tuple(functools.partial(_read_records, stage.emit.form) for _ in types)
    if isinstance(stage.emit, TokenShards):
        return tuple(functools.partial(_read_token_ids, stage.emit) for _ in types)
    if stage.lines is not None and stage.lines.folders:
        unpartitioned = msgspec.structs.replace(stage, emit=msgspec.structs.replace(stage.lines, folders=()))
        return tuple(
            functools.partial(_read_folder, reader, stage.lines.folders) for reader in readers_of(unpartitioned, types)
        )
    if stage.lines is not None and stage.lines.text is not None:
        return _readers_of_encoded(stage, stage.lines, stage.lines.text, list(types))
    if stage.lines is not None and stage.lines.format == "jsonl":
        return tuple(functools.partial(_read_native, stage) for _ in types)
    if stage.lines is not None and stage.lines.table is not None:
        return tuple(functools.partial(_read_table, stage.lines.table) for _ in types)
    if stage.lines is not None and stage.lines.columns and not stage.lines.is_of_column:
        delimiter = "\t" if stage.lines.format == "tabs" else ","
        return tuple(functools.partial(_read_rows, stage.lines.columns, delimiter) for _ in types)
    if stage.parser is not None:
        return tuple(functools.partial(_read_native, stage) for _ in types)
    return tuple(functools.partial(_read_typed, file_types) for file_types in types)


def _read_records(form: RowForm, path: str) -> Iterator[Any]:
    """Yields the rows or lines of a file that a corpus stage has written."""
    import json

    from mrcore.formats.codecs.compressed import kind_of
    from mrcore.formats.discovery.inputs import find_inputs
    from mrcore.formats.text.text_encoder import plain_copy
    from mrcore.storage.inputs.mapped import open_input

    if isinstance(form, Columnar):
        with open_input(name := os.fsencode(path)) as fd:
            for batch in file_format(form).open(fd, name).all_batches():
                yield from batch.to_pylist()
        return
    (source,) = find_inputs([path], look=True)
    if source.packing:
        with plain_copy(source.path, kind_of(source.packing)) as copy:
            yield from _read_records(form, os.fsdecode(copy))
        return
    with open(path, "rb") as lines:
        for line in lines:
            yield json.loads(line, strict=False) if isinstance(form, JsonLines) else line[:-1]


def _read_token_ids(shards: TokenShards, path: str) -> Iterator[int]:
    """Yields the token IDs in a shard file; yields nothing for the job's other output files."""
    if not path.endswith(shards.ending):
        return
    with open(path, "rb") as file:
        while block := file.read(READ_BACK_BLOCK_BYTES):
            yield from array.array(shards.typecode, block)


def _readers_of_encoded(
    stage: Stage, lines: Lines, text: TextOptions, types: list[tuple[str | None, ...]]
) -> tuple[Reader, ...]:
    """Returns readers for files that are compressed or have escaped spreadsheet formulas, even in the header."""
    from mrcore.formats.csv.formulas import escape_name

    replace = msgspec.structs.replace
    columns = lines.columns
    if text.formulas:
        columns = tuple(
            [replace(column, name=escape_name(column.name, is_strict=text.is_strict)) for column in columns]
        )
    readers = readers_of(replace(stage, emit=replace(lines, columns=columns, text=None)), types)
    if not text.compression:
        return readers
    return tuple(functools.partial(_read_compressed, read, text.compression) for read in readers)


def _read_compressed(read: Reader, compression: str, path: str) -> Iterator[Any]:
    """Decompresses a file to a temporary copy, and yields the elements that ``read`` finds in the copy."""
    from mrcore.formats.text.text_encoder import plain_copy
    from mrcore.formats.typed_text import read_typed

    with plain_copy(os.fsencode(path), compression) as copy:
        # Whether pickles are trusted depends on the original file, not on the copy.
        if isinstance(read, functools.partial) and read.func is _read_typed:
            yield from read_typed(os.fsencode(path), read.args[0], copy)
        else:
            yield from read(os.fsdecode(copy))


def _read_folder(read: Reader, partition_columns: tuple[Column, ...], path: str) -> Iterator[Any]:
    """Yields a file's rows, with the partition columns parsed from the ``name=value`` directories in its path."""
    from mrcore.formats.discovery.folders import columns_in, value_of

    path_values = columns_in(os.fsencode(path).split(b"/")[-1 - len(partition_columns) : -1])
    partition_values = {column.name: value_of(path_values[column.name], column.type) for column in partition_columns}
    for row in read(path):
        yield {**row, **partition_values}


def _read_typed(types: tuple[str | None, ...], path: str) -> Iterator[Any]:
    from mrcore.formats.typed_text import read_typed

    return read_typed(os.fsencode(path), types)


def _types_of(read: object) -> tuple[str | None, ...]:
    """Returns the column types bound to a reader or to the reader that it wraps; empty if there are none."""
    if not isinstance(read, functools.partial):
        return ()
    return tuple(read.args[0]) if read.func is _read_typed else _types_of(read.args[0])


def _read_rows(columns: tuple[Column, ...], delimiter: str, path: str) -> Iterator[Any]:
    from mrcore.engine.scan.row_reader import read_rows

    return read_rows(os.fsencode(path), columns, delimiter)


def _read_table(table: TableForm, path: str) -> Iterator[Any]:
    from mrcore.engine.scan.table_rows import read_table_rows

    return read_table_rows(os.fsencode(path), table)


def _read_native(stage: Stage, path: str) -> Iterator[Any]:
    """Yields the parsed lines of a file that contains JSON Lines or the output of a native stage."""
    from mrcore.engine.functions.native_lines import parser_of, read_lines

    is_json = stage.lines is not None and stage.lines.format == "jsonl"
    parse: Callable[[bytes], Any] = msgspec.json.decode
    if not is_json:
        assert stage.parser is not None
        parse = parser_of(stage.parser)
    with open(path, "rb") as file:
        while lines := file.readlines(READ_BACK_BLOCK_BYTES):
            try:
                yield from read_lines(parse, lines)
            except BadRecordError as error:
                raise BadRecordError(f"{shown(path)}: {error}") from error


class Clock:
    """Measures the time that a job spends in each phase."""

    def __init__(self) -> None:
        self._start = time.monotonic()
        self._last = self._start
        self._laps: dict[str, float] = {}

    def lap(self, name: str) -> None:
        """Adds the time since the previous call to the phase ``name``."""
        now = time.monotonic()
        self._laps[name] = self._laps.get(name, 0.0) + now - self._last
        self._last = now

    def seconds(self) -> dict[str, float]:
        """Returns the seconds of each phase, and the total."""
        return self._laps | {"total": self._last - self._start}
