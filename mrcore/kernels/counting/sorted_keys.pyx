"""Sorts the distinct keys of a shared table (``csrc/counting/mr_shared_sort.h``)."""
from mrcore.kernels.base._c cimport uint8_t, uint16_t, uint64_t
from mrcore.kernels.counting.line_buffer cimport LineBuffer
from mrcore.kernels.counting.shared_table import TableUnfit

cdef enum:
    BUCKETS_MAX = 8192
    OVERSAMPLING = 6
    SORTED_KEY_BYTES = 40  # the memory for sorting a key, apart from its text
    SPLITTER_MAX = 1024    # sampled keys are cut to this length


cdef class KeySort:
    """Divides the keys of a table into buckets. No thread may feed the table any more, because this reuses its slots.

    The steps run in the order of the methods. Those that take a number run once for each of the ``slices``, in any
    threads.

    Args:
        bucket_bytes: the memory for sorting an average bucket.

    Attributes:
        key_count: the number of keys in all buckets, after :meth:`place`.
        sorter_bytes: the most memory that a :class:`KeySorter` takes, after :meth:`place`.
    """

    def __init__(self, SharedTable table not None, size_t slices, size_t bucket_bytes):
        self.table = table
        self.slices = slices
        self.ids = table.table.used.ids
        self.longest_key = table.longest_key
        self.sort.table = table.table
        self.histograms = Pages(slices * _c.MR_SHARED_COUNT_CLASSES * sizeof(uint32_t))
        self.bucket_count = 1 + (table.table.used.arena_bytes + SORTED_KEY_BYTES * self.ids) // bucket_bytes

    cdef size_t first_id(self, size_t number) except? 0:
        if number > self.slices:
            raise IndexError(f"there are only {self.slices} slices")
        return self.ids * number // self.slices

    def add_up(self, size_t number):
        """Adds up the threads' counts, if the table has counts."""
        cdef size_t first = self.first_id(number), stop = self.first_id(number + 1)
        cdef size_t thread, threads = len(self.table.thread_bytes)
        cdef uint32_t *histogram = <uint32_t *>self.histograms.address + number * _c.MR_SHARED_COUNT_CLASSES
        if self.sort.table.mode != _c.MR_SHARED_COUNTS:
            return
        cdef Pages arrays = Pages((threads + 1) * sizeof(uint8_t *))
        for thread in range(threads):
            (<void **>arrays.address)[thread] = (<Pages>self.table.thread_bytes[thread]).address
        with nogil:
            _c.mr_shared_add_up(self.sort.table, <uint8_t **>arrays.address, threads, first, stop, histogram)

    def count_of_top(self, size_t top):
        """Returns a count that each of the ``top`` most frequent keys reaches."""
        cdef size_t count = _c.MR_SHARED_COUNT_CLASSES, keys = 0, number
        while count > 1 and keys < top:
            count -= 1
            for number in range(self.slices):
                keys += (<uint32_t *>self.histograms.address)[number * _c.MR_SHARED_COUNT_CLASSES + count]
        return count

    def choose_buckets(self, uint64_t count_min, bint are_ordered):
        """Samples the splitters if the keys ``are_ordered``. Keys with a lower count are left out."""
        cdef const _c.mr_shared_table *table = self.sort.table
        cdef uint8_t[16] scratch
        cdef const uint8_t *text
        cdef size_t index, id, size
        self.sort.count_min = count_min if table.mode == _c.MR_SHARED_COUNTS else 0
        sample = []
        for index in range(OVERSAMPLING * min(self.bucket_count, <size_t>BUCKETS_MAX) * are_ordered):
            id = (<uint64_t>index * 0x9E3779B97F4A7C15ULL >> 32) * self.ids >> 32
            if table.keys[id].head and (self.sort.count_min < 2 or table.totals[id] >= count_min):
                text = _c.mr_shared_text(table, table.keys[id], scratch, &size)
                sample.append(text[:min(size, <size_t>SPLITTER_MAX)])
        self.splitter_keys = sorted(set(sorted(sample)[OVERSAMPLING::OVERSAMPLING]))
        cdef size_t count = len(self.splitter_keys)
        self.splitters = Pages(count * (sizeof(_c.mr_splitter) + _c.MR_SPLITTER_LEVELS * sizeof(_c.mr_splitter_word))
                               + (count + _c.MR_SPLITTER_PAD) * sizeof(uint64_t)
                               + (_c.MR_SPLITTER_TABLE + 1) * sizeof(uint16_t))
        cdef _c.mr_splitter *keys = <_c.mr_splitter *>self.splitters.address
        for index in range(count):
            keys[index] = _c.mr_splitter(<bytes>self.splitter_keys[index], len(self.splitter_keys[index]), 0, 0)
        self.sort.splitters.keys = keys
        self.sort.splitters.count = count
        self.sort.splitters.words = <_c.mr_splitter_word *>(keys + count)
        self.sort.splitters.top = <uint64_t *>(self.sort.splitters.words + _c.MR_SPLITTER_LEVELS * count)
        self.sort.splitters.below = <uint16_t *>(self.sort.splitters.top + count + _c.MR_SPLITTER_PAD)
        if count:
            _c.mr_splitters_index(&self.sort.splitters)
        self.bucket_count = count + 1
        self.stride = self.bucket_count + 16  # the rows of two slices share no cache line
        self.counts = Pages(self.slices * self.stride * sizeof(uint32_t))
        self.sizes = Pages(self.slices * self.stride * sizeof(uint64_t))
        self.bucket_of = Pages(self.ids * sizeof(uint16_t))
        self.sort.bucket_of = <uint16_t *>self.bucket_of.address
        self.sort.grouped = table.slots
        self.sort.spellings = <_c.mr_spelling *>(table.slots + self.ids)
        if table.mode >= _c.MR_SHARED_BIGRAMS:
            self.rank_of = Pages(self.ids * sizeof(uint32_t))
            self.sort.rank_of = <uint32_t *>self.rank_of.address

    def classify(self, size_t number):
        """Finds the bucket of each key."""
        cdef size_t first = self.first_id(number), stop = self.first_id(number + 1)
        cdef uint32_t *counts = <uint32_t *>(<Pages?>self.counts).address + number * self.stride
        cdef uint64_t *sizes = <uint64_t *>self.sizes.address + number * self.stride
        with nogil:
            _c.mr_shared_classify(&self.sort, first, stop, counts, sizes)

    def place(self):
        """Computes where the buckets start."""
        cdef size_t bucket, entries = 0, data_bytes = 0
        self.bucket_starts = Pages((self.bucket_count + 1) * sizeof(uint32_t))
        self.starts = <uint32_t *>self.bucket_starts.address
        _c.place_slices(<uint32_t *>(<Pages?>self.counts).address, self.slices, self.stride, self.bucket_count,
                        self.starts)
        self.key_count = self.starts[self.bucket_count]
        for bucket in range(self.bucket_count):
            data_bytes = max(data_bytes, self.data_bytes(bucket))
            entries = max(entries, self.starts[bucket + 1] - self.starts[bucket])
        self.sorter_bytes = data_bytes + 2 * entries * sizeof(_c.mr_bucket_entry)

    cdef size_t data_bytes(self, size_t bucket) noexcept:
        """Returns the size of the data of a bucket in a sorter."""
        cdef size_t number, size = 4 * <size_t>(self.starts[bucket + 1] - self.starts[bucket]) + _c.MR_BUCKET_SLACK
        for number in range(self.slices):
            size += (<uint64_t *>self.sizes.address)[number * self.stride + bucket]
        return size

    def group(self, size_t number):
        """Copies the keys to their buckets."""
        cdef size_t first = self.first_id(number), stop = self.first_id(number + 1)
        cdef uint32_t *positions = <uint32_t *>(<Pages?>self.counts).address + number * self.stride
        with nogil:
            _c.mr_shared_group(&self.sort, first, stop, positions)

    cdef bint has_reordered_firsts(self) noexcept:
        """Returns whether a space after each ranked key would change their order."""
        cdef size_t bucket, size, next_size
        cdef const uint8_t *text
        cdef const uint8_t *next_text
        for bucket in range(1, self.bucket_count):  # the sorters have seen all other neighbours
            if 0 < self.starts[bucket] < self.key_count:
                text = _c.mr_spelling_text(self.sort.spellings + self.starts[bucket] - 1, &size)
                next_text = _c.mr_spelling_text(self.sort.spellings + self.starts[bucket], &next_size)
                self.has_control |= _c.mr_sorts_below_space(next_text, next_size, text, size)
        return self.has_control


