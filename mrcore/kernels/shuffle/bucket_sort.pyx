"""The reduce side of the distribution shuffle: sorts one bucket at a time (``csrc/shuffle/mr_bucket_sort.h``).

A bucket holds the records of one key range from all runs. A large bucket is sorted by short codes of its key prefixes,
even if many sampled prefixes share a code. Testing for that case made sorts slower.
"""
from cpython.exc cimport PyErr_CheckSignals
from libc.stdint cimport INT64_MIN
from libc.string cimport memcpy

from mrcore.errors import CorruptionError, MrcoreError
from mrcore.kernels.base._c cimport int64_t, uint8_t, uint64_t
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.shuffle cimport _c
from mrcore.kernels.shuffle.line_key cimport LineKeys

cdef enum:
    DATA_MAX = 1 << 27  # maximum bytes of records in a load; more would delay Python's signal handling for seconds

cdef uint64_t RANGE_LIMIT = <uint64_t>1 << 32  # greater than every key range index, which has 32 bits

EMITS = ("lines", "records", "nothing")

cdef struct cursor:
    const uint8_t *at  # the next chunk in the run's current block, or NULL if the run is exhausted
    const uint8_t *end


cdef void reserve_ahead(Pages pages, size_t size) except *:
    """Ensures a capacity. A mapping that grows again doubles, because a new one costs page faults."""
    if size > pages.size:
        pages.reserve(max(size, min(2 * pages.size, <size_t>DATA_MAX)))


