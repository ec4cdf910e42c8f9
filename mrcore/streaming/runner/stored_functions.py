"""Keeps the functions of a stream in its state, so that an upgrade after a crash can finish with them.

The epochs behind the last snapshot were made by the old functions, whose source the user may have changed since.
``STATE/functions`` is a line with their digest, that of the steps and the build of mrcore, and then the pickles of
:mod:`mrcore.engine.python.code_copies`.
"""

from __future__ import annotations

import os

from xxhash import xxh3_64_hexdigest

from mrcore.distributed.builds import own_build
from mrcore.storage.filesystem.small_files import read_beginning, read_own_file, replace_file

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.running_code import Copies
    from mrcore.streaming.operators.graph import Functions
    from mrcore.streaming.runner.state_folder import Identity

PICKLE_BYTES_MAX = 4 << 20
"""Functions that hold more than this, such as a model, are not kept."""
FILE = b"functions"


def store_functions(state: bytes, identity: Identity, functions: Functions) -> None:
    """Writes the functions, unless they are there. Those that cannot be pickled leave only the first line."""
    path = os.path.join(state, FILE)
    head = _head(identity)
    if read_beginning(path, len(head)) != head:
        replace_file(path, head + _dump(functions))


def load_functions(state: bytes, identity: Identity, current: Functions) -> tuple[Functions | None, Copies]:
    """Returns the functions of a stored program, and their definitions; None if they were not kept, or do not load."""
    data = read_own_file(os.path.join(state, FILE)) or b""
    head = _head(identity)
    if not data.startswith(head):
        return None, {}
    from mrcore.engine.python.code_copies import load_code

    try:
        return load_code(data[len(head) :], current)
    except Exception:  # it runs the user's code, and names classes that may be gone
        return None, {}


def _head(identity: Identity) -> bytes:
    # The functions also evaluate expressions, which only the steps show.
    return f"{identity.program.functions} {xxh3_64_hexdigest(identity.steps.encode())} {own_build()}\n".encode()


def _dump(functions: Functions) -> bytes:
    from mrcore.engine.python.code_copies import dump_code

    try:
        return dump_code(functions, PICKLE_BYTES_MAX)
    except Exception:  # it runs the user's code
        return b""
