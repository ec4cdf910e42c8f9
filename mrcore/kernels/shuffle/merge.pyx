"""Merges sorted runs and combines equal keys.

int64 values are added, posting groups are written one after the other, and states of aggregates are folded into one.
Records of bytes are only brought together: those of one key follow each other in the order of the runs.

A run is an iterator of blocks (bytes-like) of records in the format of ``csrc/shuffle/mr_record.h``. The result comes
in chunks of text lines, or of records again. Memory: one block per run, and one output buffer.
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
    RECORDS_A_CALL = 200_000  # records per native call: about 10 ms, after which Python may handle signals
    PARTS_MAX = 256

EMITS = ("lines", "records", "nothing")
KINDS = ("sum", "posting", "values", "states")


cdef class Merge:
    """Merges ``runs``, and yields the output when it is iterated. It can be iterated once.

    Args:
        runs: iterators of blocks, each ascending by key bytes.
        emit: ``"lines"`` (key TAB value LF, only for sums), ``"records"``, or ``"nothing"``, if only the number of
            keys is wanted.
        kind: the kind of the values: ``"sum"``, ``"posting"``, ``"states"``, or ``"values"``, which are not combined.
        states: what states of aggregates consist of.
        value_min: keys with a smaller combined value are left out. It may be raised between chunks.
        changed_from: of states, only those groups come out that are in the run with this index, or in one behind it.
        names: what each run is called in an error.
        room: size of the output buffer in bytes.
        keeps_first: records with the same key are not combined: that of the first run counts.

    A chunk is a view of the output buffer. It must be used before the next chunk is taken.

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
            raise ValueError("only sums have lines")
        if (states is None) != (kind != "states"):
            raise ValueError(f"states for records of {kind}")
        self.runs = [iter(run) for run in runs]
        self.names = list(names) if names is not None else [f"run {i}" for i in range(len(self.runs))]
        self.views = [None] * len(self.runs)
        cdef size_t k = len(self.runs)
        self.state = Pages(max(k, 1) * (sizeof(mr_run) + sizeof(mr_loser)))
        self.merge.runs = <mr_run *>self.state.address
        self.merge.loser = <mr_loser *>(self.merge.runs + k)
        self.merge.k = k
        cdef int how = EMITS.index(emit)
        cdef int what = KINDS.index(kind)
        self.merge.emit = <_c.mr_emit>how
        self.merge.kind = <_c.mr_value_kind>what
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
        """The smallest combined value with which a key is written."""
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
        if self.yielded:  # by an earlier iteration, which ended or was abandoned after it
            _c.mr_merge_flushed(&self.merge, self.merge.out, self.merge.room)
            self.yielded = False
        while True:
            with nogil:
                status = _c.mr_merge_run(&self.merge, RECORDS_A_CALL)
            if status == _c.MR_NEED_ROOM:
                PyErr_CheckSignals()
                continue
            if status == _c.MR_NEED_INPUT:
                self.refill(self.merge.dry)
                continue
            if status == _c.MR_CORRUPT:
                raise CorruptionError(f"{self.names[self.merge.dry]}: a record that does not parse or is out of order")
            if status == _c.MR_OVERFLOW:
                raise MrcoreError("an integer sum overflowed int64")
            if self.merge.done:
                self.yielded = True
                yield memoryview(self.out)[:self.merge.done]
            if status == _c.MR_OK:
                return
            self.yielded = False
            if self.merge.want > <size_t>len(self.out):
                # A list of postings that is being combined needs more room again and again, so the buffer doubles
                # each time.
                larger = bytearray(max(self.merge.want, 2 * _c.mr_merge_pending(&self.merge)))
                _c.mr_merge_flushed(&self.merge, larger, len(larger))
                self.out = larger
            else:
                _c.mr_merge_flushed(&self.merge, self.merge.out, self.merge.room)

    cdef void refill(self, uint32_t run) except *:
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
    cdef const uint8_t *at = &block[0] if block.shape[0] else NULL
    cdef const uint8_t *end = at + block.shape[0]
    cdef const uint8_t *key
    cdef const uint8_t *after
    cdef size_t size
    cdef int64_t value
    pairs = []
    while at < end:
        after = _c.mr_record_decode(at, end, &key, &size, &value)
        if after == NULL:
            raise CorruptionError(f"a record at byte {block.shape[0] - (end - at)} of its block does not parse")
        pairs.append(((<const char *>key)[:size], value))
        at = after
    return pairs


