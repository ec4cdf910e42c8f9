"""Merges an epoch's part files into the order that a single worker produces, for order-sensitive sinks.

Each part of an operator's rows is sorted. Its worker stages the sort keys next to it, and the coordinator merges::

    epoch-N/part-00001.csv         the rows, whose checksum is in the journal
    epoch-N/part-00001.csv.keys    a run file with a record for each row; see mrcore.kernels.streaming.part_order
    epoch-N/merged.csv             the rows of all parts, unless the sink takes their text straight from the merge

The journal has no checksum of the keys: a replay gives the same order, but the keys depend on how input was batched.
Files without keys stay as they are: rows that pass straight through, and the epochs of earlier releases.

``flat_map``, ``explode`` or a join with a table can turn one row into several. If a later operator such as
``process()`` sorts these rows, they all have the same sort key. Because one worker produced them all, mrcore breaks the
tie by the order in which that worker emitted them.

A replay must repeat the original row order, because a sink may have committed only the first N rows of an epoch.
Releases up to 0.11.0 neither merged the workers' output nor broke ties, so their epochs are replayed without those
steps. A flag in the journal tells the two kinds of epochs apart.

Partitioning windows by key alone would keep each key's rows in order, but a sink may use a different key, such as a
Kafka message key. Storing the sort key as an extra column would keep existing streams from matching the plans and
output checksums in their saved state.
"""

from __future__ import annotations

import contextlib
import os
import re
import threading
from typing import Any

from msgspec.structs import replace

from mrcore.connectors.epoch_rows import StagedFile
from mrcore.errors import CorruptionError, shown
from mrcore.kernels.shuffle.merge import Merge
from mrcore.kernels.streaming.part_order import interleave_rows, parts_of
from mrcore.storage.filesystem.files import writing
from mrcore.storage.intermediate.runfile import BLOCK_SIZE, RunReader
from mrcore.storage.outputs.partfile import PartWriter, pieces_of_part
from mrcore.streaming.worker.staged_keys import KEYS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from mrcore.storage.epochs.epoch_records import Output
    from mrcore.streaming.program import Output as Files

_PART = r"part-\d+"


def merge_parts(folder: bytes, outputs: Sequence[Output], files: Files) -> list[Output]:
    """Merges the parts, and returns the files that a single worker would have staged, in order.

    The entry of a merged file has no size or checksum.

    Args:
        outputs: the staged files of one sink and epoch, sorted by name.

    Raises:
        CorruptionError: the sort keys are corrupt.
    """
    merged = []
    for output, merge in _plan_merges(folder, outputs, files):
        if merge is not None:
            merge.write()
        merged.append(output)
    return merged


def merge_lazily(
    folder: bytes, outputs: Sequence[Output], files: Files, *, merges_keys: bool = False
) -> list[StagedFile]:
    """Returns an epoch's staged files in order, deferring the merge of the workers' parts until a sink reads them.

    Args:
        merges_keys: whether to compute the order of the rows now and keep it in memory.
    """
    planned = _plan_merges(folder, outputs, files)
    for _, merge in planned:
        if merges_keys and merge is not None:
            merge.merge_keys()
    return [StagedFile(_path_of(folder, output), output.rows, merge=merge) for output, merge in planned]


def _plan_merges(folder: bytes, outputs: Sequence[Output], files: Files) -> list[tuple[Output, _PartMerge | None]]:
    """Returns the final files in order, each with the merge that produces it, or None if it needs none."""
    if len(outputs) == 1:
        return [(outputs[0], None)]
    inputs: dict[str, list[Output]] = {}  # the files of each input of the sink, by the name of its part 0
    for output in outputs:
        inputs.setdefault(re.sub(_PART, "part-00000", output.name), []).append(output)
    planned: dict[str, tuple[Output, _PartMerge | None]] = {}
    for name, parts in inputs.items():
        if not any(os.path.exists(_path_of(folder, part) + KEYS) for part in parts):
            planned |= {part.name: (part, None) for part in parts}
        elif len(parts) == 1:
            planned[name] = (parts[0], None)
        else:
            merge = _PartMerge(folder, parts, files)
            planned[name] = (merge.output, merge)
    return [planned[name] for name in sorted(planned)]


