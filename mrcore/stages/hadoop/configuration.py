"""Builds a ``StreamingJob`` from the user's programs and Hadoop properties.

An unsupported setting that would change the output in Hadoop is rejected with an error that names it. Properties that
only tune a Hadoop cluster are ignored, with a note.
"""

from __future__ import annotations

import os
import re

import msgspec

from mrcore.base.config import PARTITIONS_LIMIT
from mrcore.base.notes import note
from mrcore.base.tuples import NamedTuple
from mrcore.errors import UsageError, shown
from mrcore.stages.hadoop.job import LINES_PER_MAP, KeyField, KeySplit, StreamingJob, Words
from mrcore.stages.hadoop.properties import Properties
from mrcore.stages.hadoop.syntax import key_fields_of, words_of

REDUCERS = "mapreduce.job.reduces"
PARTITIONER = "mapred.partitioner.class"
INPUT_FORMAT = "mapred.input.format.class"
OUTPUT_FORMAT = "mapred.output.format.class"
TIMEOUT = "mapreduce.task.timeout"
_COMPARATOR = "mapreduce.job.output.key.comparator.class"
_SORT_OPTIONS = "mapreduce.partition.keycomparator.options"
_PARTITION_OPTIONS = "mapreduce.partition.keypartitioner.options"
_PARTITION_COUNT = "num.key.fields.for.partition"
_IGNORES_KEY = "stream.map.input.ignoreKey"
_RECORD_DELIMITER = "textinputformat.record.delimiter"
_CODEC = "mapreduce.output.fileoutputformat.compress.codec"
_CODECS = {"GzipCodec": "gzip", "BZip2Codec": "bzip2", "ZStandardCodec": "zstd"}
_JAVA_CLASS = re.compile(r"(?:[a-z][a-z0-9_]*\.){2,}[A-Z][\w$]*[a-z][\w$]*|Identity(?:Mapper|Reducer)")
_FIELDS_MAX = 1 << 30  # the maximum key fields; this count also makes the whole line the key
_KEY_ONLY = "keyonlytext"
_AS_LINES = "programs read and write lines of text: remove it"
_UNSUPPORTED = {  # property name -> (values that are accepted because they change nothing, remedy)
    **{f"stream.{phase}.input": (("text",), _AS_LINES) for phase in ("map", "reduce")},
    **{f"stream.{phase}.output": (("text", _KEY_ONLY), _AS_LINES) for phase in ("map", "reduce")},
    "stream.recordreader.class": ((), _AS_LINES),
    "mapred.mapper.class": ((), "name a program with -mapper"),
    "mapred.reducer.class": ((), "name a program with -reducer"),
    "mapred.combiner.class": ((), "name a program with -combiner"),
    "mapreduce.job.partitioner.class": ((), "name it with -partitioner"),
    "mapreduce.job.cache.files": ((), "ship them with -files"),
    "mapreduce.job.cache.archives": ((), "ship them with -archives"),
    "mapreduce.input.pathFilter.class": ((), "choose the files by a pattern in -input"),
    "mapreduce.input.linerecordreader.line.maxlength": ((), "let the mapper skip long lines"),
    "mapreduce.input.fileinputformat.input.dir.nonrecursive.ignore.subdirs": (
        ("false",),
        "choose the files by a pattern",
    ),
    "aggregate.max.num.unique.values": ((), "UniqValueCount counts all values: remove it"),
}


class Programs(NamedTuple):
    """The values of ``-mapper``, ``-combiner`` and ``-reducer``; None: the option is not given."""

    mapper: str | None
    combiner: str | None
    reducer: str | None


def job_of(programs: Programs, properties: Properties) -> StreamingJob:
    """Builds the job from the programs and properties. The caller adds the shipped files.

    Raises:
        UsageError: a program or property is invalid or unsupported.
    """
    _check_supported(properties)
    reducers = properties.number(REDUCERS, 1, most=PARTITIONS_LIMIT)
    if programs.reducer == "NONE":
        reducers = 0
    aggregates = reducers > 0 and (programs.reducer or "").lower() == "aggregate"
    has_reducer = reducers > 0 and not aggregates
    mapper = _program_of("-mapper", programs.mapper)
    if not mapper:
        raise UsageError("a streaming job needs a mapper: add -mapper COMMAND, such as -mapper cat")
    job = StreamingJob(
        mapper=mapper,
        combiner=_program_of("-combiner", programs.combiner) if has_reducer else (),
        reducer=_program_of("-reducer", programs.reducer) if has_reducer else (),
        aggregates=aggregates,
        reducers=reducers,
        map_output=_split_of(properties, "map"),
        reduce_input_separator=os.fsencode(properties.text("stream.reduce.input.field.separator", "\t")),
        reduce_output=_split_of(properties, "reduce"),
        output_separator=os.fsencode(properties.text("mapreduce.output.textoutputformat.separator", "\t")),
        field_separator=_separator_of(properties, "mapreduce.map.output.key.field.separator"),
        sort_fields=_sort_fields_of(properties),
        partition_fields=_partition_fields_of(properties),
        record_delimiter=os.fsencode(properties.text(_RECORD_DELIMITER)),
        timeout_s=properties.number(TIMEOUT, 600_000) / 1000,
        checks_status=properties.switch("stream.non.zero.exit.is.failure", default=True),
        limits_log=not properties.number("mapreduce.task.userlog.limit.kb", 0),
        reporter_prefix=_separator_of(properties, "stream.stderr.reporter.prefix", "reporter:"),
    )
    return _with_whole_lines(_with_input_format(job, properties), properties)


