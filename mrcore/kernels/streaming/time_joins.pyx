# cython: boundscheck=False, wraparound=False, cdivision=True
"""Interval joins and as-of joins of events that come in the order of their times.

An interval join is a symmetric hash join: a row finds its partners among the earlier rows of the other side, and is
kept for as long as later ones can find it. Kept rows never change, so they can be on disk. An outer join therefore
marks no row as matched: a second event looks for a partner again, when the last possible one has come. A kept row is a
bytes record of this form, in memory and in runs (:mod:`mrcore.kernels.streaming.hashed_runs`)::

    key   := hash:word key time:word number:word      the number counts the rows that were kept
    value := length order row
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.stdint cimport INT64_MAX, INT64_MIN
from libc.string cimport memcmp, memcpy, memset

from mrcore.errors import CorruptionError
from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport int64_t, mr_string, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Scratch, room_for
from mrcore.kernels.shuffle._c cimport mr_varint_get, mr_varint_put
from mrcore.kernels.streaming.event_records cimport (
    LATE_VERSION, OUTPUT_BYTES, PARTNER_CHECK, ROW, Event, OutputRows, add_time, read_event,
)
from mrcore.kernels.streaming.hashed_runs cimport HashedRun
from mrcore.kernels.streaming.keyed_table cimport KeyedTable
from mrcore.kernels.streaming.sorted_records cimport (
    VARINT_MAX, WORD, Entries, Entry, Record, get_time, get_word, own_record, put_time, put_word, read_record,
)

cdef enum:
    ALIGNMENT = 4  # of the entries of a slice, whose offsets count in these units
    SLOTS_MIN = 256
    SLICES = 4  # that fill the memory
    SLICE_BYTES_MIN = 64 << 10  # before a slice is ended because its first rows have expired
    SLICE_BYTES_MAX = 1 << 30
    LOOKAHEAD = 8  # events whose slots are prefetched


ctypedef struct Slot:
    uint32_t hash  # its high half
    uint32_t first  # entry of the key that has not expired; 0: there is none
    uint32_t last  # 0: the slot is empty


ctypedef struct Partner:
    const uint8_t *time  # as a key has it
    mr_string order
    mr_string row


cdef int read_partner(const Record *record, Partner *partner) except -1:
    cdef const uint8_t *end = record.value + record.value_size
    cdef uint64_t size = 0
    cdef const uint8_t *order = mr_varint_get(record.value, end, &size)
    if order == NULL or size > <uint64_t>(end - order) or record.key_size < 3 * WORD:
        raise CorruptionError("a row that a join has kept does not parse")
    partner.time = record.key + record.key_size - 2 * WORD
    partner.order = mr_string(order, size)
    partner.row = mr_string(order + size, end - order - size)
    return 0


cdef class Slice:
    """The rows of a span of time. An entry is the offset of the next one of its key, and a record."""

    cdef Scratch entries, slot_memory
    cdef Slot *slots
    cdef size_t slot_count, keys, rows
    cdef size_t saved  # offset of the first entry that is in no run
    cdef uint64_t first_number
    cdef int64_t first_time, last_time

    def __init__(self, uint64_t first_number, int64_t first_time):
        self.entries = Scratch()
        room_for(self.entries, ALIGNMENT)
        # No entry may have the offset 0.
        self.entries.used = ALIGNMENT
        self.saved = ALIGNMENT
        self.first_number = first_number
        self.first_time = first_time
        self.last_time = first_time
        self.resize(SLOTS_MIN)

    cdef inline size_t size(self) noexcept:
        """Counts slots twice, because they may double, and what it takes to sort the rows."""
        return self.entries.used + 2 * self.slot_count * sizeof(Slot) + self.rows * sizeof(Entry)

    cdef inline uint32_t *entry(self, uint32_t offset) noexcept:
        return <uint32_t *>(self.entries.bytes + <size_t>offset * ALIGNMENT)

    cdef int resize(self, size_t count) except -1:
        cdef Scratch memory = Scratch()
        cdef Slot *slots = <Slot *>room_for(memory, count * sizeof(Slot))
        cdef size_t index, place
        memset(slots, 0, count * sizeof(Slot))
        for index in range(self.slot_count):
            if self.slots[index].last:
                place = <uint64_t>self.slots[index].hash * count >> 32
                while slots[place].last:
                    place = (place + 1) & (count - 1)
                slots[place] = self.slots[index]
        self.slot_memory = memory
        self.slots = slots
        self.slot_count = count
        return 0

    cdef Slot *slot_of(self, const Event *event) noexcept:
        cdef size_t place = (event.hash >> 32) * self.slot_count >> 32
        cdef Record record
        while self.slots[place].last:
            if self.slots[place].hash == event.hash >> 32:
                own_record(<const uint8_t *>(self.entry(self.slots[place].last) + 1), &record)
                if (
                    record.key_size == event.key_size + 3 * WORD
                    and not memcmp(record.key + WORD, event.key, event.key_size)
                ):
                    break
            place = (place + 1) & (self.slot_count - 1)
        return &self.slots[place]

    cdef int add(self, const Event *event, uint64_t number) except -1:
        cdef uint8_t[VARINT_MAX] length
        cdef size_t length_size = mr_varint_put(length, event.order_size) - &length[0]
        cdef size_t value_size = length_size + event.order_size + event.row_size
        cdef uint32_t offset = <uint32_t>(self.entries.used // ALIGNMENT)
        cdef uint8_t *out = room_for(self.entries,
                                     2 * ALIGNMENT + 2 * VARINT_MAX + 3 * WORD + event.key_size + value_size)
        cdef Slot *slot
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
    """A run of kept rows. Its owner calls :meth:`add_block` for each block.

    Attributes:
        last_time: the greatest time of its rows.
    """

    cdef HashedRun run
    cdef readonly int64_t last_time
    cdef uint64_t first_number, last_number

    def __init__(self, HashedRun run not None):
        self.run = run
        self.last_time = INT64_MIN
        self.first_number = <uint64_t>-1

    def add_block(self, const uint8_t[::1] block not None):
        """Notes the times and numbers of some rows."""
        cdef const uint8_t *at = &block[0] if block.shape[0] else NULL
        cdef const uint8_t *end = at + block.shape[0]
        cdef Record record
        cdef Partner row
        while at < end:
            at = read_record(at, end, &record)
            read_partner(&record, &row)
            self.last_time = max(self.last_time, get_time(row.time))
            self.first_number = min(self.first_number, get_word(row.time + WORD))
            self.last_number = max(self.last_number, get_word(row.time + WORD))


def rows_from(bytes records not None, int64_t time):
    """Returns the kept rows that are not before a time."""
    cdef const uint8_t *at = records
    cdef const uint8_t *end = at + len(records)
    cdef const uint8_t *start
    cdef Record record
    cdef Partner row
    cdef bytes kept = PyBytes_FromStringAndSize(NULL, len(records))
    cdef size_t size = 0
    while at < end:
        start = at
        at = read_record(at, end, &record)
        read_partner(&record, &row)
        if get_time(row.time) >= time:
            memcpy(PyBytes_AS_STRING(kept) + size, start, at - start)
            size += at - start
    return kept[:size]


cdef class KeptRows:
    """The rows of one side of an interval join: the newest in slices in memory, and the others in runs.

    Args:
        keep: microseconds for which a row is needed; negative: not at all.
        memory: bytes that the slices may hold. They may also use what the other side of the join leaves free.
        spill: is called when they hold more. It must take the oldest one's unsaved rows, and call :meth:`drop_oldest`.

    Attributes:
        expired: rows before this time are not needed any more.
    """

    cdef list slices, runs
    cdef int64_t keep
    cdef size_t memory
    cdef object spill
    cdef uint64_t number  # of the next row
    cdef readonly int64_t expired
    # The search at work:
    cdef const Event *event
    cdef int64_t low, high
    cdef Scratch wanted
    cdef Py_ssize_t next_run, next_slice
    cdef HashedRun run  # whose next record may be a partner
    cdef Slice slice
    cdef uint32_t offset  # of the next entry in that slice

    def __init__(self, int64_t keep, size_t memory, spill):
        self.slices = []
        self.runs = []
        self.keep = keep
        self.memory = memory
        self.spill = spill
        self.expired = INT64_MIN
        self.wanted = Scratch()

    @property
    def size(self):
        """Bytes of the rows in memory."""
        return sum([(<Slice>slice).entries.used for slice in self.slices])

    def use_runs(self, list runs not None):
        """Takes all :class:`StoredRows`, the oldest first. They may have rows that are in memory, too."""
        cdef StoredRows stored
        for stored in runs:
            self.number = max(self.number, stored.last_number + 1)
        self.runs = runs

    def take_unsaved(self, *, bint of_oldest=False):
        """Returns the rows that are in no run yet, and their bytes. They must be read before a row is added."""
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
                end = own_record(start, &record)
                if get_time(record.key + record.key_size - 2 * WORD) >= self.expired:
                    entries.add(start)
                    size += end - start
                part.saved = (end - part.entries.bytes + ALIGNMENT - 1) // ALIGNMENT * ALIGNMENT
        return entries, size

    def drop_oldest(self):
        """Forgets the oldest slice."""
        del self.slices[0]

    cpdef advance(self, int64_t time):
        """Drops the slices that no event from this time on needs."""
        self.expired = max(self.expired, INT64_MAX if time == INT64_MAX else add_time(time, -self.keep))
        while self.slices and (<Slice>self.slices[0]).last_time < self.expired:
            del self.slices[0]

    cdef inline size_t slice_max(self) noexcept:
        return min(self.memory // SLICES, <size_t>SLICE_BYTES_MAX)

    cdef size_t held(self) except? 0:
        cdef size_t size = 0
        cdef Slice part
        for part in self.slices:
            size += part.size()
        return size

    cdef int make_room(self, KeptRows other) except -1:
        """Has the larger side spill until both may fill a new slice."""
        cdef size_t free = self.memory - self.slice_max() + other.memory - other.slice_max()
        while self.held() + other.held() > free:
            (self if self.held() >= other.held() else other).spill()
        return 0

    cdef int add(self, const Event *event, KeptRows other) except -1:
        if self.keep < 0:
            return 0
        cdef Slice last = self.slices[len(self.slices) - 1] if self.slices else None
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

    cdef inline void search(self, const Event *event, int64_t low, int64_t high) noexcept:
        """Begins to look for the rows with an event's key and with times in a range."""
        self.event = event
        self.low = low
        self.high = high
        self.next_run = 0
        self.next_slice = 0
        self.offset = 0
        self.run = None

    cdef bint next_partner(self, Partner *partner) except -1:
        """Finds the next of these rows, the oldest first. It is valid until the next call."""
        cdef Record record
        cdef Slot *slot
        if self.next_run < len(self.runs) or self.run is not None:
            if self.next_stored(partner):
                return True
        while True:
            while self.offset:
                own_record(<const uint8_t *>(self.slice.entry(self.offset) + 1), &record)
                read_partner(&record, partner)
                self.offset = self.slice.entry(self.offset)[0]
                if get_time(partner.time) > self.high:
                    break
                if get_time(partner.time) >= self.low:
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
        """Takes a key's expired rows off its list, so that no later search passes them again."""
        cdef int64_t expired = add_time(self.event.time, -self.keep)
        cdef Record record
        while slot.first:
            own_record(<const uint8_t *>(self.slice.entry(slot.first) + 1), &record)
            if get_time(record.key + record.key_size - 2 * WORD) >= expired:
                return
            slot.first = self.slice.entry(slot.first)[0]

    cdef bint next_stored(self, Partner *partner) except -1:
        cdef uint64_t in_memory = (<Slice>self.slices[0]).first_number if self.slices else self.number
        cdef size_t size = WORD + self.event.key_size
        cdef StoredRows stored
        cdef Record record
        cdef uint8_t *wanted
        cdef bint has_record = self.run is not None and self.run.next(&record)
        while True:
            if has_record and record.key_size == size + 2 * WORD and not memcmp(record.key, self.wanted.bytes, size):
                read_partner(&record, partner)
                if get_time(partner.time) <= self.high and get_word(partner.time + WORD) < in_memory:
                    return True
            self.run = None
            has_record = False
            if self.next_run == len(self.runs):
                return False
            stored = self.runs[self.next_run]
            self.next_run += 1
            if (
                stored.first_number < in_memory
                and stored.last_time >= self.low
                and stored.run.may_have(self.event.hash)
            ):
                wanted = room_for(self.wanted, size + WORD)
                memcpy(put_word(wanted, self.event.hash), self.event.key, self.event.key_size)
                put_time(wanted + size, self.low)
                self.run = stored.run
                has_record = self.run.seek(wanted, size + WORD, &record)


