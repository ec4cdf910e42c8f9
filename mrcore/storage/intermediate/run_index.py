"""Builds the block indexes of a run file's segments, and samples its keys, while the file is written.

The samples let the driver divide a partition into key ranges (:mod:`mrcore.runtime.stages.reduce_ranges`), and the
indexes let a reduce task read only the blocks of its range. :mod:`mrcore.storage.intermediate.runfile` has the format.

Sampling is systematic: one key for every ``stride`` bytes of records. The stride doubles whenever there are too many
samples. Because segments are sorted, the samples approximate quantiles more closely than random ones would.
"""

from __future__ import annotations

from xxhash import xxh3_64_intdigest

from mrcore.kernels.shuffle.merge import encode_record, key_at

KEY_BYTES_MAX = 256  # longer keys are truncated, in indexes and samples alike
ENTRIES_MAX = 2048  # Bounds an index, which readers keep in memory. A longer segment indexes only every nth block.
STRIDE_BYTES_MIN = 4 << 10


class RunIndexer:
    """Builds the block indexes and key samples of one run file from its blocks of sorted records.

    Args:
        samples: the minimum number of keys to keep, if the file is large enough. At most twice as many are kept.
        seed: chooses the offset of the first sample, so that similar files contribute different quantiles.
        is_sum: the records are of kind ``sum``.
    """

    def __init__(self, samples: int, seed: int, *, is_sum: bool) -> None:
        self._is_sum = is_sum
        self._samples_max = 2 * samples
        self._phase = xxh3_64_intdigest(b"", seed)
        self._stride = STRIDE_BYTES_MIN
        self._record_bytes = 0
        self._samples: list[tuple[int, int, bytes]] = []  # (offset in all record bytes, segment, key)
        self._partitions: list[int] = []  # the partition of each finished segment
        self._entries: list[bytes] = []
        self._blocks = 0
        self._blocks_per_entry = 1

    def add(self, block: memoryview | bytes, offset: int) -> None:
        """Indexes and samples the next block of the current segment. ``offset`` is relative to the segment."""
        # When the index is full, keep every other entry.
        if self._blocks == ENTRIES_MAX * self._blocks_per_entry:
            self._entries = self._entries[::2]
            self._blocks_per_entry = 2 * self._blocks_per_entry
        if self._blocks % self._blocks_per_entry == 0:
            self._entries.append(encode_record(key_at(block, 0, KEY_BYTES_MAX, self._is_sum), offset))
        self._blocks += 1
        end = self._record_bytes + len(block)
        # Samples lie at positions equal to the phase modulo the stride, so doubling it keeps every other one.
        while end > self._stride * self._samples_max:
            self._stride *= 2
            self._samples = [sample for sample in self._samples if (sample[0] - self._phase) % self._stride == 0]
        for position in range(
            self._record_bytes + (self._phase - self._record_bytes) % self._stride, end, self._stride
        ):
            key = key_at(block, position - self._record_bytes, KEY_BYTES_MAX, self._is_sum)
            self._samples.append((position, len(self._partitions), key))
        self._record_bytes = end

    def end(self, partition: int) -> bytes:
        """Ends a segment, and returns the records of its index."""
        self._partitions.append(partition)
        index = b"".join(self._entries)
        self._entries = []
        self._blocks = 0
        self._blocks_per_entry = 1
        return index

    @property
    def samples(self) -> tuple[tuple[int, bytes, int], ...]:
        """The partition and key of each sample, and the bytes of records that it represents."""
        return tuple([(self._partitions[segment], key, self._stride) for _, segment, key in self._samples])
