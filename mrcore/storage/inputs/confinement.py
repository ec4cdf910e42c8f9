"""Prevents a job or a stream that the service runs from following a symbolic link out of the allowed directories.

A listing checks each link before it follows it. In a directory that a stream follows, a link can appear at any time, so
each file is also checked after it is opened. The rule is stored in an environment variable, because worker processes
need it too.
"""

from __future__ import annotations

import json
import os

from mrcore.errors import InputError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

_VARIABLE = "MRCORE_LINKS_WITHIN"
_OUTSIDE = "it resolves outside the folders that the service allows"


def confine_links(roots: Sequence[str], forbidden: str) -> None:
    """Restricts this process and its children to links that resolve under ``roots`` and outside ``forbidden``."""
    os.environ[_VARIABLE] = json.dumps([forbidden, *roots])


def is_allowed(path: bytes) -> bool:
    """Whether a path that the user has not named may be read."""
    if not (rule := os.environ.get(_VARIABLE)):
        return True
    forbidden, *roots = _folders_of(rule)
    real = os.path.realpath(path) + b"/"
    return real.startswith(tuple(roots)) and not real.startswith(forbidden)


def check_target(link: bytes) -> None:
    """Raises ``InputError`` if a symbolic link that a listing has found leads outside the allowed directories."""
    if not is_allowed(link):
        raise InputError(f"not allowed: {shown(link.rstrip(b'/'))}: {_OUTSIDE}: remove the link")


def _folders_of(rule: str) -> list[bytes]:
    """Parses the JSON list of the forbidden and the allowed directories into paths with a trailing slash."""
    return [os.fsencode(path).rstrip(b"/") + b"/" for path in json.loads(rule)]


def check_link(path: bytes, fd: int) -> None:
    """Checks that the file opened through ``path`` does not escape the allowed directories by a symbolic link.

    User code may name a file outside these directories if its path contains no link.

    Raises:
        InputError: the link leads outside them, or the file is in the forbidden directory.
    """
    if rule := os.environ.get(_VARIABLE):
        forbidden, *roots = _folders_of(rule)
        real_path = os.readlink(b"/proc/self/fd/%d" % fd)
        is_within = real_path.startswith(tuple(roots)) or real_path == os.path.abspath(path)
        if real_path.startswith(forbidden) or not is_within:
            raise InputError(f"not allowed: {shown(path)}: {_OUTSIDE}: remove it, and start the stream again")