def compression_of(properties: Properties) -> str:
    """Returns the compression of the part files; empty if they are plain."""
    codec = _class_name(properties.text(_CODEC, "GzipCodec"))
    if not properties.switch("mapreduce.output.fileoutputformat.compress", default=False):
        return ""
    if codec not in _CODECS:
        remedy = f"choose one of {', '.join(_CODECS)} in org.apache.hadoop.io.compress"
        raise properties.error(_CODEC, remedy, "unsupported codec")
    if _CODEC not in properties.values:
        note(f"the parts are written as .gz, not as Hadoop's .deflate: name the codec with -D {_CODEC}=CLASS")
    return _CODECS[codec]


def variables_of_phase(properties: Properties, phase: str) -> dict[str, str]:
    """Returns the environment variables of a phase, which ``mapreduce.PHASE.env`` lists as ``A=x,B=y``.

    Falls back to ``mapred.child.env`` if that property is not set.
    """
    text = properties.text(f"mapreduce.{phase}.env", properties.text("mapred.child.env"))
    return dict(re.findall(r"(?:^|,)\s*([A-Za-z_]\w*)=(.*?)(?=,\s*[A-Za-z_]\w*=|$)", text, re.DOTALL))


def _check_supported(properties: Properties) -> None:
    """Raises a UsageError if a property, the input format or the output format is unsupported."""
    for name, (harmless, remedy) in _UNSUPPORTED.items():
        if name in properties.values and properties.text(name).strip().lower() not in harmless:
            raise properties.error(name, remedy, "unsupported property")
    for name, option, supported in (
        (INPUT_FORMAT, "-inputformat", ("TextInputFormat", "NLineInputFormat")),
        (OUTPUT_FORMAT, "-outputformat", ("TextOutputFormat",)),
    ):
        if _class_name(text := properties.text(name, supported[0])) not in supported:
            raise UsageError(
                f"unsupported Java class: {option} {shown(text)}: only files with lines of text are supported: "
                "remove the option"
            )
    # Only validates the value: directories are always read recursively.
    properties.switch("mapreduce.input.fileinputformat.input.dir.recursive", default=True)


def _with_input_format(job: StreamingJob, properties: Properties) -> StreamingJob:
    """Returns the job with the settings of ``NLineInputFormat``, if the properties select that format.

    Hadoop passes the input keys to the mapper for every format but the default. This format's keys are byte offsets.
    """
    if _class_name(properties.text(INPUT_FORMAT)) != "NLineInputFormat":
        if not properties.switch(_IGNORES_KEY, default=True):
            raise properties.error(
                _IGNORES_KEY,
                "only NLineInputFormat passes byte offsets to the mapper: remove the property",
                "unsupported property",
            )
        return job
    if job.record_delimiter:
        raise properties.error(
            _RECORD_DELIMITER,
            "NLineInputFormat counts lines, and cannot use a record delimiter: remove the property or the input format",
        )
    separator = b""
    if not properties.switch(_IGNORES_KEY, default=False):
        separator = _separator_of(properties, "stream.map.input.field.separator")
    lines_per_map = properties.number(LINES_PER_MAP, 1, least=1, most=(1 << 31) - 1)
    return msgspec.structs.replace(job, lines_per_map=lines_per_map, offset_separator=separator)


def _with_whole_lines(job: StreamingJob, properties: Properties) -> StreamingJob:
    """Returns the job with Hadoop's output format ``keyonlytext`` applied, if a property selects it.

    The last program's lines are then written unchanged, without an added TAB.
    """
    whole_line = KeySplit(fields=_FIELDS_MAX)
    name = "stream.map.output"
    if properties.text(name).strip().lower() == _KEY_ONLY:
        if job.reducers:
            raise properties.error(name, "it needs a job without reducers: set stream.reduce.output instead")
        return msgspec.structs.replace(job, map_output=whole_line, output_separator=b"")
    name = "stream.reduce.output"
    if job.reducers and properties.text(name).strip().lower() == _KEY_ONLY:
        if job.combiner or not job.reducer:
            raise properties.error(name, "it needs a program as -reducer, and no -combiner")
        return msgspec.structs.replace(job, reduce_output=whole_line, output_separator=b"")
    return job


