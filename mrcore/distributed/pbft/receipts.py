"""Receipts: what a job has come to, signed by enough coordinators. Anybody can check one, without a network.

``docs/reference/formats/receipt.md`` has the file. A coordinator signs the root of a tree with a leaf for each task of
the job's last step, which has the size and the digest of its output (:mod:`mrcore.storage.outputs.output_digests`).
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
_BYTES_MAX = 256 << 20  # a receipt has some 150 for each task
_LINE_VERBS = ("wordcount", "ngrams", "index")  # each of whose records is one line


class Output(msgspec.Struct, frozen=True, gc=False):
    """The output of a task."""

    bytes: Annotated[int, msgspec.Meta(ge=0)]
    digest: Annotated[str, msgspec.Meta(max_length=64)]  # in hexadecimal digits; empty: there is no file


class SignedStep(NamedTuple):
    """A step whose outputs enough coordinators have signed.

    Attributes:
        outputs: of its tasks, in their order.
        checks: XXH3-64 of the same outputs, by which a manifest names them.
        members: the signed list of coordinators.
        signatures: by the numbers of coordinators, from 0.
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
    parts: dict[str, int]  # by the name of a file, the task that has made it
    members: str
    signatures: dict[str, str]


class Checked(NamedTuple):
    """What holds of an output.

    Attributes:
        signed: how many coordinators have signed it.
        members: all coordinators.
    """

    parts: int
    bytes: int
    signed: int
    members: Membership


def statement(step: str, outputs: Sequence[Output]) -> bytes:
    """Returns what coordinators sign when a step is done."""
    leaves = [msgspec.msgpack.encode((number, one.bytes, one.digest)) for number, one in enumerate(outputs)]
    return _DOMAIN + msgspec.msgpack.encode((step, len(outputs), tree_root(leaves)))


def write_receipts(folders: Iterable[bytes], steps: Sequence[object]) -> None:
    """Writes the receipt of each output directory whose parts coordinators have signed.

    Args:
        steps: of type :class:`SignedStep`.

    Raises:
        MrcoreError: one cannot be written.
    """
    for folder in folders:
        write_receipt(folder, [one for one in steps if isinstance(one, SignedStep)])


def write_receipt(folder: bytes, steps: Iterable[SignedStep]) -> bool:
    """Writes the receipt of an output directory, if all its parts are outputs of one signed step; returns whether.

    Raises:
        MrcoreError: it cannot be written.
    """
    parts = read_parts(os.path.join(folder, OUTPUT_MANIFEST)) or ()
    for step in steps:
        known = _tasks_of(parts, step)
        if not parts or len(known) < len(parts):
            continue
        receipt = _Receipt(
            version=VERSION,
            step=step.name,
            outputs=step.outputs,
            parts=known,
            members=_text(step.members),
            signatures={str(number + 1): _text(one) for number, one in sorted(step.signatures.items())},
        )
        text = json.dumps(msgspec.to_builtins(receipt), indent=1) + "\n"
        replace_file(os.path.join(folder, OUTPUT_RECEIPT), text.encode())
        return True
    return False


def _tasks_of(parts: Sequence[Part], step: SignedStep) -> dict[str, int]:
    """Returns which task has made which part, as far as parts are outputs of a step. Both are in the same order."""
    made = enumerate([(one.bytes, check) for one, check in zip(step.outputs, step.checks, strict=True)])
    found = {}
    for part in parts:
        number = next((number for number, what in made if what == (part.bytes, int(part.xxh3, 16))), None)
        if number is None or "/" in part.file:  # nobody has signed the names of folders
            break
        found[part.file] = number
    return found


def check_receipt(path: bytes, folder: bytes) -> Checked:
    """Checks an output against its receipt.

    Raises:
        InputError: the receipt cannot be read, or it is none.
        CorruptionError: something does not fit. The error names the part.
    """
    receipt = _read(path)
    members = decode_membership(_bytes(receipt.members), shown(path))
    signed = _count(receipt, members)
    needed = 2 * members.faulty + 1
    if signed < needed:
        raise CorruptionError(f"{signed} coordinators have signed this, but {needed} are required: {shown(path)}")
    wrong = [*_differing(receipt, folder), *_unsigned(receipt, folder)] or [*_misdescribed(receipt, folder)]
    if wrong:
        more = f", and {len(wrong) - 1} more" if len(wrong) > 1 else ""
        raise CorruptionError(f"not what the coordinators have signed: {shown(folder)}: {wrong[0]}{more}")
    return Checked(len(receipt.parts), sum(one.bytes for one in receipt.outputs), signed, members)