def first_key(const uint8_t[::1] block not None):
    """Returns the key of the first record of a block, which is of kind ``bytes`` or ``states``.

    Raises:
        CorruptionError: there is none.
    """
    cdef const uint8_t *at = &block[0] if block.shape[0] else NULL
    cdef const uint8_t *found
    cdef const uint8_t *value
    cdef size_t size, value_size
    if at == NULL or _c.mr_record_decode_bytes(at, at + block.shape[0], &found, &size, &value, &value_size) == NULL:
        raise CorruptionError("a block has no record")
    return (<const char *>found)[:size]


def key_at(const uint8_t[::1] block not None, size_t offset, size_t size_max, bint is_sum=False):
    """Returns up to ``size_max`` bytes of the key of the record that contains a byte of a block.

    Raises:
        CorruptionError: the block does not parse, or has no such byte.
    """
    cdef const uint8_t *begin = &block[0] if block.shape[0] else NULL
    cdef const uint8_t *end = begin + block.shape[0]
    cdef const uint8_t *at = begin
    cdef const uint8_t *found
    cdef size_t size
    while at != NULL and at < end:
        at = behind_record(at, end, is_sum, &found, &size)
        if at != NULL and <size_t>(at - begin) > offset:
            return (<const char *>found)[:min(size, size_max)]
    raise CorruptionError(f"a block has no record at byte {offset}")


def first_columns(bytes key not None, size_t columns):
    """Returns the first columns of a key of ``csrc/values/mr_ordered.h``; all of the key if it ends among them."""
    cdef const uint8_t *begin = key
    cdef const uint8_t *at = begin
    for _ in range(columns):
        at = mr_ordered_skip(at, begin + len(key))
        if at == NULL:
            return key
    return key[:at - begin]


def find_key(const uint8_t[::1] block not None, bytes key not None, bint is_sum=False):
    """Returns the offset of the first record of a sorted block whose key is not before ``key``; else the size.

    Raises:
        CorruptionError: the block does not parse.
    """
    cdef const uint8_t *at = &block[0] if block.shape[0] else NULL
    cdef const uint8_t *end = at + block.shape[0]
    cdef const uint8_t *found
    cdef const uint8_t *after
    cdef const uint8_t *wanted = key
    cdef size_t size, least = len(key)
    cdef int order
    while at < end:
        after = behind_record(at, end, is_sum, &found, &size)
        if after == NULL:
            raise CorruptionError(f"a record at byte {block.shape[0] - (end - at)} of its block does not parse")
        order = memcmp(found, wanted, min(size, least))
        if order > 0 or (order == 0 and size >= least):
            break
        at = after
    return block.shape[0] - (end - at)


cdef inline bint is_before(const uint8_t *key, size_t size, const uint8_t *bound, size_t bound_size) noexcept nogil:
    cdef int order = memcmp(key, bound, min(size, bound_size))
    return order < 0 or (order == 0 and size < bound_size)


