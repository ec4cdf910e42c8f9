"""Writes and reads runs of unsorted buckets, for arbitrary keys and values (``csrc/shuffle/mr_buckets.h``)."""
from cpython.exc cimport PyErr_CheckSignals

from mrcore.errors import CorruptionError
from mrcore.kernels.base._c cimport uint8_t, uint16_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Pages, Scratch
from mrcore.kernels.shuffle cimport _c

cdef enum:
    # Sizes of the writer's buffer in bytes. It starts below the maximum, because fresh memory costs more than a spill.
    BUFFER_MIN = 64 << 10
    BUFFER_INITIAL = 32 << 20
    BUFFER_MAX = 256 << 20
    # The buffer doubles after this many spills, because a reduce task must hold one block of each run.
    SPILLS_PER_DOUBLING = 8
    # The splitters and the bucket totals take less than 1/INDEX_SHARE of the buffer's size.
    INDEX_SHARE = 48
    # Bounds on the size of a block in bytes. Each block costs the writer and the reader a few Python calls.
    BLOCK_MIN = 64 << 10
    BLOCK_MAX = 256 << 10
    # Minimum bytes of records and sort entries in a load. This amount can be sorted within the L2 cache.
    LOAD_MIN = 512 << 10
    # Average-sized chunks per run in a load, so that few records are carried over to the next load.
    LOAD_CHUNKS = 3

cdef size_t RECORD_MAX = <size_t>1 << 31

RUN_BYTES = 2 * _c.MR_BUCKETS_WEIGHT_MAX  # bytes that a reader needs for each run, in addition to the run's block


