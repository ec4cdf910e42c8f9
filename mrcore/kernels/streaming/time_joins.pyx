# cython: boundscheck=False, wraparound=False, cdivision=True
"""Interval joins and as-of joins over events in time order.

An interval join is a symmetric hash join: a row probes the earlier rows of the other side, and is then retained for as
long as later rows can match it. Retained rows are immutable, so that they can be spilled to disk. An outer join
therefore does not mark rows as matched. Instead a second event probes again, once the last possible match has arrived.
In memory and in runs (:mod:`mrcore.kernels.streaming.hashed_runs`), a retained row is a bytes record of this form::

    key   := hash:word key time:word number:word      number: the sequence number among the retained rows
    value := length order row
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.stdint cimport INT64_MAX, INT64_MIN
from libc.string cimport memcmp, memcpy, memset

from mrcore.errors import CorruptionError
from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport int64_t, mr_string, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Scratch, reserve_scratch
from mrcore.kernels.shuffle._c cimport mr_varint_get, mr_varint_put
from mrcore.kernels.streaming.event_records cimport (
    LATE_VERSION, OUTPUT_BYTES, PARTNER_CHECK, ROW, Event, OutputRows, add_time, read_event,
)
from mrcore.kernels.streaming.hashed_runs cimport HashedRun
from mrcore.kernels.streaming.keyed_table cimport KeyedTable
from mrcore.kernels.streaming.sorted_records cimport (
    VARINT_MAX, WORD, Entries, Entry, Record, get_time, get_word, read_trusted_record, put_time, put_word, read_record,
)

cdef enum:
    ALIGNMENT = 4  # entries are aligned to this many bytes, which is also the unit of their offsets
    SLOTS_MIN = 256  # the initial slots in a hash table
    SLICES = 4  # a slice may take 1/SLICES of its side's memory budget
    SLICE_BYTES_MIN = 64 << 10  # a smaller slice is not ended just because its first rows have expired
    SLICE_BYTES_MAX = 1 << 30  # the size limit of a slice, however large the memory budget is
    LOOKAHEAD = 8  # how many events ahead the hash slots are prefetched


ctypedef struct Slot:
    uint32_t hash  # the high 32 bits of the key's hash
    uint32_t first  # offset of the key's oldest unexpired entry, or 0 if there is none
    uint32_t last  # offset of the key's newest entry, or 0 if the slot is empty


ctypedef struct RetainedRow:
    const uint8_t *time  # the encoded time in the record key; the sequence number follows it
    mr_string order
    mr_string row


cdef int read_retained_row(const Record *record, RetainedRow *candidate) except -1:
    """Points ``candidate`` at the time, the tie-breaking bytes and the encoded row in a retained row's record."""
    cdef const uint8_t *end = record.value + record.value_size
    cdef uint64_t size = 0
    cdef const uint8_t *order = mr_varint_get(record.value, end, &size)
    if order == NULL or size > <uint64_t>(end - order) or record.key_size < 3 * WORD:
        raise CorruptionError("corrupt join state: a retained row does not parse")
    candidate.time = record.key + record.key_size - 2 * WORD
    candidate.order = mr_string(order, size)
    candidate.row = mr_string(order + size, end - order - size)
    return 0