def chunks_in_range(const uint8_t[::1] block not None, bytes start not None, bytes stop):
    """Returns a block of buckets (``csrc/shuffle/mr_buckets.h``) with only the records in ``[start, stop)``.

    Chunks keep their bounds, and those without a record are left out. A ``stop`` of None is no bound.

    Raises:
        CorruptionError: the block does not parse.
    """
    cdef const uint8_t *at = &block[0] if block.shape[0] else NULL
    cdef const uint8_t *end = at + block.shape[0]
    cdef const uint8_t *low = start
    cdef const uint8_t *high = <const uint8_t *>(NULL if stop is None else PyBytes_AS_STRING(stop))
    cdef size_t low_size = len(start)
    cdef size_t high_size = 0 if stop is None else len(stop)
    cdef const uint8_t *chunk
    cdef const uint8_t *bound
    cdef const uint8_t *record
    cdef const uint8_t *behind
    cdef const uint8_t *key
    cdef size_t bound_size, value_size, key_size, kept_bytes
    cdef uint64_t count, kept_count
    cdef uint8_t count_bytes[10]
    # The first half takes the result, which cannot grow. The second half collects the records of one chunk.
    room = PyBytes_FromStringAndSize(NULL, 2 * block.shape[0])
    cdef uint8_t *begin = <uint8_t *>PyBytes_AS_STRING(room)
    cdef uint8_t *kept = begin + block.shape[0]
    cdef uint8_t *out = begin
    while at < end:
        chunk = at
        at = _c.mr_record_decode_bytes(chunk, end, &bound, &bound_size, &record, &value_size)
        if at != NULL:
            record = _c.mr_varint_get(record, at, &count)
        if at == NULL or record == NULL:
            raise CorruptionError(f"a chunk at byte {block.shape[0] - (end - chunk)} of its block does not parse")
        if count == 0:  # a single record, whose key is the bound
            if not is_before(bound, bound_size, low, low_size):
                if high == NULL or is_before(bound, bound_size, high, high_size):
                    memcpy(out, chunk, at - chunk)
                    out += at - chunk
            continue
        kept_bytes = 0
        kept_count = 0
        while record < at:
            behind = behind_record(record, at, False, &key, &key_size)
            if behind == NULL or kept_count == count:
                raise CorruptionError(f"a chunk at byte {block.shape[0] - (end - chunk)} of its block does not parse")
            if not is_before(key, key_size, low, low_size):
                if high == NULL or is_before(key, key_size, high, high_size):
                    memcpy(kept + kept_bytes, record, behind - record)
                    kept_bytes += behind - record
                    kept_count += 1
            record = behind
        if kept_count:
            out = _c.mr_varint_put(out, bound_size)
            memcpy(out, bound, bound_size)
            value_size = _c.mr_varint_put(count_bytes, kept_count) - count_bytes + kept_bytes
            out = _c.mr_varint_put(_c.mr_varint_put(out + bound_size, value_size), kept_count)
            memcpy(out, kept, kept_bytes)
            out += kept_bytes
    return room[:out - begin]


def put_before(const uint8_t[::1] block not None, bytes prefix not None):
    """Returns a block in which each key begins with a prefix; its records are of kind ``bytes`` or ``states``.

    Raises:
        CorruptionError: the block does not parse.
    """
    cdef const uint8_t *begin = &block[0] if block.shape[0] else NULL
    cdef const uint8_t *end = begin + block.shape[0]
    cdef const uint8_t *at = begin
    cdef const uint8_t *key
    cdef const uint8_t *value
    cdef const uint8_t *after
    cdef const uint8_t *first = prefix
    cdef size_t size, value_size
    cdef size_t more = len(prefix)
    cdef size_t records = 0
    cdef uint8_t *out
    while at < end:
        at = _c.mr_record_decode_bytes(at, end, &key, &size, &value, &value_size)
        if at == NULL:
            raise CorruptionError("a record of a block does not parse")
        records += 1
    made = PyBytes_FromStringAndSize(NULL, block.shape[0] + records * (more + 2))
    cdef uint8_t *start = <uint8_t *>PyBytes_AS_STRING(made)
    out = start
    at = begin
    while at < end:
        after = _c.mr_record_decode_bytes(at, end, &key, &size, &value, &value_size)
        out = _c.mr_varint_put(out, size + more)
        memcpy(out, first, more)
        memcpy(out + more, key, <size_t>(after - key))
        out += more + <size_t>(after - key)
        at = after
    return made[:out - start]


