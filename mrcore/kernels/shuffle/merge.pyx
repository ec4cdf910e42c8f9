"""Merges sorted runs and combines equal keys.

The merge uses a tree of losers. For equal keys, int64 values are summed, posting groups are concatenated, and aggregate
states are merged. Records with byte values are not combined: those with equal keys are adjacent, in the order of the
runs.

A run is an iterator of bytes-like blocks of records in the format of ``csrc/shuffle/mr_record.h``. The output is chunks
of text lines or of records. Memory: one block per run, and one output buffer.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.exc cimport PyErr_CheckSignals
from libc.stdint cimport INT64_MIN
from libc.string cimport memcmp, memcpy, memset

from mrcore.errors import CorruptionError, MrcoreError
from mrcore.kernels.base._c cimport int64_t, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.groupby.grouping cimport States
from mrcore.kernels.shuffle cimport _c
from mrcore.kernels.shuffle._c cimport mr_loser, mr_run
from mrcore.kernels.values._c cimport mr_ordered_skip

cdef enum:
    RECORDS_PER_CALL = 200_000  # records per native call: about 10 ms, after which Python may handle signals
    # The maximum number of parts in divide(), which stores each record's part in one byte.
    PARTS_MAX = 256

EMITS = ("lines", "records", "nothing")
KINDS = ("sum", "posting", "values", "states")


cdef class Merge:
    """A k-way merge of sorted runs, which yields its output in chunks. It can be iterated only once.

    Each chunk is a view of the output buffer, and is valid only until the next chunk is requested.

    Args:
        runs: an iterable of blocks for each run, sorted by key bytes.
        emit: the output format: ``"lines"`` (key TAB value LF, only for sums), ``"records"``, or ``"nothing"`` to only
            count the keys.
        kind: the kind of the values: ``"sum"``, ``"posting"``, ``"states"``, or ``"values"``, which are not combined.
        states: the layout of the aggregate states, for the kind ``"states"``.
        value_min: keys with a smaller combined value are omitted. It may be raised between chunks.
        changed_from: for states, only groups that occur in the run with this index or in a later run are emitted.
        names: the name of each run, for error messages.
        room: the size of the output buffer in bytes.
        keeps_first: whether to keep only the earliest run's record for each key, instead of combining the records.

    Raises:
        CorruptionError: a record does not parse, or keys are out of order.
        MrcoreError: a sum overflowed int64.
    """

    cdef _c.mr_merge merge
    cdef Pages state
    cdef list runs, views, names
    cdef bytearray out
    cdef States states
    cdef bint yielded  # out[0, done) was yielded and is not flushed yet

    def __init__(self, runs, str emit="lines", value_min=None, names=None, size_t room=1 << 20, *, str kind="sum",
                 States states=None, bint keeps_first=False, uint32_t changed_from=0):
        if kind != "sum" and emit == "lines":
            raise ValueError(f"only sums can be emitted as lines, but the records are of kind {kind!r}")
        if (states is None) != (kind != "states"):
            raise ValueError(
                f"states= is required for the kind 'states' and not allowed for other kinds, got the kind {kind!r}"
            )
        self.runs = [iter(run) for run in runs]
        self.names = list(names) if names is not None else [f"run {i}" for i in range(len(self.runs))]
        self.views = [None] * len(self.runs)
        cdef size_t k = len(self.runs)
        self.state = Pages(max(k, 1) * (sizeof(mr_run) + sizeof(mr_loser)))
        self.merge.runs = <mr_run *>self.state.address
        self.merge.loser = <mr_loser *>(self.merge.runs + k)
        self.merge.k = k
        cdef int emit_mode = EMITS.index(emit)
        cdef int value_kind = KINDS.index(kind)
        self.merge.emit = <_c.mr_emit>emit_mode
        self.merge.kind = <_c.mr_value_kind>value_kind
        self.merge.keeps_first = keeps_first
        self.merge.value_min = INT64_MIN if value_min is None else value_min
        self.states = states
        self.merge.changed_from = changed_from
        self.merge.folder = NULL if states is None else &states.folder
        self.out = bytearray(max(room, 128))
        self.merge.out = self.out
        self.merge.room = len(self.out)
        _c.mr_merge_start(&self.merge)

    @property
    def value_min(self):
        """The minimum combined value that a key needs in order to be emitted."""
        return self.merge.value_min

    @value_min.setter
    def value_min(self, int64_t value):
        self.merge.value_min = value

    @property
    def records_in(self):
        """The number of records read so far."""
        return self.merge.records_in

    @property
    def records_out(self):
        """The number of records written so far."""
        return self.merge.records_out

    def __iter__(self):
        cdef _c.mr_status status
        cdef bytearray larger
        if not self.runs:
            return
        if self.yielded:  # an earlier iteration ended or was abandoned after yielding a chunk
            _c.mr_merge_flushed(&self.merge, self.merge.out, self.merge.room)
            self.yielded = False
        while True:
            with nogil:
                status = _c.mr_merge_run(&self.merge, RECORDS_PER_CALL)
            if status == _c.MR_NEED_ROOM:
                # The call has only reached its limit of records.
                PyErr_CheckSignals()
                continue
            if status == _c.MR_NEED_INPUT:
                self.refill(self.merge.dry)
                continue
            if status == _c.MR_CORRUPT:
                raise CorruptionError(
                    f"{self.names[self.merge.dry]}: a record does not parse or is out of order"
                )
            if status == _c.MR_OVERFLOW:
                raise MrcoreError("an integer sum overflowed int64")
            if self.merge.done:
                self.yielded = True
                yield memoryview(self.out)[:self.merge.done]
            if status == _c.MR_OK:
                return
            self.yielded = False
            if self.merge.want > <size_t>len(self.out):
                # A posting list keeps growing while it is being combined, so double the buffer each time.
                larger = bytearray(max(self.merge.want, 2 * _c.mr_merge_pending(&self.merge)))
                _c.mr_merge_flushed(&self.merge, larger, len(larger))
                self.out = larger
            else:
                _c.mr_merge_flushed(&self.merge, self.merge.out, self.merge.room)

    cdef void refill(self, uint32_t run) except *:
        """Passes a run's next non-empty block to the C merge, or marks the run as exhausted."""
        cdef const uint8_t[::1] block
        self.views[run] = None  # only now may the producer resize its buffer
        for item in self.runs[run]:
            if len(item):
                block = item
                self.views[run] = memoryview(item)
                _c.mr_merge_refill(&self.merge, run, &block[0], block.shape[0])
                return
        _c.mr_merge_refill(&self.merge, run, NULL, 0)


