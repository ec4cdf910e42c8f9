"""A job of Hadoop Streaming as plain data, which travels in the specs of its tasks."""

from __future__ import annotations

import msgspec

Words = tuple[bytes, ...]
VARIABLES = "HADOOP_STREAMING_VARIABLES"
"""A variable of the workers with the user's properties and ``-cmdenv``, as JSON. They may be secrets, so no spec has
them."""
FRAMEWORK = "Map-Reduce Framework"
"""The group of the counters of records."""
LINES_PER_MAP = "mapreduce.input.lineinputformat.linespermap"


class KeySplit(msgspec.Struct, frozen=True):
    """The key of a line is what stands before its ``fields``-th separator, or all of a line that has fewer."""

    separator: bytes = b"\t"
    fields: int = 1


class KeyField(msgspec.Struct, frozen=True):
    """One ``-k`` of ``KeyFieldBasedComparator`` or ``KeyFieldBasedPartitioner``. Positions count from 1.

    Attributes:
        end_field, end_char: field 0 is the end of the key, and character 0 the end of the field.
    """

    start_field: int = 1
    start_char: int = 1
    end_field: int = 0
    end_char: int = 0
    is_numeric: bool = False
    is_reversed: bool = False


class StreamingJob(msgspec.Struct, frozen=True):
    """All that decides what the tasks do with their input.

    Attributes:
        combiner, reducer: empty: there is no such program. The sorted lines are then written as they are.
        aggregates: the reducer is Hadoop's ``aggregate``.
        reducers: 0: map tasks write the parts.
        reduce_input_separator, reduce_output: apply to the combiner, too.
        output_separator: the separator between key and value in part files.
        field_separator: the separator between the fields of a key.
        sort_fields: empty: keys are sorted by their bytes.
        partition_fields: None: Hadoop's default partitioner; empty: ``KeyFieldBasedPartitioner`` on whole keys.
        record_delimiter: ends the records of the input instead of the ends of lines, unless it is empty.
        files: for each path in the working directory, the name of the data file that is there.
        timeout_s, checks_status: see :class:`mrcore.engine.programs.program.Command`.
        limits_log: a flood of standard error fails the attempt.
        archives: the paths among ``files`` that are unpacked to directories.
        lines_per_map: of ``NLineInputFormat``; 0: the input is split by bytes.
        offset_separator: a mapper gets the offset and this before each line; empty: it gets only the line.
    """

    mapper: Words
    combiner: Words = ()
    reducer: Words = ()
    aggregates: bool = False
    reducers: int = 1
    map_output: KeySplit = KeySplit()
    reduce_input_separator: bytes = b"\t"
    reduce_output: KeySplit = KeySplit()
    output_separator: bytes = b"\t"
    field_separator: bytes = b"\t"
    sort_fields: tuple[KeyField, ...] = ()
    partition_fields: tuple[KeyField, ...] | None = None
    record_delimiter: bytes = b""
    files: tuple[tuple[bytes, str], ...] = ()
    timeout_s: float = 600.0
    checks_status: bool = True
    limits_log: bool = True
    reporter_prefix: bytes = b"reporter:"
    archives: tuple[bytes, ...] = ()
    lines_per_map: int = 0
    offset_separator: bytes = b""

    def __repr__(self) -> str:
        """Leaves out unused fields that 0.11.0 lacked, because its jobs resume by a digest of this text."""
        later_fields = ("archives", "lines_per_map", "offset_separator")
        fields = msgspec.structs.asdict(self)
        texts = [f"{name}={value!r}" for name, value in fields.items() if value or name not in later_fields]
        return f"StreamingJob({', '.join(texts)})"

    @property
    def shuffled(self) -> KeySplit:
        """How the lines that reach reduce tasks were split."""
        return self.reduce_output if self.combiner else self.map_output
