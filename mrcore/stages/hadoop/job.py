"""The definition of a Hadoop Streaming job as plain data, which is embedded in its task specs."""

from __future__ import annotations

import msgspec

Words = tuple[bytes, ...]
VARIABLES = "HADOOP_STREAMING_VARIABLES"
"""The workers' environment variable that holds the user's properties and ``-cmdenv`` values as JSON.

These may contain secrets, so they are never put in a task spec.
"""
FRAMEWORK = "Map-Reduce Framework"
"""The name of Hadoop's counter group for record counts."""
LINES_PER_MAP = "mapreduce.input.lineinputformat.linespermap"


class KeySplit(msgspec.Struct, frozen=True):
    """Defines a line's key: the text before its ``fields``-th separator, or the whole line if it has fewer."""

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
    """All settings that determine how the tasks of a Hadoop Streaming job process their input.

    Attributes:
        combiner, reducer: the commands. If a command is empty, the sorted lines are written unchanged.
        aggregates: whether the reducer is Hadoop's built-in ``aggregate``.
        reducers: the number of reduce tasks. With 0, the map tasks write the part files.
        reduce_input_separator, reduce_output: the reducer's line formats, which also apply to the combiner.
        output_separator: the separator between key and value in part files.
        field_separator: the separator between the fields of a key.
        sort_fields: the key fields to sort by. If empty, keys are sorted by their bytes.
        partition_fields: the key fields that ``KeyFieldBasedPartitioner`` hashes; empty for the whole key, or None for
            Hadoop's default partitioner.
        record_delimiter: the terminator of input records. If empty, records are lines.
        files: pairs of a path in the working directory and the name of the data file to place there.
        timeout_s, checks_status: see :class:`mrcore.engine.programs.program.Command`.
        limits_log: whether excessive output on standard error fails the attempt.
        archives: the paths among ``files`` that are unpacked to directories.
        lines_per_map: the lines per split of ``NLineInputFormat``, or 0 to split the input by bytes.
        offset_separator: if not empty, each line of mapper input is prefixed with its offset and this separator.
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
        """Omits the unset fields that were added after 0.11.0.

        A job is resumed by a hash of this text, so the text must not change for jobs that 0.11.0 started.
        """
        later_fields = ("archives", "lines_per_map", "offset_separator")
        fields = msgspec.structs.asdict(self)
        texts = [f"{name}={value!r}" for name, value in fields.items() if value or name not in later_fields]
        return f"StreamingJob({', '.join(texts)})"

    @property
    def shuffled(self) -> KeySplit:
        """The rule by which the shuffled lines were split into key and value."""
        return self.reduce_output if self.combiner else self.map_output
