"""Keeps a stream of the service from following a link out of the folders that it may read.

A followed folder can gain a link at any time, so each file is judged when it is open. The rule is in the environment,
because the processes of workers need it too.
"""

from __future__ import annotations

import json
import os

from mrcore.errors import InputError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

_VARIABLE = "MRCORE_LINKS_WITHIN"


def confine_links(roots: Sequence[str], forbidden: str) -> None:
    """Lets this process and its children follow only links that end under a root, and not in the forbidden folder."""
    os.environ[_VARIABLE] = json.dumps([forbidden, *roots])


def is_allowed(folder: bytes) -> bool:
    """Whether a folder that the user has not named may be searched for rotated files."""
    if not (rule := os.environ.get(_VARIABLE)):
        return True
    forbidden, *roots = _folders_of(rule)
    real = os.path.realpath(folder) + b"/"
    return real.startswith(tuple(roots)) and not real.startswith(forbidden)


def _folders_of(rule: str) -> list[bytes]:
    return [os.fsencode(one).rstrip(b"/") + b"/" for one in json.loads(rule)]


def check_link(path: bytes, fd: int) -> None:
    """Checks a file that was opened by this path. Code of the user may name a file elsewhere, if it names no link.

    Raises:
        InputError: it is not allowed.
    """
    if rule := os.environ.get(_VARIABLE):
        forbidden, *roots = _folders_of(rule)
        real = os.readlink(b"/proc/self/fd/%d" % fd)
        is_within = real.startswith(tuple(roots)) or real == os.path.abspath(path)
        if real.startswith(forbidden) or not is_within:
            why = "it resolves outside the folders that the service allows"
            raise InputError(f"not allowed: {shown(path)}: {why}: remove it, and start the stream again")
