"""Reads the right input of a cross join, which an earlier stage has materialized in column files.

Each left row is paired with all right rows. Decoding them costs less than any step on the pairs, so a large input is
simply read again for each left row, and uses no memory. A small input is cached in memory, because reopening its files
would cost more than decoding it.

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

# The largest input to cache, in bytes of values; above it, opening a file is amortized over many batches.
HELD_BYTES_MAX = 8 << 20
HELD_SHARE = 64  # a cached input may use 1/64 of a task's memory for join tables, which up to 32 joins share


class CrossSide:
    """The right input of a cross join. It takes the place of a hash table in the task's list of join tables.

    Attributes:
        memory_bytes: the size of the cached batches, or 0 if the input is read from its files.
    """

    def __init__(self, side: RowSource, join: Lookup, memory: int, env: TaskEnv) -> None:
        by_name = {column.name: column for column in join.columns}
        self._source = msgspec.structs.replace(side, columns=tuple([by_name[name] for _, name in join.taken]))
        self._types = [column.type for column in self._source.columns]
        self._env = env
        self._cached_batches = self._encode_input(min(HELD_BYTES_MAX, memory // HELD_SHARE))
        self.memory_bytes = sum(len(batch) for _, batch in self._cached_batches or ())

    def product_with(self, types: Sequence[str]) -> CrossProduct:
        """Returns the operator that pairs left batches of the given column types with all right rows."""
        if self._cached_batches is None:
            reader = ColumnReader(self._source)
            return CrossProduct(types, self._types, lambda: self._read_files(reader))
        batch = Columns(self._types)
        decoder = BatchDecoder(batch, batch.count, range(batch.count))

        def read_held() -> Iterator[Columns]:
            for rows, encoded in self._cached_batches or ():
                decoder.decode(encoded, 0, len(encoded), rows)
                yield batch
            self._env.progress(0)

        if len(self._cached_batches) > 1:
            return CrossProduct(types, self._types, read_held)
        # A single batch is decoded only once.
        return CrossProduct(types, self._types, next(read_held(), batch))

    def _encode_input(self, bytes_max: int) -> list[tuple[int, bytes]] | None:
        """Reads the whole input and re-encodes it in full batches.

        Returns:
            The row count and the encoded bytes of each batch, or None if the values exceed ``bytes_max``.
        """
        batches: list[tuple[int, bytes]] = []

        def keep(partition: int, rows: int, batch: memoryview) -> None:
            # Rows without columns encode to nothing, but the decoder needs at least one byte.
            batches.append((rows, bytes(batch) or b"\0"))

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
                self._env.progress(0)  # check for cancellation, because one left batch may produce many pairs
                yield batch
