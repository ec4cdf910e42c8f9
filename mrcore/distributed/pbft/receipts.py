"""Receipts: a quorum of coordinators' signatures for a job's result, which can be verified offline.

``docs/reference/formats/receipt.md`` describes the format. Each coordinator signs the root of a hash tree. It has one
leaf per task of the job's last step, with the size and digest of the task's output
(:mod:`mrcore.storage.outputs.output_digests`).
"""

from __future__ import annotations

import base64
import json
import os
from typing import Annotated, NamedTuple

import msgspec

from mrcore.distributed.pbft.membership import Membership, decode_membership
from mrcore.errors import CorruptionError, InputError, shown
from mrcore.formats.codecs.compression import compression_in
from mrcore.formats.discovery.inputs import OUTPUT_EXTRAS, OUTPUT_MANIFEST, OUTPUT_RECEIPT, find_inputs
from mrcore.formats.text.text_encoder import plain_copy
from mrcore.net.signatures import SignatureVerifier
from mrcore.storage.filesystem.secret_files import read_public
from mrcore.storage.filesystem.small_files import replace_file
from mrcore.storage.outputs.manifest import is_part_name, read_parts, read_verb
from mrcore.storage.outputs.output_digests import file_digest, tree_root
from mrcore.storage.outputs.partfile import measure_file

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.scheduler.stage_ledger import StageLedger
    from mrcore.storage.outputs.manifest import Part

VERSION = 1
_DOMAIN = b"mrcore receipt 1\n"
_BYTES_MAX = 256 << 20  # a receipt takes about 150 bytes per task
_LINE_VERBS = ("wordcount", "ngrams", "index")  # commands that write one line per record


class Output(msgspec.Struct, frozen=True, gc=False):
    """The size and digest of a task's output."""

    bytes: Annotated[int, msgspec.Meta(ge=0)]
    digest: Annotated[str, msgspec.Meta(max_length=64)]  # in hexadecimal; empty if there is no file


class SignedStep(NamedTuple):
    """A step whose outputs enough coordinators have signed.

    Attributes:
        outputs: the outputs of its tasks, in task order.
        checks: the XXH3-64 checksums of those outputs, by which a manifest identifies them.
        members: the signed list of coordinators.
        signatures: the signatures, by zero-based coordinator number.
    """

    name: str
    outputs: tuple[Output, ...]
    checks: tuple[int, ...]
    members: bytes
    signatures: dict[int, bytes]


class _Receipt(msgspec.Struct, frozen=True, kw_only=True, tag="mrcore-receipt", tag_field="format"):
    version: int
    step: str
    outputs: tuple[Output, ...]
    parts: dict[str, int]  # maps each file name to the task that wrote it
    members: str
    signatures: dict[str, str]


class Checked(NamedTuple):
    """The summary of an output that matches its receipt.

    Attributes:
        signed: the number of coordinators that signed it.
        members: the cluster's membership list.
    """

    parts: int
    bytes: int
    signed: int
    members: Membership


def statement(step: str, outputs: Sequence[Output]) -> bytes:
    """Returns the bytes that coordinators sign for a finished step."""
    leaves = [msgspec.msgpack.encode((number, output.bytes, output.digest)) for number, output in enumerate(outputs)]
    return _DOMAIN + msgspec.msgpack.encode((step, len(outputs), tree_root(leaves)))


def write_receipts(folders: Iterable[bytes], steps: Sequence[object]) -> None:
    """Writes the receipt of each output directory whose parts coordinators have signed.

    Args:
        steps: the job's proofs. Any that are not a :class:`SignedStep` are ignored.

    Raises:
        MrcoreError: a receipt cannot be written.
    """
    for directory in folders:
        write_receipt(directory, [step for step in steps if isinstance(step, SignedStep)])


def write_receipt(folder: bytes, steps: Iterable[SignedStep]) -> bool:
    """Writes a directory's receipt if all its parts come from one signed step, and returns whether it did.

    Raises:
        MrcoreError: the receipt cannot be written.
    """
    parts = read_parts(os.path.join(folder, OUTPUT_MANIFEST)) or ()
    for step in steps:
        task_by_part = _tasks_of(parts, step)
        if not parts or len(task_by_part) < len(parts):
            continue
        receipt = _Receipt(
            version=VERSION,
            step=step.name,
            outputs=step.outputs,
            parts=task_by_part,
            members=_encode_base64(step.members),
            signatures={
                str(number + 1): _encode_base64(signature) for number, signature in sorted(step.signatures.items())
            },
        )
        text = json.dumps(msgspec.to_builtins(receipt), indent=1) + "\n"
        replace_file(os.path.join(folder, OUTPUT_RECEIPT), text.encode())
        return True
    return False


def _tasks_of(parts: Sequence[Part], step: SignedStep) -> dict[str, int]:
    """Matches parts to a step's tasks by size and checksum, and returns the task number of each part file.

    Parts and tasks are in the same order. Matching stops at the first part that is not an output of the step.
    """
    remaining_outputs = enumerate(
        [(output.bytes, check) for output, check in zip(step.outputs, step.checks, strict=True)]
    )
    task_by_part = {}
    for part in parts:
        number = next(
            (number for number, identity in remaining_outputs if identity == (part.bytes, int(part.xxh3, 16))), None
        )
        if number is None or "/" in part.file:  # directory names are not signed
            break
        task_by_part[part.file] = number
    return task_by_part