cdef class IntervalJoin:
    """Pairs the rows of equal keys whose right time is from ``before`` earlier to ``after`` later than the left one.

    A pair has the time of its left row. A row that is checked for a partner comes out alone if it has none, or with
    ``keeps_matched`` if it has one.

    Attributes:
        sort_keys: unless it is None, this list gets for each row the key of the event at which the row was made.
    """

    cdef KeptRows left, right
    cdef OutputRows output
    cdef int64_t before, after
    cdef bint keeps_matched
    cdef Scratch order
    cdef Event event
    cdef bint is_searching  # for more partners of that event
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
        """Takes sorted events, and yields the rows that come of them. Each batch is valid until the next one."""
        cdef size_t offset = 0
        self.is_searching = False
        while offset < <size_t>len(events) or self.is_searching:
            offset = self.fill(events, offset)
            yield from self.output.batches()

    cdef size_t fill(self, bytes events, size_t offset) except 0:
        """Takes events from an offset on until the output is full. Returns the offset behind them."""
        cdef const uint8_t *start = events
        cdef const uint8_t *at = start + offset
        cdef const uint8_t *end = start + len(events)
        cdef const uint8_t *ahead = at
        cdef Event *event = &self.event
        cdef Event upcoming
        cdef size_t prefetched = 0
        while (self.is_searching or at < end) and self.output.rows.used < OUTPUT_BYTES:
            if self.is_searching:
                self.pair()
                continue
            while prefetched < LOOKAHEAD and ahead < end:
                ahead = read_event(ahead, end, &upcoming)
                self.left.prefetch(upcoming.hash)
                self.right.prefetch(upcoming.hash)
                prefetched += 1
            prefetched -= 1
            at = read_event(at, end, event)
            if event.kind >= PARTNER_CHECK:
                self.check()
            elif not event.has_null_key:
                self.search(event.kind == ROW, event.time)
                self.is_searching = True
        return at - start

    cdef inline void search(self, bint is_left, int64_t time) noexcept:
        if is_left:
            self.right.search(&self.event, add_time(time, -self.before), add_time(time, self.after))
        else:
            self.left.search(&self.event, add_time(time, -self.after), add_time(time, self.before))

    cdef inline int note_sort_key(self) except -1:
        if self.sort_keys is not None:
            self.sort_keys.append((<const char *>self.event.order - WORD)[:WORD + self.event.order_size])
        return 0

    cdef int pair(self) except -1:
        """Adds the next pair of the event to the output. Behind the last one, it keeps the event."""
        cdef Event *event = &self.event
        cdef bint is_left = event.kind == ROW
        cdef Partner partner
        cdef uint8_t *order
        if not (self.right if is_left else self.left).next_partner(&partner):
            self.is_searching = False
            return self.left.add(event, self.right) if is_left else self.right.add(event, self.left)
        self.note_sort_key()
        # Pairs of one time are ordered by their left rows, and then by the time and the order of their right ones.
        order = room_for(self.order, WORD + event.order_size + partner.order.size)
        if is_left:
            memcpy(order, partner.time, WORD)
            memcpy(order + WORD, partner.order.at, partner.order.size)
            return self.output.add(event.time, event.order, event.order_size, order, WORD + partner.order.size,
                                   event.row, event.row_size, partner.row.at, partner.row.size)
        memcpy(put_time(order, event.time), event.order, event.order_size)
        return self.output.add(get_time(partner.time), partner.order.at, partner.order.size, order,
                               WORD + event.order_size, partner.row.at, partner.row.size, event.row, event.row_size)

    cdef int check(self) except -1:
        cdef Event *event = &self.event
        cdef bint is_left = event.kind == PARTNER_CHECK
        cdef int64_t time = add_time(event.time, -max(self.after if is_left else self.before, 0))
        cdef Partner partner
        self.search(is_left, time)
        is_matched = not event.has_null_key and (self.right if is_left else self.left).next_partner(&partner)
        if is_matched != self.keeps_matched:
            return 0
        self.note_sort_key()
        return self.output.add(time, event.order + 1, event.order_size - 1, NULL, 0, event.row,
                               event.row_size if is_left else 0, event.row, 0 if is_left else event.row_size)


