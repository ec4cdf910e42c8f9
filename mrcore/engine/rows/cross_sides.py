"""Gives a task the right input of a cross join, which an earlier stage has left in column files.

Each left row needs all right rows. Decoding them costs less than any step on the pairs, so a large input is simply read
again for each left row, and takes no memory. A small one is held, because opening its files would cost more than that.

A block nested loop would decode less, but would lose the order of the left rows.
"""

from __future__ import annotations

import msgspec

from mrcore.engine.scan.column_rows import ColumnReader
from mrcore.kernels.formats.chunks import BatchDecoder, BatchEncoder
from mrcore.kernels.join.cross import CrossProduct
from mrcore.kernels.values.columns import Columns

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.operators.row_spec import Lookup
    from mrcore.engine.spec import RowSource

HELD_BYTES_MAX = 8 << 20  # of values; the files of a larger input are opened once for many batches
HELD_SHARE = 64  # of the memory that the tables of a task may take, which up to 32 joins share


class CrossSide:
    """Stands in the place of a join's hash table.

    Attributes:
        memory_bytes: what it costs a task.
    """

    def __init__(self, side: RowSource, join: Lookup, memory: int, env: TaskEnv) -> None:
        by_name = {column.name: column for column in join.columns}
        self._source = msgspec.structs.replace(side, columns=tuple([by_name[name] for _, name in join.taken]))
        self._types = [column.type for column in self._source.columns]
        self._env = env
        self._held = self._encoded(min(HELD_BYTES_MAX, memory // HELD_SHARE))
        self.memory_bytes = sum(len(batch) for _, batch in self._held or ())

    def product_with(self, types: Sequence[str]) -> CrossProduct:
        """Returns the step that pairs batches of these types with the rows."""
        if self._held is None:
            reader = ColumnReader(self._source)
            return CrossProduct(types, self._types, lambda: self._read_files(reader))
        batch = Columns(self._types)
        decoder = BatchDecoder(batch, batch.count, range(batch.count))

        def read_held() -> Iterator[Columns]:
            for rows, encoded in self._held or ():
                decoder.decode(encoded, 0, len(encoded), rows)
                yield batch
            self._env.progress(0)

        if len(self._held) > 1:
            return CrossProduct(types, self._types, read_held)
        return CrossProduct(types, self._types, next(read_held(), batch))

    def _encoded(self, bytes_max: int) -> list[tuple[int, bytes]] | None:
        """Returns the number of rows and the bytes of full batches; None if the values take more than ``bytes_max``."""
        batches: list[tuple[int, bytes]] = []

        def keep(partition: int, rows: int, batch: memoryview) -> None:
            batches.append((rows, bytes(batch) or b"\0"))  # rows without columns have no bytes, but a decoder needs one

        encoder = BatchEncoder(self._types, keep)
        for batch in self._read_files(ColumnReader(self._source)):
            encoder.add(batch)
            if max(encoder.raw_bytes, encoder.rows) > bytes_max:
                return None
        encoder.finish()
        return batches

    def _read_files(self, reader: ColumnReader) -> Iterator[Columns]:
        for span in self._source.spans:
            for batch in reader.batches(self._env.located(span)):
                self._env.progress(0)  # one left batch may make many pairs, and the job may be stopped meanwhile
                yield batch
