# cython: boundscheck=False, wraparound=False, cdivision=True
"""The key-value store of a keyed operator: a hash table in front of runs on disk, as in a log-structured merge-tree.

A record's key is the hash followed by the key (:mod:`mrcore.kernels.streaming.hashed_runs`). Its value is::

    value := (nothing)                       the key was deleted
           | touched:word 00                 a tombstone, with which an as-of join records when the key was deleted
           | touched:word timers ...         the time from which the ttl counts, and the number of timers as LEB128

The hash table uses linear probing, and its slots point to entries in an append-only arena. The entries hold records in
the format of the runs, so that they can be written without a copy.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.stdint cimport INT64_MIN
from libc.string cimport memcmp, memcpy

from mrcore.errors import BudgetError, CorruptionError
from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport int64_t
from mrcore.kernels.base.memory cimport reserve_scratch
from mrcore.kernels.shuffle._c cimport mr_varint_put
from mrcore.kernels.streaming.hashed_runs cimport HashedRun
from mrcore.kernels.streaming.sorted_records cimport (
    VARINT_MAX, WORD, Entries, Entry, Record, compare, get_time, get_word, read_trusted_record, put_word, read_record,
)

cdef enum:
    ALIGNMENT = 8  # entries are aligned to this many bytes, which is also the unit of their offsets
    SLOTS_MIN = 1024  # the initial slots in the hash table
    TOMBSTONE_BYTES = WORD + 1
    KEY_OVERHEAD = sizeof(Entry) + sizeof(uint32_t)  # bytes per key to track and sort a change

MEMORY_MAX = 16 * 1024**3  # the arena size that 31-bit offsets can address


ctypedef struct EntryHeader:  # precedes each record in the arena
    uint32_t capacity  # bytes reserved for the record
    uint32_t change  # 1 + the entry's index in `changes`, or 0 if the value is already in a run


cdef inline EntryHeader *header_of(KeyedTable table, uint64_t slot) noexcept:
    """Returns the arena entry whose offset is in the low 32 bits of ``slot``."""
    return <EntryHeader *>(<uint8_t *>table.arena.address + (slot & 0xFFFFFFFFu) * ALIGNMENT)


cdef class KeyedTable:
    """An in-memory hash table of keyed state, which falls back to runs on disk for keys that it does not have.

    Args:
        memory: the memory budget in bytes. One key and its value may take up to a quarter of it.
        spill: called when the table is full. It must call :meth:`take_changes` and then :meth:`clear`.

    Attributes:
        runs: the runs on disk, newest first.
    """

    def __init__(self, size_t memory, spill):
        self.memory = min(memory, MEMORY_MAX)
        self.spill = spill
        self.runs = []
        self.wanted = Scratch()
        self.clear()

    def clear(self):
        """Drops all in-memory entries, and releases their memory."""
        self.arena = None
        self.slot_memory = None
        self.arena = Pages(self.memory)
        self.slot_memory = Pages(SLOTS_MIN * sizeof(uint64_t))
        self.slots = <uint64_t *>self.slot_memory.address
        self.slot_count = SLOTS_MIN
        self.changes = Scratch()
        self.used = ALIGNMENT  # skip offset 0, because a slot of 0 means empty
        self.count = 0

    @property
    def size(self):
        """The total size of the in-memory entries in bytes."""
        return self.used - ALIGNMENT

    @property
    def changed(self):
        """How many keys have changed since :meth:`take_changes`."""
        return self.changes.used // sizeof(uint32_t)

    def take_changes(self):
        """Returns the changed records and their total size, and marks them as unchanged.

        The caller must read them before using the table again.
        """
        cdef const uint32_t *offsets = <const uint32_t *>self.changes.bytes
        cdef size_t index
        cdef size_t size = 0
        cdef size_t count = self.changed
        cdef Entries entries = Entries(count, self.arena)
        cdef Record record
        cdef EntryHeader *header
        cdef const uint8_t *end
        for index in range(count):
            header = header_of(self, offsets[index])
            header.change = 0
            end = read_trusted_record(<const uint8_t *>(header + 1), &record)
            # A deletion needs to be written only if a run may have the key.
            if record.value_size or may_have(self.runs, get_word(record.key)):
                entries.add(<const uint8_t *>(header + 1))
                size += end - <const uint8_t *>(header + 1)
        self.changes.used = 0
        return entries, size

    def get(self, bytes key not None):
        """Returns the value of a key, or empty bytes if the key is absent."""
        cdef mr_string value
        self.find(_c.mr_hash_xxh3(key, len(key), 0), key, len(key), &value)
        return (<const char *>value.at)[:value.size] if value.size else b""

    def put(self, bytes key not None, bytes value not None):
        """Sets the value of a key. An empty value deletes the key."""
        self.store(_c.mr_hash_xxh3(key, len(key), 0), key, len(key), value, len(value))

    cdef uint64_t *slot_of(self, uint64_t hash, const uint8_t *key, size_t size) noexcept:
        """Returns a key's slot, or the empty slot into which it would be inserted.

        A slot holds the high 32 bits of the hash, and the entry's offset in the low 32 bits.
        """
        cdef size_t index = (hash >> 32) * self.slot_count >> 32
        cdef Record record
        while self.slots[index]:
            if self.slots[index] >> 32 == hash >> 32:
                read_trusted_record(<const uint8_t *>(header_of(self, self.slots[index]) + 1), &record)
                if record.key_size == WORD + size and not memcmp(record.key + WORD, key, size):
                    break
            index = (index + 1) & (self.slot_count - 1)
        return &self.slots[index]

    cdef size_t free_memory(self) noexcept:
        """Returns the unused bytes of the memory budget."""
        cdef size_t used_bytes = self.used + self.slot_count * sizeof(uint64_t) + self.count * KEY_OVERHEAD
        return self.memory - min(self.memory, used_bytes)

    cdef void prefetch(self, uint64_t hash) noexcept:
        _c.mr_bytes_prefetch(&self.slots[(hash >> 32) * self.slot_count >> 32])

    cdef int find(self, uint64_t hash, const uint8_t *key, size_t size, mr_string *value) except -1:
        """Looks up a key in memory and then in the runs, and sets ``value``, which is empty if the key is absent.

        The value is valid until the next method call.
        """
        cdef uint64_t slot = self.slot_of(hash, key, size)[0]
        cdef Record record
        cdef HashedRun run
        cdef uint8_t *run_key
        value[0] = mr_string(NULL, 0)
        if slot:
            read_trusted_record(<const uint8_t *>(header_of(self, slot) + 1), &record)
            value[0] = mr_string(record.value, record.value_size)
            return 0
        for run in self.runs:
            if not run.may_have(hash):
                continue
            run_key = reserve_scratch(self.wanted, WORD + size)
            memcpy(put_word(run_key, hash), key, size)
            if (
                run.seek(run_key, WORD + size, &record)
                and not compare(record.key, record.key_size, run_key, WORD + size)
            ):
                if 0 < record.value_size <= WORD:
                    raise CorruptionError("corrupt keyed state: the state of a key does not parse")
                value[0] = mr_string(record.value, record.value_size)
                self.write(hash, key, size, record.value, record.value_size, False)  # cache it, if it fits
                break
        return 0

    cdef int store(self, uint64_t hash, const uint8_t *key, size_t size, const uint8_t *value,
                   size_t value_size) except -1:
        """Sets the value of a key, spilling the table if it is full. Raises BudgetError if it still does not fit."""
        if self.write(hash, key, size, value, value_size, True):
            return 0
        self.spill()
        if not self.write(hash, key, size, value, value_size, True):
            raise BudgetError(
                f"the state of one key has {size + value_size:,} bytes, and does not fit in the memory budget: raise "
                "the memory"
            )
        return 0

    cdef bint write(self, uint64_t hash, const uint8_t *key, size_t size, const uint8_t *value, size_t value_size,
                    bint is_change) except -1:
        """Inserts or updates a key in memory. Returns False if that would exceed the budget.

        ``is_change`` is False for a value that is only cached from a run, and so need not be written again.
        """
        cdef uint64_t *slot = self.slot_of(hash, key, size)
        cdef EntryHeader *header = header_of(self, slot[0]) if slot[0] else NULL
        cdef uint8_t[2 * VARINT_MAX] lengths
        cdef size_t capacity = mr_varint_put(mr_varint_put(lengths, WORD + size), value_size) - &lengths[0]
        cdef size_t slot_count = self.slot_count
        cdef uint32_t offset, change = 0
        cdef uint8_t *out
        capacity += WORD + size + value_size
        # Deleting a key that exists neither in memory nor in a run needs no entry.
        if header == NULL and not value_size and not (is_change and may_have(self.runs, hash)):
            return True
        # Allocate a new entry, unless the record fits in place. An outgrown entry is not reused until clear().
        if header == NULL or capacity > header.capacity:
            if header != NULL:
                capacity += capacity // 4  # a value that has grown is likely to grow again
                change = header.change
            elif 4 * (self.count + 1) > 3 * slot_count:
                slot_count *= 3  # while the table doubles, the old and the new slots both take memory
            capacity = (capacity + ALIGNMENT - 1) // ALIGNMENT * ALIGNMENT
            if (
                self.used + sizeof(EntryHeader) + capacity + slot_count * sizeof(uint64_t)
                + (self.count + 1) * KEY_OVERHEAD > self.memory
                or capacity > 0xFFFFFFFFu
            ):
                return False
            if slot_count != self.slot_count:
                self.grow()
                slot = self.slot_of(hash, key, size)
            self.count += header == NULL
            offset = <uint32_t>(self.used // ALIGNMENT)
            slot[0] = hash >> 32 << 32 | offset
            self.used += sizeof(EntryHeader) + capacity
            header = header_of(self, slot[0])
            header[0] = EntryHeader(<uint32_t>capacity, change)
            if change:
                (<uint32_t *>self.changes.bytes)[change - 1] = offset
        # Write the record, and add the entry to the list of changes if it is not there yet.
        out = put_word(mr_varint_put(<uint8_t *>(header + 1), WORD + size), hash)
        memcpy(out, key, size)
        out = mr_varint_put(out + size, value_size)
        if value_size:
            memcpy(out, value, value_size)
        if is_change and not header.change:
            offset = <uint32_t>slot[0]
            self.changes.put(<const uint8_t *>&offset, sizeof(offset))
            header.change = <uint32_t>(self.changes.used // sizeof(offset))
        return True

    cdef int grow(self) except -1:
        """Doubles the number of slots, and reinserts the entries by the hash bits stored in their slots."""
        cdef size_t index, target, count = 2 * self.slot_count
        cdef Pages memory = Pages(count * sizeof(uint64_t))
        cdef uint64_t *slots = <uint64_t *>memory.address
        for index in range(self.slot_count):
            if self.slots[index]:
                target = (self.slots[index] >> 32) * count >> 32
                while slots[target]:
                    target = (target + 1) & (count - 1)
                slots[target] = self.slots[index]
        self.slot_memory = memory
        self.slots = slots
        self.slot_count = count
        return 0


cdef class ValueCounts:
    """Statistics of the records of a run, which are used to plan merges.

    Attributes:
        deletions: the number of deletion records, which hide the values in older runs.
        expiring: the number of values without timers, which can expire.
        last_touched: the latest time at which an expiring value was touched.
        tombstones: the number of expiring values that are tombstones.
    """

    cdef readonly size_t deletions
    cdef readonly size_t expiring
    cdef readonly size_t tombstones
    cdef readonly int64_t last_touched

    def add_block(self, const uint8_t[::1] block not None):
        """Adds the records of a block to the statistics."""
        cdef const uint8_t *cursor = &block[0] if block.shape[0] else NULL
        cdef const uint8_t *end = cursor + block.shape[0]
        cdef Record record
        while cursor < end:
            cursor = read_record(cursor, end, &record)
            if record.value_size <= WORD:
                self.deletions += 1
            elif not record.value[WORD]:
                if not self.expiring or get_time(record.value) > self.last_touched:
                    self.last_touched = get_time(record.value)
                self.expiring += 1
                self.tombstones += record.value_size == TOMBSTONE_BYTES


cdef bint may_have(list runs, uint64_t hash) except -1:
    """Returns whether any of the runs may contain a key with this hash, according to their Bloom filters."""
    cdef HashedRun run
    for run in runs:
        if run.may_have(hash):
            return True
    return False


def newest_values(bytes records not None, int64_t expired, list older not None, int64_t tombstones_expired=INT64_MIN):
    """Compacts sorted records: returns the first (newest) record of each key, without expired and deleted keys.

    Args:
        expired: a key without timers that was last touched at or before this time counts as deleted.
        older: the older runs. If one of them may have a deleted key, a deletion record is kept to hide it.
        tombstones_expired: a tombstone also counts as deleted if its time is at or before this time.
    """
    cdef int64_t expiry_time
    cdef const uint8_t *cursor = records
    cdef const uint8_t *end = cursor + len(records)
    cdef const uint8_t *start
    cdef Record record
    cdef Record last = Record(cursor, 0, NULL, 0)
    cdef bytes result = PyBytes_FromStringAndSize(NULL, len(records))
    cdef uint8_t *out = <uint8_t *>PyBytes_AS_STRING(result)
    while cursor < end:
        start = cursor
        cursor = read_record(cursor, end, &record)
        if not compare(record.key, record.key_size, last.key, last.key_size):
            continue
        last = record
        expiry_time = max(expired, tombstones_expired) if record.value_size == TOMBSTONE_BYTES else expired
        if record.value_size > WORD and (record.value[WORD] or get_time(record.value) > expiry_time):
            memcpy(out, start, cursor - start)
            out += cursor - start
        elif may_have(older, get_word(record.key)):
            # Write a deletion record: the key with an empty value.
            memcpy(out, start, record.key + record.key_size - start)
            out += record.key + record.key_size - start
            out[0] = 0
            out += 1
    return result[:out - <uint8_t *>PyBytes_AS_STRING(result)]
