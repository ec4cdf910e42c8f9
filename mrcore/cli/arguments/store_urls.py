"""URLs on the command line: which arguments may be one, and how commands that run no job read an object."""

from __future__ import annotations

import argparse
import os

from mrcore.base.urls import is_url, refuse_collapsed_url, refuse_url
from mrcore.cli.arguments.server_options import names_server
from mrcore.cli.parser import parser_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.base.urls import StoredObject

_LOCAL = ("FILE", "DIR", "STATE", "VIEW", "JOB.py[:NAME]")  # the metavars of arguments that must be local paths
_ANYWHERE = ("paths", "schema", "skipped", "files0_from", "otlp")  # may be URLs, whatever their metavar
_WITH_STATE_URL = ("run", "show", "stop", "drain")  # stream subcommands whose state may be a URL
_PIECE_BYTES = 1 << 20


def check_urls(parser: argparse.ArgumentParser, arguments: argparse.Namespace) -> None:
    """Raises UsageError if an argument that has to be local is a URL.

    Args:
        parser: the top-level parser.
    """
    is_followed = getattr(arguments, "follow", False)
    has_state_url = arguments.verb == "stream" and getattr(arguments, "action", None) in _WITH_STATE_URL
    has_state_url |= is_followed and names_server(*arguments.paths)
    for action in parser_of(parser, (arguments.verb, getattr(arguments, "action", None)))._actions:
        name = "".join(action.option_strings[-1:]) or str(action.metavar)
        value = getattr(arguments, action.dest, None)
        for path in [item for item in (value if isinstance(value, list) else [value]) if isinstance(item, str)]:
            if names_server(path):  # already validated by check_servers
                continue
            if action.metavar in _LOCAL and action.dest not in (*_ANYWHERE, *(["state"] if has_state_url else [])):
                refuse_url(path, name)
            elif is_followed and action.dest in ("paths", "output"):
                refuse_url(path, f"{name} with --follow")
            if action.metavar in (*_LOCAL, "PATH") and action.dest != "paths":  # an input may be HOST:PATH
                refuse_collapsed_url(path)


def start_workers(arguments: argparse.Namespace) -> None:
    """Starts workers early for a local job that uses an object store and has no user functions."""
    if getattr(arguments, "executor", "") == "local" and "job_arguments" not in arguments and arguments.workers != 0:
        from mrcore.executors.local.early import start_for_objects

        start_for_objects([*getattr(arguments, "paths", ()), getattr(arguments, "output", None) or ""])


def normalized_input_path(given: str) -> bytes:
    """Returns a command-line path as bytes. A URL is returned without its query string."""
    from mrcore.formats.discovery.paths import Paths

    return os.fsencode(Paths([given])[0])


def object_at(path: bytes) -> StoredObject | None:
    """Returns the stored object at a URL, or None if there is none or ``path`` is not an object URL.

    The object is registered, so that ``open_input`` can open it.

    Raises:
        InputError: the object store does not respond, or rejects the request.
    """
    if not is_url(path) or path.endswith(b"/") or path.count(b"/") < 3:
        return None
    from mrcore.storage.inputs.remote_files import remember_object
    from mrcore.storage.stores.access import head

    if (stored_object := head(path.decode())) is not None:
        remember_object(stored_object)
    return stored_object


def pieces_of(stored_object: StoredObject) -> Iterator[bytes]:
    """Yields the contents of a stored object in blocks of up to 1 MiB."""
    from mrcore.storage.stores.object_reader import open_file
    from mrcore.storage.stores.read_ahead import SAMPLES_BYTES, prefetching

    with prefetching([[(stored_object, 0, stored_object.size)]], SAMPLES_BYTES), open_file(stored_object) as file:
        yield from iter(lambda: file.read(_PIECE_BYTES), b"")
