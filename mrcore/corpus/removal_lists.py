"""Concatenates the tasks' lists of removed documents into ``_removed.jsonl``.

A task lists final lines if it knows the numbers of its rows in their files. In a job's first pass, a task that reads
only a part of a file does not. It lists positions instead, which are converted when the lists are concatenated.
"""

from __future__ import annotations

import msgspec

from mrcore.base.tuples import NamedTuple
from mrcore.engine.minimum_memory import read_ahead_bytes
from mrcore.errors import InputError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from mrcore.corpus.task import Task
    from mrcore.kernels.corpus.documents import Places

BLOCK_BYTES = 256 << 10  # bytes read at a time; adding the file names makes a block several times longer


class RemovalList(NamedTuple):
    """The list that one task has written.

    Attributes:
        path: its path or URL.
        lines: the number of its lines if they are final, or None if they have positions.
    """

    task: int
    path: bytes
    size: int
    lines: int | None


def final_lines(lines: int | None, blocks: Iterable[bytes], places: Places) -> Iterator[tuple[bytes, int]]:
    """Yields a list as blocks of ``_removed.jsonl``, each with a count. The counts add up to the number of lines."""
    if lines is not None:
        yield from ((block, 0) for block in blocks)
        yield b"", lines
        return
    rest = b""
    for block in blocks:
        text, count, rest = places.complete(rest + block)
        yield text, count


def join_uploaded_lists(task: Task) -> None:
    """Runs the task that concatenates lists in an object store, so that they need not pass through the driver."""
    lists = msgspec.msgpack.decode(task.sealed("removals"), type=list[RemovalList])
    places = task.places()
    task.result_fields["records_out"] = 0
    for entry, blocks in zip(lists, _read_uploaded(task, lists), strict=True):
        for text, count in final_lines(entry.lines, blocks, places):
            task.output.write(text)
            task.result_fields["records_out"] += count
            task.env.progress(0)


def _read_uploaded(task: Task, lists: Sequence[RemovalList]) -> Iterator[Iterator[bytes]]:
    """Yields the blocks of each uploaded list, while it reads ahead in the later ones."""
    from mrcore.storage.stores import access
    from mrcore.storage.stores.object_reader import open_file
    from mrcore.storage.stores.read_ahead import prefetching
    from mrcore.storage.stores.request_threads import in_parallel

    objects = []
    for entry, staged in zip(lists, in_parallel(access.head, [entry.path.decode() for entry in lists]), strict=True):
        if staged is None or staged.size != entry.size:
            problem = f"an uploaded list of removals is missing or has changed: {shown(entry.path)}"
            raise InputError(f"{problem}: run the job again")
        objects.append(staged)
        task.env.progress(0)
    with prefetching([[(staged, 0, staged.size)] for staged in objects], read_ahead_bytes(task.memory)):
        for staged in objects:
            with open_file(staged) as file:
                yield iter(lambda: file.read(BLOCK_BYTES), b"")
