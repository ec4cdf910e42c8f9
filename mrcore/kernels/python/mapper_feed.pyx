"""Runs lines or a text column on the native mapper machine, falling back to Python for the records that it declines.

Records are queued, then copied to the machine and validated as UTF-8 together. The writer receives the same pairs in
the same order as it would from the Python chain alone. It therefore samples, spills and calls combiners at the same
points, which keeps counters and float rounding unchanged.
"""
cimport cython
from cpython.exc cimport PyErr_CheckSignals
from libc.string cimport memcpy

from mrcore.kernels.base._c cimport MR_TYPE_STRING, int64_t, mr_column, mr_string, uint8_t, uint32_t
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.python.adder cimport FloatAdder
from mrcore.kernels.python.chain cimport Chain
from mrcore.kernels.python.codec cimport KeyCodec
from mrcore.kernels.python.mapper cimport (
    MR_MAPPER_BYTES, MR_MAPPER_FIRST_KEY, MR_MAPPER_NONE, MR_MAPPER_NUMBER, MR_MAPPER_PAUSED, MR_MAPPER_SCALAR,
    MR_MAPPER_STR, MR_MAPPER_TUPLE, MR_MAPPER_UNUSUAL, Machine, mr_mapper_pair, mr_mapper_record, mr_mapper_run,
    mr_mapper_stop,
)
from mrcore.kernels.python.pairs cimport (
    MR_TABLE_BATCH_KEY_MAX, NO_RECORD, NUMBERS, ORDERED, PairWriter, RecordFeed, mr_table_batch_put,
)
from mrcore.kernels.python.record_filter cimport begin_record, omits
from mrcore.kernels.values.columns cimport Columns

from mrcore.kernels.python.codec import TAG_FLOAT

cdef extern from "strings/mr_utf8_strings.h":
    bint mr_utf8_is_valid(const void *vector, const uint8_t *text, size_t size)

cdef extern from "base/mr_lower.h":
    void mr_copy_folded(uint8_t *to, const uint8_t *text, size_t size, int lower)

cdef enum:
    QUEUE_RECORDS = 256  # the maximum records queued before the mapper runs on them
    QUEUE_BYTES = 4 << 10  # stays in the L1 cache; a longer record is queued alone
    # If more than half the records of a trial fall back, the machine is paused. It is tried again later, because the
    # task may reach a file in another language. The pause doubles with each consecutive failed trial.
    TRIAL_RECORDS = 1024
    TRIAL_BYTES = 256 << 10  # a trial also ends after this many bytes
    PAUSE_TRIALS_MIN = 8
    PAUSE_TRIALS_MAX = 256
    CALL_BYTES = 64  # calling the Python functions takes about as long as their work on this many bytes

cdef uint8_t FLOAT = TAG_FLOAT