cdef class AsofJoin:
    """Gives each left row the latest right row of its key that has come before it, or nulls.

    A deletion is kept as an empty row, a *tombstone*, so that a late older version does not bring the key back.

    Args:
        table: keeps that row of each key, with its time.
        tolerance: microseconds by which it may be earlier.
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
        """See :meth:`IntervalJoin.run`."""
        cdef size_t offset = 0
        while offset < <size_t>len(events):
            offset = self.fill(events, offset)
            yield from self.output.batches()

    cdef size_t fill(self, bytes events, size_t offset) except 0:
        cdef const uint8_t *start = events
        cdef const uint8_t *at = start + offset
        cdef const uint8_t *end = start + len(events)
        cdef Event event
        cdef mr_string partner
        while at < end and self.output.rows.used < OUTPUT_BYTES:
            at = read_event(at, end, &event)
            if event.kind != ROW:
                if not event.has_null_key:
                    self.keep(&event)
                continue
            self.table.find(event.hash, event.key, event.key_size, &partner)
            if partner.size and add_time(get_time(partner.at), self.tolerance) >= event.time:
                partner = mr_string(partner.at + WORD + 1, partner.size - WORD - 1)
            else:
                partner.size = 0
            self.output.add(event.time, event.order, event.order_size, NULL, 0, event.row, event.row_size, partner.at,
                            partner.size)
        return at - start

    cdef inline int keep(self, Event *event) except -1:
        """Makes a right row the version of its key, unless that has a later one."""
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
        cdef uint8_t *value = room_for(self.value, WORD + 1 + event.row_size)
        put_time(value, event.time)[0] = 0  # it has no timers
        memcpy(value + WORD + 1, event.row, event.row_size)
        return self.table.store(event.hash, event.key, event.key_size, value, WORD + 1 + event.row_size)
