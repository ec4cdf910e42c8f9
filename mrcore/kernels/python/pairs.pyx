# cython: language_level=3
"""Streams the pairs of user functions into the combiner table and the sort buffer, without building a list.

A :class:`RecordFeed` splits text into records and runs a chain on each; an :class:`ElementFeed` runs a chain on a list
of elements. Both can skip given records. They store the current record's offset in a shared int64, the ``cell``, which
another process can read if this one dies.

A :class:`PairWriter` ends the chain. If ints are summed, it buffers keys in batches, so that the table's cache lines
can be prefetched. All other values, and ints whose sum would overflow int64, go directly to the sort buffer, encoded by
``mrcore/kernels/python/codec.pyx``.
"""
cimport cython
from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.object cimport PyObject
from cpython.tuple cimport PyTuple_GET_ITEM, PyTuple_GET_SIZE
from libc.string cimport memset

import codecs

from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport int64_t, uint8_t, uint32_t
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.memory cimport Pages, Scratch, reserve_scratch
from mrcore.kernels.python._objects cimport SHORT_UTF8_BYTES, append_byte, short_utf8_of, str_of
from mrcore.kernels.python.chain cimport END, Chain, Sink
from mrcore.kernels.python.codec cimport STATE_TAG, KeyCodec, ValueCodec, may_imitate_none, put_int_value
from mrcore.kernels.python.record_filter cimport admits
from mrcore.kernels.shuffle._c cimport (
    MR_RADIX_ADD_SLACK, MR_TABLE_ADD_SLACK, mr_radix_add, mr_table_cursor, mr_table_next,
)
from mrcore.kernels.shuffle.sort_buffer cimport SortBuffer
from mrcore.kernels.shuffle.combiner cimport CountTable

from mrcore.kernels.python.chain import YieldError, unordered_error
from mrcore.kernels.python.codec import KeyTypeError
from mrcore.kernels.python.fold import holds_nan
from mrcore.kernels.text.tokenize import TOKENIZERS

cdef enum:
    BATCH = 256  # the maximum number of buffered long keys
    KEY_MAX = 4096  # longer keys bypass the table
    KEY_BUFFER_BYTES = 64 << 10  # capacity for the buffered long keys
    PREFIX = 2  # size of the partition number before each key, if a user's partitioner chooses it


PREFIX_BYTES = PREFIX


class RecordTooLarge(Exception):
    """A record of ``size`` bytes does not fit even in an empty buffer."""

    def __init__(self, size):
        self.size = size


