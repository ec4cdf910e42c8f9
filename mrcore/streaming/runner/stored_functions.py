"""Stores a stream's user functions in its state, so that an upgrade after a crash can replay with them.

The epochs after the last checkpoint were computed by the old functions, whose source the user may have changed since.
``STATE/functions`` starts with a header line: the digest of the functions, the digest of the steps, and the build of
mrcore. The pickles of :mod:`mrcore.engine.python.code_copies` follow.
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
"""Functions whose pickle is larger than this, such as those that capture a model, are not stored."""
FILE = b"functions"


def store_functions(state: bytes, identity: Identity, functions: Functions) -> None:
    """Stores the functions unless they are already stored. If they cannot be pickled, only the header is written."""
    path = os.path.join(state, FILE)
    head = _head(identity)
    if read_beginning(path, len(head)) != head:
        replace_file(path, head + _dump(functions))


def load_functions(state: bytes, identity: Identity, current: Functions) -> tuple[Functions | None, Copies]:
    """Returns the stored functions and their definitions, or ``(None, {})`` if they are missing or fail to load."""
    data = read_own_file(os.path.join(state, FILE)) or b""
    head = _head(identity)
    if not data.startswith(head):
        return None, {}
    from mrcore.engine.python.code_copies import load_code

    try:
        return load_code(data[len(head) :], current)
    except Exception:  # unpickling runs user code, and may refer to deleted classes
        return None, {}


def _head(identity: Identity) -> bytes:
    """Returns the header line that ties stored functions to a program and a build of mrcore."""
    # The steps are hashed too: the functions also evaluate expressions, which appear only in the steps.
    return f"{identity.program.functions} {xxh3_64_hexdigest(identity.steps.encode())} {own_build()}\n".encode()


def _dump(functions: Functions) -> bytes:
    """Pickles the functions, or returns b"" if that fails or they are too large."""
    from mrcore.engine.python.code_copies import dump_code

    try:
        return dump_code(functions, PICKLE_BYTES_MAX)
    except Exception:  # pickling runs user code
        return b""
