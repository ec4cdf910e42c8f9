"""Gives workers the state of their keys when there are more or fewer of them than before.

Each one reads the runs of all workers before it, and copies what belongs to it from now on.
"""

from __future__ import annotations

import os

from mrcore.kernels.shuffle.merge import Merge, divide
from mrcore.storage.intermediate.runfile import BLOCK_SIZE, RunReader, RunWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.storage.epochs.epoch_records import StateRun


def move_keys(
    runs: Sequence[StateRun], before: bytes, folder: bytes, part: int, parts: int, columns: int
) -> Iterator[tuple[bytes, int]]:  # fmt: skip
    """Yields the path and segment of new runs with the state of a part, in the order of the old ones.

    Args:
        before, folder: where the old ones are, and for the new ones.
        parts: how many there are from now on.
        columns: as of :func:`mrcore.kernels.shuffle.merge.divide`.
    """
    epoch = 1 + max([int(run.file.partition("-")[0]) for run in runs], default=0)  # so that no run has the name
    for index, run in enumerate(runs if part < parts else ()):
        path = os.path.join(folder, f"{epoch:012}-{part}-moved{index}.run".encode())
        with RunReader(os.path.join(before, run.file.encode())) as reader:
            if _copy(reader, run.segment, path, part, parts, columns):
                yield path, 0
            else:
                os.unlink(path)


def _copy(reader: RunReader, number: int, path: bytes, part: int, parts: int, columns: int) -> int:
    """Copies the records of a part. Returns in how many segments they are: one, or none."""
    kind, segment = reader.kind, reader.segment(number)

    def own() -> Iterator[memoryview]:
        for block in reader.blocks(segment):
            records, sizes = divide(block, parts, columns, kind=kind)
            before = sum(sizes[:part])
            yield memoryview(records)[before : before + sizes[part]]

    with RunWriter(path, reader.partitions, kind=kind, sync=False) as writer:
        # There is one run, so nothing is combined: this makes blocks of the usual size, and counts records.
        merge = Merge([own()], "records", room=BLOCK_SIZE, kind="sum" if kind == "sum" else "values")
        writer.segment(segment.partition, merge, lambda: merge.records_out)
        return writer.segments