@cython.final
cdef class PairWriter(Sink):
    """Writes ``(key, value)`` pairs to a sort buffer, summing ints in a combiner table first if there is one.

    Args:
        owner: provides ``flush_table()``, which empties the table into the buffer, and ``spill()``, which empties the
            buffer.
        keys, values: the key codec and the value codec.
        buffer: a sort buffer of kind ``"values"``.
        table: the combiner table, which sums int values by key.
        ones: whether every value counts as 1.
        place, partitions: a partitioner and the partition count. If given, ``place(key, partitions) % partitions`` is
            written as two bytes before each key.
        fold: the kind of the :class:`mrcore.kernels.python.fold.Folder` that will receive the values, or None. A value
            that it could never accept is rejected here, while its input record is still known.
        leading: if the order of values matters, the values that the table may combine: ``"ints"`` or ``"ones"``. At the
            first other value, ``owner.leave_table()`` must flush and remove the table. If a pair is then too large,
            ``owner.enlarge_buffer()`` returns whether it gave the table's memory to the buffer.

    Attributes:
        pairs: the number of pairs received.
        added: the number of pairs that bypassed the table.
    """

    def __init__(self, owner, KeyCodec keys not None, ValueCodec values not None, SortBuffer buffer not None,
                 CountTable table=None, *, bint ones=False, place=None, uint32_t partitions=1, fold=None,
                 leading=None):
        self.owner = owner
        self.has_leading = leading is not None
        self.is_uniform = self.has_leading
        self.counts_ones = leading == "ones"
        self.keys = keys
        self.values = values
        self.buffer = buffer
        self.table = table
        self.ones = ones
        self.place = place
        self.partitions = partitions
        self.fold = fold
        if ones:
            self.wanted = ANYTHING
        elif fold in ("sum", "mean"):
            self.wanted = NUMBERS
        elif fold in ("min", "max"):
            self.wanted = ORDERED
        else:
            self.wanted = ANYTHING
        self.last = object()  # a sentinel; None could be a user's value
        self.last_number = 1
        self.key = Scratch()
        self.value = Scratch()
        self.past = Scratch()
        self.pages = Pages(KEY_BUFFER_BYTES + MR_TABLE_ADD_SLACK + (BATCH + 2) * (sizeof(uint32_t) + sizeof(int64_t)))
        self.text = <uint8_t *>self.pages.address
        self.number = <int64_t *>(self.text + KEY_BUFFER_BYTES + MR_TABLE_ADD_SLACK)
        self.offset = <uint32_t *>(self.number + BATCH + 2)

    def replace(self, CountTable table, SortBuffer buffer not None):
        """Switches to another table and sort buffer. No keys may be buffered."""
        self.table = table
        self.buffer = buffer
        self.text_type = NULL
        self.plain = NULL

    cdef int take(self, object element) except -1:
        return 0 if take_word(self, <PyObject *>element) else self.take_encoded(element)

    cdef int take_all(self, object items) except -1:
        while True:
            element = next(items, END)
            if element is END:
                return 0
            if not take_word(self, <PyObject *>element):
                self.take_encoded(element)

    cdef int take_encoded(self, object element) except -1:
        """Validates and encodes any pair, and adds it to the table or the sort buffer. This is the slow path."""
        cdef const uint8_t *text = NULL
        cdef Py_ssize_t size = 0
        cdef uint8_t[SHORT_UTF8_BYTES] key_buffer
        if type(element) is not tuple or PyTuple_GET_SIZE(element) != 2:
            if type(element) is not list or len(<list>element) != 2:
                raise YieldError(f"not a (key, value) pair: {describe(element)}")
            element = tuple(<list>element)
        key = <object>PyTuple_GET_ITEM(element, 0)
        value = <object>PyTuple_GET_ITEM(element, 1)
        self.pairs += 1
        cdef bint is_for_table = self.table is not None and (value is self.last or self.ones or self.keep_number(value))
        if self.is_uniform and not is_for_table and not self.keep_number(value):
            self.leave_table()
        # A text key of the established type needs no codec.
        if type_of(<PyObject *>key) == self.text_type:
            text = <const uint8_t *>text_of(key, &size, key_buffer)
        if text == NULL:
            self.encode_key(key)
            text = self.key.bytes
            size = self.key.used
        elif size < MR_RADIX_ADD_SLACK and text != key_buffer:  # the table and buffer read past a key's end
            _c.mr_bytes_copy(key_buffer, text, size)
            text = key_buffer
        return self.buffer_pair(text, size, self.last_number) if is_for_table else self.add_value(text, size, value)

    cdef int take_int(self, const uint8_t *key, size_t size, int64_t number) except -1:
        """Consumes a pair with an int value. The key must be encoded as by ``keys``, and have 16 readable bytes."""
        cdef bint suits_table = number == 1 or not self.counts_ones
        self.pairs += 1
        if suits_table and self.table is not None:
            return self.buffer_pair(key, size, number)
        if self.is_uniform and not suits_table:
            self.leave_table()
        self.value.used = 0
        put_int_value(self.value, number)
        return self.add(key, size, self.value.bytes, self.value.used)

    cdef int take_value(self, const uint8_t *key, size_t size, const uint8_t *value, size_t value_size) except -1:
        """Adds an encoded pair to the sort buffer. The value must be valid for the aggregate, and not be an int."""
        self.pairs += 1
        if self.is_uniform:
            self.leave_table()
        return self.add(key, size, value, value_size)

    cdef int leave_table(self) except -1:
        """Has the owner flush and remove the combiner table, so that later values keep their order."""
        self.is_uniform = False
        self.owner.leave_table()
        return 0

    cdef bint keep_number(self, object value) except -1:
        """Caches an int in ``last`` and ``last_number``. Returns False if the table cannot sum this value."""
        cdef int overflow = 0
        if type(value) is not int:
            return False
        cdef int64_t number = _c.PyLong_AsLongLongAndOverflow(value, &overflow)
        if overflow or (self.counts_ones and number != 1):
            return False
        self.last = value
        self.last_number = number
        return True

    cdef int encode_key(self, object key) except -1:
        """Encodes a key into ``self.key``, after any partition prefix, and followed by readable padding."""
        self.key.used = 0
        if self.place is not None:
            reserve_scratch(self.key, PREFIX)
            self.key.used = PREFIX
        try:
            self.keys.encode(key, self.key)
        except (KeyTypeError, ValueError) as error:
            raise YieldError(str(error)) from None
        reserve_scratch(self.key, MR_RADIX_ADD_SLACK)
        if self.place is not None:
            self.put_partition(key)
        elif type(key) is bytes or type(key) is str:
            self.text_type = type_of(<PyObject *>key)
            self.plain = NULL if self.table is None else self.text_type
        return 0

    cdef int put_partition(self, object key) except -1:
        """Calls the user's partitioner, and writes its result before the encoded key. Its exceptions propagate."""
        if self.keys.has_other_forms:  # normalize, or the partitioner could separate equal keys, e.g. by zone
            key = self.keys.decode(self.key.bytes + PREFIX, self.key.used - PREFIX)
        cdef uint32_t partition = self.place(key, self.partitions) % self.partitions
        self.key.bytes[0] = <uint8_t>(partition >> 8)
        self.key.bytes[1] = <uint8_t>partition
        return 0

    cdef int add_value(self, const uint8_t *key, size_t size, object value) except -1:
        """Checks that the aggregate accepts ``value``, encodes it, and adds the pair to the sort buffer."""
        if self.wanted != ANYTHING and type(value) is not int and not (self.wanted == NUMBERS and type(value) is float):
            check_value(self.fold, value)
        self.value.used = 0
        self.values.encode(value, self.value)
        return self.add(key, size, self.value.bytes, self.value.used)

    cdef int buffer_pair(self, const uint8_t *key, size_t size, int64_t number) except -1:
        """Buffers a key and its int for the table, unless they must bypass it. Reads at least 16 bytes of the key."""
        cdef size_t used = self.offset[self.waiting]
        if size > KEY_MAX or self.bypass > 0:
            if size > KEY_BUFFER_BYTES and self.is_uniform:  # the key may need the table's memory
                self.leave_table()
            return self.add_number(key, size, number)
        if size <= MR_TABLE_BATCH_KEY_MAX:
            if self.is_full:
                self.add_batch()
            self.is_full = mr_table_batch_put(&self.batch, key, size, number)
            return 0
        if self.waiting == BATCH or KEY_BUFFER_BYTES - used < size:
            self.add_long_keys()
            used = 0
        _c.mr_bytes_copy(self.text + used, key, size)
        self.number[self.waiting] = number
        self.waiting += 1
        self.offset[self.waiting] = <uint32_t>(used + size)
        return 0

    cdef int add_number(self, const uint8_t *key, size_t size, int64_t number) except -1:
        """Adds a key and its int directly to the sort buffer, bypassing the table."""
        if key != self.key.bytes:  # copy to get readable padding; self.key may be in use
            self.past.used = 0
            self.past.reserve(size + MR_RADIX_ADD_SLACK)
            self.past.put(key, size)
            key = self.past.bytes
        self.bypass -= self.bypass > 0
        self.value.used = 0
        put_int_value(self.value, number)
        return self.add(key, size, self.value.bytes, self.value.used)

    cdef int add_batch(self) except -1:
        """Adds the buffered short keys to the table. A pair whose sum would overflow goes to the sort buffer."""
        cdef mr_table_pair overflowed
        cdef _c.mr_status status
        while True:
            status = mr_table_add_batch(&self.table.table, &self.batch, &overflowed)
            if status == _c.MR_OK:
                self.is_full = False
                return 0
            if status == _c.MR_OVERFLOW:
                self.add_number(<const uint8_t *>&overflowed, mr_table_pair_len(&overflowed), overflowed.value)
            elif not self.table.grow():
                self.owner.flush_table()

    cdef int add_long_keys(self) except -1:
        """Adds the buffered long keys to the table. A pair whose sum would overflow goes to the sort buffer."""
        cdef size_t next = 0
        cdef size_t n = self.waiting
        cdef _c.mr_status status
        self.waiting = 0
        while next < n:
            status = self.table.add(self.text, self.offset, self.number, n, &next)
            if status == _c.MR_NEED_ROOM:
                self.owner.flush_table()
            elif status == _c.MR_OVERFLOW:
                self.add_number(self.text + self.offset[next], self.offset[next + 1] - self.offset[next],
                                self.number[next])
                next += 1
        return 0

    def take_ones(self, CountTable table not None):
        """Adds each key of a count table to the sort buffer.

        A count of n is stored as n values equal to 1, run-length encoded (see :class:`Groups`).
        """
        cdef mr_table_cursor cursor
        cdef uint8_t[32] short_key  # at least MR_TABLE_SCRATCH and MR_RADIX_ADD_SLACK
        cdef const uint8_t *key
        cdef size_t size = 0
        cdef int64_t count = 0
        cdef Scratch value = Scratch()
        memset(&cursor, 0, sizeof(cursor))
        memset(short_key, 0, sizeof(short_key))
        while True:
            key = mr_table_next(&table.table, &cursor, short_key, &size, &count)
            if key == NULL:
                return
            value.used = 0
            if count > 1:
                append_byte(value, STATE_TAG)
                append_byte(value, 1)
            put_int_value(value, count)
            self.add(key, size, value.bytes, value.used)

    def add_stored(self, bytes key not None, bytes values not None):
        """Adds an encoded key with its encoded values to the buffer."""
        cdef bytes padded = key + bytes(MR_RADIX_ADD_SLACK)
        self.add(padded, len(key), values, len(values))

    def sample(self, CountTable table, int64_t pairs, int64_t bytes_max=1 << 62):
        """Counts the next ``pairs`` keys that go to the sort buffer in ``table``, then calls ``owner.sampled()``.

        That call comes before the last of these pairs is added, or earlier if their size would exceed ``bytes_max``.
        """
        self.sample_room = bytes_max
        self.samples = table
        self.sampling = pairs

    cdef int add_sample(self, const uint8_t *key, size_t size) except -1:
        """Counts a key in the sample table, and notifies the owner once the sample is complete."""
        cdef uint32_t[2] offset
        cdef int64_t number = 1
        cdef size_t next = 0
        offset[0] = 0
        offset[1] = <uint32_t>min(size, <size_t>KEY_MAX)
        self.samples.add(key, offset, &number, 1, &next)
        if size > KEY_BUFFER_BYTES:  # the key may need the table's memory
            self.is_uniform = False
        self.sampling = 0 if self.sample_room < 0 else self.sampling - 1
        if not self.sampling:
            self.owner.sampled()
        return 0

    cdef int add(self, const uint8_t *key, size_t size, const uint8_t *value, size_t value_size) except -1:
        """Adds an encoded pair to the sort buffer, spilling if it is full. Raises RecordTooLarge if it cannot fit."""
        cdef uint32_t chunks_wanted = 0
        self.added += 1
        if self.sampling:
            self.sample_room -= size + value_size
            self.add_sample(key, size)
        if mr_radix_add(&self.buffer.radix, key, size, NULL, value, value_size, &chunks_wanted) == _c.MR_OK:
            return 0
        while True:
            try:
                while not self.buffer.add(key, size, value, value_size):
                    self.owner.spill()
                return 0
            except MemoryError:
                if not self.has_leading or not self.owner.enlarge_buffer():
                    raise RecordTooLarge(size + value_size) from None

    def finish(self):
        """Adds all buffered keys to the table. Call it after the last pair."""
        if self.table is not None:
            self.add_batch()
        self.add_long_keys()


