"""The identity of a job: a later run can resume the job only if it asks the same question of the same inputs.

The work directory holds the identity in a sealed file (``docs/reference/formats/identity.md``). A run that resumes the
job makes the identity anew, from the present code and inputs, and is refused if there is a :func:`difference`. Code may
differ: each stage has a digest of its functions and of the stages that it reads, and the run reuses what stages with
equal digests left (:func:`kept_stages`). Inputs are compared by path, size, time of the last change and inode; their
bytes are not read.

After an upgrade of mrcore the same digests decide. They do not cover its version, but a revision, which a release
raises if its tasks leave other bytes than those of the release before. Nothing is reused then of a job with compressed
or recoded input.
"""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Mapping
from typing import Any

import msgspec
from xxhash import xxh3_128_hexdigest

from mrcore.base.urls import is_url
from mrcore.errors import CorruptionError, InputError, OutputExistsError, plain_text, shown
from mrcore.formats.discovery.growing import Snapshot
from mrcore.formats.discovery.message_ranges import SourceRanges
from mrcore.formats.discovery.paths import INFER_ALL, messages_of, options_of
from mrcore.plan.physical.describe import describe
from mrcore.plan.physical.outputs import Lines
from mrcore.plan.physical.scans import Earlier, Files, MaterializedRows, Rows, Stored, Text
from mrcore.storage.filesystem.sealed import HEAD_SIZE, read_sealed, seal, write_sealed
from mrcore.storage.inputs.mapped import shown_name
from mrcore.storage.outputs.partfile import file_check
from mrcore.version import __version__

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from mrcore.formats.discovery.inputs import Input
    from mrcore.plan.options import Options
    from mrcore.plan.physical.scans import Scan
    from mrcore.plan.physical.stages import StageGraph

STREAM = -1
VALUE_CHARS = 60  # longest value of an option in a message

TEXT_REVISION = 0
"""Of what tasks make of plain text and of Python objects. It is 0 since mrcore 0.9.0.

Raise it if a release cuts such input into other tasks or partitions, or corrects a result: then no stage is reused.
"""
ROWS_REVISION = 4
"""The same of stages with rows. It was 0 in mrcore 0.9.0, 1 in 0.10.0, and 3 in 0.11.0."""
_FIRST_REUSED = (0, 9)  # the digests of earlier releases have no revisions
_FIELDS_SHOWN: dict[type, int] = {Lines: 5}  # how many fields a struct that has grown had in 0.9.0


