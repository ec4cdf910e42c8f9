# cython: boundscheck=False, wraparound=False, cdivision=True
"""Sorts, merges and divides the records of keyed operators.

They are bytes records (``csrc/shuffle/mr_record.h``) whose key begins with a big-endian word of eight bytes: a time
with its sign bit inverted (:mod:`mrcore.kernels.streaming.event_records`), or the hash of a key
(:mod:`mrcore.kernels.streaming.hashed_runs`). That word decides nearly every comparison.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.string cimport memcpy, memset

from mrcore.errors import CorruptionError
from mrcore.kernels.base._c cimport uint32_t
from mrcore.kernels.base.memory cimport room_for
from mrcore.kernels.shuffle._c cimport mr_varint_put

cdef enum:
    BUCKETS = 256  # of one pass of the sort
    FEW = 24  # entries that are sorted by insertion
    PARTS_MAX = 256


cdef int refuse_record() except -1:
    raise CorruptionError("a record of keyed state does not parse")


# ---- sorting

cdef inline bint is_before(const Entry *a, const Entry *b) noexcept nogil:
    cdef Record first, second
    if a.word != b.word:
        return a.word < b.word
    own_record(a.record, &first)
    own_record(b.record, &second)
    return compare(first.key, first.key_size, second.key, second.key_size) < 0


cdef bint load_words(Entry *entries, size_t count, size_t depth) noexcept nogil:
    """Gives each entry eight bytes of its key from an offset on. Returns False if all keys end before that."""
    cdef Record record
    cdef uint8_t[WORD] padded
    cdef bint has_bytes = False
    cdef size_t index
    for index in range(count):
        own_record(entries[index].record, &record)
        memset(padded, 0, WORD)
        if record.key_size > depth:
            memcpy(padded, record.key + depth, min(<size_t>WORD, record.key_size - depth))
            has_bytes = True
        entries[index].word = get_word(padded)
    return has_bytes


cdef void insertion_sort(Entry *entries, size_t count) noexcept nogil:
    cdef size_t index, place
    cdef Entry moved
    for index in range(1, count):
        moved = entries[index]
        place = index
        while place and is_before(&moved, &entries[place - 1]):
            entries[place] = entries[place - 1]
            place -= 1
        entries[place] = moved


cdef void distribute(Entry *entries, size_t count, uint64_t least, uint64_t most, size_t *ends) noexcept nogil:
    """Moves entries into buckets of equal ranges of words, in place, and notes where each bucket ends."""
    cdef size_t[BUCKETS] next
    cdef size_t index, bucket, target, total = 0
    cdef unsigned shift = 0
    cdef Entry moved, displaced
    while (most - least) >> shift >= BUCKETS:
        shift += 1
    memset(ends, 0, BUCKETS * sizeof(size_t))
    for index in range(count):
        ends[(entries[index].word - least) >> shift] += 1
    for bucket in range(BUCKETS):
        next[bucket] = total
        total += ends[bucket]
        ends[bucket] = total
    for bucket in range(BUCKETS):
        while next[bucket] < ends[bucket]:
            moved = entries[next[bucket]]
            target = (moved.word - least) >> shift
            while target != bucket:
                displaced = entries[next[target]]
                entries[next[target]] = moved
                next[target] += 1
                moved = displaced
                target = (moved.word - least) >> shift
            entries[next[bucket]] = moved
            next[bucket] += 1


cdef void sort_entries(Entry *entries, size_t count, size_t depth) noexcept nogil:
    """An American flag sort (McIlroy, Bostic and McIlroy, "Engineering radix sort", 1993) of keys from an offset on.

    It goes on with the largest bucket and calls itself for the others, so the stack grows with the logarithm of the
    count, however long the keys are.
    """
    cdef size_t[BUCKETS] ends
    cdef size_t index, start, size, largest_start, largest_size
    cdef uint64_t least, most
    while count > FEW:
        least = entries[0].word
        most = entries[0].word
        for index in range(count):
            least = min(least, entries[index].word)
            most = max(most, entries[index].word)
        if least == most:
            depth += WORD
            if not load_words(entries, count, depth):
                break  # the keys are equal but for zeros at their ends
            continue
        distribute(entries, count, least, most, ends)
        start = 0
        largest_start = 0
        largest_size = 0
        for index in range(BUCKETS):
            size = ends[index] - start
            if size > largest_size:
                start, size, largest_start, largest_size = largest_start, largest_size, start, size
            if size > 1:
                sort_entries(entries + start, size, depth)
            start = ends[index]
        entries += largest_start
        count = largest_size
    insertion_sort(entries, count)


cdef class Entries:
    """Sorts records that lie in somebody's memory, which must not change until :meth:`blocks` has ended.

    Args:
        count: how many will be added at most.
        owner: keeps the records alive.
    """

    def __init__(self, size_t count, owner):
        self.memory = Pages(max(count, 1) * sizeof(Entry))
        self.entries = <Entry *>self.memory.address
        self.owner = owner

    cdef int add(self, const uint8_t *record) except -1:
        cdef Record parsed
        if (self.count + 1) * sizeof(Entry) > self.memory.size:
            raise IndexError("more records than announced")
        own_record(record, &parsed)
        self.entries[self.count] = Entry(get_word(parsed.key), record)
        self.count += 1
        return 0

    def blocks(self, size_t block_size):
        """Yields the records in the order of their keys, in blocks of about this size."""
        cdef size_t index = 1
        cdef size_t stop, size
        cdef Record record
        cdef uint8_t *out
        while index < self.count and not is_before(&self.entries[index], &self.entries[index - 1]):
            index += 1
        if index < self.count:  # most streams are in order
            sort_entries(self.entries, self.count, 0)
        index = 0
        while index < self.count:
            stop = index
            size = 0
            while stop < self.count and size < block_size:
                size += own_record(self.entries[stop].record, &record) - self.entries[stop].record
                stop += 1
            block = PyBytes_FromStringAndSize(NULL, size)
            out = <uint8_t *>PyBytes_AS_STRING(block)
            while index < stop:
                size = own_record(self.entries[index].record, &record) - self.entries[index].record
                memcpy(out, self.entries[index].record, size)
                out += size
                index += 1
            yield block


cdef class RecordBuffer:
    """Collects records in any order."""

    def __init__(self):
        self.records = Scratch()

    @property
    def size(self):
        """Bytes of the records."""
        return self.records.used

    @property
    def least_time(self):
        """The least time with which a key begins. There must be a record."""
        return <int64_t>(self.least ^ (<uint64_t>1 << 63))

    cdef uint8_t *begin(self, const uint8_t *key, size_t key_size, size_t value_size) except NULL:
        """Adds a record, and returns where the caller must write its value."""
        cdef uint8_t *out = room_for(self.records, key_size + value_size + 2 * VARINT_MAX)
        out = mr_varint_put(out, key_size)
        memcpy(out, key, key_size)
        out = mr_varint_put(out + key_size, value_size)
        self.records.used = out + value_size - self.records.bytes
        self.least = min(self.least, get_word(key)) if self.count else get_word(key)
        self.count += 1
        return out

    def add(self, bytes key not None, bytes value not None):
        """Adds a record."""
        if len(key) < WORD:
            raise ValueError(f"a key of {len(key)} bytes")
        memcpy(self.begin(key, len(key), len(value)), <const char *>value, len(value))

    def take_sorted(self, size_t block_size):
        """Returns all records in the order of their keys, in blocks of about this size, and forgets them."""
        cdef Entries entries = Entries(self.count, self)
        cdef const uint8_t *at = self.records.bytes
        cdef Record record
        for _ in range(self.count):
            entries.add(at)
            at = own_record(at, &record)
        blocks = list(entries.blocks(block_size))
        self.records.used = 0
        self.count = 0
        return blocks


# ---- sorted blocks

ctypedef struct Cursor:
    uint64_t word
    Record record
    const uint8_t *start  # of the record
    const uint8_t *next
    const uint8_t *end
    size_t number  # of its block


cdef inline int advance(Cursor *cursor) except -1:
    cursor.start = cursor.next
    cursor.next = read_record(cursor.start, cursor.end, &cursor.record)
    cursor.word = get_word(cursor.record.key)
    return 0


cdef inline bint comes_first(const Cursor *a, const Cursor *b) noexcept nogil:
    cdef int order
    if a.word != b.word:
        return a.word < b.word
    order = compare(a.record.key, a.record.key_size, b.record.key, b.record.key_size)
    return order < 0 if order else a.number < b.number


cdef inline void sift_down(Cursor **heap, size_t count, size_t place) noexcept nogil:
    cdef size_t child = 2 * place + 1
    while child < count:
        child += child + 1 < count and comes_first(heap[child + 1], heap[child])
        if not comes_first(heap[child], heap[place]):
            return
        heap[place], heap[child] = heap[child], heap[place]
        place = child
        child = 2 * place + 1


def merge_blocks(list blocks not None):
    """Returns the records of sorted blocks as one. Equal keys stay in the order of the blocks."""
    cdef bytearray cursors = bytearray((len(blocks) + 1) * sizeof(Cursor))
    cdef bytearray places = bytearray((len(blocks) + 1) * sizeof(Cursor *))
    cdef Cursor **heap = <Cursor **><char *>places
    cdef Cursor *cursor
    cdef size_t place
    cdef size_t count = 0
    cdef size_t size = 0
    cdef bytes block
    for block in blocks:
        if not len(block):
            continue
        cursor = <Cursor *><char *>cursors + count
        cursor.next = block
        cursor.end = cursor.next + len(block)
        cursor.number = count
        advance(cursor)
        heap[count] = cursor
        count += 1
        size += len(block)
    merged = PyBytes_FromStringAndSize(NULL, size)
    cdef uint8_t *out = <uint8_t *>PyBytes_AS_STRING(merged)
    for place in reversed(range(count // 2)):
        sift_down(heap, count, place)
    while count > 1:
        cursor = heap[0]
        memcpy(out, cursor.start, cursor.next - cursor.start)
        out += cursor.next - cursor.start
        if cursor.next == cursor.end:
            count -= 1
            heap[0] = heap[count]
        else:
            advance(cursor)
        sift_down(heap, count, 0)
    if count:
        memcpy(out, heap[0].start, heap[0].end - heap[0].start)
    return merged


def key_range(bytes block not None):
    """Returns the first and the last key of a block, which has a record at least."""
    cdef const uint8_t *at = block
    cdef const uint8_t *end = at + len(block)
    cdef Record record
    at = read_record(at, end, &record)
    first = (<const char *>record.key)[:record.key_size]
    while at < end:
        at = read_record(at, end, &record)
    return first, (<const char *>record.key)[:record.key_size]


def cut_blocks(bytes records not None, size_t block_size):
    """Returns the records in blocks of about a size, and how many records there are."""
    cdef const uint8_t *start = records
    cdef const uint8_t *at = start
    cdef const uint8_t *end = start + len(records)
    cdef Record record
    cdef size_t count = 0
    blocks = []
    while at < end:
        at = read_record(at, end, &record)
        count += 1
        if <size_t>(at - start) >= block_size or at == end:
            blocks.append((<const char *>start)[:at - start])
            start = at
    return blocks, count


cdef int part_of(const Record *record, uint32_t parts, bint is_in_value) except -1:
    if is_in_value and record.value_size < WORD:
        raise CorruptionError("a record of keyed state has no hash")
    # The low half, because hash tables and the indexes of runs use the high bits.
    return <int>((get_word(record.value if is_in_value else record.key) & 0xFFFFFFFFu) * parts >> 32)


def divide_by_hash(const uint8_t[::1] block not None, uint32_t parts, *, bint is_in_value):
    """Divides records as :func:`mrcore.kernels.shuffle.merge.divide` does, by the hash that each of them has.

    Args:
        is_in_value: the hash is the first word of the value, and not that of the key.
    """
    if not 1 <= parts <= PARTS_MAX:
        raise ValueError(f"{parts} parts: from 1 to {PARTS_MAX} are possible")
    cdef size_t[PARTS_MAX] places
    cdef const uint8_t *start = &block[0] if block.shape[0] else NULL
    cdef const uint8_t *end = start + block.shape[0]
    cdef const uint8_t *at = start
    cdef const uint8_t *after
    cdef Record record
    cdef size_t part, total = 0
    memset(places, 0, sizeof(places))
    while at < end:
        after = read_record(at, end, &record)
        places[part_of(&record, parts, is_in_value)] += after - at
        at = after
    sizes = [places[part] for part in range(parts)]
    for part in range(parts):
        places[part], total = total, total + places[part]
    divided = PyBytes_FromStringAndSize(NULL, total)
    at = start
    while at < end:
        after = read_record(at, end, &record)
        part = part_of(&record, parts, is_in_value)
        memcpy(PyBytes_AS_STRING(divided) + places[part], at, after - at)
        places[part] += after - at
        at = after
    return divided, sizes
