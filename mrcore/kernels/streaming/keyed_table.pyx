# cython: boundscheck=False, wraparound=False, cdivision=True
"""One value for each key of a keyed operator: a hash table in front of runs on disk, as in a log-structured merge-tree.

A record has the hash and the key as its key (:mod:`mrcore.kernels.streaming.hashed_runs`), and this value::

    value := (nothing)                       the key was deleted
           | touched:word 00                 a tombstone: an as-of join remembers when the key was deleted
           | touched:word timers ...         the time from which its ttl counts, and the number of its timers as LEB128

The table holds the records as the runs do, so that it writes them without a copy.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.stdint cimport INT64_MIN
from libc.string cimport memcmp, memcpy

from mrcore.errors import BudgetError, CorruptionError
from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport int64_t
from mrcore.kernels.base.memory cimport room_for
from mrcore.kernels.shuffle._c cimport mr_varint_put
from mrcore.kernels.streaming.hashed_runs cimport HashedRun
from mrcore.kernels.streaming.sorted_records cimport (
    VARINT_MAX, WORD, Entries, Entry, Record, compare, get_time, get_word, own_record, put_word, read_record,
)

cdef enum:
    ALIGNMENT = 8  # of entries, whose offsets count in these units
    SLOTS_MIN = 1024
    TOMBSTONE_BYTES = WORD + 1
    BYTES_A_KEY = sizeof(Entry) + sizeof(uint32_t)  # beside its entry and its slots: to note and to sort a change

MEMORY_MAX = 16 * 1024**3  # that offsets of 31 bits reach


ctypedef struct Head:  # of an entry, which a record follows
    uint32_t room  # bytes for the record
    uint32_t change  # 1 + its index among the changes; 0: a run has this value


cdef inline Head *head_of(KeyedTable table, uint64_t slot) noexcept:
    return <Head *>(<uint8_t *>table.arena.address + (slot & 0xFFFFFFFFu) * ALIGNMENT)


cdef class KeyedTable:
    """The table.

    Args:
        memory: bytes that it may hold. A key and its value may have a quarter of them.
        spill: is called when the table is full. It must take the changes, and call :meth:`clear`.

    Attributes:
        runs: with the values that are not in the table, the newest first.
    """

    def __init__(self, size_t memory, spill):
        self.memory = min(memory, MEMORY_MAX)
        self.spill = spill
        self.runs = []
        self.wanted = Scratch()
        self.clear()

    def clear(self):
        """Forgets all keys, and gives their memory back."""
        self.arena = None
        self.slot_memory = None
        self.arena = Pages(self.memory)
        self.slot_memory = Pages(SLOTS_MIN * sizeof(uint64_t))
        self.slots = <uint64_t *>self.slot_memory.address
        self.slot_count = SLOTS_MIN
        self.changes = Scratch()
        self.used = ALIGNMENT  # so that no slot of an entry is 0
        self.count = 0

    @property
    def size(self):
        """Bytes of the entries."""
        return self.used - ALIGNMENT

    @property
    def changed(self):
        """How many keys have changed since :meth:`take_changes`."""
        return self.changes.used // sizeof(uint32_t)

    def take_changes(self):
        """Returns the records that have changed, and their bytes. They must be read before the table is used again."""
        cdef const uint32_t *places = <const uint32_t *>self.changes.bytes
        cdef size_t index
        cdef size_t size = 0
        cdef size_t count = self.changed
        cdef Entries entries = Entries(count, self.arena)
        cdef Record record
        cdef Head *head
        cdef const uint8_t *end
        for index in range(count):
            head = head_of(self, places[index])
            head.change = 0
            end = own_record(<const uint8_t *>(head + 1), &record)
            if record.value_size or may_have(self.runs, get_word(record.key)):
                entries.add(<const uint8_t *>(head + 1))
                size += end - <const uint8_t *>(head + 1)
        self.changes.used = 0
        return entries, size

    def get(self, bytes key not None):
        """Returns the value of a key, which is empty if it has none."""
        cdef mr_string value
        self.find(_c.mr_hash_xxh3(key, len(key), 0), key, len(key), &value)
        return (<const char *>value.at)[:value.size] if value.size else b""

    def put(self, bytes key not None, bytes value not None):
        """Sets the value of a key. An empty one deletes it."""
        self.store(_c.mr_hash_xxh3(key, len(key), 0), key, len(key), value, len(value))

    cdef uint64_t *slot_of(self, uint64_t hash, const uint8_t *key, size_t size) noexcept:
        """Returns the slot of a key, or the empty one that it would get. A slot has half of the hash, and an offset."""
        cdef size_t place = (hash >> 32) * self.slot_count >> 32
        cdef Record record
        while self.slots[place]:
            if self.slots[place] >> 32 == hash >> 32:
                own_record(<const uint8_t *>(head_of(self, self.slots[place]) + 1), &record)
                if record.key_size == WORD + size and not memcmp(record.key + WORD, key, size):
                    break
            place = (place + 1) & (self.slot_count - 1)
        return &self.slots[place]

    cdef size_t free_memory(self) noexcept:
        return self.memory - min(self.memory, self.used + self.slot_count * sizeof(uint64_t) + self.count * BYTES_A_KEY)

    cdef void prefetch(self, uint64_t hash) noexcept:
        _c.mr_bytes_prefetch(&self.slots[(hash >> 32) * self.slot_count >> 32])

    cdef int find(self, uint64_t hash, const uint8_t *key, size_t size, mr_string *value) except -1:
        """Finds the value of a key, which is valid until the next call of a method."""
        cdef uint64_t slot = self.slot_of(hash, key, size)[0]
        cdef Record record
        cdef HashedRun run
        cdef uint8_t *wanted
        value[0] = mr_string(NULL, 0)
        if slot:
            own_record(<const uint8_t *>(head_of(self, slot) + 1), &record)
            value[0] = mr_string(record.value, record.value_size)
            return 0
        for run in self.runs:
            if not run.may_have(hash):
                continue
            wanted = room_for(self.wanted, WORD + size)
            memcpy(put_word(wanted, hash), key, size)
            if run.seek(wanted, WORD + size, &record) and not compare(record.key, record.key_size, wanted, WORD + size):
                if 0 < record.value_size <= WORD:
                    raise CorruptionError("the state of a key does not parse")
                value[0] = mr_string(record.value, record.value_size)
                self.write(hash, key, size, record.value, record.value_size, False)  # for the next time, if it fits
                break
        return 0

    cdef int store(self, uint64_t hash, const uint8_t *key, size_t size, const uint8_t *value,
                   size_t value_size) except -1:
        if self.write(hash, key, size, value, value_size, True):
            return 0
        self.spill()
        if not self.write(hash, key, size, value, value_size, True):
            raise BudgetError(f"the state of one key has {size + value_size:,} bytes: raise the memory")
        return 0

    cdef bint write(self, uint64_t hash, const uint8_t *key, size_t size, const uint8_t *value, size_t value_size,
                    bint is_change) except -1:
        """Returns False if there is no room."""
        cdef uint64_t *slot = self.slot_of(hash, key, size)
        cdef Head *head = head_of(self, slot[0]) if slot[0] else NULL
        cdef uint8_t[2 * VARINT_MAX] lengths
        cdef size_t room = mr_varint_put(mr_varint_put(lengths, WORD + size), value_size) - &lengths[0]
        cdef size_t slot_count = self.slot_count
        cdef uint32_t place, change = 0
        cdef uint8_t *out
        room += WORD + size + value_size
        if head == NULL and not value_size and not (is_change and may_have(self.runs, hash)):
            return True
        if head == NULL or room > head.room:
            if head != NULL:
                room += room // 4  # a value that has grown will do so again
                change = head.change
            elif 4 * (self.count + 1) > 3 * slot_count:
                slot_count *= 3  # the old slots, and twice as many new ones
            room = (room + ALIGNMENT - 1) // ALIGNMENT * ALIGNMENT
            if (self.used + sizeof(Head) + room + slot_count * sizeof(uint64_t) + (self.count + 1) * BYTES_A_KEY
                    > self.memory or room > 0xFFFFFFFFu):
                return False
            if slot_count != self.slot_count:
                self.grow()
                slot = self.slot_of(hash, key, size)
            self.count += head == NULL
            place = <uint32_t>(self.used // ALIGNMENT)
            slot[0] = hash >> 32 << 32 | place
            self.used += sizeof(Head) + room
            head = head_of(self, slot[0])
            head[0] = Head(<uint32_t>room, change)
            if change:
                (<uint32_t *>self.changes.bytes)[change - 1] = place
        out = put_word(mr_varint_put(<uint8_t *>(head + 1), WORD + size), hash)
        memcpy(out, key, size)
        out = mr_varint_put(out + size, value_size)
        if value_size:
            memcpy(out, value, value_size)
        if is_change and not head.change:
            place = <uint32_t>slot[0]
            self.changes.put(<const uint8_t *>&place, sizeof(place))
            head.change = <uint32_t>(self.changes.used // sizeof(place))
        return True

    cdef int grow(self) except -1:
        cdef size_t index, place, count = 2 * self.slot_count
        cdef Pages memory = Pages(count * sizeof(uint64_t))
        cdef uint64_t *slots = <uint64_t *>memory.address
        for index in range(self.slot_count):
            if self.slots[index]:
                place = (self.slots[index] >> 32) * count >> 32
                while slots[place]:
                    place = (place + 1) & (count - 1)
                slots[place] = self.slots[index]
        self.slot_memory = memory
        self.slots = slots
        self.slot_count = count
        return 0


cdef class ValueCounts:
    """What the records of a run are, by which merges are planned.

    Attributes:
        deletions: how many hide the values of older runs.
        expiring: how many are values without timers.
        last_touched: the latest time of these.
        tombstones: how many of these are tombstones.
    """

    cdef readonly size_t deletions
    cdef readonly size_t expiring
    cdef readonly size_t tombstones
    cdef readonly int64_t last_touched

    def add_block(self, const uint8_t[::1] block not None):
        """Counts some records."""
        cdef const uint8_t *at = &block[0] if block.shape[0] else NULL
        cdef const uint8_t *end = at + block.shape[0]
        cdef Record record
        while at < end:
            at = read_record(at, end, &record)
            if record.value_size <= WORD:
                self.deletions += 1
            elif not record.value[WORD]:
                if not self.expiring or get_time(record.value) > self.last_touched:
                    self.last_touched = get_time(record.value)
                self.expiring += 1
                self.tombstones += record.value_size == TOMBSTONE_BYTES


cdef bint may_have(list runs, uint64_t hash) except -1:
    cdef HashedRun run
    for run in runs:
        if run.may_have(hash):
            return True
    return False


def newest_values(bytes records not None, int64_t expired, list older not None, int64_t tombstones_expired=INT64_MIN):
    """Returns the first of the sorted records of each key, without what nobody needs any more.

    Args:
        expired: a key that has no timers and was last touched up to this time counts as deleted.
        older: the runs from which deletions must go on hiding their keys.
        tombstones_expired: a tombstone also counts as deleted up to this time.
    """
    cdef int64_t limit
    cdef const uint8_t *at = records
    cdef const uint8_t *end = at + len(records)
    cdef const uint8_t *start
    cdef Record record
    cdef Record last = Record(at, 0, NULL, 0)
    cdef bytes kept = PyBytes_FromStringAndSize(NULL, len(records))
    cdef uint8_t *out = <uint8_t *>PyBytes_AS_STRING(kept)
    while at < end:
        start = at
        at = read_record(at, end, &record)
        if not compare(record.key, record.key_size, last.key, last.key_size):
            continue
        last = record
        limit = max(expired, tombstones_expired) if record.value_size == TOMBSTONE_BYTES else expired
        if record.value_size > WORD and (record.value[WORD] or get_time(record.value) > limit):
            memcpy(out, start, at - start)
            out += at - start
        elif may_have(older, get_word(record.key)):
            memcpy(out, start, record.key + record.key_size - start)
            out += record.key + record.key_size - start
            out[0] = 0
            out += 1
    return kept[:out - <uint8_t *>PyBytes_AS_STRING(kept)]