def check_receipt(path: bytes, folder: bytes) -> Checked:
    """Checks an output against its receipt.

    Raises:
        InputError: the receipt is unreadable or invalid.
        CorruptionError: signatures are missing, or the output does not match. The error names the part.
    """
    receipt = _read(path)
    members = decode_membership(_decode_base64(receipt.members), shown(path))
    signed = _count_valid_signatures(receipt, members)
    needed = 2 * members.faulty + 1
    if signed < needed:
        raise CorruptionError(
            f"{signed} coordinators have signed this receipt, but {needed} are required: {shown(path)}"
        )
    problems = [*_part_problems(receipt, folder), *_unsigned_file_problems(receipt, folder)] or [
        *_manifest_problems(receipt, folder)
    ]
    if problems:
        more = f", and {len(problems) - 1} more" if len(problems) > 1 else ""
        raise CorruptionError(
            f"the output is not what the coordinators have signed: {shown(folder)}: {problems[0]}{more}"
        )
    return Checked(len(receipt.parts), sum(output.bytes for output in receipt.outputs), signed, members)


def _read(path: bytes) -> _Receipt:
    """Reads and decodes a receipt file, without verifying it."""
    if os.path.exists(path) and not os.path.isfile(path):  # a pipe may never end
        raise InputError(f"invalid receipt: {shown(path)}: name a regular file")
    try:
        receipt = msgspec.json.decode(read_public(path, _BYTES_MAX), type=_Receipt)
    except RecursionError:
        raise InputError(f"invalid receipt: {shown(path)}: it is nested too deeply") from None
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise InputError(f"invalid receipt: {shown(path)}: {error}") from None
    if receipt.version != VERSION:
        raise InputError(f"cannot read a receipt of version {receipt.version}: {shown(path)}: install a newer mrcore")
    return receipt


def _count_valid_signatures(receipt: _Receipt, members: Membership) -> int:
    """Returns how many coordinators have signed a receipt. Each counts once."""
    signed_bytes = statement(receipt.step, receipt.outputs)
    verifier = SignatureVerifier()
    count = 0
    for number, key in enumerate(members.coordinators, 1):
        count += verifier.holds(key, signed_bytes, _decode_base64(receipt.signatures.get(str(number), "")))
    return count


def _part_problems(receipt: _Receipt, folder: bytes) -> Iterable[str]:
    """Yields a message for each part that does not match the receipt, and each signed output without a part."""
    previous_task = -1
    names = _names(receipt)
    extension = os.path.splitext(names[0])[1] if names else ""
    for index, name in enumerate(names):
        number = receipt.parts[name]
        is_in_order = number > previous_task
        previous_task = number
        output = receipt.outputs[number] if 0 <= number < len(receipt.outputs) else Output(0, "")
        if not is_part_name(name) or "/" in name:
            yield f"{name} is not a valid part name"
        elif not is_in_order:  # a part is duplicated, or two are swapped
            yield f"{name} is out of order"
        # Names are not signed, but they follow from the order.
        elif name != (expected_name := f"part-{index:05d}{extension}"):
            yield f"{name} should be named {expected_name}"
        elif not os.path.lexists(path := os.path.join(folder, os.fsencode(name))):
            yield f"{name} is missing"
        elif not os.path.isfile(path):
            yield f"{name} is not a regular file"
        elif file_digest(path).hex() != output.digest:
            yield f"{name} has different contents"
    covered_tasks = set(receipt.parts.values())
    for number, output in enumerate(receipt.outputs):
        if output.bytes and number not in covered_tasks:
            yield f"no part file has the output of task {number}"


def _names(receipt: _Receipt) -> list[str]:
    """Returns the names of the parts in the order of their numbers."""
    return sorted(receipt.parts, key=lambda name: (len(name.partition(".")[0]), name))


def _manifest_problems(receipt: _Receipt, folder: bytes) -> Iterable[str]:
    """Yields a message for each error in the manifest, which readers rely on although it is not signed."""
    path = os.path.join(folder, OUTPUT_MANIFEST)
    manifest = OUTPUT_MANIFEST.decode()
    if not os.path.lexists(path):
        return
    parts = read_parts(path)
    has_lines = read_verb(path) in _LINE_VERBS
    if parts is None or [part.file for part in parts] != _names(receipt):
        yield f"{manifest} does not list the parts of the receipt"
        return
    for part in parts:
        size, check, lines = measure_file(file := os.path.join(folder, os.fsencode(part.file)))
        if (size, check) != (part.bytes, part.xxh3):
            yield f"{manifest} has a different size or checksum for {part.file}"
        elif has_lines and _lines_of_text(file, lines) != part.records:
            yield f"{manifest} has a different record count for {part.file}"


def _lines_of_text(path: bytes, lines: int) -> int:
    """Returns a part's line count after decompression. ``lines`` is the newline count of the stored bytes."""
    compression = compression_in(os.fsdecode(path))
    if not compression:
        return lines
    with plain_copy(path, compression) as copy:
        return measure_file(copy)[2]


def _unsigned_file_problems(receipt: _Receipt, folder: bytes) -> Iterable[str]:
    """Yields a message for each file that a job would read from the directory, but that the receipt lacks."""
    for file in find_inputs([folder], raw=True):
        name = os.path.relpath(file.path, folder)
        if name not in OUTPUT_EXTRAS and os.fsdecode(name) not in receipt.parts:
            yield f"{shown(name)} is not in the receipt"


def _encode_base64(data: bytes) -> str:
    return base64.b64encode(data).decode()


def _decode_base64(text: str) -> bytes:
    """Decodes base64 text, or returns empty bytes if it is invalid."""
    try:
        return base64.b64decode(text)
    except ValueError:
        return b""


def certified(stage: StageLedger) -> tuple[Output, ...]:
    """Returns the size and digest of each task's output in a stage, in task order."""
    return tuple([Output(size, stage.digests.get(task, b"").hex()) for task, size in enumerate(stage.sizes)])