cdef class BucketWriter:
    """Buffers records, and writes them to run files of the kind ``buckets``.

    For each file, call ``begin``, then ``add`` for each record, then ``finish``.

    Args:
        scheme: the number of partitions, and the memory budget in bytes.

    Attributes:
        records, spills, memory_peak: statistics of the current file.
    """

    def __init__(self, tuple scheme not None):
        cdef size_t partitions = scheme[0]
        cdef size_t memory = scheme[1]
        if not 0 < partitions <= 1 << 20:
            raise ValueError(f"a shuffle needs between 1 and 1,048,576 partitions, got {partitions} partitions")
        self.scheme = scheme
        self.buffer.partitions = partitions
        self.block_bytes = min(max(memory // 256, <size_t>BLOCK_MIN), <size_t>BLOCK_MAX)
        cdef size_t overhead = self.block_bytes + 2 * _c.MR_SPLITTER_TABLE + 8 * partitions + memory // INDEX_SHARE
        self.room_max = min(max(memory - min(overhead, memory), <size_t>BUFFER_MIN), <size_t>BUFFER_MAX)

    def begin(self, run):
        """Begins a file. ``run`` is its :class:`mrcore.storage.intermediate.runfile.RunWriter`."""
        self.run = run
        self.buffer.used = 0
        self.buffer.count = 0
        self.records = 0
        self.spills = 0
        self.memory_peak = 0
        self.resize_buffer(min(self.room_max, <size_t>BUFFER_INITIAL))

    def append(self, bytes key not None, bytes value not None):
        """Adds a record to the partition that the hash of its key selects. This is the Python wrapper of ``add``."""
        self.add(key, len(key), value, len(value))

    def finish(self):
        """Writes the remaining buffered records, and detaches from the file."""
        self.write()
        self.run = None

    cdef int add(self, const uint8_t *key, size_t key_size, const uint8_t *value, size_t value_size) except -1:
        """Adds a record to the partition that the hash of its key selects."""
        return self.add_to(_c.mr_hash_xxh3(key, key_size, 0) % self.buffer.partitions, key, key_size, value, value_size)

    cdef int add_to(self, uint32_t partition, const uint8_t *key, size_t key_size, const uint8_t *value,
                    size_t value_size) except -1:
        """Adds a record to the given partition, spilling the buffer first if it is full."""
        if partition >= self.buffer.partitions:
            raise IndexError(f"partition {partition} of {self.buffer.partitions} is out of range")
        while not _c.mr_buckets_add(&self.buffer, partition, key, key_size, value, value_size):
            self.make_room(key_size, value_size)
        return 0

    cdef int make_room(self, size_t key_size, size_t value_size) except -1:
        """Spills the buffer, and resizes it so that a record of the given size fits.

        Raises:
            RecordTooLarge: the memory budget cannot hold three copies of the record: the caller's, one in the buffer
                and one in a block.
        """
        cdef size_t needed = _c.mr_buckets_size_for_record(key_size, value_size)
        if self.run is None:
            raise ValueError("no run file is open: call begin() before adding records")
        if needed > max(<size_t>BUFFER_MIN, min(<size_t>self.scheme[1] // 3, RECORD_MAX)):
            from mrcore.kernels.python.pairs import RecordTooLarge

            raise RecordTooLarge(key_size + value_size)
        self.spills += self.buffer.count > 0
        self.write()
        cdef size_t target_size = <size_t>BUFFER_INITIAL << min(self.spills // SPILLS_PER_DOUBLING, 8)
        return self.resize_buffer(max(needed, min(self.room_max, target_size)))

    cdef int resize_buffer(self, size_t capacity) except -1:
        """Resizes the empty buffer to ``capacity`` bytes, rounded up to a multiple of 8, and reallocates its index."""
        capacity = (capacity + 7) // 8 * 8
        if capacity == self.buffer.room:
            return 0
        cdef size_t ranges = _c.mr_buckets_ranges(capacity, self.buffer.partitions)
        cdef size_t words = _c.MR_SPLITTER_LEVELS * ranges
        cdef size_t buckets = ranges * self.buffer.partitions
        # Free the old memory before allocating the new.
        self.buffer.room = 0
        self.pages = None
        self.index = None
        self.out = bytearray()
        self.pages = Pages(capacity)
        self.index = Pages(ranges * sizeof(_c.mr_splitter) + words * sizeof(_c.mr_splitter_word)
                           + (ranges + _c.MR_SPLITTER_PAD) * sizeof(uint64_t) + buckets * sizeof(_c.mr_buckets_total)
                           + _c.MR_SPLITTER_TABLE * sizeof(uint16_t))
        self.buffer.data = <uint8_t *>self.pages.address
        self.buffer.room = capacity
        # The five arrays of the index are consecutive in one allocation.
        self.buffer.keys = <_c.mr_splitter *>self.index.address
        self.buffer.splitters.words = <_c.mr_splitter_word *>(self.buffer.keys + ranges)
        self.buffer.splitters.top = <uint64_t *>(self.buffer.splitters.words + words)
        self.buffer.totals = <_c.mr_buckets_total *>(self.buffer.splitters.top + ranges + _c.MR_SPLITTER_PAD)
        self.buffer.splitters.below = <uint16_t *>(self.buffer.totals + buckets)
        return 0

    cdef int write(self) except -1:
        """Writes the records as a run, and empties the buffer."""
        cdef size_t size, needed, capacity, start = 0, end
        cdef uint32_t partition
        cdef uint8_t *out
        if not self.buffer.count:
            return 0
        with nogil:
            _c.mr_buckets_distribute(&self.buffer)
        for partition in range(self.buffer.partitions):
            # The partition has the records [start, end): it ends where its last bucket ends.
            end = self.buffer.totals[(partition + 1) * (self.buffer.splitters.count + 1) - 1].end
            if end == start:
                continue
            self.run.begin()
            needed = self.block_bytes
            capacity = self.block_bytes
            while needed:
                if <size_t>len(self.out) < capacity:
                    self.out = bytearray(capacity)
                out = self.out
                with nogil:
                    size = _c.mr_buckets_block(&self.buffer, partition, out, capacity, &needed)
                capacity = max(self.block_bytes, needed)
                if size:
                    self.run.block(memoryview(self.out)[:size])
            self.run.end(partition, end - start)
            start = end
        size = self.buffer.used + self.buffer.count * _c.MR_BUCKETS_RECORD_ROOM + self.index.size + len(self.out)
        self.memory_peak = max(self.memory_peak, size)
        self.records += self.buffer.count
        self.buffer.used = 0
        self.buffer.count = 0
        if <size_t>len(self.out) > self.block_bytes:
            self.out = bytearray()
        return 0


def load_bytes(size_t runs, size_t bytes_max):
    """Returns how many bytes a reader of ``runs`` runs should sort at once, up to ``bytes_max``."""
    return max(1, min(bytes_max, max(<size_t>LOAD_MIN, LOAD_CHUNKS * runs * _c.MR_BUCKETS_WEIGHT)))


cdef class BucketReader:
    """Sorts the records of runs that a :class:`BucketWriter` wrote. Equal keys stay in the order of the runs.

    Iterating yields blocks of sorted records, each a view that the next block overwrites. Kernels call ``load``
    instead, and read the entries of ``sorter``. An entry's ``word`` is 0 if its key equals the previous record's key,
    even if that record was in an earlier load.

    Args:
        runs: an iterable of blocks for each run.
        block_max: the size of the largest input block in bytes.
        sort_bytes: how many bytes to sort at once, from :func:`load_bytes`.
        room: the maximum size of a yielded block in bytes, unless a single record needs more.
        as_chunks: whether to yield blocks in the format of a run of buckets, instead of plain records.
        start, stop: only keys in ``[start, stop)`` are read. If ``stop`` is None, there is no upper bound.
        names: the name of each run, for error messages.

    Raises:
        CorruptionError: a block does not parse.
    """

    def __init__(self, runs, size_t block_max, size_t sort_bytes, size_t room, *, bint as_chunks=False,
                 bytes start not None=b"", bytes stop=None, names=None):
        cdef _c.mr_buckets_reader *reader = &self.reader
        self.runs = [iter(blocks) for blocks in runs]
        cdef size_t run
        cdef size_t count = len(self.runs)
        # The weight of a load is the size of its records and sort entries. Each run may carry over one chunk.
        cdef size_t weight = sort_bytes + (count + 2) * (_c.MR_BUCKETS_WEIGHT_MAX + 16)
        if weight + block_max >= <size_t>3 << 30:
            raise CorruptionError(
                f"corrupt sorted run: it declares a block of {block_max:,} bytes, which is larger than any task writes"
            )
        self.names = list(names) if names is not None else [f"run {run}" for run in range(count)]
        self.views = [None] * count
        self.keys = (start, stop)
        self.last_key = Scratch()
        self.sorter = &reader.sorter
        self.room = room
        self.as_chunks = as_chunks
        reader.sorter.room = weight + block_max
        reader.sorter.capacity = weight // _c.MR_BUCKETS_ENTRY
        reader.load_weight = sort_bytes
        reader.carry_room = count * _c.MR_BUCKETS_WEIGHT_MAX
        self.data = Pages(reader.sorter.room + _c.MR_BUCKET_SLACK)
        self.entries = Pages(weight)
        self.carry = Pages(reader.carry_room)
        self.state = Pages(count * (sizeof(_c.mr_buckets_run) + sizeof(uint32_t)))
        reader.sorter.data = <uint8_t *>self.data.address
        reader.carry = <uint8_t *>self.carry.address
        reader.sorter.entries = <_c.mr_bucket_entry *>self.entries.address
        reader.runs = <_c.mr_buckets_run *>self.state.address
        reader.run_count = count
        reader.heap = <uint32_t *>(<uint8_t *>self.state.address + count * sizeof(_c.mr_buckets_run))
        if start:
            reader.start = _c.mr_buckets_bound(start, len(start))
        if stop is not None:
            reader.stop = _c.mr_buckets_bound(stop, len(stop))
        self.is_over = not count
        for run in range(count):
            self.refill(run)

    cdef int refill(self, size_t run) except -1:
        """Passes a run's next non-empty block to the C reader, if there is one."""
        cdef const uint8_t[::1] block
        self.views[run] = None
        for item in self.runs[run]:
            block = item
            if block.shape[0]:
                self.views[run] = memoryview(item)
                return self.check(_c.mr_buckets_feed(&self.reader, run, &block[0], block.shape[0]))
        return 0

    cdef int check(self, _c.mr_status status) except -1:
        """Stops reading and raises CorruptionError if ``status`` is MR_CORRUPT."""
        if status == _c.MR_CORRUPT:
            self.is_over = True
            self.sorter.count = 0
            raise CorruptionError(
                f"{self.names[self.reader.run]}: a chunk of records does not parse or is out of order"
            )
        return 0

    cdef bint load(self) except -1:
        """Loads and sorts the next records. Returns False if there are none."""
        cdef _c.mr_bucket_sorter *sorter = self.sorter
        cdef _c.mr_status status
        cdef _c.mr_bucket_entry *entry
        sorter.count = 0
        sorter.next = 0
        # A load may be empty even though more records follow.
        while not sorter.count:
            if self.is_over:
                return False
            PyErr_CheckSignals()
            self.check(_c.mr_buckets_begin(&self.reader))
            while True:
                with nogil:
                    status = _c.mr_buckets_load(&self.reader)
                if status != _c.MR_NEED_INPUT:
                    break
                self.refill(self.reader.run)
            self.check(status)
            self.is_over = not self.reader.heap_count
        # A key can span loads: mark whether the first key repeats the previous load's last key, and save the new one.
        entry = sorter.entries
        if self.records_in and entry.len == self.last_key.used:
            entry.word = not _c.mr_bytes_same(sorter.data + entry.at, self.last_key.bytes, entry.len)
        entry += sorter.count - 1
        self.last_key.used = 0
        self.last_key.put(sorter.data + entry.at, entry.len)
        self.records_in += sorter.count
        self.records_out = self.records_in
        return True

    def __iter__(self):
        cdef size_t filled = 0
        cdef size_t needed
        cdef size_t capacity = self.room
        cdef bytearray block = bytearray(capacity)
        cdef uint8_t *out
        while self.sorter.next < self.sorter.count or self.load():
            out = block
            if self.as_chunks:
                filled += _c.mr_buckets_put_chunks(self.sorter, out + filled, capacity - filled, &needed)
            else:
                filled += _c.mr_buckets_put_records(self.sorter, out + filled, capacity - filled, &needed)
            if not needed:
                continue
            # The next record or chunk does not fit: yield the block, and start one that is large enough.
            if filled:
                yield memoryview(block)[:filled]
            filled = 0
            capacity = max(self.room, needed)
            if <size_t>len(block) < capacity:
                block = bytearray(capacity)
        if filled:
            yield memoryview(block)[:filled]
