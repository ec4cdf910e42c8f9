"""Gives workers the state of their keys when there are more or fewer of them than before.

Each one reads the runs of all workers before it, and copies what belongs to it from now on.
"""

from __future__ import annotations

import os

from mrcore.kernels.shuffle.merge import Merge
from mrcore.storage.intermediate.runfile import RunReader, RunWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.storage.epochs.epoch_records import StateRun
    from mrcore.streaming.operators.base import StatefulOperator


def move_keys(
    runs: Sequence[StateRun], before: bytes, stem: bytes, part: int, parts: int, operator: StatefulOperator
) -> Iterator[tuple[bytes, StateRun]]:
    """Yields the paths of new runs with an operator's state of a part, each with the old run, in the order of these.

    Args:
        before: the folder of the old ones.
        stem: begins the paths of the new ones.
        parts: how many there are from now on.
    """
    for index, run in enumerate(runs if part < parts else ()):
        path = b"%s-moved%d.run" % (stem, index)
        with RunReader(os.path.join(before, run.file.encode())) as reader:
            if _copy(reader, run.segment, path, part, parts, operator):
                yield path, run
            else:
                os.unlink(path)


def _copy(reader: RunReader, number: int, path: bytes, part: int, parts: int, operator: StatefulOperator) -> int:
    """Copies the records of a part. Returns in how many segments they are: one, or none."""
    kind = reader.kind
    segment = reader.segment(number)

    def own() -> Iterator[memoryview]:
        for block in reader.blocks(segment):
            records, sizes = operator.divide(block, parts, segment.partition)
            before = sum(sizes[:part])
            yield memoryview(records)[before : before + sizes[part]]

    with RunWriter(path, reader.partitions, kind=kind, sync=False, compress=operator.compresses) as writer:
        # There is one run, so nothing is combined: this makes blocks of the usual size, and counts records.
        merge = Merge([own()], "records", room=operator.block_bytes, kind="sum" if kind == "sum" else "values")
        writer.segment(segment.partition, merge, lambda: merge.records_out)
        return writer.segments
