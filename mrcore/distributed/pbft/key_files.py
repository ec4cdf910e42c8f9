"""Generates the token and key files of a cluster with PBFT coordinators.

=====================  ================================================================================
file                   is for
=====================  ================================================================================
``coordinator-N.keys`` the machine of coordinator N, and no other one
``worker.keys``        the machines of workers
``driver.keys``        users who run jobs
``owner.keys``         offline storage: it only signs the list of coordinators
=====================  ================================================================================

Each is a token file: see :mod:`mrcore.net.tokens`.
"""

from __future__ import annotations

import os
import secrets

from mrcore.distributed.pbft.membership import Membership, decode_membership, encode_membership
from mrcore.errors import OutputExistsError, UsageError, shown
from mrcore.net.signatures import KEY_BYTES, SigningKey
from mrcore.net.tokens import (
    GROUP,
    JOIN,
    PEER,
    SIGN,
    STATE,
    SUBMIT,
    TokenSource,
    line_of,
    new_token,
)
from mrcore.storage.filesystem.secret_files import write_secret

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.net.addresses import Address

OWNER = "owner.keys"
WORKER = "worker.keys"
DRIVER = "driver.keys"


def coordinator_file(number: int) -> str:
    """Returns the key file name of the coordinator with the given one-based number."""
    return f"coordinator-{number}.keys"


def make_keys(folder: bytes, addresses: Sequence[Address], *, replace: bool = False) -> Membership:
    """Writes all key files of a cluster, and returns its membership list.

    Args:
        folder: the directory for the files, which is created if necessary.
        addresses: the coordinators' addresses, in the order of their numbers.
        replace: generate new keys for the cluster whose owner file is in the directory. The outputs of its jobs stay
            valid.

    Raises:
        UsageError: the number of coordinators is not 3f + 1 or has changed, or the owner file is missing.
        OutputExistsError: the files already exist, or cannot be written.
    """
    if len(addresses) % 3 != 1 or len(addresses) < 4:
        raise UsageError(
            f"--peers names {len(addresses)} coordinators, but tolerating f Byzantine faults needs 3f + 1: use 4 for "
            "1 fault, 7 for 2, or 10 for 3"
        )
    if len({*addresses}) < len(addresses):
        raise UsageError("--peers names a coordinator twice: give each its own address")
    owner, serial, state = (
        _read_owner_file(folder, len(addresses)) if replace else (SigningKey(), 1, secrets.token_bytes(KEY_BYTES))
    )
    if not replace and os.path.lexists(os.path.join(folder, OWNER.encode())):
        raise OutputExistsError(f"keys already exist: {shown(folder)}: name another directory, or use --replace")
    coordinators = [SigningKey() for _ in addresses]
    join = SigningKey()
    submit = SigningKey()
    members = Membership(
        serial,
        tuple(map(str, addresses)),
        tuple([key.public for key in coordinators]),
        join.public,
        submit.public,
        owner.public,
    )
    group = line_of(GROUP, encode_membership(members, owner))
    secret = line_of(STATE, state)
    tokens = {kind: new_token(kind) for kind in (JOIN, SUBMIT, PEER)}
    os.makedirs(folder, 0o700, exist_ok=True)
    files = {
        WORKER: [tokens[JOIN], line_of(SIGN, join.seed), group],
        DRIVER: [tokens[SUBMIT], line_of(SIGN, submit.seed), group],
        **{
            coordinator_file(number): [*tokens.values(), line_of(SIGN, key.seed), secret, group]
            for number, key in enumerate(coordinators, 1)
        },
        OWNER: [line_of(SIGN, owner.seed), secret, group],  # written last, so its presence implies all the others
    }
    for name, lines in files.items():
        text = b"\n".join([b"# " + _FILE_COMMENTS[name.partition("-")[0].partition(".")[0]].encode(), *lines, b""])
        write_secret(os.path.join(folder, name.encode()), text, replace=replace)
    return members


_FILE_COMMENTS = {
    "worker": "For worker machines.",
    "driver": "For users who run jobs. This file allows running any code on all workers.",
    "coordinator": "For one coordinator. No other machine may have this file.",
    "owner": "Signs the list of coordinators. Keep it offline.",
}


def _read_owner_file(folder: bytes, size: int) -> tuple[SigningKey, int, bytes]:
    """Returns the owner's key, the serial number of the next list, and the state secret."""
    path = os.path.join(folder, OWNER.encode())
    if not os.path.lexists(path):
        raise UsageError(f"no keys to replace: {shown(path)}: name the directory with the owner's file")
    tokens = TokenSource(path)
    members = decode_membership(tokens.secret(GROUP), tokens.where)
    if size != len(members.addresses):  # with another size, past agreements would no longer be quorums
        remedy = "name the same number, or create a new cluster without --replace"
        raise UsageError(f"--peers names {size} coordinators, but the cluster has {len(members.addresses)}: {remedy}")
    return SigningKey(tokens.secret(SIGN)), members.serial + 1, tokens.secret(STATE)