@cython.final
cdef class MapperFeed(RecordFeed):
    """A :class:`RecordFeed` that runs a native translation of the chain's functions where it can.

    Args:
        chain: must end in a :class:`PairWriter` or a :class:`FloatAdder`.
        encoding: None or UTF-8.
        is_current: called before each feed; returns whether the program's constants still match the functions.
        recheck: the same with a complete comparison, if a record that runs in Python may change the constants. It is
            called before the machine continues after such a record.
        recheck_bytes: the bytes of input that the Python functions process in about the time of that call.

    Attributes:
        translated: the number of records that did not fall back to Python.
    """

    cdef Machine machine
    cdef object is_current, recheck
    cdef size_t recheck_bytes
    cdef bint needs_recheck
    cdef PairWriter writer
    cdef FloatAdder adder
    cdef KeyCodec decoder  # set if the writer needs keys as objects, for a partitioner or a descending order
    cdef mr_mapper_record[QUEUE_RECORDS] queue
    cdef size_t[QUEUE_RECORDS] offsets  # of the queued records, as RecordFeed.run() takes them
    cdef size_t queued
    cdef const uint8_t *queue_text  # the first queued record
    cdef bint is_outdated
    cdef int64_t paused_until, trial_start, trial_fallbacks  # in records
    cdef size_t trial_bytes
    cdef int64_t next_pause  # in multiples of the trial's length
    cdef readonly int64_t translated

    def __init__(self, Chain chain not None, str tokenizer="lines", bint lower=False, str encoding=None, *,
                 Machine machine not None, is_current, recheck=None, size_t recheck_bytes=0, cell=None):
        RecordFeed.__init__(self, chain, tokenizer, lower, encoding, cell=cell)
        if encoding is not None and not self.is_utf8:
            raise ValueError(f"a translated mapper reads only bytes and UTF-8, got the encoding {encoding}")
        self.machine = machine
        self.is_current = is_current
        self.recheck = recheck
        self.recheck_bytes = recheck_bytes
        self.next_pause = PAUSE_TRIALS_MIN
        if isinstance(chain.sink, FloatAdder):
            self.adder = chain.sink
        self.writer = chain.sink if self.adder is None else self.adder.writer
        if self.writer.place is not None or self.writer.keys.descending is not None:
            self.decoder = KeyCodec()
        # Restrict the machine to the types that the writer accepts.
        machine.state.is_descending = self.writer.keys.descending is not None
        machine.state.record_type = MR_MAPPER_STR if self.is_utf8 else MR_MAPPER_BYTES
        machine.state.value_types = MR_MAPPER_SCALAR | MR_MAPPER_TUPLE
        if self.writer.ones:
            machine.state.value_types = 0
        elif self.writer.wanted == NUMBERS:
            machine.state.value_types = MR_MAPPER_NUMBER
        elif self.writer.wanted == ORDERED:
            machine.state.value_types &= ~MR_MAPPER_NONE

    def feed(self, const uint8_t[::1] data, size_t start, size_t stop, bint final):
        """Maps the text records in ``data``, including any that are still queued at the end.

        The arguments and the result are the same as for :meth:`RecordFeed.feed`.
        """
        self.is_outdated = self.is_outdated or not self.is_current()
        self.queued = 0
        result = RecordFeed.feed(self, data, start, stop, final)
        self.run_queue()
        self.cell[0] = NO_RECORD
        return result

    def feed_column(self, Columns columns not None, uint32_t index, places):
        """Maps the strings of a batch's column, each as one record. A null counts as a record without pairs.

        Args:
            places: the position of each row in its file, which takes the role of a record's offset.
        """
        if index >= columns.count or columns.column[index].type != MR_TYPE_STRING or not self.is_utf8 or self.lower:
            raise ValueError(f"column {index} is not a column of strings, or the feed does not take them as they are")
        cdef const mr_column *column = &columns.column[index]
        cdef size_t row, place
        self.is_outdated = self.is_outdated or not self.is_current()
        self.queued = 0
        for row in range(columns.rows):
            place = places[row]
            if self.record_filter is not None and omits(self.record_filter, self.base + place):
                self.skipped += 1
            elif not (column.nulls and column.null[row]):
                self.queue_string(column.strings[row], place)
            elif self.is_skipped(place):
                self.skipped += 1
            else:
                self.records += 1
                self.translated += 1
        self.run_queue()
        self.cell[0] = NO_RECORD

    cdef int run(self, const uint8_t *text, size_t size, size_t at) except -1:
        """Maps the record at offset ``at``. This is a separate function so that a pause adds little to each record."""
        if self.records < self.paused_until:  # a pause begins with an empty queue
            return self.run_in_python(text, size, at)
        return self.queue_record(text, size, at)

    cdef int queue_record(self, const uint8_t *text, size_t size, size_t at) except -1:
        """Queues a record, or runs it in Python if it is too long or the machine is disabled."""
        if self.record_filter is not None and omits(self.record_filter, self.base + at):
            self.skipped += 1
            return 0
        if self.queued and (self.queued == QUEUE_RECORDS or text + size - self.queue_text > QUEUE_BYTES):
            self.run_queue()
        if not self.queued:
            if not self.accepts(size):
                return self.run_in_python(text, size, at)
            self.queue_text = text
        return self.append(text - self.queue_text, size, at)

    cdef inline int queue_string(self, mr_string string, size_t place) except -1:
        """Does the same for a value of a column. The values are not adjacent, so each is copied to the machine now."""
        if self.queued and (self.queued == QUEUE_RECORDS or self.queue_bytes() + string.size > QUEUE_BYTES):
            self.run_queue()
        if not self.queued and not self.accepts(string.size):
            return self.run_in_python(string.at, string.size, place)
        cdef size_t start = self.queue_bytes() if self.queued else 0
        if string.size:  # an empty string may have no address
            memcpy(self.machine.input + start, string.at, string.size)
        self.queue_text = self.machine.input
        return self.append(start, string.size, place)

    cdef inline bint accepts(self, size_t size) noexcept:
        """Returns whether the machine is enabled, and has room for a record of this size."""
        return size <= self.machine.record_bytes_max and self.records >= self.paused_until and not self.is_outdated

    cdef inline bint is_skipped(self, size_t at) except -1:
        return self.skip is not None and self.base + at in self.skip

    cdef inline int append(self, size_t start, size_t size, size_t at) except -1:
        """Adds the record that begins ``start`` bytes after ``queue_text`` to the queue."""
        self.queue[self.queued] = mr_mapper_record(start, size, self.is_skipped(at), 0)
        self.offsets[self.queued] = at
        self.queued += 1
        return 0

    cdef inline size_t queue_bytes(self) noexcept:
        """Returns the size of the text up to the end of the last queued record."""
        return self.queue[self.queued - 1].start + self.queue[self.queued - 1].size

    cdef inline int run_in_python(self, const uint8_t *text, size_t size, size_t at) except -1:
        self.needs_recheck = self.recheck is not None
        return RecordFeed.run(self, text, size, at)

    cdef int run_queue(self) except -1:
        """Runs the queued records on the machine in order, falling back to Python for each that it declines."""
        cdef size_t next = 0
        cdef mr_mapper_stop stop
        cdef mr_mapper_record *record
        if not self.queued:
            return 0
        self.trial_bytes += self.queue_bytes()
        if self.queue_text != self.machine.input:  # the strings of a column are already there, and valid
            self.copy_queue()
        while next < self.queued:
            if self.needs_recheck and not self.is_outdated:
                self.needs_recheck = False
                self.is_outdated = not self.recheck()
            stop = MR_MAPPER_UNUSUAL if self.is_outdated else self.run_machine(&next)
            if stop == MR_MAPPER_PAUSED:
                continue
            self.machine.raise_callback_error()
            record = &self.queue[next]
            self.run_in_python(self.queue_text + record.start, record.size, self.offsets[next])
            next += 1
            # A first key goes through Python only to set the key type, so it does not count as a fallback.
            if stop == MR_MAPPER_FIRST_KEY:
                self.translated += 1
            else:  # the recheck counts as the number of such records that Python could run in its time
                self.trial_fallbacks += 1 + self.recheck_bytes // (record.size + CALL_BYTES)
        self.set_current_record(&self.queue[self.queued - 1])
        self.queued = 0
        if self.records - self.trial_start >= TRIAL_RECORDS or self.trial_bytes >= TRIAL_BYTES:
            self.end_trial(self.records - self.trial_start)
        elif 2 * self.trial_fallbacks > TRIAL_RECORDS:  # the trial would fail, whatever its other records do
            self.end_trial(TRIAL_RECORDS)
        return PyErr_CheckSignals()

    cdef inline mr_mapper_stop run_machine(self, size_t *next) except *:
        """Runs the machine from the queued record ``next[0]`` on until it stops, and writes its pairs."""
        cdef size_t first = next[0]
        self.machine.state.key_type = self.writer.keys.letters
        cdef mr_mapper_stop stop = mr_mapper_run(&self.machine.state, self.machine.input, self.queue, self.queued, next)
        self.write_pairs(&self.queue[first])
        self.records += next[0] - first
        self.translated += next[0] - first
        if self.record_filter is not None and next[0] > first:
            self.set_current_record(&self.queue[next[0] - 1])
        return stop

    cdef int copy_queue(self) except -1:
        """Copies the queued records to the machine, and marks those with invalid UTF-8 for the Python fallback."""
        cdef uint8_t *text = self.machine.input
        cdef size_t size = self.queue_bytes()
        cdef const void *vector = dispatch().vector
        cdef size_t index
        mr_copy_folded(text, self.queue_text, size, self.lower)
        if self.is_utf8 and not mr_utf8_is_valid(vector, text, size):
            for index in range(self.queued):
                if not mr_utf8_is_valid(vector, text + self.queue[index].start, self.queue[index].size):
                    self.queue[index].is_declined = True
        return 0

    cdef void end_trial(self, int64_t trial_records) noexcept:
        """Pauses the native mapper if most records since the last check fell back to Python, and resets the counts."""
        if 2 * self.trial_fallbacks > trial_records:
            self.paused_until = self.records + self.next_pause * trial_records
            self.next_pause = min(2 * self.next_pause, <int64_t>PAUSE_TRIALS_MAX)
        else:
            self.next_pause = PAUSE_TRIALS_MIN
        self.trial_start = max(self.records, self.paused_until)
        self.trial_fallbacks = 0
        self.trial_bytes = 0

    cdef inline int set_current_record(self, const mr_mapper_record *record) except -1:
        """Stores the record's input offset, so that an error can name the record."""
        self.offset = self.base + self.offsets[record - self.queue]
        self.cell[0] = self.offset
        if self.record_filter is not None:
            begin_record(self.record_filter, self.offset)
        return 0

    cdef int write_pairs(self, const mr_mapper_record *record) except -1:
        """Passes the pairs of the machine's last run, which started at ``record``, to the writer."""
        cdef const mr_mapper_pair *pairs = self.machine.state.pairs
        cdef const mr_mapper_pair *end = self.machine.state.next_pair
        cdef const mr_mapper_pair *pair = pairs
        cdef PairWriter writer = self.writer
        while True:
            if self.decoder is None:
                pair = fill_batch(writer, pair, end)
            if pair == end:
                return 0
            # This pair takes the slow path, which may fail, so find the record that produced it.
            while pairs + record.pairs_end <= pair:
                record += 1
            self.set_current_record(record)
            if self.record_filter is None:
                self.write_pair(pair)
            else:
                try:
                    self.write_pair(pair)
                except BaseException as error:
                    if not self.record_filter.on_failure(error):
                        raise
            pair += 1

    cdef inline int write_pair(self, const mr_mapper_pair *pair) except -1:
        """Passes one pair to the writer, by the slow path."""
        cdef double real
        if self.decoder is not None:
            self.write_objects(pair)
        elif not pair.value_size:
            self.writer.take_int(pair.key, pair.key_size, pair.integer)
        elif self.adder is not None and pair.value[0] == FLOAT:
            memcpy(&real, pair.value + 1, sizeof(real))
            self.adder.take_float(pair.key, pair.key_size, real)
        else:
            self.writer.take_value(pair.key, pair.key_size, pair.value, pair.value_size)
        return 0

    cdef int write_objects(self, const mr_mapper_pair *pair) except -1:
        """Decodes a pair to Python objects, and passes it to the chain's sink."""
        cdef const uint8_t *cursor = pair.value
        self.decoder.set_kinds(self.writer.keys.kinds)
        key = self.decoder.decode(pair.key, pair.key_size)
        value = self.writer.values.decode(&cursor, cursor + pair.value_size) if pair.value_size else pair.integer
        return self.chain.sink.take((key, value))


cdef inline const mr_mapper_pair *fill_batch(
    PairWriter writer, const mr_mapper_pair *first, const mr_mapper_pair *end
) noexcept:
    """Adds int pairs directly to the writer's batch, as a fast path of :meth:`PairWriter.take_int`.

    Returns the first pair that needs the slow path, or ``end``.
    """
    cdef const mr_mapper_pair *pair = first
    cdef bint is_full = writer.is_full
    cdef bint takes_any = not writer.counts_ones
    if writer.table is None or writer.bypass:
        return first
    while pair < end and not is_full:
        if pair.value_size or pair.key_size > MR_TABLE_BATCH_KEY_MAX or not (takes_any or pair.integer == 1):
            break
        is_full = mr_table_batch_put(&writer.batch, pair.key, pair.key_size, pair.integer)
        pair += 1
    writer.is_full = is_full
    writer.pairs += pair - first
    return pair