def decode(const uint8_t[::1] block not None):
    """Returns the ``(key, value)`` pairs of one block, as a list.

    Raises:
        CorruptionError: the block does not parse.
    """
    cdef const uint8_t *cursor = &block[0] if block.shape[0] else NULL
    cdef const uint8_t *end = cursor + block.shape[0]
    cdef const uint8_t *key
    cdef const uint8_t *record_end
    cdef size_t size
    cdef int64_t value
    pairs = []
    while cursor < end:
        record_end = _c.mr_record_decode(cursor, end, &key, &size, &value)
        if record_end == NULL:
            raise CorruptionError(f"a record at byte {block.shape[0] - (end - cursor)} of its block does not parse")
        pairs.append(((<const char *>key)[:size], value))
        cursor = record_end
    return pairs


def first_key(const uint8_t[::1] block not None):
    """Returns the key of the first record of a block, which is of kind ``values`` or ``states``.

    Raises:
        CorruptionError: the block is empty, or its first record does not parse.
    """
    cdef const uint8_t *cursor = &block[0] if block.shape[0] else NULL
    cdef const uint8_t *key
    cdef const uint8_t *value
    cdef size_t size, value_size
    if cursor == NULL or _c.mr_record_decode_bytes(cursor, cursor + block.shape[0], &key, &size, &value,
                                                   &value_size) == NULL:
        raise CorruptionError("corrupt block: it has no record, or its first record does not parse")
    return (<const char *>key)[:size]