cdef class BucketSorter:
    """Sorts the buckets of runs that a :class:`mrcore.kernels.shuffle.distribute.Distributor` wrote.

    The caller alternates between :meth:`load` and :meth:`chunks`. One block of each run is in memory at a time.

    Args:
        runs: an iterable of blocks for each run, in input order.
        bytes_max: the memory budget for the records that are sorted at once.
        block_max: the size of the largest block in bytes. The sort buffer is at least this large.
        lines: the sort keys, if the records are lines. If None, the records are keys with counts, and the counts of
            equal keys are summed.
        unique: whether to write only the first of the lines with equal keys in each load.
        names: the name of each run, for error messages.
        memory: two :class:`Pages` that an earlier sorter has used, and that this one may enlarge and overwrite.

    Attributes:
        is_partial: whether the bucket did not fit in memory, so that the next load continues it.

    Raises:
        CorruptionError: a block does not parse, or its key ranges are not in ascending order.
        MrcoreError: a sum overflowed int64.
    """

    cdef _c.mr_bucket_sorter sorter
    cdef _c.mr_line_format format
    cdef LineKeys keys
    cdef Pages data, entries, state
    cdef cursor *cursors
    cdef list runs, views, names
    cdef bytearray out
    cdef uint64_t range
    cdef size_t run, peak_bytes, peak_count
    cdef readonly bint is_partial
    cdef readonly uint64_t records_in

    def __init__(self, runs, size_t bytes_max, size_t block_max, *, LineKeys lines=None, bint unique=False, names=None,
                 tuple memory=None):
        # Half of the budget holds the records. The other half holds their sort entries and as many scratch entries.
        cdef size_t run, half_budget = min(bytes_max // 2, <size_t>DATA_MAX)
        if block_max >= <size_t>3 << 30:
            raise CorruptionError(
                f"corrupt sorted run: it declares a block of {block_max:,} bytes, which is larger than any task writes"
            )
        self.runs = [iter(blocks) for blocks in runs]
        self.names = list(names) if names is not None else [f"run {i}" for i in range(len(self.runs))]
        self.views = [None] * len(self.runs)
        self.state = Pages((len(self.runs) + 1) * sizeof(cursor))
        self.cursors = <cursor *>self.state.address
        self.sorter.room = max(half_budget, block_max)
        self.sorter.capacity = max(half_budget // (2 * sizeof(_c.mr_bucket_entry)), <size_t>_c.MR_CHUNK_RECORDS)
        self.data = <Pages?>memory[0] if memory else Pages()
        self.entries = <Pages?>memory[1] if memory else Pages()
        reserve_ahead(self.data, self.sorter.room + _c.MR_BUCKET_SLACK)
        reserve_ahead(self.entries, 2 * self.sorter.capacity * sizeof(_c.mr_bucket_entry))
        self.sorter.data = <uint8_t *>self.data.address
        self.sorter.entries = <_c.mr_bucket_entry *>self.entries.address
        self.keys = lines
        self.sorter.unique = unique
        self.out = bytearray()
        if lines is not None:
            self.format = _c.mr_line_format(&lines.order, lines.has_last_resort, lines.reverse)
            self.sorter.format = &self.format
        for run in range(len(self.runs)):
            self.refill(run)

    @property
    def records_out(self):
        """The number of records written so far."""
        return self.sorter.records_out

    @property
    def memory_bytes(self):
        """The peak memory use in bytes, excluding the input blocks."""
        return self.peak_bytes + 2 * self.peak_count * sizeof(_c.mr_bucket_entry) + len(self.out)

    cdef void refill(self, size_t run) except *:
        """Points a run's cursor at its next block, or sets it to NULL if the run is exhausted."""
        cdef const uint8_t[::1] block
        self.cursors[run] = cursor(NULL, NULL)
        self.views[run] = None
        for item in self.runs[run]:
            block = item
            if block.shape[0] <= _c.MR_CHUNK_HEAD:
                raise self.corruption_error(run)
            self.views[run] = memoryview(item)
            self.cursors[run] = cursor(&block[0], &block[0] + block.shape[0])
            return

    cdef corruption_error(self, size_t run):
        return CorruptionError(f"{self.names[run]}: a chunk of records does not parse or is out of order")

    def load(self):
        """Loads and sorts the next bucket, or as much of it as fits. Returns False if none is left."""
        cdef size_t run, run_count = len(self.runs)
        cdef cursor *source
        cdef _c.mr_status status = _c.MR_OK
        PyErr_CheckSignals()
        self.sorter.used = 0
        self.sorter.count = 0
        if not self.is_partial:
            # The next bucket is the lowest key range at any cursor. A chunk starts with its 32-bit range index.
            self.range = RANGE_LIMIT
            self.run = 0
            for run in range(run_count):
                if self.cursors[run].at != NULL:
                    self.range = min(self.range, _c.mr_double_get(self.cursors[run].at) % RANGE_LIMIT)
        # Copy the bucket's chunks run by run, so that equal keys stay in input order.
        while self.run < run_count and status == _c.MR_OK:
            source = &self.cursors[self.run]
            if source.at != NULL:
                status = _c.mr_bucket_load(&self.sorter, self.range, &source.at, source.end)
            if status == _c.MR_CORRUPT:
                raise self.corruption_error(self.run)
            if source.at != NULL and source.at == source.end:
                self.refill(self.run)
            elif status == _c.MR_OK:
                self.run += 1
        self.is_partial = status == _c.MR_NEED_ROOM
        self.records_in += self.sorter.count
        self.peak_bytes = max(self.peak_bytes, self.sorter.used)
        self.peak_count = max(self.peak_count, self.sorter.count)
        self.sorter.scratch = self.sorter.entries + self.sorter.count
        with nogil:
            _c.mr_bucket_sort(&self.sorter)
        return self.sorter.count > 0

    def chunks(self, str emit, size_t size, least=None):
        """Yields the loaded records in order. Each chunk is a view of one buffer, which the next one overwrites.

        Args:
            emit: the output format: ``"lines"``, ``"records"`` for a sorted run, or ``"nothing"`` to only count them.
            size: the maximum size of a chunk in bytes, unless a single record needs more.
            least: if set, keys with a smaller count are omitted.
        """
        cdef int emit_mode = EMITS.index(emit)
        cdef int64_t min_count = INT64_MIN if least is None else least
        cdef size_t written = 0
        cdef size_t needed = 0
        cdef size_t capacity = size
        cdef uint8_t *out
        cdef _c.mr_status status = _c.MR_NEED_FLUSH
        while status == _c.MR_NEED_FLUSH:
            if <size_t>len(self.out) < capacity:
                self.out = bytearray(capacity)
            out = self.out
            with nogil:
                status = _c.mr_bucket_write(&self.sorter, <_c.mr_emit>emit_mode, min_count, out, capacity, &written,
                                            &needed)
            if status == _c.MR_CORRUPT:
                raise CorruptionError(f"{', '.join(self.names[:3])}: the record of a line does not parse")
            if status == _c.MR_OVERFLOW:
                raise MrcoreError("an integer sum overflowed int64")
            capacity = size if written else max(size, needed)
            if written:
                yield memoryview(self.out)[:written]


def lines_of(LineKeys lines not None, const uint8_t[::1] block not None):
    """Converts a block of sorted records to text, and returns the lines with their terminators.

    Raises:
        CorruptionError: the block does not parse.
    """
    cdef _c.mr_line_format format = _c.mr_line_format(&lines.order, lines.has_last_resort, lines.reverse)
    # The text fits in the size of the block: a record has two length fields, and its line only one terminator.
    cdef bytearray text = bytearray(block.shape[0])
    cdef uint8_t *out = text
    cdef const uint8_t *position = &block[0] if block.shape[0] else NULL
    cdef const uint8_t *end = position + block.shape[0] if block.shape[0] else NULL
    cdef const uint8_t *key
    cdef const uint8_t *value
    cdef size_t key_size, value_size
    while position != end:
        position = _c.mr_record_decode_bytes(position, end, &key, &key_size, &value, &value_size)
        out = NULL if position == NULL else _c.mr_line_of_record(&format, key, key_size, value, value_size, out)
        if out == NULL:
            raise CorruptionError("corrupt shuffle block: the record of a line does not parse")
    return memoryview(text)[:out - <uint8_t *>text]


def keys_of(const uint8_t[::1] block not None):
    """Returns the keys of a block of ``(key, count)`` records as text, one key per line.

    Raises:
        CorruptionError: the block does not parse.
    """
    # The text fits in the size of the block: a record has a length and a count, and its line only one LF.
    cdef bytearray text = bytearray(block.shape[0])
    cdef uint8_t *out = text
    cdef const uint8_t *position = &block[0] if block.shape[0] else NULL
    cdef const uint8_t *end = position + block.shape[0] if block.shape[0] else NULL
    cdef const uint8_t *key
    cdef size_t key_size
    cdef int64_t count
    while position != end:
        position = _c.mr_record_decode(position, end, &key, &key_size, &count)
        if position == NULL:
            raise CorruptionError("corrupt shuffle block: the record of a key does not parse")
        memcpy(out, key, key_size)
        out[key_size] = b"\n"
        out += key_size + 1
    return memoryview(text)[:out - <uint8_t *>text]
