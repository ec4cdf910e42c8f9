"""Sorts the bigrams or postings of a shared table as pairs of integers (``csrc/counting/mr_shared_pairs.h``)."""
from mrcore.kernels.base._c cimport uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.counting cimport _c
from mrcore.kernels.counting.line_buffer cimport LineBuffer
from mrcore.kernels.counting.sorted_keys cimport KeySort

cdef enum:
    BINS_AIM_MAX = 1024  # with more, grouping the pairs misses the cache for each
    BIN_BITS_MAX = 16


def ids_max(document_count):
    """Returns the most ids for which the pairs fit the bins. ``document_count`` is None for bigrams."""
    if document_count is None:
        return 1 << (32 + BIN_BITS_MAX) // 2
    return 1 << 32 + BIN_BITS_MAX - max(1, document_count).bit_length()


cdef class PairSort:
    """Divides the pairs in a table's stream into bins, after all keys have been ranked.

    The steps run in the order of the methods. Those that take a number run once for each of the slices of ``keys``, in
    any threads.

    Args:
        names: the escaped name of each document in the stream; None for bigrams.
        bin_pairs: the desired number of pairs in a bin, and in a unit.

    Attributes:
        pair_count: the number of all pairs, after :meth:`place`.
        unit_count: the number of units, which are runs of bins that one thread writes; also after :meth:`place`.
    """

    cdef KeySort keys
    cdef _c.mr_shared_pairs pairs
    cdef Pages counts, bin_starts, all_pairs, order, name_offsets
    cdef bytes names
    cdef list unit_starts
    cdef uint32_t *starts
    cdef size_t chunks, stride, bin_pairs, largest_bin, entry_max
    cdef readonly size_t pair_count, unit_count

    def __init__(self, KeySort keys not None, list names, size_t bin_pairs):
        if keys.sort.rank_of == NULL or (names is None) != (keys.sort.table.mode == _c.MR_SHARED_BIGRAMS):
            raise ValueError("pairs need ranked keys, and only postings have names")
        cdef size_t words = max(1, keys.key_count), index
        self.keys = keys
        self.chunks = keys.sort.table.used.chunks
        self.bin_pairs = bin_pairs
        self.pairs.sort = &keys.sort
        self.pairs.second_bits = (max(1, words if names is None else len(names)) - 1).bit_length()
        bins_aim = min(max(1, self.chunks * _c.MR_SHARED_CHUNK // bin_pairs), <size_t>BINS_AIM_MAX)
        self.pairs.bin_shift = min(31, 32 - self.pairs.second_bits, ((words - 1) // bins_aim).bit_length())
        self.pairs.bin_count = ((words - 1) >> self.pairs.bin_shift) + 1
        self.stride = self.pairs.bin_count + 16
        self.counts = Pages(keys.slices * self.stride * sizeof(uint32_t))
        if names is None:
            self.entry_max = 2 * keys.longest_key
            if keys.has_reordered_firsts():
                self.order = Pages(2 * words * sizeof(uint32_t))
                self.pairs.first_of_rank = <uint32_t *>self.order.address
                self.pairs.rank_of_first = self.pairs.first_of_rank + words
                with nogil:
                    _c.mr_shared_order_firsts(&self.pairs, words)
            return
        self.entry_max = keys.longest_key + max(map(len, names), default=0)
        self.names = b"".join([*names, bytes(_c.MR_SHARED_SLACK)])
        self.name_offsets = Pages((len(names) + 1) * sizeof(uint64_t))
        cdef uint64_t *offsets = <uint64_t *>self.name_offsets.address
        for index in range(len(names)):
            offsets[index + 1] = offsets[index] + len(names[index])
        self.pairs.names = self.names
        self.pairs.name_offsets = offsets

    def classify(self, size_t number):
        """Counts the pairs of each bin."""
        self.run_slice(number, False)

    def place(self):
        """Computes where the bins and the units start."""
        cdef size_t bin, unit_start = 0
        self.bin_starts = Pages((self.pairs.bin_count + 1) * sizeof(uint32_t))
        self.starts = <uint32_t *>self.bin_starts.address
        _c.place_slices(<uint32_t *>self.counts.address, self.keys.slices, self.stride, self.pairs.bin_count,
                        self.starts)
        self.pair_count = self.starts[self.pairs.bin_count]
        self.all_pairs = Pages((self.pair_count + 1) * sizeof(uint32_t))
        self.pairs.pairs = <uint32_t *>self.all_pairs.address
        self.unit_starts = [0]
        for bin in range(1, self.pairs.bin_count + 1):
            self.largest_bin = max(self.largest_bin, self.starts[bin] - self.starts[bin - 1])
            if bin == self.pairs.bin_count or self.starts[bin] - self.starts[unit_start] >= self.bin_pairs:
                unit_start = bin
                self.unit_starts.append(bin)
        self.unit_count = len(self.unit_starts) - 1

    def group(self, size_t number):
        """Copies the pairs to their bins."""
        if self.starts == NULL:
            raise ValueError("the bins have not been placed")
        self.run_slice(number, True)

    def release_stream(self):
        """Returns the memory of the stream to the system, so that the sorters can use as much."""
        self.keys.table.stream.release()

    cdef int run_slice(self, size_t number, bint groups) except -1:
        if number >= self.keys.slices:
            raise IndexError(f"there are only {self.keys.slices} slices")
        cdef size_t first = self.chunks * number // self.keys.slices
        cdef size_t stop = self.chunks * (number + 1) // self.keys.slices
        cdef uint32_t *row = <uint32_t *>self.counts.address + number * self.stride
        with nogil:
            if groups:
                _c.mr_shared_group_pairs(&self.pairs, first, stop, row)
            else:
                _c.mr_shared_count_pairs(&self.pairs, first, stop, row)
        return 0


cdef class PairSorter:
    """Sorts and writes one unit at a time, like :class:`mrcore.kernels.counting.sorted_keys.KeySorter`."""

    cdef PairSort owner
    cdef Pages scratch
    cdef _c.mr_shared_bin bin
    cdef size_t next_bin, stop_bin
    cdef readonly size_t entry_max
    cdef readonly bint is_done

    def __init__(self, PairSort owner not None):
        self.owner = owner
        self.scratch = Pages((owner.largest_bin + 1) * sizeof(uint32_t))
        self.entry_max = owner.entry_max

    def sort(self, size_t unit):
        """Selects a unit. Each of its bins is sorted when its turn comes, and can be written only once."""
        self.next_bin = self.owner.unit_starts[unit]
        self.stop_bin = self.owner.unit_starts[unit + 1]
        self.bin.count = self.bin.next = 0
        self.is_done = False

    def write(self, LineBuffer lines not None, uint8_t[::1] out not None, count_min):
        """Writes the unit's next chunk of lines to ``out``. Returns the size and the line count of each part."""
        cdef const _c.mr_shared_pairs *pairs = &self.owner.pairs
        cdef const uint32_t *starts = self.owner.starts
        cdef _c.mr_status status = _c.MR_OK
        lines.begin(out, self.entry_max, count_min)
        with nogil:
            while status == _c.MR_OK and (self.bin.next < self.bin.count or self.next_bin < self.stop_bin):
                if self.bin.next == self.bin.count:
                    _c.mr_shared_sort_bin(pairs, self.next_bin, starts[self.next_bin],
                                          starts[self.next_bin + 1] - starts[self.next_bin],
                                          <uint32_t *>self.scratch.address, &self.bin)
                    self.next_bin += 1
                elif pairs.names == NULL:
                    status = _c.mr_shared_write_bigrams(pairs, &self.bin, &lines.lines)
                else:
                    status = _c.mr_shared_write_postings(pairs, &self.bin, &lines.lines)
        self.is_done = status == _c.MR_OK
        return lines.finish(out)