def key_at(const uint8_t[::1] block not None, size_t offset, size_t size_max, bint is_sum=False):
    """Returns up to ``size_max`` bytes of the key of the record that contains byte ``offset`` of a block.

    Raises:
        CorruptionError: the block does not parse, or ``offset`` is past its end.
    """
    cdef const uint8_t *begin = &block[0] if block.shape[0] else NULL
    cdef const uint8_t *end = begin + block.shape[0]
    cdef const uint8_t *cursor = begin
    cdef const uint8_t *key
    cdef size_t size
    while cursor != NULL and cursor < end:
        cursor = skip_record(cursor, end, is_sum, &key, &size)
        if cursor != NULL and <size_t>(cursor - begin) > offset:
            return (<const char *>key)[:min(size, size_max)]
    raise CorruptionError(f"a block has no record at byte {offset}")


def first_columns(bytes key not None, size_t columns):
    """Returns the prefix of a normalized key that encodes its first ``columns`` columns.

    Returns the whole key if it has fewer complete columns. The format is in ``csrc/values/mr_ordered.h``.
    """
    cdef const uint8_t *begin = key
    cdef const uint8_t *cursor = begin
    for _ in range(columns):
        cursor = mr_ordered_skip(cursor, begin + len(key))
        if cursor == NULL:
            return key
    return key[:cursor - begin]


def find_key(const uint8_t[::1] block not None, bytes key not None, bint is_sum=False):
    """Returns the offset of the first record with a key ``>= key`` in a sorted block, or else the block's size.

    Raises:
        CorruptionError: the block does not parse.
    """
    cdef const uint8_t *cursor = &block[0] if block.shape[0] else NULL
    cdef const uint8_t *end = cursor + block.shape[0]
    cdef const uint8_t *record_key
    cdef const uint8_t *record_end
    cdef const uint8_t *target = key
    cdef size_t size, target_size = len(key)
    cdef int order
    while cursor < end:
        record_end = skip_record(cursor, end, is_sum, &record_key, &size)
        if record_end == NULL:
            raise CorruptionError(f"a record at byte {block.shape[0] - (end - cursor)} of its block does not parse")
        order = memcmp(record_key, target, min(size, target_size))
        if order > 0 or (order == 0 and size >= target_size):
            break
        cursor = record_end
    return block.shape[0] - (end - cursor)


cdef inline bint is_before(const uint8_t *key, size_t size, const uint8_t *bound, size_t bound_size) noexcept nogil:
    """Returns whether ``key`` sorts strictly before ``bound`` in byte order."""
    cdef int order = memcmp(key, bound, min(size, bound_size))
    return order < 0 or (order == 0 and size < bound_size)


