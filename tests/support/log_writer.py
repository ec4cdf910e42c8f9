"""Another process that has a log open, as a server has."""

import contextlib
import subprocess
from collections.abc import Iterator
from pathlib import Path


@contextlib.contextmanager
def held_by_writer(path: Path, content: bytes) -> Iterator[None]:
    """Writes a file, which another process keeps open for appending while the body runs."""
    with open(path, "ab", buffering=0) as file:
        file.write(content)
        writer = subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=file)
    with writer:
        yield
