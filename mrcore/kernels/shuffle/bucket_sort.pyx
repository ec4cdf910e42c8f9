"""The reduce side of the distribution shuffle: sorts one bucket of all runs at a time
(``csrc/shuffle/mr_bucket_sort.h``).

A large bucket is sorted by the codes of its words even if many sampled words share one. Testing for that made sorts
slower.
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
    DATA_MAX = 1 << 27  # a larger load would keep Python from handling signals for seconds

cdef uint64_t ENDED = <uint64_t>1 << 32  # above all ranges

EMITS = ("lines", "records", "nothing")

cdef struct cursor:
    const uint8_t *at  # NULL: the run is at its end
    const uint8_t *end


cdef class BucketSorter:
    """Sorts the buckets of runs that a :class:`mrcore.kernels.shuffle.distribute.Distributor` wrote. It holds a block
    of each.

    Args:
        runs: iterators of blocks, in the order of the input.
        bytes_max: memory for the records that are sorted at once.
        block_max: size of the largest block, for which there is always room.
        lines: the keys of lines; None: the records are keys with counts, which are added.
        unique: of the lines of one load with equal keys, only the first is written.
        names: what each run is called in an error.

    Attributes:
        is_partial: the bucket did not fit, and the next load continues it.

    Raises:
        CorruptionError: a block does not parse, or its ranges do not ascend.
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
    cdef size_t run, high_bytes, high_count
    cdef readonly bint is_partial
    cdef readonly uint64_t records_in

    def __init__(self, runs, size_t bytes_max, size_t block_max, *, LineKeys lines=None, bint unique=False, names=None):
        cdef size_t run, half = min(bytes_max // 2, <size_t>DATA_MAX)
        if block_max >= <size_t>3 << 30:
            raise CorruptionError(f"a block of {block_max:,} bytes: no task writes one so large")
        self.runs = [iter(blocks) for blocks in runs]
        self.names = list(names) if names is not None else [f"run {i}" for i in range(len(self.runs))]
        self.views = [None] * len(self.runs)
        self.state = Pages((len(self.runs) + 1) * sizeof(cursor))
        self.cursors = <cursor *>self.state.address
        self.sorter.room = max(half, block_max)
        self.sorter.capacity = max(half // (2 * sizeof(_c.mr_bucket_entry)), <size_t>_c.MR_CHUNK_RECORDS)
        self.data = Pages(self.sorter.room + _c.MR_BUCKET_SLACK)
        self.entries = Pages(2 * self.sorter.capacity * sizeof(_c.mr_bucket_entry))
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
        """The most bytes that were in use, without the blocks."""
        return self.high_bytes + 2 * self.high_count * sizeof(_c.mr_bucket_entry) + len(self.out)

    cdef void refill(self, size_t run) except *:
        cdef const uint8_t[::1] block
        self.cursors[run] = cursor(NULL, NULL)
        self.views[run] = None
        for item in self.runs[run]:
            block = item
            if block.shape[0] <= _c.MR_CHUNK_HEAD:
                raise self.damaged(run)
            self.views[run] = memoryview(item)
            self.cursors[run] = cursor(&block[0], &block[0] + block.shape[0])
            return

    cdef damaged(self, size_t run):
        return CorruptionError(f"{self.names[run]}: a chunk that does not parse or is out of order")

    def load(self):
        """Loads and sorts the next bucket, or as much of it as fits. Returns False if none is left."""
        cdef size_t run, runs = len(self.runs)
        cdef cursor *source
        cdef _c.mr_status status = _c.MR_OK
        PyErr_CheckSignals()
        self.sorter.used = 0
        self.sorter.count = 0
        if not self.is_partial:
            self.range = ENDED
            self.run = 0
            for run in range(runs):
                if self.cursors[run].at != NULL:
                    self.range = min(self.range, _c.mr_double_get(self.cursors[run].at) % ENDED)
        while self.run < runs and status == _c.MR_OK:
            source = &self.cursors[self.run]
            if source.at != NULL:
                status = _c.mr_bucket_load(&self.sorter, self.range, &source.at, source.end)
            if status == _c.MR_CORRUPT:
                raise self.damaged(self.run)
            if source.at != NULL and source.at == source.end:
                self.refill(self.run)
            elif status == _c.MR_OK:
                self.run += 1
        self.is_partial = status == _c.MR_NEED_ROOM
        self.records_in += self.sorter.count
        self.high_bytes = max(self.high_bytes, self.sorter.used)
        self.high_count = max(self.high_count, self.sorter.count)
        self.sorter.scratch = self.sorter.entries + self.sorter.count
        with nogil:
            _c.mr_bucket_sort(&self.sorter)
        return self.sorter.count > 0

    def chunks(self, str emit, size_t size, least=None):
        """Yields the loaded records in order. Each chunk is a view of one buffer, which the next one overwrites.

        Args:
            emit: ``"lines"``, ``"records"`` for a sorted run, or ``"nothing"``, if only their number is wanted.
            size: bytes of a chunk, unless one record needs more.
            least: keys with a smaller count are left out.
        """
        cdef int how = EMITS.index(emit)
        cdef int64_t bound = INT64_MIN if least is None else least
        cdef size_t written = 0
        cdef size_t want = 0
        cdef size_t room = size
        cdef uint8_t *out
        cdef _c.mr_status status = _c.MR_NEED_FLUSH
        while status == _c.MR_NEED_FLUSH:
            if <size_t>len(self.out) < room:
                self.out = bytearray(room)
            out = self.out
            with nogil:
                status = _c.mr_bucket_write(&self.sorter, <_c.mr_emit>how, bound, out, room, &written, &want)
            if status == _c.MR_CORRUPT:
                raise CorruptionError(f"{', '.join(self.names[:3])}: the record of a line does not parse")
            if status == _c.MR_OVERFLOW:
                raise MrcoreError("an integer sum overflowed int64")
            room = size if written else max(size, want)
            if written:
                yield memoryview(self.out)[:written]


def lines_of(LineKeys lines not None, const uint8_t[::1] block not None):
    """Returns the lines of a block of sorted records.

    Raises:
        CorruptionError: the block does not parse.
    """
    cdef _c.mr_line_format format = _c.mr_line_format(&lines.order, lines.has_last_resort, lines.reverse)
    cdef bytearray text = bytearray(block.shape[0])  # a record has two lengths, and a line one terminator
    cdef uint8_t *out = text
    cdef const uint8_t *at = &block[0] if block.shape[0] else NULL
    cdef const uint8_t *end = at + block.shape[0] if block.shape[0] else NULL
    cdef const uint8_t *key
    cdef const uint8_t *value
    cdef size_t key_size, value_size
    while at != end:
        at = _c.mr_record_decode_bytes(at, end, &key, &key_size, &value, &value_size)
        out = NULL if at == NULL else _c.mr_line_of_record(&format, key, key_size, value, value_size, out)
        if out == NULL:
            raise CorruptionError("the record of a line does not parse")
    return memoryview(text)[:out - <uint8_t *>text]


def keys_of(const uint8_t[::1] block not None):
    """Returns the keys of a block of counted keys, each as a line.

    Raises:
        CorruptionError: the block does not parse.
    """
    cdef bytearray text = bytearray(block.shape[0])  # a record has a length and a count, and a line one LF
    cdef uint8_t *out = text
    cdef const uint8_t *at = &block[0] if block.shape[0] else NULL
    cdef const uint8_t *end = at + block.shape[0] if block.shape[0] else NULL
    cdef const uint8_t *key
    cdef size_t key_size
    cdef int64_t count
    while at != end:
        at = _c.mr_record_decode(at, end, &key, &key_size, &count)
        if at == NULL:
            raise CorruptionError("the record of a key does not parse")
        memcpy(out, key, key_size)
        out[key_size] = b"\n"
        out += key_size + 1
    return memoryview(text)[:out - <uint8_t *>text]