def chunks_in_range(const uint8_t[::1] block not None, bytes start not None, bytes stop):
    """Returns a copy of a shuffle block with only the records whose keys are in ``[start, stop)``.

    The block consists of chunks: groups of unsorted records, each with a lower bound on its keys
    (``csrc/shuffle/mr_buckets.h``). Chunks keep their lower bounds, and chunks that become empty are dropped. A
    ``stop`` of None means no upper bound.

    Raises:
        CorruptionError: the block does not parse.
    """
    cdef const uint8_t *cursor = &block[0] if block.shape[0] else NULL
    cdef const uint8_t *end = cursor + block.shape[0]
    cdef const uint8_t *low = start
    cdef const uint8_t *high = <const uint8_t *>(NULL if stop is None else PyBytes_AS_STRING(stop))
    cdef size_t low_size = len(start)
    cdef size_t high_size = 0 if stop is None else len(stop)
    cdef const uint8_t *chunk
    cdef const uint8_t *bound
    cdef const uint8_t *record
    cdef const uint8_t *record_end
    cdef const uint8_t *key
    cdef size_t bound_size, value_size, key_size, selected_bytes
    cdef uint64_t count, selected_count
    cdef uint8_t count_bytes[10]
    # The first half holds the result, which is at most as large as the input. The second half collects the selected
    # records of one chunk.
    buffer = PyBytes_FromStringAndSize(NULL, 2 * block.shape[0])
    cdef uint8_t *begin = <uint8_t *>PyBytes_AS_STRING(buffer)
    cdef uint8_t *selected_records = begin + block.shape[0]
    cdef uint8_t *out = begin
    while cursor < end:
        # A chunk is encoded like a record: its key is the lower bound, and its value is a count and the records.
        chunk = cursor
        cursor = _c.mr_record_decode_bytes(chunk, end, &bound, &bound_size, &record, &value_size)
        if cursor != NULL:
            record = _c.mr_varint_get(record, cursor, &count)
        if cursor == NULL or record == NULL:
            raise CorruptionError(f"a chunk at byte {block.shape[0] - (end - chunk)} of its block does not parse")
        if count == 0:  # a single record, whose key is the bound
            if not is_before(bound, bound_size, low, low_size):
                if high == NULL or is_before(bound, bound_size, high, high_size):
                    memcpy(out, chunk, cursor - chunk)
                    out += cursor - chunk
            continue
        selected_bytes = 0
        selected_count = 0
        while record < cursor:
            record_end = skip_record(record, cursor, False, &key, &key_size)
            if record_end == NULL or selected_count == count:
                raise CorruptionError(f"a chunk at byte {block.shape[0] - (end - chunk)} of its block does not parse")
            if not is_before(key, key_size, low, low_size):
                if high == NULL or is_before(key, key_size, high, high_size):
                    memcpy(selected_records + selected_bytes, record, record_end - record)
                    selected_bytes += record_end - record
                    selected_count += 1
            record = record_end
        if selected_count:
            # Write the chunk with its new size and count.
            out = _c.mr_varint_put(out, bound_size)
            memcpy(out, bound, bound_size)
            value_size = _c.mr_varint_put(count_bytes, selected_count) - count_bytes + selected_bytes
            out = _c.mr_varint_put(_c.mr_varint_put(out + bound_size, value_size), selected_count)
            memcpy(out, selected_records, selected_bytes)
            out += selected_bytes
    return buffer[:out - begin]


def prefix_keys(const uint8_t[::1] block not None, bytes prefix not None):
    """Returns a copy of a block of ``values`` or ``states`` records with ``prefix`` prepended to every key.

    Raises:
        CorruptionError: the block does not parse.
    """
    cdef const uint8_t *begin = &block[0] if block.shape[0] else NULL
    cdef const uint8_t *end = begin + block.shape[0]
    cdef const uint8_t *cursor = begin
    cdef const uint8_t *key
    cdef const uint8_t *value
    cdef const uint8_t *record_end
    cdef const uint8_t *prefix_bytes = prefix
    cdef size_t size, value_size
    cdef size_t prefix_size = len(prefix)
    cdef size_t records = 0
    cdef uint8_t *out
    # The first pass validates and counts the records, to size the result. The second pass copies them.
    while cursor < end:
        cursor = _c.mr_record_decode_bytes(cursor, end, &key, &size, &value, &value_size)
        if cursor == NULL:
            raise CorruptionError("corrupt block: a record does not parse")
        records += 1
    result = PyBytes_FromStringAndSize(NULL, block.shape[0] + records * (prefix_size + 2))
    cdef uint8_t *start = <uint8_t *>PyBytes_AS_STRING(result)
    out = start
    cursor = begin
    while cursor < end:
        record_end = _c.mr_record_decode_bytes(cursor, end, &key, &size, &value, &value_size)
        out = _c.mr_varint_put(out, size + prefix_size)
        memcpy(out, prefix_bytes, prefix_size)
        memcpy(out + prefix_size, key, <size_t>(record_end - key))
        out += prefix_size + <size_t>(record_end - key)
        cursor = record_end
    return result[:out - start]


cdef inline const uint8_t *skip_record(const uint8_t *record, const uint8_t *end, bint is_sum, const uint8_t **key,
                                       size_t *size) noexcept nogil:
    """Sets ``key`` and ``size`` to a record's key. Returns the end of the record, or NULL if it does not parse."""
    cdef const uint8_t *value
    cdef size_t value_size
    cdef int64_t number
    if is_sum:
        return _c.mr_record_decode(record, end, key, size, &number)
    return _c.mr_record_decode_bytes(record, end, key, size, &value, &value_size)


