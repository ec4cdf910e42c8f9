"""Computes, stores and compares job identities, which decide whether a run may resume an interrupted job.

An identity describes a job, its options and its inputs. It is stored in the work directory as a sealed (checksummed)
file; see ``docs/reference/formats/identity.md``. A resuming run computes the identity again from the current code and
inputs, and is refused if :func:`difference` finds a change. Inputs are compared by path, size, modification time and
inode; their contents are not read.

The code may change between runs. Each stage has a digest of its functions and of the stages that it reads, and only the
work of stages with unchanged digests is reused (:func:`kept_stages`). A chain of corpus steps is one stage, so it also
has a digest for each step, of the chain up to that step (:func:`unchanged_passes`).

The digests also decide what is reused after an upgrade of mrcore. In place of the version they include a revision
number, which a release increments if its tasks write different bytes than in the previous release. A job with
compressed or transcoded input reuses nothing after an upgrade.
"""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Mapping
from typing import Any

import msgspec
from xxhash import xxh3_128_hexdigest

from mrcore.base.skip_limit import SKIPS_MAX
from mrcore.base.urls import is_url
from mrcore.errors import CorruptionError, InputError, OutputExistsError, plain_text, shown
from mrcore.formats.discovery.growing import Snapshot
from mrcore.formats.discovery.message_ranges import SourceRanges
from mrcore.formats.discovery.paths import INFER_ALL, messages_of, options_of
from mrcore.plan.physical.describe import describe
from mrcore.plan.physical.outputs import Lines
from mrcore.plan.physical.scans import Earlier, Files, MaterializedRows, Rows, Stored, Text
from mrcore.storage.filesystem.sealed import HEAD_SIZE, read_sealed, seal, write_sealed
from mrcore.storage.inputs import standard_input
from mrcore.storage.inputs.mapped import shown_name
from mrcore.storage.outputs.partfile import file_check
from mrcore.version import __version__

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.formats.discovery.inputs import Input
    from mrcore.plan.options import Options
    from mrcore.plan.physical.scans import Scan
    from mrcore.plan.physical.stages import StageGraph

# The size recorded for an input that can be read only once, such as a pipe.
STREAM = -1
VALUE_CHARS = 60  # option values in messages are truncated to this length

TEXT_REVISION = 0
"""The revision of the task outputs for plain text and Python objects. It has been 0 since mrcore 0.9.0.

Increment it if a release divides such input into different tasks or partitions, or corrects a result. No stage of an
older run is then reused.
"""
ROWS_REVISION = 4
"""The revision of the task outputs of stages with rows. It was 0 in mrcore 0.9.0, 1 in 0.10.0, and 3 in 0.11.0."""
_OLDEST_REUSABLE_RELEASE = (0, 9)  # the digests of earlier releases have no revisions
# The entries of Identity.job that the digests of a corpus job do not cover.
_OPTIONS_BESIDE_DIGESTS = ("split", "skip_bad", "files")
# How messages name the entries of Identity.job that are not spelled like their options.
_SUBJECTS = {"verb": "the job", "name": "the job", "n": "-n", "version": "--model-version", "function": "the function"}
# The field count in 0.9.0 of each struct that has gained fields since.
_ORIGINAL_FIELD_COUNTS: dict[type, int] = {Lines: 5}


