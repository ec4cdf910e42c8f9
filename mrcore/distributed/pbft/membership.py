"""The membership of a PBFT cluster: a list of public keys, signed by the cluster's owner.

The owner's key signs only this list, so it can be kept offline. A *join* key signs the keys of workers, and a *submit*
key signs the keys of drivers. Coordinators know only the public halves, so none of them can forge a worker or a driver.
"""

from __future__ import annotations

import hashlib
from typing import Annotated

import msgspec

from mrcore.errors import InputError
from mrcore.net.signatures import KEY_BYTES, SIGNATURE_BYTES, SignatureVerifier
from mrcore.wire.greetings import Role

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.net.signatures import SigningKey

_DOMAIN = b"mrcore membership 1\n"
_CERTIFICATE = b"mrcore member 1\n"

PublicKey = Annotated[bytes, msgspec.Meta(min_length=KEY_BYTES, max_length=KEY_BYTES)]
Signature = Annotated[bytes, msgspec.Meta(min_length=SIGNATURE_BYTES, max_length=SIGNATURE_BYTES)]
_Text = Annotated[str, msgspec.Meta(min_length=1, max_length=300)]


class Membership(msgspec.Struct, frozen=True, array_like=True, tag="members1"):
    """The coordinators of a PBFT cluster, and the keys that authorize its clients.

    Attributes:
        serial: increases each time the owner signs a list for the cluster.
        addresses: the coordinators' addresses as HOST:PORT, in the order of their numbers.
        coordinators: their public keys.
        join, submit: the public keys that authorize workers and drivers, respectively.
        owner: the public key that signed this list.
    """

    serial: Annotated[int, msgspec.Meta(ge=1)]
    addresses: Annotated[tuple[_Text, ...], msgspec.Meta(min_length=4, max_length=64)]
    coordinators: Annotated[tuple[PublicKey, ...], msgspec.Meta(min_length=4, max_length=64)]
    join: PublicKey
    submit: PublicKey
    owner: PublicKey

    @property
    def faulty(self) -> int:
        """The number of Byzantine coordinators that the group tolerates."""
        return (len(self.coordinators) - 1) // 3

    @property
    def fingerprint(self) -> str:
        """The cluster's id for users to compare. It is the same for all lists of one owner."""
        return hashlib.sha256(self.owner).hexdigest()[:32]

    @property
    def name(self) -> str:
        """A unique id of this list, even if its owner has signed two lists with the same serial number."""
        return hashlib.sha256(msgspec.msgpack.encode(self)).hexdigest()[:32]


class _Signed(msgspec.Struct, frozen=True, array_like=True):
    list: bytes
    signature: Signature


def encode_membership(membership: Membership, owner: SigningKey) -> bytes:
    """Returns an encoded membership list, signed with the owner's key."""
    data = msgspec.msgpack.encode(membership)
    return msgspec.msgpack.encode(_Signed(data, owner.sign(_DOMAIN + data)))


def decode_membership(data: bytes, where: str) -> Membership:
    """Decodes a membership list, and verifies its signature.

    Args:
        where: the source of the data, for error messages.

    Raises:
        InputError: the list is malformed or has been altered.
    """
    try:
        signed = msgspec.msgpack.decode(data, type=_Signed)
        membership = msgspec.msgpack.decode(signed.list, type=Membership)
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise InputError(f"invalid list of coordinators: {where}: {error}: copy the file again") from None
    size = len(membership.coordinators)
    if size != len(membership.addresses) or size % 3 != 1:
        raise InputError(
            f"the list of coordinators has {size} keys for {len(membership.addresses)} coordinators, but needs 3f + "
            f"1 coordinators (4, 7, ...) with one key each: {where}: copy the file again"
        )
    if not SignatureVerifier().holds(membership.owner, _DOMAIN + signed.list, signed.signature):
        raise InputError(f"the list of coordinators is not signed by its owner: {where}: copy the file again")
    return membership


def certificate(role: Role, identity: str, public: bytes) -> bytes:
    """Returns the bytes that a join or submit key signs to authorize a client.

    Args:
        role: worker or driver.
        identity: the name of the client's process.
        public: the client's own public key, which verifies all its requests.
    """
    return _CERTIFICATE + bytes([role.value]) + public + identity.encode()