cdef inline const uint8_t *behind_record(const uint8_t *at, const uint8_t *end, bint is_sum, const uint8_t **key,
                                         size_t *size) noexcept nogil:
    """Returns the byte behind a record, and its key; NULL: it does not parse."""
    cdef const uint8_t *value
    cdef size_t value_size
    cdef int64_t number
    if is_sum:
        return _c.mr_record_decode(at, end, key, size, &number)
    return _c.mr_record_decode_bytes(at, end, key, size, &value, &value_size)


cdef int part_of(const uint8_t *key, size_t size, uint32_t parts, int columns) noexcept nogil:
    """Returns the part to which a key belongs; -1: it has fewer columns."""
    cdef const uint8_t *behind = key + size if columns < 0 else key
    while columns > 0:
        behind = mr_ordered_skip(behind, key + size)
        if behind == NULL:
            return -1
        columns -= 1
    return <int>(_c.mr_hash_xxh3(key, behind - key, 0) % parts)


def divide(const uint8_t[::1] block not None, uint32_t parts, int columns=-1, *, str kind="states"):
    """Divides the records of a block by the hash of their keys. In each part they stay in their order.

    Args:
        parts: how many parts there are; at most ``PARTS_MAX``.
        columns: how many columns of a key decide; -1: all of its bytes.
        kind: of the records, one of :data:`KINDS`.

    Returns:
        The records of all parts, one part after the other, and how many bytes each part has.

    Raises:
        CorruptionError: the block does not parse.
    """
    if not 1 <= parts <= PARTS_MAX:
        raise ValueError(f"{parts} parts: from 1 to {PARTS_MAX} are possible")
    cdef size_t[PARTS_MAX] place
    cdef size_t size = block.shape[0]
    cdef size_t key_size
    cdef size_t number = 0
    cdef size_t before = 0
    cdef const uint8_t *at = &block[0] if size else NULL
    cdef const uint8_t *end = at + size
    cdef const uint8_t *after
    cdef const uint8_t *key
    cdef bint is_sum = kind == "sum"
    cdef int part = 0
    chosen = PyBytes_FromStringAndSize(NULL, size // 2 + 1)  # a record has two bytes at least
    made = PyBytes_FromStringAndSize(NULL, size)
    cdef uint8_t *part_at = <uint8_t *>PyBytes_AS_STRING(chosen)
    cdef uint8_t *out = <uint8_t *>PyBytes_AS_STRING(made)
    memset(place, 0, sizeof(place))
    with nogil:
        while at < end:
            after = behind_record(at, end, is_sum, &key, &key_size)
            part = -1 if after == NULL else part_of(key, key_size, parts, columns)
            if part < 0:
                break
            part_at[number] = <uint8_t>part
            place[part_at[number]] += after - at
            number += 1
            at = after
    if part < 0:
        raise CorruptionError("a record of a block does not parse")
    sizes = [place[one] for one in range(parts)]
    for one, bytes_now in enumerate(sizes):
        place[one] = before
        before += bytes_now
    at = end - size
    number = 0
    with nogil:
        while at < end:
            after = behind_record(at, end, is_sum, &key, &key_size)
            memcpy(out + place[part_at[number]], at, after - at)
            place[part_at[number]] += after - at
            number += 1
            at = after
    return made, sizes


cdef bytes varint(object number):
    head = bytearray()
    while number >= 0x80:
        head.append(number & 0x7F | 0x80)
        number >>= 7
    head.append(number)
    return bytes(head)


def encode_record(bytes key not None, int64_t value):
    """Returns one record with a sum, in the format of ``csrc/shuffle/mr_record.h``."""
    cdef object number = value  # a Python int, because the sum below may leave int64
    return b"".join([varint(len(key)), key, varint(number * 2 if value >= 0 else -2 * number - 1)])


def encode_bytes_record(bytes key not None, bytes value not None):
    """Returns one record whose value is bytes."""
    return b"".join([varint(len(key)), key, varint(len(value)), value])