cdef inline const char *text_of(object key, Py_ssize_t *size, uint8_t *buffer) except? NULL:
    """Returns the encoding of a bytes or str key if that is just its raw text, or NULL if it needs the codec."""
    if type(key) is str:
        return short_utf8_of(key, size, buffer)
    size[0] = size_of(<PyObject *>key)
    return NULL if may_imitate_none(bytes_of(<PyObject *>key)) else bytes_of(<PyObject *>key)


cdef int check_value(str fold, object value) except -1:
    """Raises YieldError for a value that the aggregate ``fold`` (sum, mean, min or max) can never accept."""
    if fold == "sum" or fold == "mean":
        if not isinstance(value, (float, int)):
            raise YieldError(f"{fold.title()} needs ints or floats, got {type(value).__name__}: "
                             "for other types use mr.Aggregate")
    elif value is None or (value != value if isinstance(value, float) else holds_nan(value)):
        raise unordered_error(fold.title(), "None" if value is None else "NaN")
    return 0


cdef str describe(object element):
    """Returns the type and shortened repr of an element, for an error message."""
    if element is None:
        return "None"
    if type(element) is tuple or type(element) is list:
        return f"a {type(element).__name__} of {len(element)}: {short(element)}"
    return f"{type(element).__name__}: {short(element)}"