class InputState(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The state in which one input was found."""

    path: bytes  # as results show it: a redirected standard input is ``-``
    size: int  # bytes; STREAM: it can be read only once
    mtime_ns: int  # since the epoch; 0 for a stream
    inode: int  # 0 for a stream


class PartitionState(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The offsets ``[start, end)`` that are read of a partition of messages."""

    url: bytes
    log_id: str
    start: int
    end: int


class Identity(msgspec.Struct, frozen=True, omit_defaults=True):
    """What identifies a job."""

    version: str  # of mrcore
    python: str  # major.minor
    job: dict[str, Any]  # from describe(), with the options that change the answer or the splits
    stages: tuple[str, ...]  # a digest of each stage and all that it reads: 32 hexadecimal digits
    inputs: tuple[InputState, ...]  # in their order
    counters: dict[str, int] = {}  # what the job counted, in finished output; not compared
    snapshots: tuple[Snapshot, ...] = ()  # of the inputs, in unfinished output; not compared
    slots: int = 0  # for which the tasks were planned, in unfinished output; 0: by mrcore 0.9.0 or older
    whole_parts: bool = False  # in unfinished output: each part is written by one task
    partitions: tuple[PartitionState, ...] = ()  # the inputs that are no files, in their order
    messages: tuple[SourceRanges, ...] = ()  # of the sources of messages, in unfinished output; not compared
    is_widened: bool = False  # the job failed with the types of a sample, and ran again with those of all rows


class _Stamp(msgspec.Struct):
    """The part of an identity that every version of mrcore writes and can read."""

    version: str


def identity_of(graph: StageGraph, options: Options, inputs: Sequence[Input], slots: int = 0) -> Identity:
    """Returns the identity of a job with its present code and inputs.

    Args:
        inputs: as :func:`mrcore.formats.discovery.inputs.find_inputs` found them.
        slots: for which its tasks are planned.
    """
    about: dict[str, object] = describe(graph)
    about.pop("stages", None)  # their digests say more
    written = [graph.stages[end].lines for end in graph.ends]
    parts = [None if lines is None else lines.parts for lines in written]
    about |= {"reducers": parts if len(parts) > 1 else parts[0], "split": options.split}
    if any(files.form is not None for files in graph.inputs) or any(
        stage.kind.may_run_python for stage in graph.stages
    ):
        about["skip_bad"] = options.retries.skip_bad
    if options.attachments is not None and options.attachments.files:
        about["files"] = options.attachments.checksums()
    python = f"{sys.version_info.major}.{sys.version_info.minor}"
    ranges = [(source.path, source.messages) for source in inputs if source.messages is not None]
    partitions = tuple([PartitionState(url, one.log_id, one.start, one.end) for url, one in ranges])
    states = input_states(inputs)
    digests = stage_digests(graph)
    is_widened = any(options_of(files.paths).is_widened for files in graph.inputs)
    return Identity(
        __version__, python, _plain(about), digests, states, slots=slots, partitions=partitions, is_widened=is_widened
    )


def check_not_narrower(old: Identity, graph: StageGraph, path: bytes) -> None:
    """Refuses to resume a widened job with the types of a sample, which would discard its work and fail again.

    Raises:
        OutputExistsError: on which the caller widens the job, as it did in the first run.
    """
    if old.is_widened and any(options_of(files.paths).is_sampled for files in graph.inputs):
        what = f"cannot resume: {shown(path)}: its job has the types of all rows, not those of a sample"
        error = OutputExistsError(f"{what}: start over; {INFER_ALL}")
        error._may_widen = True
        raise error


def stage_digests(graph: StageGraph) -> tuple[str, ...]:
    """Returns the digest of each stage: XXH3-128 of what it does and of the digests of the stages that it reads."""
    digests: list[str] = []
    for index, stage in enumerate(graph.stages):
        identity = stage.kind.identity(graph, index)
        exchange = stage.exchange and (stage.exchange.by, stage.exchange.partitions)
        parts = [f"({exchange!r}, {_text_of(stage.emit)}, {stage.ordered!r})"]
        revisions = TEXT_REVISION, ROWS_REVISION if identity.has_rows else 0
        if any(revisions):
            parts.append(f"revisions {revisions}")
        parts += identity.choices
        for source in stage.sources:
            parts += _texts_of_scan(source.read, digests)
            parts += [digests[side.stage] for side in source.sides]
            if source.files_of is not None:
                first_path = repr(source.read.paths[0]) if isinstance(source.read, Files) else ""
                parts += [digests[source.files_of], first_path]
        parts += identity.work
        digests.append(xxh3_128_hexdigest("\0".join(parts).encode("utf-8", "surrogatepass")))
    return tuple(digests)


def _texts_of_scan(read: Scan, digests: Sequence[str]) -> list[str]:
    """Returns what a scan reads, without the paths of input files. ``digests`` are those of the earlier stages."""
    if isinstance(read, Text):
        return [repr((read.keys, read.encoding, read.raw, read.form, read.column)), *_texts_of_messages(read)]
    if isinstance(read, Rows):
        return [repr((read.form, read.columns, read.raw, read.sample)), *_texts_of_messages(read)]
    if isinstance(read, Stored):
        return [repr(file_check(part.path)) for part in read.parts]
    if isinstance(read, MaterializedRows):
        return [digests[read.stage], repr(read.columns)]
    if isinstance(read, Earlier):
        return [digests[read.stage]]
    from mrcore.engine.python.fingerprint import fingerprint_of

    return [fingerprint_of(read.items)]


def _texts_of_messages(read: Text | Rows) -> list[str]:
    """Returns how messages become rows; nothing for files."""
    if (messages := messages_of(read.paths)) is None:
        return []
    from mrcore.engine.python.fingerprint import fingerprint_of

    name, decode, rules, _ = messages.format
    is_users = decode is not None and name == "jsonl"  # a decoder of ours has only a cache and a password
    stated = rules.schemas if rules.resolution == "stated" else name == "avro" and rules.resolution == "writer"
    options = filter(None, [rules.key_columns, rules.key_format, rules.tombstones, stated])
    return [repr((name, rules.metadata, *options)), fingerprint_of(decode) if is_users else ""]


def _text_of(value: object) -> str:
    """Returns the repr of a value, without fields of structs that are newer than 0.9.0 and have their defaults."""
    if not isinstance(value, msgspec.Struct):
        return repr(value)
    names = value.__struct_fields__
    defaults = dict(zip(reversed(names), reversed(value.__struct_defaults__), strict=False))
    newer = names[_FIELDS_SHOWN.get(type(value), len(names)) :]
    fields = [name for name in names if name not in newer or getattr(value, name) != defaults[name]]
    return f"{type(value).__name__}({', '.join([f'{name}={_text_of(getattr(value, name))}' for name in fields])})"


def input_states(inputs: Sequence[Input]) -> tuple[InputState, ...]:
    """Returns the state in which each input was found, without looking at the files again.

    The device is left out, because a disk may have another number after a reboot.
    """
    return tuple(map(_state_of, inputs))


def _state_of(source: Input) -> InputState:
    if source.messages is not None:  # its state is among the partitions
        return InputState(source.path, 0, 0, 0)
    if source.state is None or source.size is None:
        return InputState(shown_name(source.path), STREAM, 0, 0)
    return InputState(shown_name(source.path), source.size, source.state.mtime_ns, source.state.inode)


def difference(old: Identity, new: Identity) -> str | None:
    """Returns the first difference except in code, as one line without a full stop; None: it is the same job.

    The order is: the job and its options, its inputs. A stream among the inputs is a difference, too, because what was
    read of it cannot be read again. Another release may describe the same job in other terms and find other files in a
    folder, so after an upgrade only the options and inputs that both know are compared.
    """
    if upgraded_from(old, new):
        of_plan = {"verb", "name"}
        if not new.job.get("by"):  # a scalar aggregate is described by those of its aggregates that the optimizer keeps
            of_plan.add("agg")
        options = [name for name in new.job if name in old.job and name not in of_plan]
        both = {state.path for state in old.inputs} & {state.path for state in new.inputs}
        old, new = [
            msgspec.structs.replace(
                one,
                job={name: one.job[name] for name in options},
                inputs=tuple([state for state in one.inputs if state.path in both or state.size == STREAM]),
            )
            for one in (old, new)
        ]
    changed = _changed_job(old.job, new.job) or _changed_inputs(old.inputs, new.inputs)
    return changed or _changed_partitions(old.partitions, new.partitions)


def upgraded_from(old: Identity, new: Identity) -> str:
    """Returns what wrote the old identity, such as ``mrcore 0.9.0``; empty if mrcore and Python are still the same."""
    if old.version != new.version:
        return f"mrcore {shown(old.version)}"
    return f"Python {shown(old.python)}" if old.python != new.python else ""


def kept_stages(old: Identity, new: Identity) -> set[int]:
    """Returns the stages that do the same as before, and read the same."""
    if upgraded_from(old, new):
        release = tuple([int(number) for number in re.findall(r"\d{1,9}", old.version)])
        if release < _FIRST_REUSED or (old.python, old.job, old.inputs) != (new.python, new.job, new.inputs):
            return set()
        if not all(_is_plain(state.path) for state in new.inputs):
            return set()
    return {index for index, pair in enumerate(zip(old.stages, new.stages, strict=False)) if pair[0] == pair[1]}


def _is_plain(path: bytes) -> bool:
    """Whether tasks take the bytes of a file as they are. They decide that themselves, so no digest covers it."""
    from mrcore.formats.codecs.compressed import HEAD_BYTES, packing_of
    from mrcore.formats.discovery.content import content_of
    from mrcore.storage.filesystem.small_files import read_beginning

    try:
        head = read_beginning(os.path.realpath(path), HEAD_BYTES)
        return head is not None and not packing_of(path, head) and not content_of(path, head, is_text=True)
    except InputError:
        return False


def upgrade_note(old: Identity, new: Identity, kept: Collection[int]) -> str:
    """Returns what the user is told about a job that is resumed after an upgrade."""
    begun = f"the job was started with {upgraded_from(old, new)}"
    why = "because the upgrade may change the result"
    if len(kept) == len(new.stages):
        return f"{begun}: its finished tasks are reused"
    if kept:
        some = f"{len(kept)} of {len(new.stages)} stages"
        return f"{begun}: finished tasks are reused in {some}, and the rest runs again, {why}"
    return f"{begun}: all of it runs again, {why}"


def changed_code(old: Identity, new: Identity) -> str | None:
    """Returns one line that names the first stage whose code has changed; None: no code has changed."""
    if old.stages == new.stages:
        return None
    count = len(new.stages)
    same = kept_stages(old, new)
    if count == 1 or len(old.stages) != count:
        return "the code of the job changed"
    return f"the code of the job changed, in stage {min(set(range(count)) - same) + 1} of {count}"


def _changed_job(old: dict[str, Any], new: dict[str, Any]) -> str | None:
    for name in ("verb", "name", *new, *old):
        before = old.get(name)
        now = new.get(name)
        if before == now:
            continue
        if name == "steps" and isinstance(before, list) and isinstance(now, list) and len(before) == len(now):
            return next(filter(None, map(_changed_job, before, now)))  # of a corpus job
        if name == "files":
            changed = {*(before or {}).items()} ^ {*(now or {}).items()}
            return f"the data file {min(changed)[0]} was added, removed or changed"
        if name == "reducers" and isinstance(before, list) and isinstance(now, list) and len(before) != len(now):
            return f"the job has {len(now)} results, had {len(before)}"
        what = {"verb": "the job", "name": "the job", "n": "-n"}.get(name, f"--{name.replace('_', '-')}")
        if name in ("digest", "digests"):
            return f"the model, list or tokenizer of {new.get('verb')} changed"
        before = _value(name, before)
        now = _value(name, now)
        return f"{what} changed" if before == now else f"{what} is {now}, was {before}"
    return None


def _value(name: str, value: Any) -> str:
    """Returns an option's value as the user may have written it, shortened."""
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


def _changed_inputs(old: tuple[InputState, ...], new: tuple[InputState, ...]) -> str | None:
    for state in (*new, *old):
        if state.size == STREAM:
            return f"input cannot be read again: {shown(state.path)}: it is a pipe"
    if old == new:
        return None
    old_paths = {state.path for state in old}
    new_paths = {state.path for state in new}
    for was, found in zip(old, new, strict=False):
        if was.path == found.path:
            if was != found:
                return f"input changed: {shown(found.path)}: {_change(was, found)}"
        elif found.path not in old_paths:
            return f"input was added: {shown(found.path)}"
        elif was.path not in new_paths:
            return f"input was removed: {shown(was.path)}"
        else:
            return f"input order changed: {shown(found.path)} is where {shown(was.path)} was"
    if len(new) > len(old):
        return f"input was added: {shown(new[len(old)].path)}"
    return f"input was removed: {shown(old[len(new)].path)}"


def _changed_partitions(old: tuple[PartitionState, ...], new: tuple[PartitionState, ...]) -> str | None:
    for was, now in zip(old, new, strict=False):
        what = f"input changed: {shown(now.url)}"
        if was.log_id != now.log_id:
            return f"{what}: the ID of its log is {now.log_id}, was {was.log_id}"
        if was != now:
            return f"{what}: its offsets are {now.start} up to {now.end}, were {was.start} up to {was.end}"
    return None if len(old) == len(new) else f"the job reads {len(new):,} partitions, and read {len(old):,}"


def _change(old: InputState, new: InputState) -> str:
    if old.size != new.size:
        return f"its size is {new.size}, was {old.size}"
    if is_url(new.path):
        return "it has another version, or its server reports none"
    return "it was modified" if old.mtime_ns != new.mtime_ns else "it was replaced by another file"


def _plain(value: object) -> Any:
    """Returns the value as it will be after it was written and read."""
    if isinstance(value, Mapping):
        return {plain_text(name): _plain(part) for name, part in value.items()}
    if isinstance(value, list | tuple):
        return [_plain(part) for part in value]
    return plain_text(value) if isinstance(value, str) else value


def write_identity(path: bytes, identity: Identity) -> None:
    """Writes an identity in place of an earlier one; it is durable when this returns.

    Raises:
        OutputExistsError, DiskFullError: see :func:`mrcore.storage.filesystem.sealed.write_sealed`.
    """
    write_sealed(path, msgspec.msgpack.encode(identity))


def seal_identity(identity: Identity) -> bytes:
    """Returns the bytes of the file that :func:`write_identity` writes."""
    return seal(msgspec.msgpack.encode(identity))


def read_identity(path: bytes, *, own: bool = True) -> Identity | None:
    """Returns the identity in a file; None if there is no file.

    If another version of mrcore wrote the file, perhaps only the version is known.

    Args:
        own: refuse a file of another user.

    Raises:
        CorruptionError: the file is not as it was written; the error names the file and the byte.
        InputError: the file cannot be read.
    """
    data = read_sealed(path, own=own)
    return None if data is None else decode_identity(data, path)


def decode_identity(data: bytes, path: bytes) -> Identity:
    """Returns the identity in the content of a sealed file; see :func:`read_identity`."""
    try:
        return msgspec.msgpack.decode(data, type=Identity)
    except (msgspec.DecodeError, UnicodeDecodeError):
        version = _version_in(data)
    if version in (None, __version__):
        raise CorruptionError(f"corrupt file: {shown(path)}, byte {HEAD_SIZE}: it does not hold a job fingerprint")
    return Identity(str(version), "", {}, (), ())


def _version_in(data: bytes) -> str | None:
    try:
        return msgspec.msgpack.decode(data, type=_Stamp).version
    except (msgspec.DecodeError, UnicodeDecodeError):
        return None
