"""URLs on the command line: which arguments may be one, and how commands that run no job read an object."""

from __future__ import annotations

import argparse
import os

from mrcore.base.urls import is_url, refuse_folded, refuse_url
from mrcore.cli.arguments.server_options import names_server
from mrcore.cli.parser import parser_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.base.urls import StoredObject

_LOCAL = ("FILE", "DIR", "STATE", "VIEW", "JOB.py[:NAME]")  # metavars
_ANYWHERE = ("paths", "schema", "skipped", "files0_from", "otlp")  # whatever their metavar is
_WITH_STATE_URL = ("run", "show", "stop", "drain")  # actions of streams
_PIECE_BYTES = 1 << 20


def check_urls(parser: argparse.ArgumentParser, arguments: argparse.Namespace) -> None:
    """Raises UsageError if an argument that has to be local is a URL.

    Args:
        parser: of the whole command line.
    """
    is_followed = getattr(arguments, "follow", False)
    has_state_url = arguments.verb == "stream" and getattr(arguments, "action", None) in _WITH_STATE_URL
    has_state_url |= is_followed and names_server(*arguments.paths)
    for action in parser_of(parser, (arguments.verb, getattr(arguments, "action", None)))._actions:
        name = "".join(action.option_strings[-1:]) or str(action.metavar)
        given = getattr(arguments, action.dest, None)
        for path in [one for one in (given if isinstance(given, list) else [given]) if isinstance(one, str)]:
            if names_server(path):  # which check_servers has accepted
                continue
            if action.metavar in _LOCAL and action.dest not in (*_ANYWHERE, *(["state"] if has_state_url else [])):
                refuse_url(path, name)
            elif is_followed and action.dest in ("paths", "output"):
                refuse_url(path, f"{name} with --follow")
            if action.metavar in (*_LOCAL, "PATH") and action.dest != "paths":  # an input may be HOST:PATH
                refuse_folded(path)


def start_workers(arguments: argparse.Namespace) -> None:
    """Prepares the workers of a local job without user functions, if it reads or writes objects."""
    if getattr(arguments, "executor", "") == "local" and "job_arguments" not in arguments and arguments.workers != 0:
        from mrcore.executors.local.early import start_for_objects

        start_for_objects([*getattr(arguments, "paths", ()), getattr(arguments, "output", None) or ""])


def named(given: str) -> bytes:
    """Returns a path that the user has given, or a URL without its query."""
    from mrcore.formats.discovery.paths import Paths

    return os.fsencode(Paths([given])[0])


def object_at(path: bytes) -> StoredObject | None:
    """Returns the object that a path names, if it is a URL. ``open_input`` can then open it.

    Raises:
        InputError: the store does not answer, or refuses.
    """
    if not is_url(path) or path.endswith(b"/") or path.count(b"/") < 3:
        return None
    from mrcore.storage.inputs.remote_files import remember_object
    from mrcore.storage.stores.access import head

    if (found := head(path.decode())) is not None:
        remember_object(found)
    return found


def pieces_of(one: StoredObject) -> Iterator[bytes]:
    """Yields the bytes of an object."""
    from mrcore.storage.stores.object_reader import open_file
    from mrcore.storage.stores.read_ahead import SAMPLES_BYTES, expecting

    with expecting([[(one, 0, one.size)]], SAMPLES_BYTES), open_file(one) as file:
        yield from iter(lambda: file.read(_PIECE_BYTES), b"")
