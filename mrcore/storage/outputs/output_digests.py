"""Digests of outputs that nobody can forge, for jobs whose results are checked.

The digest of an output stands for all its bytes. That of a run file is the root of a tree, so that somebody who has
only one partition of it can check that, too: whoever gives the partition adds the proof, the way from its leaf to the
root (Merkle, A Digital Signature Based on a Conventional Encryption Function, CRYPTO 1987)::

    digest    := SHA-256("F" bytes of the file)
               | SHA-256("R" partitions:u64 root)               of a run file
    root      := the only node of the last level
    level     := node*                                          the first one has a leaf for each partition
    leaf      := SHA-256("L" bytes of the slice)                see mrcore.storage.intermediate.run_slices
    node      := SHA-256("N" node node)                         a last one without a partner goes up as it is
    proof     := node*                                          the partners from the leaf to the root

Cost: SHA-256 of each byte, some 0.8 GiB/s on a core with instructions for it.
"""

from __future__ import annotations

import hashlib
import os
import struct

from mrcore.errors import CorruptionError, shown
from mrcore.storage.filesystem.files import closing_fd, reading
from mrcore.storage.filesystem.ownership import open_own_file
from mrcore.storage.intermediate.run_slices import slice_of
from mrcore.storage.intermediate.runfile import RunReader
from mrcore.storage.outputs.partfile import CHECK_BYTES

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

DIGEST_BYTES = 32
_FILE = b"F"
_RUNS = b"R"
_LEAF = b"L"
_NODE = b"N"
_COUNT = struct.Struct("<Q")


def output_digest(path: bytes) -> bytes:
    """Returns the digest of an output of ours. It reads all of it.

    Raises:
        InputError: it cannot be read.
    """
    leaves = leaves_of(path)
    if leaves:
        return _top(len(leaves), _levels(leaves)[-1][0])
    with reading(path), closing_fd(open_own_file(path)) as fd:
        return _digest_of(_FILE, fd, [(0, os.fstat(fd).st_size)])


def file_digest(path: bytes) -> bytes:
    """Returns the digest of a file that is no run file, whoever owns it.

    Raises:
        InputError: it cannot be read.
    """
    with reading(path), closing_fd(os.open(path, os.O_RDONLY | os.O_CLOEXEC)) as fd:
        return _digest_of(_FILE, fd, [(0, os.fstat(fd).st_size)])


def tree_root(leaves: Sequence[bytes]) -> bytes:
    """Returns the root of a tree over some bytes, in their order."""
    hashed = [hashlib.sha256(_LEAF + leaf).digest() for leaf in leaves]
    return _top(len(hashed), _levels(hashed)[-1][0] if hashed else b"")


def leaves_of(path: bytes) -> list[bytes]:
    """Returns a digest for each partition of a run file; none if it is another file. It reads all of it.

    Raises:
        InputError: it cannot be read.
    """
    try:
        with RunReader(path) as reader:
            slices = [slice_of(reader, partition) for partition in range(reader.partitions)]
            with reading(path):
                return [_digest_of(_LEAF, reader.fileno(), (one.head, *one.ranges, one.tail)) for one in slices]
    except CorruptionError:  # lines of text, for example
        return []


def proof_of(leaves: Sequence[bytes], partition: int) -> bytes:
    """Returns what proves that a slice is that of a partition."""
    proof = []
    place = partition
    for level in _levels(leaves)[:-1]:
        if (partner := place ^ 1) < len(level):
            proof.append(level[partner])
        place >>= 1
    return b"".join(proof)


def check_slice(path: bytes, partition: int, proof: bytes, digest: bytes) -> None:
    """Checks that a slice is that of a partition of an output.

    Args:
        digest: of the whole output.

    Raises:
        CorruptionError: it is not.
        InputError: it cannot be read.
    """
    with RunReader(path) as reader, reading(path):
        partitions = reader.partitions
        leaf = _digest_of(_LEAF, reader.fileno(), [(0, reader.size)])
    partners = [proof[at : at + DIGEST_BYTES] for at in range(0, len(proof), DIGEST_BYTES)]
    if partition >= partitions or _climb(leaf, partition, partitions, partners) != digest:
        raise CorruptionError(f"a fetched slice does not match the digest that workers agreed on: {shown(path)}")


def _climb(node: bytes, place: int, count: int, partners: list[bytes]) -> bytes:
    """Returns the digest of the output whose tree has a leaf at a place; empty if the proof has another length."""
    partitions = count
    while count > 1:
        if place ^ 1 < count:
            if not partners:
                return b""
            partner = partners.pop(0)
            node = _join(partner, node) if place & 1 else _join(node, partner)
        place = place >> 1
        count = (count + 1) >> 1
    return b"" if partners else _top(partitions, node)


def _levels(leaves: Sequence[bytes]) -> list[Sequence[bytes]]:
    levels = [leaves]
    while len(level := levels[-1]) > 1:
        pairs = [_join(*level[at : at + 2]) for at in range(0, len(level) - 1, 2)]
        levels.append(pairs + list(level[len(level) & ~1 :]))
    return levels


def _join(left: bytes, right: bytes) -> bytes:
    return hashlib.sha256(_NODE + left + right).digest()


def _top(partitions: int, root: bytes) -> bytes:
    return hashlib.sha256(_RUNS + _COUNT.pack(partitions) + root).digest()


def _digest_of(kind: bytes, fd: int, pieces: Iterable[bytes | tuple[int, int]]) -> bytes:
    """Returns the digest of bytes and ranges of a file."""
    digest = hashlib.sha256(kind)
    for piece in pieces:
        if isinstance(piece, bytes):
            digest.update(piece)
            continue
        at, left = piece
        while left and (data := os.pread(fd, min(left, CHECK_BYTES), at)):
            digest.update(data)
            at = at + len(data)
            left = left - len(data)
    return digest.digest()
