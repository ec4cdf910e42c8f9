"""How clients of the ordered log are called: coordinators by their number, and all others by their public key.

So whoever knows a name can check what its owner has signed, and nobody has to keep a list.
"""

from __future__ import annotations

import base64
import binascii

_LISTEN = b"mrcore listen 1\n"
_SPEAK = b"mrcore speak 1\n"
_COORDINATOR = "coordinator-"
_CHARACTERS = 43  # of a public key in base64 without padding


def name_of_client(public: bytes) -> str:
    """Returns the name of a client with this public key."""
    return base64.urlsafe_b64encode(public).rstrip(b"=").decode()


def key_of_client(name: str) -> bytes:
    """Returns the public key of a client; empty: nobody can be called so."""
    if len(name) != _CHARACTERS:
        return b""
    try:
        return base64.urlsafe_b64decode(f"{name}=")
    except (binascii.Error, ValueError):
        return b""


def name_of_coordinator(number: int) -> str:
    """Returns what coordinator ``number``, counted from 0, is called as a client."""
    return f"{_COORDINATOR}{number}"


def is_coordinator(name: str) -> bool:
    """Whether this is the name of a coordinator. Who has signed it is another question."""
    return name.startswith(_COORDINATOR)


def number_of_coordinator(name: str) -> int:
    """Returns the number in the name of a coordinator; -1: none is called so.

    Each has one name. With another one, as ``coordinator-01``, it would count as two.
    """
    word = name.removeprefix(_COORDINATOR)
    number = int(word) if word.isascii() and word.isdigit() and len(word) < 3 else -1
    return number if name == name_of_coordinator(number) else -1


def listening(binding: bytes) -> bytes:
    """Returns what a client signs to hear what is said to it.

    Args:
        binding: the hash of the certificate of the coordinator that it speaks with.
    """
    return _LISTEN + binding


def speaking(binding: bytes) -> bytes:
    """Returns what a coordinator signs to be believed that it is the one that a client has called.

    All coordinators have the same tokens. So without this, one that lies could answer in the place of another one.

    Args:
        binding: the hash of its certificate.
    """
    return _SPEAK + binding