cdef int part_of(const uint8_t *key, size_t size, uint32_t parts, int columns) noexcept nogil:
    """Returns the hash partition of a key's first ``columns`` columns, or -1 if the key has fewer columns.

    If ``columns`` is negative, the whole key is hashed.
    """
    cdef const uint8_t *prefix_end = key + size if columns < 0 else key
    while columns > 0:
        prefix_end = mr_ordered_skip(prefix_end, key + size)
        if prefix_end == NULL:
            return -1
        columns -= 1
    return <int>(_c.mr_hash_xxh3(key, prefix_end - key, 0) % parts)


def divide(const uint8_t[::1] block not None, uint32_t parts, int columns=-1, *, str kind="states"):
    """Partitions the records of a block by the hash of their keys, keeping their order within each part.

    Args:
        parts: the number of parts, at most ``PARTS_MAX``.
        columns: the number of leading key columns to hash, or -1 to hash the whole key.
        kind: the kind of the records, one of :data:`KINDS`.

    Returns:
        The concatenated records of all parts, and the size of each part in bytes.

    Raises:
        CorruptionError: the block does not parse.
    """
    if not 1 <= parts <= PARTS_MAX:
        raise ValueError(f"cannot divide a block into {parts} parts: the number must be from 1 to {PARTS_MAX}")
    cdef size_t[PARTS_MAX] offsets
    cdef size_t size = block.shape[0]
    cdef size_t key_size
    cdef size_t record_index = 0
    cdef size_t part_start = 0
    cdef const uint8_t *cursor = &block[0] if size else NULL
    cdef const uint8_t *end = cursor + size
    cdef const uint8_t *record_end
    cdef const uint8_t *key
    cdef bint is_sum = kind == "sum"
    cdef int part = 0
    parts_buffer = PyBytes_FromStringAndSize(NULL, size // 2 + 1)  # a record has at least two bytes
    result = PyBytes_FromStringAndSize(NULL, size)
    cdef uint8_t *record_parts = <uint8_t *>PyBytes_AS_STRING(parts_buffer)
    cdef uint8_t *out = <uint8_t *>PyBytes_AS_STRING(result)
    # A counting sort. First find each record's part, and sum the sizes of the parts in `offsets`.
    memset(offsets, 0, sizeof(offsets))
    with nogil:
        while cursor < end:
            record_end = skip_record(cursor, end, is_sum, &key, &key_size)
            part = -1 if record_end == NULL else part_of(key, key_size, parts, columns)
            if part < 0:
                break
            record_parts[record_index] = <uint8_t>part
            offsets[record_parts[record_index]] += record_end - cursor
            record_index += 1
            cursor = record_end
    if part < 0:
        raise CorruptionError("corrupt block: a record does not parse")
    # Turn the sizes into start offsets, then copy each record to its part.
    sizes = [offsets[index] for index in range(parts)]
    for index, part_size in enumerate(sizes):
        offsets[index] = part_start
        part_start += part_size
    cursor = end - size
    record_index = 0
    with nogil:
        while cursor < end:
            record_end = skip_record(cursor, end, is_sum, &key, &key_size)
            memcpy(out + offsets[record_parts[record_index]], cursor, record_end - cursor)
            offsets[record_parts[record_index]] += record_end - cursor
            record_index += 1
            cursor = record_end
    return result, sizes


cdef bytes varint(object number):
    """Encodes a non-negative int as LEB128: seven bits per byte, least significant first."""
    encoded = bytearray()
    while number >= 0x80:
        encoded.append(number & 0x7F | 0x80)
        number >>= 7
    encoded.append(number)
    return bytes(encoded)


def encode_record(bytes key not None, int64_t value):
    """Encodes a key and an int64 value as one record, in the format of ``csrc/shuffle/mr_record.h``."""
    cdef object number = value  # a Python int, because the zigzag encoding below may overflow int64
    return b"".join([varint(len(key)), key, varint(number * 2 if value >= 0 else -2 * number - 1)])


def encode_bytes_record(bytes key not None, bytes value not None):
    """Returns one record whose value is bytes."""
    return b"".join([varint(len(key)), key, varint(len(value)), value])
