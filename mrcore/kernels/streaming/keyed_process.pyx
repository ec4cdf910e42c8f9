# cython: boundscheck=False, wraparound=False, cdivision=True
"""Calls a :class:`mrcore.KeyedProcess` for events in time order.

**State.** Recently used keys are Python objects, in a write-back cache in front of a
:class:`~mrcore.kernels.streaming.keyed_table.KeyedTable`. The size of a state is known only once it is encoded. So a
key is encoded after its 1st, 2nd, 4th, ... call, which is cheap even for a hot key, and also after one in 64 of all
calls, which detects sudden growth. A full cache is written back and cleared. The value of a key in the table is::

    value := touched:word count (wake_up:word timer*)? state          count: the number of timers, as LEB128
    timer := time:word set_by_timer:u8 length name
    state := as in mrcore/kernels/python/codec.pyx

**Timers.** A key stores its timers in its value, and has one *wake-up* event at or before its earliest timer. Moving a
timer to a later time, as each row of a session does, therefore creates no event: the old wake-up arrives early, and
schedules the next one. A wake-up whose time differs from the key's ``wake_up`` is stale, and is ignored.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.datetime cimport PyDateTime_Check, import_datetime
from cpython.dict cimport PyDict_Copy
from cpython.exc cimport PyErr_CheckSignals
from cpython.object cimport PyObject
from libc.stdint cimport INT64_MAX, INT64_MIN
from libc.string cimport memcmp, memcpy, memset

from datetime import UTC, datetime
from heapq import heapify, heappop, heappush

from mrcore.errors import BudgetError, CorruptionError, UserCodeError
from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport int64_t, mr_string, mr_type, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Scratch, reserve_scratch
from mrcore.kernels.python.codec cimport ValueCodec, value_end
from mrcore.kernels.python.state_values cimport encode_state
from mrcore.kernels.shuffle._c cimport mr_varint_get, mr_varint_put
from mrcore.kernels.streaming.event_records cimport (
    OUTPUT_BYTES, WAKE_UP, WAKE_UP_TAG, Event, OutputRows, add_time, key_object, read_event, read_row,
)
from mrcore.kernels.streaming.keyed_table cimport KeyedTable
from mrcore.kernels.streaming.sorted_records cimport (
    VARINT_MAX, WORD, RecordBuffer, compare, get_time, put_time, put_word,
)
from mrcore.kernels.values.columns cimport Columns, decoder_at, value_at
from mrcore.kernels.values.value cimport count_of, object_of

from mrcore.kernels.python.chain import YieldError

import_datetime()

cdef object MISSING = object()  # a sentinel for places where None is a valid value

cdef enum:
    KEY_BYTES = 320  # memory of a cached key without its state: three objects and its hash slots
    OBJECT_FACTOR = 12  # assumed ratio of the size of Python objects to the size of their encoding
    SAMPLE_INTERVAL = 64  # the state is encoded to measure it after one in this many calls
    SAMPLED_BYTES_MAX = 64 << 10  # larger states are not sampled: they are rare, and slow to encode
    SCANNED_TIMERS_MAX = 16  # a key with more timers uses a heap instead of a linear scan
    FIRINGS_MAX = 100_000  # stops an endless loop of timers that are already due when they are set
    LOOKAHEAD = 8  # how many events ahead the slots of the cache and the table are prefetched
    EVENTS_PER_CALL = 4096  # run() handles signals and returns after this many events
    # The cache's initial number of slots. Prefetching starts when the table has more keys than this.
    SLOTS_MIN = 1024
    CACHE_LINE = 64


@cython.no_gc
@cython.freelist(64)
cdef class Key:
    """A cached key with its decoded state and timers."""

    cdef bytes encoded
    cdef uint64_t hash
    cdef object key, state
    cdef dict timers  # name -> 2 * time, plus 1 if on_timer() set the timer; None if there are no timers
    cdef list heap  # (time, name) pairs, some of which may be stale; None until first_timer() needs it
    cdef int64_t wake_up, touched
    cdef uint64_t calls
    cdef size_t size  # the size of the last encoding in bytes
    cdef bint is_changed  # whether the key has changed since the last encoding

    cdef int set_timer(self, str name, int64_t time, bint set_by_timer) except -1:
        """Adds or replaces a timer. ``set_by_timer`` is whether ``on_timer`` is the caller."""
        if self.timers is None:
            self.timers = {}
        self.timers[name] = 2 * time + set_by_timer
        # Drop the heap once most of its entries are stale. first_timer() rebuilds it.
        if self.heap is not None and len(self.heap) > 2 * len(self.timers):
            self.heap = None
        elif self.heap is not None:
            heappush(self.heap, (time, name))
        return 0

    cdef str first_timer(self, int64_t *time):
        """Returns the name of the earliest timer and stores its time in ``time``, or returns None if there is none.

        Ties are broken by name.
        """
        cdef str name, first = None
        cdef int64_t packed_time
        if not self.timers:
            return None
        if self.heap is None and len(self.timers) > SCANNED_TIMERS_MAX:
            self.heap = [(value >> 1, name) for name, value in self.timers.items()]
            heapify(self.heap)
        # Pop the heap entries of timers that have fired or were cancelled or moved.
        while self.heap is not None:
            time[0], name = self.heap[0]
            if name in self.timers and self.timers[name] >> 1 == time[0]:
                return name
            heappop(self.heap)
        for name, packed_time in self.timers.items():
            if first is None or packed_time >> 1 < time[0] or (packed_time >> 1 == time[0] and name < first):
                first = name
                time[0] = packed_time >> 1
        return first


ctypedef struct Slot:
    uint64_t hash
    PyObject *key  # NULL if the slot is empty


@cython.final
cdef class KeyCache:
    """A linear-probing hash table of :class:`Key` objects, which reuses the hashes stored in events.

    A dict would need a new object and a second hash for each event.
    """

    cdef list keys
    cdef Scratch memory
    cdef Slot *slots
    cdef size_t slot_count
    cdef uint64_t[LOOKAHEAD] upcoming  # a ring buffer of the most recently prefetched hashes
    cdef size_t prefetch_count

    def __init__(self):
        self.keys = []
        self.resize(SLOTS_MIN)

    cdef inline size_t first_slot(self, uint64_t hash) noexcept:
        """Returns the index of the slot at which probing for a hash starts."""
        return (hash >> 32) & (self.slot_count - 1)  # the keys of one worker have similar low hash bits

    cdef inline void prefetch(self, uint64_t hash) noexcept:
        """Advances a three-stage prefetch pipeline, in which each stage follows pointers from the stage before.

        It prefetches the slot for ``hash``, the ``Key`` for an earlier hash, and the objects that belong to the ``Key``
        for a still earlier hash.
        """
        cdef uint64_t earlier_hash = self.upcoming[(self.prefetch_count - LOOKAHEAD // 3) % LOOKAHEAD]
        cdef PyObject *key = self.slots[self.first_slot(earlier_hash)].key
        _c.mr_bytes_prefetch(&self.slots[self.first_slot(hash)])
        _c.mr_bytes_prefetch(key)
        _c.mr_bytes_prefetch(<char *>key + CACHE_LINE if key != NULL else NULL)
        earlier_hash = self.upcoming[(self.prefetch_count - 2 * LOOKAHEAD // 3) % LOOKAHEAD]
        key = self.slots[self.first_slot(earlier_hash)].key
        if key != NULL:
            _c.mr_bytes_prefetch(<PyObject *>(<Key>key).encoded)
            _c.mr_bytes_prefetch(<PyObject *>(<Key>key).key)
            _c.mr_bytes_prefetch(<PyObject *>(<Key>key).state)
            _c.mr_bytes_prefetch(<PyObject *>(<Key>key).timers)
        self.upcoming[self.prefetch_count % LOOKAHEAD] = hash
        self.prefetch_count += 1

    cdef Key get(self, uint64_t hash, const uint8_t *encoded, size_t size):
        """Returns the cached key with this hash and these encoded bytes, or None."""
        cdef size_t index = self.first_slot(hash)
        cdef Key key
        while self.slots[index].key != NULL:
            if self.slots[index].hash == hash:
                key = <Key>self.slots[index].key
                if <size_t>len(key.encoded) == size and not memcmp(PyBytes_AS_STRING(key.encoded), encoded, size):
                    return key
            index = (index + 1) & (self.slot_count - 1)
        return None

    cdef int add(self, Key key) except -1:
        """Inserts a key that is not cached yet, doubling the table if it is half full."""
        if 2 * <size_t>len(self.keys) >= self.slot_count:
            self.resize(2 * self.slot_count)
        self.keys.append(key)
        self.place(key)
        return 0

    cdef void clear(self) noexcept:
        memset(self.slots, 0, self.slot_count * sizeof(Slot))
        self.keys.clear()

    cdef void place(self, Key key) noexcept:
        """Stores a borrowed reference to ``key`` in the first free slot of its probe sequence."""
        cdef size_t index = self.first_slot(key.hash)
        while self.slots[index].key != NULL:
            index = (index + 1) & (self.slot_count - 1)
        self.slots[index] = Slot(key.hash, <PyObject *>key)

    cdef int resize(self, size_t count) except -1:
        """Rehashes all keys into ``count`` slots, which must be a power of two."""
        cdef Scratch memory = Scratch()
        self.slots = <Slot *>reserve_scratch(memory, count * sizeof(Slot))
        self.memory = memory
        self.slot_count = count
        memset(self.slots, 0, count * sizeof(Slot))
        for key in self.keys:
            self.place(key)
        return 0


cdef class ProcessContext:
    """The ``ctx`` argument of :class:`mrcore.KeyedProcess`. It is valid only during the call that receives it."""

    cdef Key key
    cdef int64_t now
    cdef int64_t earliest  # the time of the earliest timer that the current call has set
    cdef bint is_in_timer

    cdef inline Key current(self):
        """Returns the key of the current call. Raises RuntimeError outside a call."""
        if self.key is None:
            raise RuntimeError("ctx was used after on_row() or on_timer() had ended")
        return self.key

    @property
    def state(self):
        """The key's state: any picklable object. It is initially None, and assigning None deletes it."""
        return self.current().state

    @state.setter
    def state(self, value):
        self.current().state = value

    @property
    def time(self):
        """The event time of the row or the timer, as a naive datetime in UTC."""
        self.current()
        return object_of(_c.MR_TYPE_TIMESTAMP, self.now)

    def set_timer(self, name, time):
        """Schedules ``on_timer`` for this key at an event time, replacing the key's timer of the same name."""
        cdef int64_t microseconds = 0
        if type(name) is not str or not PyDateTime_Check(time):
            raise TypeError(
                f"set_timer({name!r}, {time!r}) needs a str and a datetime, as in "
                "set_timer('quiet', ctx.time + timedelta(minutes=30))"
            )
        if count_of(time, &microseconds) < 0:
            count_of(plain_datetime(time), &microseconds)
        self.current().set_timer(name, microseconds, self.is_in_timer)
        self.earliest = min(self.earliest, microseconds)

    def cancel_timer(self, name):
        """Removes the key's timer of this name, if there is one."""
        if self.current().timers is not None:
            self.key.timers.pop(name, None)

    def __repr__(self):
        return "<ctx with state, time, set_timer() and cancel_timer()>"