cdef str short(object element):
    """Returns the repr of an element, shortened. Only the beginning of long strings is formatted."""
    if isinstance(element, (str, bytes)) and len(element) > 100:
        return repr(element[:100]) + "..."
    try:
        text = repr(element)
    except Exception as error:
        return f"(its repr fails: {type(error).__name__})"
    return text if len(text) <= 100 else text[:100] + "..."


cdef class RecordFeed:
    """Splits text into records, and runs a chain on each. It is a sink for :class:`mrcore.engine.text.keys.KeyFeed`.

    Args:
        chain: receives each record as ``bytes`` or, with an encoding, as ``str``.
        tokenizer: defines a record; one of :data:`mrcore.kernels.text.tokenize.TOKENIZERS`.
        lower: whether to fold ``A-Z`` to ``a-z``.
        encoding: the text's encoding, or None for bytes.
        cell: an int64 that always holds the offset of the current record, or -1 outside of :meth:`feed`. After an error
            it holds the offset of the record that failed.

    Attributes:
        base: the file offset of the data being fed, which the caller sets.
        offset: the file offset of the current record.
        skip: a set of offsets, or None. These records are neither decoded nor run, and count in ``skipped`` instead of
            ``records``.
        record_filter: a :class:`mrcore.kernels.python.record_filter.RecordFilter`, or None. It omits further records in
            the same way, and may let the feed continue after an exception.
    """

    def __init__(self, Chain chain not None, str tokenizer="lines", bint lower=False, str encoding=None, *, cell=None):
        self.chain = chain
        self.tokenizer = TOKENIZERS.index(tokenizer)
        self.lower = lower
        self.encoding = encoding
        self.is_utf8 = encoding is not None and codecs.lookup(encoding).name == "utf-8"
        self.cell = cell_of(cell)

    def feed(self, const uint8_t[::1] data, size_t start, size_t stop, bint final):
        """Runs the chain on each complete record in ``data[start:stop]``, and returns the offset to resume from.

        The arguments and the result are as for :meth:`mrcore.kernels.shuffle.combiner.CountTable.feed`. After an
        exception from the chain or a UnicodeDecodeError, :attr:`offset` identifies the record.
        """
        cdef _c.mr_tokenize_fn tokenize = dispatch().tokenize[self.tokenizer]
        cdef _c.mr_token_block block
        cdef size_t block_start = start
        cdef size_t size, end_index, start_index
        cdef size_t record_start = 0
        cdef bint in_record = False
        if start > stop or stop > <size_t>data.shape[0]:
            raise IndexError(f"the range [{start}, {stop}) is not within the {data.shape[0]} bytes of data")
        block.inside = 0
        # The tokenizer lists the record starts and ends in each block. A record may span blocks.
        while block_start < stop:
            size = min(stop - block_start, <size_t>_c.MR_TOKEN_BLOCK)
            tokenize(&data[block_start], size, &block)
            start_index = 0
            for end_index in range(block.ends):
                if not in_record:
                    record_start = block_start + block.start[start_index]
                    start_index += 1
                in_record = False
                self.run(&data[0] + record_start, block_start + block.end[end_index] - record_start, record_start)
            if start_index < block.starts:
                record_start = block_start + block.start[start_index]
                in_record = True
            block_start += size
        if in_record and final:
            self.run(&data[0] + record_start, stop - record_start, record_start)
            in_record = False
        self.cell[0] = NO_RECORD
        return record_start if in_record else stop

    cdef int run(self, const uint8_t *text, size_t size, size_t at) except -1:
        """Publishes the offset of the record at ``at``, then decodes it and runs the chain, unless it is skipped."""
        self.offset = self.base + at
        self.cell[0] = self.offset
        if self.skip is not None and self.offset in self.skip:
            self.skipped += 1
        elif self.record_filter is not None and not admits(self.record_filter, self.offset):
            self.skipped += 1
        elif (<UncheckedRecordRun><void *>run_record)(self, text, size) < 0:
            return -1 if self.record_filter is None else self.record_filter.recover()
        return 0