class InputState(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The metadata of one input file at planning time."""

    path: bytes  # as shown in results: redirected standard input is ``-``
    size: int  # in bytes, or STREAM if the input can be read only once
    mtime_ns: int  # since the epoch; 0 for a stream
    inode: int  # 0 for a stream


class PartitionState(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The offset range ``[start, end)`` that a job reads from one partition of a message source."""

    url: bytes
    log_id: str
    start: int
    end: int


class Invocation(msgspec.Struct, frozen=True):
    """How a run was started. It tells whether an input has changed, or its name has come to mean another file."""

    directory: bytes  # the real path of the working directory
    stdin_path: bytes  # the real path of the file on standard input; empty unless the job reads such a file
    memory: int | None  # the option, in bytes


class Identity(msgspec.Struct, frozen=True, omit_defaults=True):
    """The description of a job and its inputs, against which a resuming run is checked."""

    version: str  # the mrcore version
    python: str  # major.minor
    job: dict[str, Any]  # the result of describe(), plus the options that affect the result or the splits
    stages: tuple[str, ...]  # for each stage, a digest of it and its upstream stages: 32 hexadecimal digits
    inputs: tuple[InputState, ...]  # in input order
    counters: dict[str, int] = {}  # the job's counters; only in finished output, and not compared
    snapshots: tuple[Snapshot, ...] = ()  # the input snapshots; only in unfinished output, and not compared
    slots: int = 0  # the slot count used for planning; only in unfinished output; 0 from mrcore 0.9.0 or older
    whole_parts: bool = False  # each part file is written by a single task; only in unfinished output
    has_fine_tasks: bool = False  # see JobScope; only in unfinished output, and false from mrcore 0.12.0 or older
    partitions: tuple[PartitionState, ...] = ()  # the inputs that are message partitions, in input order
    # The offset ranges of each message source; only in unfinished output, and not compared.
    messages: tuple[SourceRanges, ...] = ()
    is_widened: bool = False  # the job failed with types inferred from a sample, and reran with types from all rows
    invocation: Invocation | None = None  # only in unfinished output, and absent from mrcore 0.13.0 or older
    # The remaining fields are only in unfinished output, and are by stage index.
    passes: dict[int, tuple[str, ...]] = {}  # for each step of a corpus chain, a digest of the chain up to it
    # For each step of that chain that has begun, and then for its end, how many scheduler steps had run before it.
    pass_starts: dict[int, tuple[int, ...]] = {}
    without_skips: tuple[int, ...] = ()  # the stages that chose a way to run which cannot skip bad rows
    fused_filters: dict[int, int] = {}  # how many steps of a corpus chain run inside the extraction of its documents


class _Stamp(msgspec.Struct):
    """The part of an identity that every version of mrcore writes and can read."""

    version: str


def identity_of(graph: StageGraph, options: Options, inputs: Sequence[Input], slots: int = 0) -> Identity:
    """Computes the identity of a job from its current code and inputs.

    Args:
        inputs: the result of :func:`mrcore.formats.discovery.inputs.find_inputs`.
        slots: the number of slots that the tasks are planned for.
    """
    description: dict[str, object] = describe(graph)
    description.pop("stages", None)  # the stage digests cover them in more detail
    line_outputs = [graph.stages[end].lines for end in graph.ends]
    part_counts = [None if lines is None else lines.parts for lines in line_outputs]
    description |= {"reducers": part_counts if len(part_counts) > 1 else part_counts[0], "split": options.split}
    if any(files.form is not None for files in graph.inputs) or any(
        stage.kind.may_run_python for stage in graph.stages
    ):
        description["skip_bad"] = options.retries.skip_bad
    if options.attachments is not None and options.attachments.files:
        description["files"] = options.attachments.checksums()
    python = f"{sys.version_info.major}.{sys.version_info.minor}"
    ranges = [(source.path, source.messages) for source in inputs if source.messages is not None]
    partitions = tuple([PartitionState(url, offsets.log_id, offsets.start, offsets.end) for url, offsets in ranges])
    states = input_states(inputs)
    digests, passes = _digests(graph)
    is_widened = any(options_of(files.paths).is_widened for files in graph.inputs)
    return Identity(
        __version__,
        python,
        _normalize_for_storage(description),
        digests,
        states,
        slots=slots,
        partitions=partitions,
        is_widened=is_widened,
        invocation=Invocation(_working_directory(), redirected_file(inputs), options.memory),
        passes=passes,
    )


def _working_directory() -> bytes:
    try:
        return os.getcwdb()
    except OSError:  # it was removed, which a job with absolute paths does not notice
        return b""


def redirected_file(inputs: Sequence[Input]) -> bytes:
    """Returns the real path of the input that is redirected to standard input; empty if there is none."""
    stdin_path = standard_input.proc_path()
    return os.path.realpath(stdin_path) if any(source.path == stdin_path for source in inputs) else b""


def check_not_narrower(old: Identity, graph: StageGraph, path: bytes) -> None:
    """Refuses to resume with types inferred from a sample if the earlier run inferred them from all rows.

    Such a run would discard the finished work and then fail on the same rows as the first run.

    Raises:
        OutputExistsError: marked so that the caller retries with types inferred from all rows, as in the first run.
    """
    if old.is_widened and any(options_of(files.paths).is_sampled for files in graph.inputs):
        problem = (
            f"cannot resume: {shown(path)}: the interrupted job inferred its column types from all rows, but this "
            "run infers them from a sample"
        )
        error = OutputExistsError(f"{problem}: start over; {INFER_ALL}")
        error._may_widen = True
        raise error


def stage_digests(graph: StageGraph) -> tuple[str, ...]:
    """Returns each stage's digest: the XXH3-128 of its operations and of the digests of the stages that it reads."""
    return _digests(graph)[0]


def _digests(graph: StageGraph) -> tuple[tuple[str, ...], dict[int, tuple[str, ...]]]:
    """Returns the values of ``Identity.stages`` and ``Identity.passes``."""
    digests: list[str] = []
    passes: dict[int, tuple[str, ...]] = {}
    for index, stage in enumerate(graph.stages):
        identity = stage.kind.identity(graph, index)
        exchange = stage.exchange and (stage.exchange.by, stage.exchange.partitions)
        parts = [f"({exchange!r}, {_stable_repr(stage.emit)}, {stage.ordered!r})"]
        revisions = TEXT_REVISION, ROWS_REVISION if identity.has_rows else 0
        if any(revisions):
            parts.append(f"revisions {revisions}")
        parts += identity.choices
        for source in stage.sources:
            parts += _scan_digest_parts(source.read, digests)
            parts += [digests[side.stage] for side in source.sides]
            if source.files_of is not None:
                first_path = repr(source.read.paths[0]) if isinstance(source.read, Files) else ""
                parts += [digests[source.files_of], first_path]
        digests.append(_digest_of(parts + identity.work))
        if identity.passes:
            chain = parts[1:]  # the first part describes the stage's output, which only its end writes
            passes[index] = tuple([_digest_of(chain := chain + step) for step in identity.passes])
    return tuple(digests), passes


def _digest_of(parts: Sequence[str]) -> str:
    return xxh3_128_hexdigest("\0".join(parts).encode("utf-8", "surrogatepass"))


def _scan_digest_parts(read: Scan, digests: Sequence[str]) -> list[str]:
    """Returns the strings that represent a scan in a stage digest, without the paths of input files.

    Args:
        digests: the digests of the earlier stages.
    """
    if isinstance(read, Text):
        return [repr((read.keys, read.encoding, read.raw, read.form, read.column)), *_message_digest_parts(read)]
    if isinstance(read, Rows):
        return [repr((read.form, read.columns, read.raw, read.sample)), *_message_digest_parts(read)]
    if isinstance(read, Stored):
        parts = [repr(file_check(part.path)) for part in read.parts]
        if read.main_names:  # the files hold only the names, but functions may call the methods of an element
            from mrcore.engine.python.fingerprint import fingerprint_of

            parts.append(fingerprint_of(read.main_definitions()))
        return parts
    if isinstance(read, MaterializedRows):
        return [digests[read.stage], repr(read.columns)]
    if isinstance(read, Earlier):
        return [digests[read.stage]]
    from mrcore.engine.python.fingerprint import fingerprint_of

    return [fingerprint_of(read.items)]


def _message_digest_parts(read: Text | Rows) -> list[str]:
    """Returns the strings that represent a scan's message decoding in a stage digest; empty for a file scan."""
    if (messages := messages_of(read.paths)) is None:
        return []
    from mrcore.engine.python.fingerprint import fingerprint_of

    name, decode, rules, _, requires_fields = messages.format
    # The state of a built-in decoder is only a cache and a password.
    has_user_decoder = decode is not None and name == "jsonl"
    schema_option = rules.schemas if rules.resolution == "stated" else name == "avro" and rules.resolution == "writer"
    check = requires_fields and "require_fields"
    options = filter(None, [rules.key_columns, rules.key_format, rules.tombstones, schema_option, check])
    return [repr((name, rules.metadata, *options)), fingerprint_of(decode) if has_user_decoder else ""]


def _stable_repr(value: object) -> str:
    """Returns a repr of ``value`` that is stable across releases.

    Struct fields added after mrcore 0.9.0 are omitted while they have their default values.
    """
    if not isinstance(value, msgspec.Struct):
        return repr(value)
    names = value.__struct_fields__
    defaults = dict(zip(reversed(names), reversed(value.__struct_defaults__), strict=False))
    added_fields = names[_ORIGINAL_FIELD_COUNTS.get(type(value), len(names)) :]
    fields = [name for name in names if name not in added_fields or getattr(value, name) != defaults[name]]
    return f"{type(value).__name__}({', '.join([f'{name}={_stable_repr(getattr(value, name))}' for name in fields])})"


def input_states(inputs: Sequence[Input]) -> tuple[InputState, ...]:
    """Returns the metadata that discovery recorded for each input, without accessing the files again.

    The device number is omitted, because it may change after a reboot.
    """
    return tuple(map(_state_of, inputs))


def _state_of(source: Input) -> InputState:
    """Returns the path, size, modification time and inode by which a resuming run detects a changed input."""
    if source.messages is not None:  # its state is recorded in Identity.partitions
        return InputState(source.path, 0, 0, 0)
    if source.state is None or source.size is None:
        return InputState(shown_name(source.path), STREAM, 0, 0)
    return InputState(shown_name(source.path), source.size, source.state.mtime_ns, source.state.inode)


def difference(old: Identity, new: Identity) -> str | None:
    """Describes the first difference between two identities, ignoring changes of code.

    The job and its options are compared first, then the inputs. An input that is a pipe always counts as a difference,
    because it cannot be read again. Another release may describe the same job differently or discover different files
    in a directory, so after an upgrade only the options and inputs present in both identities are compared.

    A higher limit on skipped records is no difference, because finished tasks have met the lower limit.

    Returns:
        One line without a full stop, or None if both identities describe the same job.
    """
    if old.job.get("skip_bad", SKIPS_MAX) < new.job.get("skip_bad", 0):
        old = _with_options(old, skip_bad=new.job["skip_bad"])
    if upgraded_from(old, new):
        plan_keys = {"verb", "name"}
        # The description of a scalar aggregation lists only the aggregates that the optimizer keeps.
        if not new.job.get("by"):
            plan_keys.add("agg")
        options = [name for name in new.job if name in old.job and name not in plan_keys]
        common_paths = {state.path for state in old.inputs} & {state.path for state in new.inputs}
        old, new = [
            msgspec.structs.replace(
                identity,
                job={name: identity.job[name] for name in options},
                inputs=tuple(
                    [state for state in identity.inputs if state.path in common_paths or state.size == STREAM]
                ),
            )
            for identity in (old, new)
        ]
    change = _changed_job(old.job, new.job) or changed_inputs(old.inputs, new.inputs)
    return change or changed_partitions(old.partitions, new.partitions)


def difference_of_unfinished(old: Identity, new: Identity) -> str | None:
    """Like :func:`difference`, but accepts edited, added and removed corpus steps if earlier work stays valid."""
    # A rate is recorded as the highest limit. A number in its place is checked against the kept tasks like any others.
    if old.job.get("skip_bad") == SKIPS_MAX and new.job.get("skip_bad"):
        old = _with_options(old, skip_bad=new.job["skip_bad"])
    if old.passes and new.passes and (kept_stages(old, new) or unchanged_passes(old, new)):
        old, new = [
            msgspec.structs.replace(
                identity, job={name: value for name, value in identity.job.items() if name in _OPTIONS_BESIDE_DIGESTS}
            )
            for identity in (old, new)
        ]
    return difference(old, new)


def _with_options(identity: Identity, **options: object) -> Identity:
    return msgspec.structs.replace(identity, job=identity.job | options)


def unchanged_passes(old: Identity, new: Identity) -> dict[int, int]:
    """Returns for each changed corpus stage how many leading steps are unchanged, if any are."""
    if upgraded_from(old, new):
        return {}
    counts = {}
    for index in old.passes.keys() & new.passes.keys() - kept_stages(old, new):
        # Each digest covers the earlier steps, so the equal ones come first.
        if count := sum(map(str.__eq__, old.passes[index], new.passes[index])):
            counts[index] = count
    return counts


def upgraded_from(old: Identity, new: Identity) -> str:
    """Returns the version that wrote ``old``, such as ``mrcore 0.9.0``; empty if mrcore and Python are unchanged."""
    if old.version != new.version:
        return f"mrcore {shown(old.version)}"
    return f"Python {shown(old.python)}" if old.python != new.python else ""


def kept_stages(old: Identity, new: Identity) -> set[int]:
    """Returns the indexes of the stages whose work can be reused, because their code and inputs are unchanged."""
    if upgraded_from(old, new):
        release = tuple([int(number) for number in re.findall(r"\d{1,9}", old.version)])
        if release < _OLDEST_REUSABLE_RELEASE or (old.python, old.job, old.inputs) != (new.python, new.job, new.inputs):
            return set()
        if not all(_is_plain(state.path) for state in new.inputs):
            return set()
    return {index for index, pair in enumerate(zip(old.stages, new.stages, strict=False)) if pair[0] == pair[1]}


def _is_plain(path: bytes) -> bool:
    """Whether tasks read the file without decompressing or transcoding it.

    Tasks detect this themselves, so no stage digest covers it.
    """
    from mrcore.formats.codecs.compressed import HEAD_BYTES, packing_of
    from mrcore.formats.discovery.content import content_of
    from mrcore.storage.filesystem.small_files import read_beginning

    try:
        head = read_beginning(os.path.realpath(path), HEAD_BYTES)
        return head is not None and not packing_of(path, head) and not content_of(path, head, is_text=True)
    except InputError:
        return False


def changed_code(old: Identity, new: Identity) -> str | None:
    """Returns one line that names the first stage whose code has changed, or None if no code has changed."""
    if old.stages == new.stages:
        return None
    count = len(new.stages)
    unchanged_stages = kept_stages(old, new)
    if count == 1 or len(old.stages) != count:
        return "the code of the job changed"
    return f"the code of the job changed, in stage {min(set(range(count)) - unchanged_stages) + 1} of {count}"


def _changed_job(old: dict[str, Any], new: dict[str, Any]) -> str | None:
    """Describes the first difference between two job descriptions, or returns None if they are equal."""
    for name in ("verb", "name", *new, *old):
        old_value = old.get(name)
        new_value = new.get(name)
        if old_value == new_value:
            continue
        if (
            name == "steps"
            and isinstance(old_value, list)
            and isinstance(new_value, list)
            and len(old_value) == len(new_value)
        ):
            # Compare the steps of a corpus job pairwise.
            return next(filter(None, map(_changed_job, old_value, new_value)))
        if name == "files":
            changed_files = {*(old_value or {}).items()} ^ {*(new_value or {}).items()}
            return f"the data file {min(changed_files)[0]} was added, removed or changed"
        if (
            name == "reducers"
            and isinstance(old_value, list)
            and isinstance(new_value, list)
            and len(old_value) != len(new_value)
        ):
            return f"the job has {len(new_value)} results, but the earlier run had {len(old_value)}"
        subject = _SUBJECTS.get(name, f"--{name.replace('_', '-')}")
        if name in ("digest", "digests"):
            return f"the model, list or tokenizer of {new.get('verb')} changed"
        old_value = _format_option_value(name, old_value)
        new_value = _format_option_value(name, new_value)
        return f"{subject} changed" if old_value == new_value else f"{subject} is {new_value}, was {old_value}"
    return None


def _format_option_value(name: str, value: Any) -> str:
    """Formats an option's value for a message: as the user would write it, and truncated if it is long."""
    if value is None or value is False:
        return "not given"
    if value is True:
        return "given"
    if name == "split" and value == 0:
        return "file"
    if name == "n" and isinstance(value, list):
        return "-".join(str(number) for number in dict.fromkeys(value))
    text = shown(repr(value))
    return text if len(text) <= VALUE_CHARS else f"{text[: VALUE_CHARS - 1]}…"


def changed_inputs(old: tuple[InputState, ...], new: tuple[InputState, ...]) -> str | None:
    """Describes the first input that is a pipe or was changed, added, removed or moved; None if there is none."""
    for state in (*new, *old):
        if state.size == STREAM:
            return f"input cannot be read again: {shown(state.path)}: it is a pipe"
    if old == new:
        return None
    old_paths = {state.path for state in old}
    new_paths = {state.path for state in new}
    for old_state, new_state in zip(old, new, strict=False):
        if old_state.path == new_state.path:
            if old_state != new_state:
                return f"input changed: {shown(new_state.path)}: {_describe_input_change(old_state, new_state)}"
        elif new_state.path not in old_paths:
            is_same_file = new_state.inode and msgspec.structs.replace(old_state, path=new_state.path) == new_state
            if is_same_file and os.path.basename(old_state.path) == os.path.basename(new_state.path):
                # Results, skipped records and users' functions may hold the path, so two spellings must not mix.
                return f"input is named {shown(new_state.path)}, was {shown(old_state.path)}"
            return f"input was added: {shown(new_state.path)}"
        elif old_state.path not in new_paths:
            return f"input was removed: {shown(old_state.path)}"
        else:
            return f"input order changed: {shown(new_state.path)} is where {shown(old_state.path)} was"
    if len(new) > len(old):
        return f"input was added: {shown(new[len(old)].path)}"
    return f"input was removed: {shown(old[len(new)].path)}"


def changed_partitions(old: tuple[PartitionState, ...], new: tuple[PartitionState, ...]) -> str | None:
    """Describes the first message partition whose log ID or offsets changed, or returns None if all are equal."""
    for old_state, new_state in zip(old, new, strict=False):
        prefix = f"input changed: {shown(new_state.url)}"
        if old_state.log_id != new_state.log_id:
            return (
                f"{prefix}: the ID of its log is {new_state.log_id}, but in the earlier run it was {old_state.log_id}"
            )
        if old_state != new_state:
            return (
                f"{prefix}: its offsets are {new_state.start} up to {new_state.end}, but the earlier run read "
                f"{old_state.start} up to {old_state.end}"
            )
    return (
        None
        if len(old) == len(new)
        else (f"the job reads {len(new):,} partitions, but the earlier run read {len(old):,}")
    )


def _describe_input_change(old: InputState, new: InputState) -> str:
    """Describes how an input file changed, given two states that differ."""
    if old.size != new.size:
        return f"its size is {new.size}, was {old.size}"
    if is_url(new.path):
        return "it has another version, or its server reports none"
    return "it was modified" if old.mtime_ns != new.mtime_ns else "it was replaced by another file"


def _normalize_for_storage(value: object) -> Any:
    """Returns ``value`` in the form that it has after being serialized and read back."""
    if isinstance(value, Mapping):
        return {plain_text(name): _normalize_for_storage(part) for name, part in value.items()}
    if isinstance(value, list | tuple):
        return [_normalize_for_storage(part) for part in value]
    return plain_text(value) if isinstance(value, str) else value


def write_identity(path: bytes, identity: Identity) -> None:
    """Durably writes an identity file, replacing any earlier one.

    Raises:
        OutputExistsError, DiskFullError: see :func:`mrcore.storage.filesystem.sealed.write_sealed`.
    """
    write_sealed(path, _encode(identity))


def seal_identity(identity: Identity) -> bytes:
    """Returns the bytes of a finished output's identity file, which says nothing of where the job was started."""
    return seal(_encode(msgspec.structs.replace(identity, invocation=None)))


def _encode(identity: Identity) -> bytes:
    # The map of a struct has a header large enough for all its fields, so a new field would change every file.
    fields = msgspec.msgpack.decode(msgspec.msgpack.encode(identity), type=dict[str, msgspec.Raw])
    return msgspec.msgpack.encode(fields)


def read_identity(path: bytes, *, own: bool = True) -> Identity | None:
    """Reads an identity file, or returns None if it does not exist.

    If another version of mrcore wrote the file, the result may contain only that version.

    Args:
        own: refuse a file that belongs to another user.

    Raises:
        CorruptionError: the file is corrupt; the error names the file and the byte offset.
        InputError: the file cannot be read.
    """
    data = read_sealed(path, own=own)
    return None if data is None else decode_identity(data, path)


def decode_identity(data: bytes, path: bytes) -> Identity:
    """Decodes an identity from the payload of a sealed file; see :func:`read_identity`."""
    try:
        return msgspec.msgpack.decode(data, type=Identity)
    except msgspec.DecodeError, UnicodeDecodeError:
        version = _version_in(data)
    if version in (None, __version__):
        raise CorruptionError(f"corrupt file: {shown(path)}, byte {HEAD_SIZE}: it does not hold a job fingerprint")
    return Identity(str(version), "", {}, (), ())


def _version_in(data: bytes) -> str | None:
    """Returns the mrcore version in an encoded identity, or None if it cannot be decoded."""
    try:
        return msgspec.msgpack.decode(data, type=_Stamp).version
    except msgspec.DecodeError, UnicodeDecodeError:
        return None
