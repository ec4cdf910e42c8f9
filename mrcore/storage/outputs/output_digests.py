"""Cryptographic digests of task outputs, for jobs whose results are verified.

The digest of an output covers all its bytes. The digest of a run file is the root of a Merkle tree, so that a task that
fetches only one partition can verify it: the sender adds a proof, the sibling nodes from the partition's leaf to the
root (Merkle, A Digital Signature Based on a Conventional Encryption Function, CRYPTO 1987)::

    digest    := SHA-256("F" bytes of the file)
               | SHA-256("R" partitions:u64 root)               for a run file
    root      := the only node of the last level
    level     := node*                                          the first level has a leaf for each partition
    leaf      := SHA-256("L" bytes of the slice)                see mrcore.storage.intermediate.run_slices
    node      := SHA-256("N" node node)                         a last node without a sibling moves up unchanged
    proof     := node*                                          the siblings from the leaf to the root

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
    """Reads a whole task output of the current user and returns its digest, which is a Merkle root for a run file.

    Raises:
        InputError: it cannot be read.
    """
    leaves = leaves_of(path)
    if leaves:
        return _digest_of_root(len(leaves), _levels(leaves)[-1][0])
    with reading(path), closing_fd(open_own_file(path)) as fd:
        return _digest_of(_FILE, fd, [(0, os.fstat(fd).st_size)])


def file_digest(path: bytes) -> bytes:
    """Returns the digest of a file of any owner that is not a run file.

    Raises:
        InputError: it cannot be read.
    """
    with reading(path), closing_fd(os.open(path, os.O_RDONLY | os.O_CLOEXEC)) as fd:
        return _digest_of(_FILE, fd, [(0, os.fstat(fd).st_size)])


def tree_root(leaves: Sequence[bytes]) -> bytes:
    """Returns the Merkle tree digest of a sequence of byte strings."""
    hashed = [hashlib.sha256(_LEAF + leaf).digest() for leaf in leaves]
    return _digest_of_root(len(hashed), _levels(hashed)[-1][0] if hashed else b"")


def leaves_of(path: bytes) -> list[bytes]:
    """Reads a whole run file and returns the digest of each partition, or an empty list for any other file.

    Raises:
        InputError: it cannot be read.
    """
    try:
        with RunReader(path) as reader:
            slices = [slice_of(reader, partition) for partition in range(reader.partitions)]
            with reading(path):
                return [
                    _digest_of(_LEAF, reader.fileno(), (run_slice.head, *run_slice.ranges, run_slice.tail))
                    for run_slice in slices
                ]
    except CorruptionError:  # not a run file, but lines of text, for example
        return []


def proof_of(leaves: Sequence[bytes], partition: int) -> bytes:
    """Returns the Merkle proof for a partition: the sibling digests on the path from its leaf to the root."""
    proof = []
    index = partition
    for level in _levels(leaves)[:-1]:
        if (sibling := index ^ 1) < len(level):
            proof.append(level[sibling])
        index >>= 1
    return b"".join(proof)


def check_slice(path: bytes, partition: int, proof: bytes, digest: bytes) -> None:
    """Verifies a fetched partition of a run file against its Merkle proof.

    Args:
        digest: the digest of the whole run file.

    Raises:
        CorruptionError: the slice or the proof does not match the digest.
        InputError: the slice cannot be read.
    """
    with RunReader(path) as reader, reading(path):
        partitions = reader.partitions
        leaf = _digest_of(_LEAF, reader.fileno(), [(0, reader.size)])
    siblings = [proof[offset : offset + DIGEST_BYTES] for offset in range(0, len(proof), DIGEST_BYTES)]
    if partition >= partitions or _digest_from_proof(leaf, partition, partitions, siblings) != digest:
        raise CorruptionError(f"a fetched partition does not match the digest that workers agreed on: {shown(path)}")


def _digest_from_proof(node: bytes, index: int, count: int, siblings: list[bytes]) -> bytes:
    """Returns the output digest implied by a Merkle proof, or empty bytes if the proof has the wrong length.

    ``node`` is the leaf at ``index`` among ``count`` leaves. The list ``siblings`` is consumed.
    """
    partitions = count
    while count > 1:
        if index ^ 1 < count:
            if not siblings:
                return b""
            sibling = siblings.pop(0)
            node = _parent_digest(sibling, node) if index & 1 else _parent_digest(node, sibling)
        index = index >> 1
        count = (count + 1) >> 1
    return b"" if siblings else _digest_of_root(partitions, node)


def _levels(leaves: Sequence[bytes]) -> list[Sequence[bytes]]:
    """Returns the levels of a Merkle tree, from the leaves to the root. An unpaired last node moves up unchanged."""
    levels = [leaves]
    while len(level := levels[-1]) > 1:
        pairs = [_parent_digest(*level[i : i + 2]) for i in range(0, len(level) - 1, 2)]
        levels.append(pairs + list(level[len(level) & ~1 :]))
    return levels


def _parent_digest(left: bytes, right: bytes) -> bytes:
    return hashlib.sha256(_NODE + left + right).digest()


def _digest_of_root(partitions: int, root: bytes) -> bytes:
    return hashlib.sha256(_RUNS + _COUNT.pack(partitions) + root).digest()


def _digest_of(kind: bytes, fd: int, pieces: Iterable[bytes | tuple[int, int]]) -> bytes:
    """Returns the SHA-256 of ``kind`` and of ``pieces``, which are literal bytes or (offset, size) ranges of ``fd``."""
    digest = hashlib.sha256(kind)
    for piece in pieces:
        if isinstance(piece, bytes):
            digest.update(piece)
            continue
        offset, remaining = piece
        while remaining and (data := os.pread(fd, min(remaining, CHECK_BYTES), offset)):
            digest.update(data)
            offset = offset + len(data)
            remaining = remaining - len(data)
    return digest.digest()