def _class_name(text: str) -> str:
    """Returns a Java class name without its package if it is in ``org.apache.hadoop``, and otherwise in full."""
    return text.strip().rpartition(".")[2] if text.strip().startswith("org.apache.hadoop.") else text.strip()


def _program_of(option: str, command: str | None) -> Words:
    """Splits the command of ``option``, such as ``-mapper``, into words. Returns () if no program needs to run."""
    if command is None or (option != "-mapper" and _class_name(command) == "IdentityReducer"):
        return ()
    if _JAVA_CLASS.fullmatch(command) and not os.path.exists(command):
        remedy = "write cat" if "Identity" in command else "name a program"
        raise UsageError(f"unsupported Java class: {option} {shown(command)}: {remedy} instead")
    if not (words := words_of(command)):
        raise UsageError(f"{option} has an empty command: name a program, such as cat")
    return words


def _separator_of(properties: Properties, name: str, default: str = "\t") -> bytes:
    """Returns a separator property as bytes, and warns if it looks like an attempt to escape a TAB."""
    separator = properties.text(name, default)
    if separator == "\\t":
        note(f"{properties.spelling(name)} is a backslash and a t, as in Hadoop: for a TAB, write $'\\t' in the shell")
    return os.fsencode(separator)


def _split_of(properties: Properties, phase: str) -> KeySplit:
    """Returns the rule that splits the output lines of the map or reduce phase into key and value."""
    fields = properties.number(f"stream.num.{phase}.output.key.fields", 1, most=_FIELDS_MAX)
    return KeySplit(_separator_of(properties, f"stream.{phase}.output.field.separator"), max(1, fields))


def _sort_fields_of(properties: Properties) -> tuple[KeyField, ...]:
    """Returns the key fields by which ``KeyFieldBasedComparator`` sorts, or () to sort keys by their bytes."""
    comparator = _class_name(properties.text(_COMPARATOR))
    if comparator == "KeyFieldBasedComparator":
        return _fields_of(properties, _SORT_OPTIONS)
    if comparator not in ("", "Text$Comparator"):
        raise properties.error(_COMPARATOR, "only KeyFieldBasedComparator is built in", "unsupported Java class")
    if properties.text(_SORT_OPTIONS):
        remedy = f"add -D {_COMPARATOR}=org.apache.hadoop.mapreduce.lib.partition.KeyFieldBasedComparator"
        note(f"{properties.spelling(_SORT_OPTIONS)} has no effect, as in Hadoop, so keys are sorted by bytes: {remedy}")
    return ()


def _partition_fields_of(properties: Properties) -> tuple[KeyField, ...] | None:
    """Returns the key fields that ``KeyFieldBasedPartitioner`` hashes, or None for the default partitioner.

    An empty tuple stands for the whole key.
    """
    text = properties.text(PARTITIONER, "HashPartitioner")
    if _class_name(text) == "KeyFieldBasedPartitioner":
        if _PARTITION_COUNT not in properties.values:
            return _fields_of(properties, _PARTITION_OPTIONS)
        count = properties.number(_PARTITION_COUNT, 0, most=_FIELDS_MAX)
        return (KeyField(end_field=count),) if count else ()
    if _class_name(text) != "HashPartitioner":
        remedy = "only HashPartitioner and KeyFieldBasedPartitioner are built in"
        raise UsageError(f"unsupported Java class: -partitioner {shown(text)}: {remedy}")
    for name in (_PARTITION_OPTIONS, _PARTITION_COUNT):
        if properties.text(name):
            advice = "add -partitioner org.apache.hadoop.mapred.lib.KeyFieldBasedPartitioner"
            note(f"{properties.spelling(name)} has no effect, as in Hadoop, so whole keys are hashed: {advice}")
    return None


def _fields_of(properties: Properties, name: str) -> tuple[KeyField, ...]:
    """Parses the ``-k`` options in the property ``name``, and warns about options that Hadoop ignores."""
    try:
        fields, ignored = key_fields_of(properties.text(name))
    except ValueError as error:
        remedy = (
            f"{shown(str(error))} is not -kFIELD[.CHAR][,FIELD[.CHAR]], with positions from 1 and the optional "
            "letters n and r"
        )
        raise properties.error(name, remedy) from None
    if ignored:
        subject = f"{shown(' '.join(ignored))} in {properties.spelling(name)}"
        note(f"{subject} is ignored, as in Hadoop: write -n, -r, -nr or -k")
    return fields