def _read(path: bytes) -> _Receipt:
    if os.path.exists(path) and not os.path.isfile(path):  # a pipe may never end
        raise InputError(f"no receipt: {shown(path)}: name a regular file")
    try:
        found = msgspec.json.decode(read_public(path, _BYTES_MAX), type=_Receipt)
    except RecursionError:
        raise InputError(f"no receipt: {shown(path)}: it is nested too deeply") from None
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise InputError(f"no receipt: {shown(path)}: {error}") from None
    if found.version != VERSION:
        raise InputError(f"a receipt of version {found.version}: {shown(path)}: install a newer mrcore")
    return found


def _count(receipt: _Receipt, members: Membership) -> int:
    """Returns how many coordinators have signed a receipt. Each counts once."""
    said = statement(receipt.step, receipt.outputs)
    verifier = SignatureVerifier()
    found = 0
    for number, key in enumerate(members.coordinators, 1):
        found += verifier.holds(key, said, _bytes(receipt.signatures.get(str(number), "")))
    return found


def _differing(receipt: _Receipt, folder: bytes) -> Iterable[str]:
    """Yields the parts that are not what was signed, and outputs that no part has."""
    last = -1
    names = _names(receipt)
    ending = os.path.splitext(names[0])[1] if names else ""
    for place, name in enumerate(names):
        number = receipt.parts[name]
        is_behind = number > last
        last = number
        output = receipt.outputs[number] if 0 <= number < len(receipt.outputs) else Output(0, "")
        if not is_part_name(name) or "/" in name:
            yield f"{name} is not a valid part name"
        elif not is_behind:  # it is there twice, or two have changed places
            yield f"{name} is out of order"
        elif name != (due := f"part-{place:05d}{ending}"):  # names are not signed, but they follow from the order
            yield f"{name} should be named {due}"
        elif not os.path.lexists(path := os.path.join(folder, os.fsencode(name))):
            yield f"{name} is missing"
        elif not os.path.isfile(path):
            yield f"{name} is not a regular file"
        elif file_digest(path).hex() != output.digest:
            yield f"{name} has different contents"
    found = set(receipt.parts.values())
    for number, output in enumerate(receipt.outputs):
        if output.bytes and number not in found:
            yield f"the output of task {number} is in no part"


def _names(receipt: _Receipt) -> list[str]:
    """Returns the names of the parts in the order of their numbers."""
    return sorted(receipt.parts, key=lambda name: (len(name.partition(".")[0]), name))


def _misdescribed(receipt: _Receipt, folder: bytes) -> Iterable[str]:
    """Yields what the manifest says of the parts that is not so. Nobody has signed it, and readers go by it."""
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
    """Returns how many lines a part has, whose bytes have so many line ends and may be compressed."""
    compression = compression_in(os.fsdecode(path))
    if not compression:
        return lines
    with plain_copy(path, compression) as copy:
        return measure_file(copy)[2]


def _unsigned(receipt: _Receipt, folder: bytes) -> Iterable[str]:
    """Yields what else a job would read that reads the directory."""
    for found in find_inputs([folder], raw=True):
        name = os.path.relpath(found.path, folder)
        if name not in OUTPUT_EXTRAS and os.fsdecode(name) not in receipt.parts:
            yield f"{shown(name)} is not in the receipt"


def _text(data: bytes) -> str:
    return base64.b64encode(data).decode()


def _bytes(text: str) -> bytes:
    """Returns what :func:`_text` has made a text of; nothing if it is none."""
    try:
        return base64.b64decode(text)
    except ValueError:
        return b""


def certified(stage: StageLedger) -> tuple[Output, ...]:
    """Returns the outputs of the tasks of a stage, in their order."""
    return tuple([Output(size, stage.digests.get(task, b"").hex()) for task, size in enumerate(stage.sizes)])
