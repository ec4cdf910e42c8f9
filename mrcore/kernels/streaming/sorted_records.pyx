# cython: boundscheck=False, wraparound=False, cdivision=True
"""Sorts, merges and partitions the records of keyed operators.

They are bytes records (``csrc/shuffle/mr_record.h``) whose key begins with a big-endian word of eight bytes: a time
with its sign bit inverted (:mod:`mrcore.kernels.streaming.event_records`), or the hash of a key
(:mod:`mrcore.kernels.streaming.hashed_runs`). That word decides nearly every comparison.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.string cimport memcpy, memset

from mrcore.errors import CorruptionError
from mrcore.kernels.base._c cimport uint32_t
from mrcore.kernels.base.memory cimport reserve_scratch
from mrcore.kernels.shuffle._c cimport mr_varint_put

cdef enum:
    BUCKETS = 256  # buckets per pass of the radix sort
    INSERTION_SORT_MAX = 24  # up to this many entries are sorted by insertion
    PARTS_MAX = 256  # the maximum parts into which a block is divided; sizes an array on the stack


cdef int raise_corrupt_record() except -1:
    raise CorruptionError("a record of keyed state does not parse")


# ---- sorting

cdef inline bint is_before(const Entry *a, const Entry *b) noexcept nogil:
    """Returns whether the key of ``a`` is less than that of ``b``, comparing their cached eight key bytes first."""
    cdef Record first, second
    if a.word != b.word:
        return a.word < b.word
    read_trusted_record(a.record, &first)
    read_trusted_record(b.record, &second)
    return compare(first.key, first.key_size, second.key, second.key_size) < 0


cdef bint load_words(Entry *entries, size_t count, size_t depth) noexcept nogil:
    """Sets each entry's word to the eight key bytes at offset ``depth``, padded with zeros.

    Returns False if no key is longer than ``depth``.
    """
    cdef Record record
    cdef uint8_t[WORD] padded
    cdef bint has_bytes = False
    cdef size_t index
    for index in range(count):
        read_trusted_record(entries[index].record, &record)
        memset(padded, 0, WORD)
        if record.key_size > depth:
            memcpy(padded, record.key + depth, min(<size_t>WORD, record.key_size - depth))
            has_bytes = True
        entries[index].word = get_word(padded)
    return has_bytes


cdef void insertion_sort(Entry *entries, size_t count) noexcept nogil:
    cdef size_t index, position
    cdef Entry entry
    for index in range(1, count):
        entry = entries[index]
        position = index
        while position and is_before(&entry, &entries[position - 1]):
            entries[position] = entries[position - 1]
            position -= 1
        entries[position] = entry


cdef void distribute(Entry *entries, size_t count, uint64_t min_word, uint64_t max_word, size_t *ends) noexcept nogil:
    """Permutes entries in place into buckets that cover equal ranges of words, and stores their ends in ``ends``."""
    cdef size_t[BUCKETS] next_free
    cdef size_t index, bucket, target, total = 0
    cdef unsigned shift = 0
    cdef Entry entry, displaced
    # Scale the range of the words to the buckets, count each bucket's entries, and compute its offsets.
    while (max_word - min_word) >> shift >= BUCKETS:
        shift += 1
    memset(ends, 0, BUCKETS * sizeof(size_t))
    for index in range(count):
        ends[(entries[index].word - min_word) >> shift] += 1
    for bucket in range(BUCKETS):
        next_free[bucket] = total
        total += ends[bucket]
        ends[bucket] = total
    # Follow cycles: move an entry to its bucket and continue with the displaced entry, until one belongs here.
    for bucket in range(BUCKETS):
        while next_free[bucket] < ends[bucket]:
            entry = entries[next_free[bucket]]
            target = (entry.word - min_word) >> shift
            while target != bucket:
                displaced = entries[next_free[target]]
                entries[next_free[target]] = entry
                next_free[target] += 1
                entry = displaced
                target = (entry.word - min_word) >> shift
            entries[next_free[bucket]] = entry
            next_free[bucket] += 1


cdef void sort_entries(Entry *entries, size_t count, size_t depth) noexcept nogil:
    """Sorts entries by their key bytes from offset ``depth`` on, with an in-place radix sort.

    This is an American flag sort (McIlroy, Bostic and McIlroy, "Engineering radix sort", 1993). It loops on the largest
    bucket and recurses into the others, so the stack depth is logarithmic in ``count``, however long the keys are.
    """
    cdef size_t[BUCKETS] ends
    cdef size_t index, start, size, largest_start, largest_size
    cdef uint64_t min_word, max_word
    while count > INSERTION_SORT_MAX:
        min_word = entries[0].word
        max_word = entries[0].word
        for index in range(count):
            min_word = min(min_word, entries[index].word)
            max_word = max(max_word, entries[index].word)
        if min_word == max_word:
            # All words are equal, so continue with the next eight bytes.
            depth += WORD
            if not load_words(entries, count, depth):
                break  # the keys differ at most in trailing zero bytes
            continue
        distribute(entries, count, min_word, max_word, ends)
        start = 0
        largest_start = 0
        largest_size = 0
        for index in range(BUCKETS):
            size = ends[index] - start
            if size > largest_size:
                # Defer this bucket, and sort the previous largest bucket instead.
                start, size, largest_start, largest_size = largest_start, largest_size, start, size
            if size > 1:
                sort_entries(entries + start, size, depth)
            start = ends[index]
        entries += largest_start
        count = largest_size
    insertion_sort(entries, count)


cdef class Entries:
    """Sorts pointers to records that another object owns. They must not change until :meth:`blocks` has ended.

    Args:
        count: the maximum number of records that will be added.
        owner: the object that keeps the records alive.
    """

    def __init__(self, size_t count, owner):
        self.memory = Pages(max(count, 1) * sizeof(Entry))
        self.entries = <Entry *>self.memory.address
        self.owner = owner

    cdef int add(self, const uint8_t *record) except -1:
        cdef Record parsed
        if (self.count + 1) * sizeof(Entry) > self.memory.size:
            raise IndexError("cannot add more records than the count that Entries was created with")
        read_trusted_record(record, &parsed)
        self.entries[self.count] = Entry(get_word(parsed.key), record)
        self.count += 1
        return 0

    def blocks(self, size_t block_size):
        """Yields the records in key order, in blocks of about ``block_size`` bytes."""
        cdef size_t index = 1
        cdef size_t stop, size
        cdef Record record
        cdef uint8_t *out
        while index < self.count and not is_before(&self.entries[index], &self.entries[index - 1]):
            index += 1
        if index < self.count:  # sort only if necessary: most streams are already in order
            sort_entries(self.entries, self.count, 0)
        index = 0
        while index < self.count:
            stop = index
            size = 0
            while stop < self.count and size < block_size:
                size += read_trusted_record(self.entries[stop].record, &record) - self.entries[stop].record
                stop += 1
            block = PyBytes_FromStringAndSize(NULL, size)
            out = <uint8_t *>PyBytes_AS_STRING(block)
            while index < stop:
                size = read_trusted_record(self.entries[index].record, &record) - self.entries[index].record
                memcpy(out, self.entries[index].record, size)
                out += size
                index += 1
            yield block


cdef class RecordBuffer:
    """Buffers records in any order, and returns them sorted by key."""

    def __init__(self):
        self.records = Scratch()

    @property
    def size(self):
        """The total size of the records in bytes."""
        return self.records.used

    @property
    def least_time(self):
        """The earliest time among the record keys. The buffer must not be empty."""
        return <int64_t>(self.least ^ (<uint64_t>1 << 63))

    cdef uint8_t *begin(self, const uint8_t *key, size_t key_size, size_t value_size) except NULL:
        """Adds a record, and returns where the caller must write its value."""
        cdef uint8_t *out = reserve_scratch(self.records, key_size + value_size + 2 * VARINT_MAX)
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
            raise ValueError(
                f"a record key must start with an 8-byte time or hash, got a key of {len(key)} bytes"
            )
        memcpy(self.begin(key, len(key), len(value)), <const char *>value, len(value))

    def take_sorted(self, size_t block_size):
        """Empties the buffer, and returns its records in key order, in blocks of about ``block_size`` bytes."""
        cdef Entries entries = Entries(self.count, self)
        cdef const uint8_t *cursor = self.records.bytes
        cdef Record record
        for _ in range(self.count):
            entries.add(cursor)
            cursor = read_trusted_record(cursor, &record)
        blocks = list(entries.blocks(block_size))
        self.records.used = 0
        self.count = 0
        return blocks


# ---- sorted blocks

ctypedef struct Cursor:
    uint64_t word
    Record record
    const uint8_t *start  # the start of the current record
    const uint8_t *next
    const uint8_t *end
    size_t number  # the block's index, which breaks ties


cdef inline int advance(Cursor *cursor) except -1:
    """Moves a cursor to the next record of its block, which must exist."""
    cursor.start = cursor.next
    cursor.next = read_record(cursor.start, cursor.end, &cursor.record)
    cursor.word = get_word(cursor.record.key)
    return 0


cdef inline bint comes_first(const Cursor *a, const Cursor *b) noexcept nogil:
    """Returns whether the record of ``a`` sorts before that of ``b``. The earlier block wins ties."""
    cdef int order
    if a.word != b.word:
        return a.word < b.word
    order = compare(a.record.key, a.record.key_size, b.record.key, b.record.key_size)
    return order < 0 if order else a.number < b.number


cdef inline void sift_down(Cursor **heap, size_t count, size_t parent) noexcept nogil:
    cdef size_t child = 2 * parent + 1
    while child < count:
        child += child + 1 < count and comes_first(heap[child + 1], heap[child])
        if not comes_first(heap[child], heap[parent]):
            return
        heap[parent], heap[child] = heap[child], heap[parent]
        parent = child
        child = 2 * parent + 1


def merge_blocks(list blocks not None):
    """Merges sorted blocks into one block, using a binary heap. Equal keys stay in the order of the blocks."""
    cdef bytearray cursors = bytearray((len(blocks) + 1) * sizeof(Cursor))
    cdef bytearray heap_memory = bytearray((len(blocks) + 1) * sizeof(Cursor *))
    cdef Cursor **heap = <Cursor **><char *>heap_memory
    cdef Cursor *cursor
    cdef size_t parent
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
    for parent in reversed(range(count // 2)):
        sift_down(heap, count, parent)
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
    # The rest of the last block needs no comparisons.
    if count:
        memcpy(out, heap[0].start, heap[0].end - heap[0].start)
    return merged


def key_range(bytes block not None):
    """Returns the first and the last key of a non-empty block."""
    cdef const uint8_t *cursor = block
    cdef const uint8_t *end = cursor + len(block)
    cdef Record record
    cursor = read_record(cursor, end, &record)
    first = (<const char *>record.key)[:record.key_size]
    while cursor < end:
        cursor = read_record(cursor, end, &record)
    return first, (<const char *>record.key)[:record.key_size]


def cut_blocks(bytes records not None, size_t block_size):
    """Splits records into blocks of about ``block_size`` bytes. Returns the blocks and the number of records."""
    cdef const uint8_t *start = records
    cdef const uint8_t *cursor = start
    cdef const uint8_t *end = start + len(records)
    cdef Record record
    cdef size_t count = 0
    blocks = []
    while cursor < end:
        cursor = read_record(cursor, end, &record)
        count += 1
        if <size_t>(cursor - start) >= block_size or cursor == end:
            blocks.append((<const char *>start)[:cursor - start])
            start = cursor
    return blocks, count


cdef int part_of(const Record *record, uint32_t parts, bint is_in_value) except -1:
    """Returns a record's partition, from the hash at the start of its value or of its key."""
    if is_in_value and record.value_size < WORD:
        raise CorruptionError("a record of keyed state has no hash")
    # Use the low 32 bits, because hash tables and run indexes use the high bits.
    return <int>((get_word(record.value if is_in_value else record.key) & 0xFFFFFFFFu) * parts >> 32)


