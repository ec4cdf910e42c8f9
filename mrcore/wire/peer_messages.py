"""Messages between the coordinators of a cluster, other than those of their replicated log.

:class:`Introduce` opens each connection. A coordinator announces the blobs of a step with :class:`OfferBlobs`. The
receiver pulls them with :class:`AskPiece` and :class:`BlobPiece`, and confirms with :class:`HaveBlobs`.
Only Raft coordinators send :class:`Redirected` and :class:`RefuseMember`.
"""

from __future__ import annotations

from typing import Annotated

import msgspec

from mrcore.wire.blob_messages import BlobBytes, BlobName
from mrcore.wire.cluster_fields import Name, Text
from mrcore.wire.greetings import Role

COORDINATORS_MAX = 64
BLOBS_MAX = 1 << 20


class Introduce(msgspec.Struct, frozen=True, array_like=True, tag="introduce"):
    """The sender's identity and cluster configuration. It is the first message on each connection."""

    to: Text  # the number that the sender expects the receiver to have
    name: Text  # the sender's name in the log
    release: Text  # its mrcore version
    coordinators: Annotated[tuple[Text, ...], msgspec.Meta(max_length=COORDINATORS_MAX)]  # their addresses, in order
    state: Annotated[str, msgspec.Meta(min_length=1, max_length=32)]  # a random ID of its state directory
    process: Annotated[str, msgspec.Meta(max_length=32)]  # a random ID of its process
    group: Annotated[str, msgspec.Meta(max_length=32)]  # its group, or empty if it has none yet
    tokens: Annotated[str, msgspec.Meta(max_length=64)]  # a hash of its tokens, for comparison


class OfferedBlob(msgspec.Struct, frozen=True, array_like=True):
    """The name and size of a blob that the sender has."""

    name: BlobName
    size: BlobBytes


class OfferBlobs(msgspec.Struct, frozen=True, array_like=True, tag="offer_blobs"):
    """Announces the blobs that a step needs, which the receiver should pull from the sender."""

    step: Name
    blobs: Annotated[tuple[OfferedBlob, ...], msgspec.Meta(max_length=BLOBS_MAX)]


class HaveBlobs(msgspec.Struct, frozen=True, array_like=True, tag="have_blobs"):
    """Confirms that the sender has all blobs of a step."""

    step: Name


class Redirected(msgspec.Struct, frozen=True, array_like=True, tag="redirected"):
    """Tells the leader that a follower has sent it a worker or a driver."""

    role: Role


class RefuseMember(msgspec.Struct, frozen=True, array_like=True, tag="refuse_member"):
    """Tells a follower that it has lost entries that it had acknowledged, and must stop."""

    name: Text  # its name in the log; a successor at the same address has another one
    problem: Text
