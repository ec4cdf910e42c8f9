"""Who belongs to a cluster whose coordinators check each other: a list that its owner has signed.

The owner's key signs the list, and nothing else, so it can be kept where no network is. A *join* key signs the keys of
workers, and a *submit* key those of drivers. Coordinators know the public halves alone: none of them can make up a
worker or a driver.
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
    """See the module.

    Attributes:
        serial: grows each time that the owner signs a list for the cluster.
        addresses: of the coordinators, HOST:PORT, in the order of their numbers.
        coordinators: their public keys.
        join, submit: the public keys that let workers and drivers in.
        owner: the public key that has signed this.
    """

    serial: Annotated[int, msgspec.Meta(ge=1)]
    addresses: Annotated[tuple[_Text, ...], msgspec.Meta(min_length=4, max_length=64)]
    coordinators: Annotated[tuple[PublicKey, ...], msgspec.Meta(min_length=4, max_length=64)]
    join: PublicKey
    submit: PublicKey
    owner: PublicKey

    @property
    def faulty(self) -> int:
        """How many coordinators may lie."""
        return (len(self.coordinators) - 1) // 3

    @property
    def fingerprint(self) -> str:
        """What people compare: it is the same for all lists of one owner."""
        return hashlib.sha256(self.owner).hexdigest()[:32]

    @property
    def name(self) -> str:
        """What no other list is called, even if its owner has signed two with one number."""
        return hashlib.sha256(msgspec.msgpack.encode(self)).hexdigest()[:32]


class _Signed(msgspec.Struct, frozen=True, array_like=True):
    list: bytes
    signature: Signature


def encode_membership(membership: Membership, owner: SigningKey) -> bytes:
    """Returns a list with the signature of its owner."""
    data = msgspec.msgpack.encode(membership)
    return msgspec.msgpack.encode(_Signed(data, owner.sign(_DOMAIN + data)))


def decode_membership(data: bytes, where: str) -> Membership:
    """Returns a list whose signature holds.

    Args:
        where: names the place in errors.

    Raises:
        InputError: somebody has changed the list, or it is none.
    """
    try:
        signed = msgspec.msgpack.decode(data, type=_Signed)
        found = msgspec.msgpack.decode(signed.list, type=Membership)
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise InputError(f"invalid list of coordinators: {where}: {error}: copy the file again") from None
    size = len(found.coordinators)
    if size != len(found.addresses) or size % 3 != 1:
        raise InputError(f"{size} keys for {len(found.addresses)} coordinators: {where}: copy the file again")
    if not SignatureVerifier().holds(found.owner, _DOMAIN + signed.list, signed.signature):
        raise InputError(f"the list of coordinators is not signed by its owner: {where}: copy the file again")
    return found


def certificate(role: Role, identity: str, public: bytes) -> bytes:
    """Returns what a join or submit key signs to let somebody in.

    Args:
        role: worker or driver.
        identity: the name of the process.
        public: its own key, with which it signs all that it says.
    """
    return _CERTIFICATE + bytes([role.value]) + public + identity.encode()