cdef class Slice:
    """A hash table of one join side's rows for a span of time, which is dropped or spilled as a whole.

    The rows of a key form a linked list in time order. Each entry is the offset of the next entry, followed by a
    record.
    """

    cdef Scratch entries, slot_memory
    cdef Slot *slots
    cdef size_t slot_count, keys, rows
    cdef size_t saved  # byte offset of the first entry that has not been written to a run
    cdef uint64_t first_number
    cdef int64_t first_time, last_time

    def __init__(self, uint64_t first_number, int64_t first_time):
        self.entries = Scratch()
        reserve_scratch(self.entries, ALIGNMENT)
        # Skip offset 0, which means "no entry".
        self.entries.used = ALIGNMENT
        self.saved = ALIGNMENT
        self.first_number = first_number
        self.first_time = first_time
        self.last_time = first_time
        self.resize(SLOTS_MIN)

    cdef inline size_t size(self) noexcept:
        """Returns the bytes to budget: the entries, the slots twice (they may double), and the sort array."""
        return self.entries.used + 2 * self.slot_count * sizeof(Slot) + self.rows * sizeof(Entry)

    cdef inline uint32_t *entry(self, uint32_t offset) noexcept:
        """Returns a pointer to the entry at ``offset``, which counts units of ``ALIGNMENT`` bytes."""
        return <uint32_t *>(self.entries.bytes + <size_t>offset * ALIGNMENT)

    cdef int resize(self, size_t count) except -1:
        """Rehashes the keys into ``count`` slots, which must be a power of two."""
        cdef Scratch memory = Scratch()
        cdef Slot *slots = <Slot *>reserve_scratch(memory, count * sizeof(Slot))
        cdef size_t index, target
        memset(slots, 0, count * sizeof(Slot))
        for index in range(self.slot_count):
            if self.slots[index].last:
                target = <uint64_t>self.slots[index].hash * count >> 32
                while slots[target].last:
                    target = (target + 1) & (count - 1)
                slots[target] = self.slots[index]
        self.slot_memory = memory
        self.slots = slots
        self.slot_count = count
        return 0

    cdef Slot *slot_of(self, const Event *event) noexcept:
        """Returns the slot of an event's key, or the empty slot into which it would be inserted."""
        cdef size_t index = (event.hash >> 32) * self.slot_count >> 32
        cdef Record record
        while self.slots[index].last:
            if self.slots[index].hash == event.hash >> 32:
                read_trusted_record(<const uint8_t *>(self.entry(self.slots[index].last) + 1), &record)
                if (
                    record.key_size == event.key_size + 3 * WORD
                    and not memcmp(record.key + WORD, event.key, event.key_size)
                ):
                    break
            index = (index + 1) & (self.slot_count - 1)
        return &self.slots[index]

    cdef int add(self, const Event *event, uint64_t number) except -1:
        """Appends an event's row, with the sequence number ``number``, to the list of its key."""
        cdef uint8_t[VARINT_MAX] length
        cdef size_t length_size = mr_varint_put(length, event.order_size) - &length[0]
        cdef size_t value_size = length_size + event.order_size + event.row_size
        cdef uint32_t offset = <uint32_t>(self.entries.used // ALIGNMENT)
        cdef uint8_t *out = reserve_scratch(self.entries,
                                            2 * ALIGNMENT + 2 * VARINT_MAX + 3 * WORD + event.key_size + value_size)
        cdef Slot *slot
        # Write the entry: a null link, the record key (hash, key, time, number), and the value (order, row).
        self.entry(offset)[0] = 0
        out = put_word(mr_varint_put(out + sizeof(uint32_t), event.key_size + 3 * WORD), event.hash)
        memcpy(out, event.key, event.key_size)
        out = mr_varint_put(put_word(put_time(out + event.key_size, event.time), number), value_size)
        memcpy(out, length, length_size)
        memcpy(out + length_size, event.order, event.order_size)
        memcpy(out + length_size + event.order_size, event.row, event.row_size)
        self.entries.used = (out + value_size - self.entries.bytes + ALIGNMENT - 1) // ALIGNMENT * ALIGNMENT
        if 2 * self.keys >= self.slot_count:
            self.resize(2 * self.slot_count)
        # Link the entry after the key's newest entry, or claim an empty slot.
        slot = self.slot_of(event)
        if slot.last:
            self.entry(slot.last)[0] = offset
        else:
            slot.hash = <uint32_t>(event.hash >> 32)
            self.keys += 1
        slot.first = slot.first or offset
        slot.last = offset
        self.rows += 1
        self.last_time = event.time
        return 0


cdef class StoredRows:
    """A run on disk with retained rows of a join. The caller must call :meth:`add_block` for each block.

    Attributes:
        last_time: the latest time of its rows.
    """

    cdef HashedRun run
    cdef readonly int64_t last_time
    cdef uint64_t first_number, last_number

    def __init__(self, HashedRun run not None):
        self.run = run
        self.last_time = INT64_MIN
        self.first_number = <uint64_t>-1

    def add_block(self, const uint8_t[::1] block not None):
        """Updates the run's latest time and its range of sequence numbers from a block of rows."""
        cdef const uint8_t *cursor = &block[0] if block.shape[0] else NULL
        cdef const uint8_t *end = cursor + block.shape[0]
        cdef Record record
        cdef RetainedRow row
        while cursor < end:
            cursor = read_record(cursor, end, &record)
            read_retained_row(&record, &row)
            self.last_time = max(self.last_time, get_time(row.time))
            self.first_number = min(self.first_number, get_word(row.time + WORD))
            self.last_number = max(self.last_number, get_word(row.time + WORD))


def rows_from(bytes records not None, int64_t time):
    """Filters the records of a join's retained rows, and returns those at or after ``time``."""
    cdef const uint8_t *cursor = records
    cdef const uint8_t *end = cursor + len(records)
    cdef const uint8_t *start
    cdef Record record
    cdef RetainedRow row
    cdef bytes result = PyBytes_FromStringAndSize(NULL, len(records))
    cdef size_t size = 0
    while cursor < end:
        start = cursor
        cursor = read_record(cursor, end, &record)
        read_retained_row(&record, &row)
        if get_time(row.time) >= time:
            memcpy(PyBytes_AS_STRING(result) + size, start, cursor - start)
            size += cursor - start
    return result[:size]


cdef class KeptRows:
    """The retained rows of one side of an interval join: the newest in in-memory slices, and the rest in runs.

    Args:
        keep: for how many microseconds a row must be retained. If negative, no rows are retained.
        memory: the memory budget of the slices in bytes. They may also use the other side's unused budget.
        spill: called when the budget is exceeded. It must save the oldest slice's rows (:meth:`take_unsaved`), and then
            call :meth:`drop_oldest`.

    Attributes:
        expired: rows before this time are no longer needed.
    """

    cdef list slices, runs
    cdef int64_t keep
    cdef size_t memory
    cdef object spill
    cdef uint64_t number  # the sequence number of the next row
    cdef readonly int64_t expired
    # The state of the current search:
    cdef const Event *event
    cdef int64_t low, high
    cdef Scratch search_key
    cdef Py_ssize_t next_run, next_slice
    cdef HashedRun run  # the run whose next record may match, or None
    cdef Slice slice
    cdef uint32_t offset  # the next entry in `slice`, or 0

    def __init__(self, int64_t keep, size_t memory, spill):
        self.slices = []
        self.runs = []
        self.keep = keep
        self.memory = memory
        self.spill = spill
        self.expired = INT64_MIN
        self.search_key = Scratch()

    @property
    def size(self):
        """The size of the rows in memory, in bytes."""
        return sum([(<Slice>slice).entries.used for slice in self.slices])

    def use_runs(self, list runs not None):
        """Sets the list of :class:`StoredRows`, oldest first. They may contain rows that are also in memory."""
        cdef StoredRows stored
        for stored in runs:
            self.number = max(self.number, stored.last_number + 1)
        self.runs = runs

    def take_unsaved(self, *, bint of_oldest=False):
        """Returns the unexpired rows that are not in a run yet and their total size, and marks them as saved.

        With ``of_oldest``, only the oldest slice is included. The caller must read the rows before another row is
        added.
        """
        cdef list slices = self.slices[:1] if of_oldest else self.slices
        cdef Entries entries = Entries(sum([(<Slice>slice).rows for slice in slices]), list(slices))
        cdef Slice part
        cdef Record record
        cdef const uint8_t *start
        cdef const uint8_t *end
        cdef size_t size = 0
        for part in slices:
            while part.saved < part.entries.used:
                start = part.entries.bytes + part.saved + sizeof(uint32_t)
                end = read_trusted_record(start, &record)
                if get_time(record.key + record.key_size - 2 * WORD) >= self.expired:
                    entries.add(start)
                    size += end - start
                part.saved = (end - part.entries.bytes + ALIGNMENT - 1) // ALIGNMENT * ALIGNMENT
        return entries, size

    def drop_oldest(self):
        """Drops the oldest slice from memory."""
        del self.slices[0]

    cpdef advance(self, int64_t time):
        """Drops the slices (tables of rows for a span of time) that cannot match any event at or after ``time``."""
        self.expired = max(self.expired, INT64_MAX if time == INT64_MAX else add_time(time, -self.keep))
        while self.slices and (<Slice>self.slices[0]).last_time < self.expired:
            del self.slices[0]

    cdef inline size_t slice_max(self) noexcept:
        """Returns the size in bytes at which a slice is full."""
        return min(self.memory // SLICES, <size_t>SLICE_BYTES_MAX)

    cdef size_t memory_used(self) except? 0:
        cdef size_t size = 0
        cdef Slice part
        for part in self.slices:
            size += part.size()
        return size

    cdef int make_room(self, KeptRows other) except -1:
        """Spills from the larger side of the join, until each side has memory for one more slice (table of rows)."""
        cdef size_t budget = self.memory - self.slice_max() + other.memory - other.slice_max()
        while self.memory_used() + other.memory_used() > budget:
            if self.memory_used() >= other.memory_used():
                self.spill()
            else:
                other.spill()
        return 0

    cdef int add(self, const Event *event, KeptRows other) except -1:
        """Retains an event's row. ``other`` is the other side of the join, which may have to spill."""
        if self.keep < 0:
            return 0
        cdef Slice last = self.slices[len(self.slices) - 1] if self.slices else None
        # Start a new slice if the last one is full, or if its first rows have expired, so that it can be dropped soon.
        if last is None or last.size() >= self.slice_max() or (
            last.entries.used >= SLICE_BYTES_MIN and last.first_time < add_time(event.time, -self.keep)
        ):
            self.advance(event.time)
            self.make_room(other)
            last = Slice(self.number, event.time)
            self.slices.append(last)
        last.add(event, self.number)
        self.number += 1
        return 0

    cdef void prefetch(self, uint64_t hash) noexcept:
        cdef Slice part
        for part in self.slices:
            _c.mr_bytes_prefetch(&part.slots[(hash >> 32) * part.slot_count >> 32])

    cdef inline void begin_search(self, const Event *event, int64_t low, int64_t high) noexcept:
        """Starts a search for the rows with an event's key and a time in ``[low, high]``."""
        self.event = event
        self.low = low
        self.high = high
        self.next_run = 0
        self.next_slice = 0
        self.offset = 0
        self.run = None

    cdef bint next_match(self, RetainedRow *candidate) except -1:
        """Reads the search's next row into ``candidate``, oldest first. Returns False if there are no more.

        The row is valid until the next call.
        """
        cdef Record record
        cdef Slot *slot
        if self.next_run < len(self.runs) or self.run is not None:
            if self.next_match_in_runs(candidate):
                return True
        # The runs are exhausted. Walk the key's list in each slice that may have rows in the time range.
        while True:
            while self.offset:
                read_trusted_record(<const uint8_t *>(self.slice.entry(self.offset) + 1), &record)
                read_retained_row(&record, candidate)
                self.offset = self.slice.entry(self.offset)[0]
                if get_time(candidate.time) > self.high:
                    break
                if get_time(candidate.time) >= self.low:
                    return True
            self.offset = 0
            if self.next_slice == len(self.slices):
                self.slice = None
                return False
            self.slice = self.slices[self.next_slice]
            self.next_slice += 1
            if self.slice.last_time >= self.low:
                slot = self.slice.slot_of(self.event)
                self.skip_expired(slot)
                self.offset = slot.first

    cdef void skip_expired(self, Slot *slot) noexcept:
        """Unlinks a key's expired rows from its list, so that later searches do not scan them again."""
        cdef int64_t expired = add_time(self.event.time, -self.keep)
        cdef Record record
        while slot.first:
            read_trusted_record(<const uint8_t *>(self.slice.entry(slot.first) + 1), &record)
            if get_time(record.key + record.key_size - 2 * WORD) >= expired:
                return
            slot.first = self.slice.entry(slot.first)[0]

    cdef bint next_match_in_runs(self, RetainedRow *candidate) except -1:
        """Reads the search's next row from the runs into ``candidate``. Returns False if the runs have no more.

        Rows that are also in memory are skipped, so that they do not match twice.
        """
        cdef uint64_t first_in_memory = (<Slice>self.slices[0]).first_number if self.slices else self.number
        cdef size_t size = WORD + self.event.key_size
        cdef StoredRows stored_rows
        cdef Record record
        cdef uint8_t *search_key
        cdef bint has_record = self.run is not None and self.run.next(&record)
        while True:
            if (
                has_record
                and record.key_size == size + 2 * WORD
                and not memcmp(record.key, self.search_key.bytes, size)
            ):
                read_retained_row(&record, candidate)
                if get_time(candidate.time) <= self.high and get_word(candidate.time + WORD) < first_in_memory:
                    return True
            # This run has no more matches. Seek to (hash, key, low) in the next run that may have some.
            self.run = None
            has_record = False
            if self.next_run == len(self.runs):
                return False
            stored_rows = self.runs[self.next_run]
            self.next_run += 1
            if (
                stored_rows.first_number < first_in_memory
                and stored_rows.last_time >= self.low
                and stored_rows.run.may_have(self.event.hash)
            ):
                search_key = reserve_scratch(self.search_key, size + WORD)
                memcpy(put_word(search_key, self.event.hash), self.event.key, self.event.key_size)
                put_time(search_key + size, self.low)
                self.run = stored_rows.run
                has_record = self.run.seek(search_key, size + WORD, &record)


cdef class IntervalJoin:
    """Joins rows with equal keys for which ``left time - before <= right time <= left time + after``.

    A joined row has the time of its left row. A check event emits its row alone if the row has no match, or with
    ``keeps_matched`` if it has one.

    Attributes:
        sort_keys: if not None, a list that receives, for each output row, the record key of the event that produced it.
    """

    cdef KeptRows left, right
    cdef OutputRows output
    cdef int64_t before, after
    cdef bint keeps_matched
    cdef Scratch order
    cdef Event event
    cdef bint is_searching  # whether `event` may have more matches
    cdef public list sort_keys

    def __init__(self, KeptRows left not None, KeptRows right not None, OutputRows output not None, int64_t before,
                 int64_t after, bint keeps_matched=False):
        self.left = left
        self.right = right
        self.output = output
        self.before = before
        self.after = after
        self.keeps_matched = keeps_matched
        self.order = Scratch()

    def run(self, bytes events not None):
        """Processes sorted events, and yields the output rows in batches. Each batch is valid until the next one."""
        cdef size_t offset = 0
        self.is_searching = False
        while offset < <size_t>len(events) or self.is_searching:
            offset = self.fill_output(events, offset)
            yield from self.output.batches()

    cdef size_t fill_output(self, bytes events, size_t offset) except 0:
        """Processes events, starting at ``offset``, until the output is full. Returns the offset to resume from."""
        cdef const uint8_t *start = events
        cdef const uint8_t *cursor = start + offset
        cdef const uint8_t *end = start + len(events)
        cdef const uint8_t *prefetch_cursor = cursor
        cdef Event *event = &self.event
        cdef Event upcoming
        cdef size_t prefetched = 0
        while (self.is_searching or cursor < end) and self.output.rows.used < OUTPUT_BYTES:
            if self.is_searching:
                self.emit_next_pair()
                continue
            while prefetched < LOOKAHEAD and prefetch_cursor < end:
                prefetch_cursor = read_event(prefetch_cursor, end, &upcoming)
                self.left.prefetch(upcoming.hash)
                self.right.prefetch(upcoming.hash)
                prefetched += 1
            prefetched -= 1
            cursor = read_event(cursor, end, event)
            if event.kind >= PARTNER_CHECK:
                self.check_for_match()
            elif not event.has_null_key:
                self.begin_search(event.kind == ROW, event.time)
                self.is_searching = True
        return cursor - start

    cdef inline void begin_search(self, bint is_left, int64_t time) noexcept:
        """Starts searching the other side for matches of the current event's row, whose time is ``time``."""
        if is_left:
            self.right.begin_search(&self.event, add_time(time, -self.before), add_time(time, self.after))
        else:
            self.left.begin_search(&self.event, add_time(time, -self.after), add_time(time, self.before))

    cdef inline int record_sort_key(self) except -1:
        """Appends the current event's record key to ``sort_keys``, unless that is None."""
        if self.sort_keys is not None:
            self.sort_keys.append((<const char *>self.event.order - WORD)[:WORD + self.event.order_size])
        return 0

    cdef int emit_next_pair(self) except -1:
        """Emits the current event's row with its next match. If there is none, ends the search and retains the row."""
        cdef Event *event = &self.event
        cdef bint is_left = event.kind == ROW
        cdef RetainedRow candidate
        cdef uint8_t *order
        if not (self.right if is_left else self.left).next_match(&candidate):
            self.is_searching = False
            return self.left.add(event, self.right) if is_left else self.right.add(event, self.left)
        self.record_sort_key()
        # Pairs with equal times are ordered by their left rows, then by the time and the order of their right rows.
        order = reserve_scratch(self.order, WORD + event.order_size + candidate.order.size)
        if is_left:
            memcpy(order, candidate.time, WORD)
            memcpy(order + WORD, candidate.order.at, candidate.order.size)
            return self.output.add(event.time, event.order, event.order_size, order, WORD + candidate.order.size,
                                   event.row, event.row_size, candidate.row.at, candidate.row.size)
        memcpy(put_time(order, event.time), event.order, event.order_size)
        return self.output.add(get_time(candidate.time), candidate.order.at, candidate.order.size, order,
                               WORD + event.order_size, candidate.row.at, candidate.row.size, event.row,
                               event.row_size)

    cdef int check_for_match(self) except -1:
        """Checks whether the current event's row has a match, now that all rows that could match it have arrived.

        An unmatched row is emitted with nulls for the other side. With ``keeps_matched``, only a matched row is emitted
        in that way.
        """
        cdef Event *event = &self.event
        cdef bint is_left = event.kind == PARTNER_CHECK
        # The check was delayed until the last possible match. Recover the row's own time.
        cdef int64_t time = add_time(event.time, -max(self.after if is_left else self.before, 0))
        cdef RetainedRow candidate
        self.begin_search(is_left, time)
        is_matched = not event.has_null_key and (self.right if is_left else self.left).next_match(&candidate)
        if is_matched != self.keeps_matched:
            return 0
        self.record_sort_key()
        return self.output.add(time, event.order + 1, event.order_size - 1, NULL, 0, event.row,
                               event.row_size if is_left else 0, event.row, 0 if is_left else event.row_size)


cdef class AsofJoin:
    """Joins each left row with the latest preceding right row of its key, or with nulls.

    A deletion is stored as an empty row (a *tombstone*), so that an older version that arrives late does not restore
    the key.

    Args:
        table: stores each key's latest right row, with its time.
        tolerance: how many microseconds the right row may be older than the left row.
    """

    cdef KeyedTable table
    cdef OutputRows output
    cdef int64_t tolerance
    cdef Scratch value

    def __init__(self, KeyedTable table not None, OutputRows output not None, int64_t tolerance=INT64_MAX):
        self.table = table
        self.output = output
        self.tolerance = tolerance
        self.value = Scratch()

    def run(self, bytes events not None):
        """Processes sorted events, and yields the output rows in batches. Each batch is valid until the next one."""
        cdef size_t offset = 0
        while offset < <size_t>len(events):
            offset = self.fill_output(events, offset)
            yield from self.output.batches()

    cdef size_t fill_output(self, bytes events, size_t offset) except 0:
        """Stores right rows and joins left rows until the output is full. Returns the offset to resume from."""
        cdef const uint8_t *start = events
        cdef const uint8_t *cursor = start + offset
        cdef const uint8_t *end = start + len(events)
        cdef Event event
        cdef mr_string candidate
        while cursor < end and self.output.rows.used < OUTPUT_BYTES:
            cursor = read_event(cursor, end, &event)
            if event.kind != ROW:
                if not event.has_null_key:
                    self.keep(&event)
                continue
            self.table.find(event.hash, event.key, event.key_size, &candidate)
            if candidate.size and add_time(get_time(candidate.at), self.tolerance) >= event.time:
                # The stored value has a time and a timer count before the row.
                candidate = mr_string(candidate.at + WORD + 1, candidate.size - WORD - 1)
            else:
                candidate.size = 0
            self.output.add(event.time, event.order, event.order_size, NULL, 0, event.row, event.row_size,
                            candidate.at, candidate.size)
        return cursor - start

    cdef inline int keep(self, Event *event) except -1:
        """Stores a right row as the current version of its key, unless a later version is already stored."""
        cdef mr_string current
        if event.kind == LATE_VERSION:
            if event.row_size < WORD:
                raise CorruptionError("a late row of an as-of join does not parse")
            event.time = get_time(event.row)
            event.row += WORD
            event.row_size -= WORD
            self.table.find(event.hash, event.key, event.key_size, &current)
            if current.size and get_time(current.at) > event.time:
                return 0
        cdef uint8_t *value = reserve_scratch(self.value, WORD + 1 + event.row_size)
        put_time(value, event.time)[0] = 0  # the number of timers
        memcpy(value + WORD + 1, event.row, event.row_size)
        return self.table.store(event.hash, event.key, event.key_size, value, WORD + 1 + event.row_size)
