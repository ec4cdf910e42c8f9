"""Redistributes keyed state when the number of workers changes.

Each new worker reads the runs of all previous workers, and copies the keys that it now owns.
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
    runs: Sequence[StateRun], old_dir: bytes, stem: bytes, part: int, parts: int, operator: StatefulOperator
) -> Iterator[tuple[bytes, StateRun]]:
    """Copies key group ``part`` out of an operator's runs, and yields (new path, old run) in the runs' order.

    Args:
        old_dir: the directory of the old runs.
        stem: the path prefix of the new runs.
        parts: the new number of parts.
    """
    for index, run in enumerate(runs if part < parts else ()):
        path = b"%s-moved%d.run" % (stem, index)
        with RunReader(os.path.join(old_dir, run.file.encode())) as reader:
            if _copy(reader, run.segment, path, part, parts, operator):
                yield path, run
            else:
                os.unlink(path)


def _copy(reader: RunReader, number: int, path: bytes, part: int, parts: int, operator: StatefulOperator) -> int:
    """Copies one part's records from segment ``number`` to a new file. Returns its segment count: 0 or 1."""
    kind = reader.kind
    segment = reader.segment(number)

    def part_records() -> Iterator[memoryview]:
        for block in reader.blocks(segment):
            records, sizes = operator.divide(block, parts, segment.partition)
            start = sum(sizes[:part])
            yield memoryview(records)[start : start + sizes[part]]

    with RunWriter(path, reader.partitions, kind=kind, sync=False, compress=operator.compresses) as writer:
        # With a single run nothing is combined: the merge only rebuilds full-size blocks and counts the records.
        merge = Merge([part_records()], "records", room=operator.block_bytes, kind="sum" if kind == "sum" else "values")
        writer.segment(segment.partition, merge, lambda: merge.records_out)
        return writer.segments