cdef class KeySorter:
    """Sorts one bucket at a time. Each thread needs its own.

    Attributes:
        entry_max: the ``entry_max`` that a :class:`LineBuffer` needs.
        is_done: whether all lines of the bucket have been written.
    """

    cdef KeySort keys
    cdef Pages memory
    cdef _c.mr_bucket_sorter sorter
    cdef size_t first
    cdef readonly size_t entry_max
    cdef readonly bint is_done

    def __init__(self, KeySort keys not None):
        if keys.sorter_bytes >> 32:
            raise TableUnfit("too many long keys begin alike")
        self.keys = keys
        self.memory = Pages(keys.sorter_bytes)
        self.entry_max = keys.longest_key

    def sort(self, size_t bucket):
        """Loads and sorts a bucket."""
        if bucket >= self.keys.bucket_count or self.keys.starts == NULL:
            raise IndexError(f"there is no bucket {bucket}")
        self.first = self.keys.starts[bucket]
        cdef size_t count = self.keys.starts[bucket + 1] - self.first
        self.sorter.entries = <_c.mr_bucket_entry *>self.memory.address
        self.sorter.scratch = self.sorter.entries + count
        self.sorter.data = <uint8_t *>(self.sorter.scratch + count)
        with nogil:
            _c.mr_shared_sort_bucket(&self.keys.sort, self.first, count, &self.sorter)
        self.is_done = not count

    def rank(self):
        """Gives the bucket's keys their ranks, for a :class:`mrcore.kernels.counting.sorted_pairs.PairSort`."""
        cdef bint has_control
        if self.keys.sort.rank_of == NULL:
            raise ValueError("only the keys of bigrams and postings have ranks")
        with nogil:
            has_control = _c.mr_shared_rank(&self.keys.sort, self.first, &self.sorter)
        self.keys.has_control |= has_control

    def write(self, LineBuffer lines not None, uint8_t[::1] out not None, count_min):
        """Writes the bucket's next chunk of lines to ``out``. Returns the size and the line count of each part."""
        if lines.lines.has_counts and self.keys.sort.table.totals == NULL:
            raise ValueError("the table has no counts")
        lines.begin(out, self.entry_max, count_min)
        with nogil:
            self.is_done = _c.mr_shared_write_keys(&self.keys.sort, &self.sorter, &lines.lines) == _c.MR_OK
        return lines.finish(out)
