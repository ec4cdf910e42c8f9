"""Messages for pulling blobs from another process.

A coordinator asks drivers for the blobs of their jobs, and workers ask the coordinator. The receiver requests a blob
piece by piece, so that other messages can pass in between, and neither side holds much of it in memory.
"""

from typing import Annotated

import msgspec

PIECE_BYTES = 1 << 20
BLOB_BYTES_MAX = 1 << 40

BlobName = Annotated[str, msgspec.Meta(max_length=64, pattern=r"\A[0-9a-f]{64}\Z")]  # SHA-256 of its bytes
BlobBytes = Annotated[int, msgspec.Meta(ge=0, le=BLOB_BYTES_MAX)]


class AskPiece(msgspec.Struct, frozen=True, array_like=True, tag="ask_piece"):
    """Asks for the next bytes of a blob, up to :data:`PIECE_BYTES`."""

    blob: BlobName
    offset: BlobBytes


class BlobPiece(msgspec.Struct, frozen=True, array_like=True, tag="blob_piece"):
    """A range of a blob. An empty piece of a non-empty blob means that the sender does not have the blob."""

    blob: BlobName
    offset: BlobBytes
    data: Annotated[bytes, msgspec.Meta(max_length=PIECE_BYTES)]