def divide_by_hash(const uint8_t[::1] block not None, uint32_t parts, *, bint is_in_value):
    """Partitions records by their stored hashes, like :func:`mrcore.kernels.shuffle.merge.divide`.

    Args:
        is_in_value: whether the hash is the first word of the value, instead of the first word of the key.

    Returns:
        The concatenated records of all parts, and the size of each part in bytes.
    """
    if not 1 <= parts <= PARTS_MAX:
        raise ValueError(f"cannot divide a block into {parts} parts: the number must be from 1 to {PARTS_MAX}")
    cdef size_t[PARTS_MAX] offsets
    cdef const uint8_t *start = &block[0] if block.shape[0] else NULL
    cdef const uint8_t *end = start + block.shape[0]
    cdef const uint8_t *cursor = start
    cdef const uint8_t *record_end
    cdef Record record
    cdef size_t part, total = 0
    # A counting sort: sum the size of each part, turn the sizes into offsets, then copy the records.
    memset(offsets, 0, sizeof(offsets))
    while cursor < end:
        record_end = read_record(cursor, end, &record)
        offsets[part_of(&record, parts, is_in_value)] += record_end - cursor
        cursor = record_end
    sizes = [offsets[part] for part in range(parts)]
    for part in range(parts):
        offsets[part], total = total, total + offsets[part]
    result = PyBytes_FromStringAndSize(NULL, total)
    cursor = start
    while cursor < end:
        record_end = read_record(cursor, end, &record)
        part = part_of(&record, parts, is_in_value)
        memcpy(PyBytes_AS_STRING(result) + offsets[part], cursor, record_end - cursor)
        offsets[part] += record_end - cursor
        cursor = record_end
    return result, sizes