# These types leave an exception pending for the caller. A `try` for each record would slow a cheap function by 5%.
ctypedef int (*UncheckedRecordRun)(RecordFeed feed, const uint8_t *text, size_t size) noexcept
ctypedef int (*UncheckedElementRun)(Chain chain, object element) noexcept


cdef inline int run_element(Chain chain, object element) except -1:
    return chain.run(element, 0)


cdef inline int run_record(RecordFeed feed, const uint8_t *text, size_t size) except -1:
    """Decodes a record, and runs the feed's chain on it."""
    feed.records += 1
    if feed.is_utf8 and not feed.lower:
        return feed.chain.run(str_of(text, size, NULL), 0)
    record = PyBytes_FromStringAndSize(<const char *>text, size)
    if feed.lower:
        record = (<bytes>record).lower()
    if feed.encoding is not None:
        record = (<bytes>record).decode(feed.encoding)
    return feed.chain.run(record, 0)


cdef class ElementFeed:
    """Runs a chain on each element of a list.

    Args:
        chain: receives each element.
        cell: a shared int64 that holds the current element's ``offset``, as for :class:`RecordFeed`.

    Attributes:
        offset: the index of the current element among all elements fed, or the offset passed to :meth:`feed` for it.
        records: the number of elements that were run.
        skip, record_filter, skipped: as for :class:`RecordFeed`.
    """

    def __init__(self, Chain chain not None, *, cell=None):
        self.chain = chain
        self.cell = cell_of(cell)

    def feed(self, list elements not None, list offsets=None):
        """Runs the chain on each element. If the chain raises, :attr:`offset` identifies the element."""
        cdef Py_ssize_t index
        for index, element in enumerate(elements):
            if offsets is not None:
                self.offset = offsets[index]
            self.cell[0] = self.offset
            if self.skip is not None and self.offset in self.skip:
                self.skipped += 1
            elif self.record_filter is None:
                self.chain.run(element, 0)
                self.records += 1
            elif admits(self.record_filter, self.offset):
                if (<UncheckedElementRun><void *>run_element)(self.chain, element) < 0:
                    self.record_filter.recover()
                self.records += 1
            else:
                self.skipped += 1
            self.offset += 1
        self.cell[0] = NO_RECORD


cdef int64_t[::1] cell_of(object shared):
    """Returns the int64 in which to publish the current record's offset: ``shared``, or a new one if that is None."""
    cdef int64_t[::1] cell = memoryview(bytearray(8)).cast("q") if shared is None else shared
    if not cell.shape[0]:
        raise IndexError("the buffer for the current record's offset must hold one int64, but is empty")
    return cell