def _path_of(folder: bytes, output: Output) -> bytes:
    return os.path.join(folder, output.name.encode())


class _PartMerge:
    """Merges the parts of one input of a sink; see :class:`mrcore.connectors.epoch_rows.LazyMerge`."""

    def __init__(self, folder: bytes, parts: Sequence[Output], files: Files) -> None:
        self._folder = folder
        self._parts = parts
        self._files = files
        self._order: list[bytes] = []
        self._is_written = False
        self._lock = threading.Lock()  # a sink may read its rows in several threads
        rows = sum([part.rows for part in parts])
        self.output = replace(parts[0], name=re.sub(_PART, "merged", parts[0].name), rows=rows, size=0, check="")

    def merge_keys(self) -> None:
        """Computes and caches the merged row order."""
        with self._open() as (_, order):
            self._order = list(order)

    def pieces(self) -> Iterator[bytes]:
        """Yields the merged rows as blocks of text, without the header."""
        start = len(self._files.head)
        with self._open() as (paths, order):
            texts = {number: pieces_of_part(path, start, BLOCK_SIZE) for number, path in paths.items()}
            yield from interleave_rows(texts, order, is_csv=self._files.ending == "csv")

    def write(self) -> None:
        """Writes the merged file, unless it is already written."""
        target = _path_of(self._folder, self.output)
        with self._lock:
            if self._is_written:
                return
            with writing(target), contextlib.suppress(FileNotFoundError):
                os.unlink(target)  # left by a failed commit
            if self._files.ending == "arrow":
                with self._open() as (paths, order):
                    _interleave_batches(paths, order, target)
            else:
                with PartWriter(target, sync=False) as file:
                    file.write(self._files.head)
                    for piece in self.pieces():
                        file.write(piece)
            self._is_written = True

    @contextlib.contextmanager
    def _open(self) -> Iterator[tuple[dict[int, bytes], Iterable[bytes]]]:
        """Yields the paths by part number, and the merge order: blocks with the part number of each row."""
        with contextlib.ExitStack() as stack:
            paths = {}
            runs = []
            for part in self._parts:
                path = _path_of(self._folder, part)
                keys = stack.enter_context(RunReader(path + KEYS))
                segment = keys.segment(0)
                if segment.records != part.rows:
                    raise CorruptionError(f"{shown(path)} has {part.rows:,} rows, but {segment.records:,} sort keys")
                paths[segment.partition] = path
                runs.append(keys.blocks(segment))
            yield paths, self._order or map(parts_of, Merge(runs, "records", room=BLOCK_SIZE, kind="values"))


def _interleave_batches(paths: Mapping[int, bytes], order: Iterable[bytes], target: bytes) -> None:
    """Interleaves the rows of Arrow files into ``target``, holding one batch of each part in memory.

    Each byte of ``order`` is the number of the part that supplies the next row.
    """
    import numpy

    from mrcore.formats.arrow.arrow_library import import_pyarrow

    arrow = import_pyarrow("Arrow")
    with writing(target), contextlib.ExitStack() as stack:
        batches = {}
        for number, path in sorted(paths.items()):
            reader = arrow.ipc.open_file(stack.enter_context(open(path, "rb")))
            batches[number] = filter(len, map(reader.get_batch, range(reader.num_record_batches)))
        writer = stack.enter_context(arrow.ipc.new_file(stack.enter_context(open(target, "xb")), reader.schema))
        unread: dict[int, Any] = {number: next(part_batches) for number, part_batches in batches.items()}
        for parts in order:
            while size := len(parts):
                while any(parts.count(number, 0, size) > len(batch) for number, batch in unread.items()):
                    size //= 2
                assert size, "a staged file has fewer rows than sort keys"
                slices = []
                for number, batch in unread.items():
                    count = parts.count(number, 0, size)
                    slices.append(batch[:count])
                    unread[number] = batch[count:] if count < len(batch) else next(batches[number], batch[:0])
                # The slices hold the output rows stably sorted by part. A second argsort inverts that.
                by_part = numpy.frombuffer(parts, "uint8", size).argsort(kind="stable")
                writer.write_table(arrow.Table.from_batches(slices).take(by_part.argsort()))
                parts = parts[size:]