def plain_datetime(time):
    """Converts a datetime of any subclass and time zone to a plain, naive ``datetime`` in UTC."""
    if time.utcoffset() is not None:
        time = time.astimezone(UTC)
    return datetime(time.year, time.month, time.day, time.hour, time.minute, time.second, time.microsecond)


@cython.final
cdef class RowEncoder:
    """Encodes the dicts that a user function yields as rows (:mod:`mrcore.kernels.streaming.event_records`).

    Args:
        names, types: the column names and types. Without names, there is one binary column, and ``convert`` serializes
            each yielded object into it.
        convert: called with a column index and a value that does not have the column's Python type. It returns a value
            of that type (bytes for JSON), or raises.
    """

    cdef tuple names
    cdef Columns columns
    cdef object convert
    cdef Scratch row

    def __init__(self, names, types, convert):
        self.names = tuple(names)
        self.columns = Columns(types)
        self.convert = convert
        self.row = Scratch()
        if max(len(self.names), 1) != self.columns.count:
            raise ValueError(
                f"expected one name per column, got {len(self.names)} names for {self.columns.count} columns"
            )

    cdef int encode(self, object element) except -1:
        """Encodes a yielded element into ``row``, with nulls for missing columns.

        Raises:
            YieldError: the element does not match the schema.
        """
        cdef uint32_t index, count = self.columns.count
        cdef Py_ssize_t matched_count = 0
        cdef mr_type kind
        self.row.used = 0
        memset(reserve_scratch(self.row, count // 8 + 1), 0, count // 8 + 1)
        self.row.used = count // 8 + 1
        if not self.names:
            return self.put(_c.MR_TYPE_BINARY, self.convert(0, element))
        if not isinstance(element, dict):
            raise YieldError(f"a function with schema= must yield dicts, got {type(element).__name__}")
        for index in range(count):
            if type(element) is dict:  # a subclass may have its own get()
                value = (<dict>element).get(self.names[index], MISSING)
            else:
                value = element.get(self.names[index], MISSING)
            matched_count += value is not MISSING
            kind = self.columns.column[index].type
            if value is None or value is MISSING:
                self.row.bytes[index // 8] |= 1 << index % 8
            elif kind == _c.MR_TYPE_JSON or not self.put(kind, value):
                if not self.put(kind, self.convert(index, value)):
                    raise YieldError(f"{self.names[index]!r} must be {self.columns.types[index]}, got {value!r}")
        if matched_count != len(element):
            unknown = [name for name in element if name not in self.names][0]
            raise YieldError(f"the column {unknown!r} is not in schema=, which has {', '.join(self.names)}")
        return 0

    cdef int put(self, mr_type kind, object value) except -1:
        """Appends a value to ``row``. Returns False, appending nothing, if it does not fit the type ``kind``."""
        cdef const char *text
        cdef Py_ssize_t size = 0
        cdef int64_t number = 0
        cdef int overflow = 0
        cdef double real
        if _c.mr_type_is_text(kind):
            if kind == _c.MR_TYPE_STRING and type(value) is str:
                text = _c.PyUnicode_AsUTF8AndSize(value, &size)
            elif kind != _c.MR_TYPE_STRING and type(value) is bytes:
                text = <bytes>value
                size = len(<bytes>value)
            else:
                return False
            self.row.used = mr_varint_put(reserve_scratch(self.row, VARINT_MAX), size) - self.row.bytes
            self.row.put(<const uint8_t *>text, size)
            return True
        if kind == _c.MR_TYPE_INT and type(value) is int:
            number = _c.PyLong_AsLongLongAndOverflow(value, &overflow)
        elif kind == _c.MR_TYPE_FLOAT and type(value) is float:
            real = value
            memcpy(&number, &real, sizeof(number))
        elif kind == _c.MR_TYPE_BOOL and type(value) is bool:
            number = value is True
        elif count_of(value, &number) != <int>kind:
            return False
        if not overflow:
            memcpy(reserve_scratch(self.row, sizeof(number)), &number, sizeof(number))
            self.row.used += sizeof(number)
        return not overflow


@cython.final
cdef class KeyedCalls:
    """Calls the user's ``on_row`` and ``on_timer`` for sorted events, and manages each key's state and timers.

    Args:
        on_row, on_timer: the user functions.
        names, types: the column names and types of an input row.
        key: the indices of the key columns.
        table: stores the keys that are not in the cache.
        wake_ups: receives the wake-up events that are at or after the ``limit`` of :meth:`run`.
        codec: encodes and decodes the state.
        memory: the size of the cache in bytes. It also limits one key's encoded state, and the rows of one call.
        ttl: microseconds without a row after which a key's state is reset to None.
        on_error: called with the exception of a user function, the key, and the row or the timer's name. It either
            raises, or returns to skip the call.
        on_unfit: called with a key, the exception from encoding or decoding its state, and whether it was being
            decoded. It must raise.

    Attributes:
        may_skip: whether ``on_error`` may return. If so, the state is encoded between calls, so that a failed call can
            be rolled back.
        count: the number of calls so far.
        last_event: timers that ``on_timer`` has set do not fire after this time.
    """

    cdef object on_row, on_timer, on_error, on_unfit
    cdef tuple names
    cdef list decoders
    cdef str key_name  # the name of the only key column, if its value is identical in all rows of a key
    cdef dict empty_row
    cdef Columns row, key_columns
    cdef KeyedTable table
    cdef RecordBuffer wake_ups
    cdef ValueCodec codec
    cdef RowEncoder encoder
    cdef OutputRows output
    cdef ProcessContext ctx
    cdef KeyCache cache
    cdef size_t memory
    cdef int64_t cache_bytes, ttl
    cdef Scratch value
    cdef list due  # a heap of the record keys of new wake-ups that sort before `limit`
    cdef bytes limit
    cdef const uint8_t *order  # the tie-breaking bytes of the current event
    cdef size_t order_size
    cdef uint32_t yields  # the number of rows that the current event has yielded
    cdef readonly uint64_t count
    cdef public bint may_skip
    cdef public int64_t last_event

    def __init__(self, on_row, on_timer, names, types, key, KeyedTable table not None, RecordBuffer wake_ups not None,
                 ValueCodec codec not None, RowEncoder encoder not None, OutputRows output not None, size_t memory,
                 int64_t ttl, on_error, on_unfit):
        self.on_row = on_row
        self.on_timer = on_timer
        self.on_error = on_error
        self.on_unfit = on_unfit
        self.names = tuple(names)
        self.row = Columns(types)
        if len(self.names) != self.row.count:
            raise ValueError(
                f"expected one name per column, got {len(self.names)} names for {self.row.count} columns"
            )
        self.decoders = [decoder_at(self.row, index) for index in range(self.row.count)]
        self.empty_row = dict.fromkeys(self.names)
        if len(key) == 1 and types[key[0]] not in ("float", "json"):
            self.key_name = self.names[key[0]]
        self.key_columns = Columns([types[index] for index in key])
        self.table = table
        self.wake_ups = wake_ups
        self.codec = codec
        self.encoder = encoder
        self.output = output
        self.ctx = ProcessContext()
        self.cache = KeyCache()
        self.memory = memory
        self.ttl = ttl
        self.value = Scratch()
        self.due = []
        self.last_event = INT64_MAX

    def run(self, bytes events not None, bytes limit, size_t offset):
        """Processes sorted events, starting at ``offset``, until the output is full or signals must be handled.

        Args:
            limit: no later block has an event whose record key is less than this. None if no events follow.

        Returns:
            The offset to resume from, or None if all events are processed.
        """
        cdef const uint8_t *start = events
        cdef const uint8_t *end = start + len(events)
        cdef const uint8_t *cursor = start + min(offset, <size_t>len(events))
        cdef const uint8_t *prefetch_cursor = cursor
        cdef const uint8_t *event_end
        cdef Event event, upcoming
        cdef bytes wake_up
        cdef size_t count = 0
        cdef size_t prefetched = 0
        self.limit = limit
        while cursor < end or self.due:
            if self.output.rows.used >= OUTPUT_BYTES or count == EVENTS_PER_CALL:
                PyErr_CheckSignals()
                return cursor - start
            count += 1
            while prefetched < count + LOOKAHEAD and prefetch_cursor < end and self.table.count > SLOTS_MIN:
                prefetch_cursor = read_event(prefetch_cursor, end, &upcoming)
                self.cache.prefetch(upcoming.hash)
                self.table.prefetch(upcoming.hash)
                prefetched += 1
            # Merge the block's events with the wake-ups that were scheduled while processing it.
            event_end = read_event(cursor, end, &event) if cursor < end else NULL
            wake_up = self.due[0] if self.due else None
            if wake_up is not None and (
                event_end == NULL or compare(wake_up, len(wake_up), event.order - WORD, event.order_size + WORD) < 0
            ):
                heappop(self.due)
                self.process_wake_up(wake_up, len(wake_up))
            elif event.kind == WAKE_UP:
                cursor = event_end
                self.process_wake_up(event.order - WORD, event.order_size + WORD)
            else:
                cursor = event_end
                self.process_row(&event)
            if self.cache_bytes > <int64_t>self.memory and self.is_cache_full():
                self.save()
                self.cache.clear()
                self.cache_bytes = 0
        return None

    def save(self):
        """Writes the keys that have changed into the table."""
        cdef Key key
        for key in self.cache.keys:
            if key.is_changed:
                self.cache_bytes += OBJECT_FACTOR * self.store(key)

    # ---- events

    cdef int process_row(self, const Event *event) except -1:
        """Decodes an event's row, calls ``on_row``, and fires or schedules the timers that the call has set."""
        cdef dict row = PyDict_Copy(self.empty_row)
        cdef Key key = self.cached_key(event.hash, event.key, event.key_size)
        cdef uint32_t index
        for index in range(self.row.count):
            self.row.column[index].nulls = 0
        read_row(event.row, event.row_size, self.row.column, self.row.count, 0)
        self.order = event.order
        self.order_size = event.order_size
        self.yields = 0
        try:
            for index in range(self.row.count):
                row[self.names[index]] = value_at(&self.row.column[index], 0, self.decoders[index])
        except Exception as error:  # a date outside Python's range, or invalid JSON
            self.on_error(error, self.user_key_of(key), row)
            return 0
        if key.key is MISSING and self.key_name is not None:
            key.key = row[self.key_name]
        if self.call(key, event.time, row, False) is None:
            return 0
        # A timer that was set in the past fires immediately.
        if self.ctx.earliest < event.time:
            self.fire_timers(key, event.time, event.time - 1)
        elif self.ctx.earliest < key.wake_up:
            self.schedule_wake_up(key, self.ctx.earliest)
        return self.sample_state_size(key)

    cdef int process_wake_up(self, const uint8_t *wake_up, size_t size) except -1:
        """Handles a wake-up, the event that is scheduled for a key's earliest timer, by firing the due timers.

        ``wake_up`` is the record key of the event. It is ignored if the key's wake-up has been rescheduled since.
        """
        cdef const uint8_t *encoded = wake_up + WORD + 1
        cdef int64_t time = get_time(wake_up)
        cdef Key key = self.cached_key(_c.mr_hash_xxh3(encoded, size - WORD - 1, 0), encoded, size - WORD - 1)
        if key.wake_up != time:
            return 0
        self.order = wake_up + WORD
        self.order_size = size - WORD
        self.yields = 0
        key.wake_up = INT64_MAX
        key.is_changed = True
        self.fire_timers(key, time, time)
        return self.sample_state_size(key)

    cdef int fire_timers(self, Key key, int64_t now, int64_t until) except -1:
        """Fires a key's timers up to the time ``until``, and schedules a wake-up for the remaining timers."""
        cdef int64_t time = 0
        cdef size_t firings_left = FIRINGS_MAX + (0 if key.timers is None else len(key.timers))
        cdef str name = key.first_timer(&time)
        while name is not None and time <= until:
            set_by_timer = key.timers.pop(name) & 1
            key.is_changed = True
            if not set_by_timer or now <= self.last_event:
                self.call(key, now, name, True)
            firings_left -= 1
            if not firings_left:
                raise UserCodeError(
                    f"on_timer() keeps setting the timer {name!r} of key {self.user_key_of(key)!r} to a time that "
                    "has already been reached: set it later than ctx.time"
                )
            name = key.first_timer(&time)
        if name is not None and time < key.wake_up:
            self.schedule_wake_up(key, time)
        return 0

    cdef int schedule_wake_up(self, Key key, int64_t time) except -1:
        """Schedules the event that fires a key's timers at ``time``.

        If the event sorts before ``limit``, it belongs to the current block of events, and goes to the heap ``due``.
        Otherwise it goes to ``wake_ups``, for a later block.
        """
        cdef size_t size = WORD + 1 + len(key.encoded)
        cdef bytes wake_up = PyBytes_FromStringAndSize(NULL, size)
        cdef uint8_t *out = put_time(<uint8_t *>PyBytes_AS_STRING(wake_up), time)
        out[0] = WAKE_UP_TAG
        memcpy(out + 1, <const char *>key.encoded, len(key.encoded))
        key.wake_up = time
        key.is_changed = True
        if self.limit is None or compare(wake_up, size, self.limit, len(self.limit)) < 0:
            heappush(self.due, wake_up)
            return 0
        out = put_word(self.wake_ups.begin(wake_up, size, WORD + 2), key.hash)
        out[0] = WAKE_UP
        out[1] = 0  # the value has an empty key, because the record key already contains it
        return 0

    cdef Key call(self, Key key, int64_t now, object argument, bint is_timer):
        """Calls ``on_row`` or ``on_timer``. Returns ``key``, or None if the call failed and was rolled back."""
        cdef size_t rows_before = self.output.rows.used
        cdef ProcessContext ctx = self.ctx
        cdef object user_key = self.user_key_of(key)
        # Save the state, so that it can be restored if the call fails.
        if self.may_skip and key.is_changed:
            self.cache_bytes += OBJECT_FACTOR * self.store(key)
        if add_time(key.touched, self.ttl) <= now:
            key.state = None
        if not is_timer or key.state is None:  # a state that a timer creates also gets a full ttl
            key.touched = now
        key.is_changed = True
        self.count += 1
        ctx.key = key
        ctx.now = now
        ctx.earliest = INT64_MAX
        ctx.is_in_timer = is_timer
        try:
            results = (self.on_timer if is_timer else self.on_row)(user_key, argument, ctx)
            if results is not None:
                for element in results if _c.PyGen_CheckExact(results) else elements_of(results):
                    self.emit(element, now, rows_before)
        except BaseException as error:
            ctx.key = None
            self.on_error(error, user_key, argument)
            assert self.may_skip
            self.output.rows.used = rows_before
            self.load(key)
            return None
        ctx.key = None
        return key

    cdef int emit(self, object element, int64_t now, size_t rows_before) except -1:
        """Adds a yielded element to the output. ``rows_before`` is the output's size in bytes when the call began."""
        cdef uint8_t[WORD] count
        if self.output.rows.used - rows_before > self.memory:
            raise BudgetError(
                f"one call for key {self.ctx.key.key!r} has yielded more than {self.memory:,} bytes of rows: yield "
                "them in several calls, or raise the memory"
            )
        self.encoder.encode(element)
        # A 32-bit big-endian sequence number keeps the rows of one event in order.
        put_word(count, self.yields)
        self.yields += 1
        return self.output.add(now, self.order, self.order_size, count + 4, 4, self.encoder.row.bytes,
                               self.encoder.row.used, NULL, 0)

    cdef int sample_state_size(self, Key key) except -1:
        """Counts an event of ``key``, and occasionally encodes the key to update the cache's estimated size.

        That happens when the key's count is a power of two, and after one in ``SAMPLE_INTERVAL`` of all calls.
        """
        cdef int64_t sample_weight
        key.calls += 1
        if not key.calls & (key.calls - 1):
            self.cache_bytes += OBJECT_FACTOR * self.store(key)
        elif not self.count % SAMPLE_INTERVAL and key.size <= SAMPLED_BYTES_MAX:
            # Assume that the unsampled keys have grown as much. Extrapolate less if the cache has few keys.
            sample_weight = min(SAMPLE_INTERVAL, len(self.cache.keys) // SAMPLE_INTERVAL + 1)
            self.cache_bytes += OBJECT_FACTOR * sample_weight * max(0, self.store(key))
        return 0

    # ---- the cache

    cdef Key cached_key(self, uint64_t hash, const uint8_t *encoded, size_t size):
        """Returns the ``Key`` for an encoded key, loading it from the table on a cache miss."""
        cdef Key key = self.cache.get(hash, encoded, size)
        if key is None:
            key = Key.__new__(Key)
            key.encoded = PyBytes_FromStringAndSize(<const char *>encoded, size)
            key.hash = hash
            key.key = MISSING  # decoded lazily, because a row may already contain the object
            self.load(key)
            self.cache.add(key)
            self.cache_bytes += KEY_BYTES + 2 * size + OBJECT_FACTOR * key.size
        return key

    cdef bint is_cache_full(self) noexcept:
        """Returns whether the cache must be written back and cleared.

        Large states may also use half of the table's free memory, because they are slow to encode and decode.
        """
        cdef size_t count = len(self.cache.keys)
        cdef size_t borrowed = self.table.free_memory() // 2
        return count > 1 and (count * KEY_BYTES > self.memory or self.cache_bytes > <int64_t>(self.memory + borrowed))

    cdef inline object user_key_of(self, Key key):
        """Returns the key as the Python object that user functions receive, decoding it on first use."""
        if key.key is MISSING:
            key.key = key_object(key.encoded, len(key.encoded), self.key_columns)
        return key.key

    cdef int load(self, Key key) except -1:
        """Loads a key's state and timers from the table, or resets them if the table does not have the key."""
        cdef mr_string value
        cdef uint64_t count = 0
        cdef uint64_t size = 0
        cdef const uint8_t *cursor
        cdef const uint8_t *end
        cdef const uint8_t *name
        self.table.find(key.hash, key.encoded, len(key.encoded), &value)
        key.state = None
        key.timers = None
        key.heap = None
        key.wake_up = INT64_MAX
        key.touched = INT64_MIN
        key.size = value.size
        key.is_changed = False
        if not value.size:
            return 0
        end = value.at + value.size
        key.touched = get_time(value.at)
        cursor = mr_varint_get(value.at + WORD, end, &count)
        if cursor == NULL or (count and end - cursor < WORD):
            raise CorruptionError("corrupt keyed state: the timers of a key do not parse")
        if count:
            key.wake_up = get_time(cursor)
            cursor += WORD
        for _ in range(count):
            name = mr_varint_get(cursor + WORD + 1, end, &size) if end - cursor > WORD + 1 else NULL
            if name == NULL or size > <uint64_t>(end - name):
                raise CorruptionError("corrupt keyed state: the timers of a key do not parse")
            key.set_timer(
                (<const char *>name)[:size].decode("utf-8", "surrogatepass"), get_time(cursor), cursor[WORD] != 0
            )
            cursor = name + size
        if value_end(cursor, end) != end:
            raise CorruptionError("corrupt keyed state: the state of a key does not parse")
        try:
            key.state = self.codec.decode(&cursor, end)
        except Exception as error:
            self.on_unfit(self.user_key_of(key), error, True)
        return 0

    cdef int64_t store(self, Key key) except? -1:
        """Encodes a key's state and timers into the table. Returns by how many bytes the encoding has grown."""
        cdef Scratch value = self.value
        cdef size_t size_before = key.size
        cdef size_t count = 0 if key.timers is None else len(key.timers)
        cdef int64_t packed_time
        cdef uint8_t *out
        cdef bytes text
        cdef str name
        value.used = 0
        if not count:
            key.wake_up = INT64_MAX
        # Without timers and state the value stays empty, which deletes the key.
        if count or key.state is not None:
            out = mr_varint_put(put_time(reserve_scratch(value, 2 * WORD + VARINT_MAX), key.touched), count)
            value.used = (put_time(out, key.wake_up) if count else out) - value.bytes
            for name, packed_time in key.timers.items() if count else ():
                text = name.encode("utf-8", "surrogatepass")
                out = put_time(reserve_scratch(value, WORD + 1 + VARINT_MAX), packed_time >> 1)
                out[0] = packed_time & 1
                value.used = mr_varint_put(out + 1, len(text)) - value.bytes
                value.put(text, len(text))
            try:
                encode_state(self.codec, <PyObject *>key.state, value, True)
            except Exception as error:
                self.on_unfit(self.user_key_of(key), error, False)
        if value.used + len(key.encoded) > self.memory:
            raise BudgetError(
                f"the state of key {self.user_key_of(key)!r:.200} has {value.used:,} bytes, and one key may have "
                f"{self.memory:,}: keep less in ctx.state, divide it among more keys, or raise the memory"
            )
        self.table.store(key.hash, key.encoded, len(key.encoded), value.bytes, value.used)
        key.size = value.used
        key.is_changed = False
        return <int64_t>key.size - <int64_t>size_before


cdef object elements_of(object results):
    """Returns an iterable of rows for a user function's return value, which must be one dict or an iterable."""
    if isinstance(results, dict):
        return (results,)
    if isinstance(results, (str, bytes, bytearray)) or not hasattr(type(results), "__iter__"):
        raise YieldError(f"a function returned {type(results).__name__}: yield rows, or return a list of them or None")
    return results
