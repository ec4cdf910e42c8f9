# cython: language_level=3
"""Brings pairs from users' functions to the combiner table and the sort buffer, one at a time, without a list of them.

A :class:`RecordFeed` cuts text into records and runs a chain on each; an :class:`ElementFeed` does the same with
elements. A :class:`PairWriter` is at the end of the chain. Both feeds skip the records that they are told to skip.
They store where the current record begins in a cell, which another process may read after this one has died. If
integers are added up, keys wait in batches, so that the cache lines of the table are prefetched before they
are needed. All other values go directly into the sort buffer, in the encoding of ``mrcore/kernels/python/codec.pyx``.
So do integers that the table cannot add without leaving int64.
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
from mrcore.kernels.base.memory cimport Pages, Scratch, room_for
from mrcore.kernels.python._objects cimport SHORT_UTF8_BYTES, append_byte, short_utf8_of, str_of
from mrcore.kernels.python.chain cimport END, Chain, Sink
from mrcore.kernels.python.codec cimport STATE_TAG, KeyCodec, ValueCodec, may_imitate_none, put_int_value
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
    BATCH = 256
    KEY_MAX = 4096  # longer keys do not wait
    TEXT = 64 << 10
    PREFIX = 2      # bytes of the partition before each key, if a function chooses it


PREFIX_BYTES = PREFIX


class RecordTooLarge(Exception):
    """There is no room for a record of ``size`` bytes."""

    def __init__(self, size):
        self.size = size


@cython.final
cdef class PairWriter(Sink):
    """Takes ``(key, value)`` pairs into a sort buffer of values, through a table if there is one.

    Args:
        owner: its ``flush_table()`` empties the table into the buffer, and its ``spill()`` empties the buffer.
        keys, values: the codecs.
        buffer: of the kind ``"values"``.
        table: adds up values that are integers.
        ones: whether every value counts as 1, whatever it is.
        place, partitions: if given, ``place(key, partitions)`` modulo ``partitions`` is written before each key, as
            two bytes.
        fold: the kind of the :class:`mrcore.kernels.python.fold.Folder` that will get the values, or None. A value that
            it can never take is refused here, while its record is being processed.
        leading: for values whose order matters, which of them a table may take: ``"ints"`` or ``"ones"``. At the first
            other value, ``owner.leave_table()`` must empty the table and take it away. If a pair is then too large,
            ``owner.enlarge_buffer()`` returns whether the buffer has got the memory of the table.

    ``pairs`` is the number of pairs taken, and ``added`` is how many of them bypassed the table.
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
        self.wanted = ANYTHING if ones else NUMBERS if fold in ("sum", "mean") else ORDERED if fold in ("min", "max") \
            else ANYTHING
        self.last = object()  # an object that cannot be a user's value, as None could be
        self.last_number = 1
        self.key = Scratch()
        self.value = Scratch()
        self.past = Scratch()
        self.pages = Pages(TEXT + MR_TABLE_ADD_SLACK + (BATCH + 2) * (sizeof(uint32_t) + sizeof(int64_t)))
        self.text = <uint8_t *>self.pages.address
        self.number = <int64_t *>(self.text + TEXT + MR_TABLE_ADD_SLACK)
        self.offset = <uint32_t *>(self.number + BATCH + 2)

    def replace(self, CountTable table, SortBuffer buffer not None):
        """Continues with another table and buffer. No key may be waiting."""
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
        """Takes any pair."""
        cdef const uint8_t *text = NULL
        cdef Py_ssize_t size = 0
        cdef uint8_t[SHORT_UTF8_BYTES] space
        if type(element) is not tuple or PyTuple_GET_SIZE(element) != 2:
            raise YieldError(f"not a (key, value) pair: {describe(element)}")
        key = <object>PyTuple_GET_ITEM(element, 0)
        value = <object>PyTuple_GET_ITEM(element, 1)
        self.pairs += 1
        cdef bint is_for_table = self.table is not None and (value is self.last or self.ones or self.keep_number(value))
        if self.is_uniform and not is_for_table and not self.keep_number(value):
            self.leave_table()
        if type_of(<PyObject *>key) == self.text_type:
            text = <const uint8_t *>text_of(key, &size, space)
        if text == NULL:
            self.encode_key(key)
            text = self.key.bytes
            size = self.key.used
        elif size < MR_RADIX_ADD_SLACK and text != space:  # the table and the buffer read beyond its end
            _c.mr_bytes_copy(space, text, size)
            text = space
        return self.wait(text, size, self.last_number) if is_for_table else self.add_value(text, size, value)

    cdef int take_int(self, const uint8_t *key, size_t size, int64_t number) except -1:
        """Does :meth:`take` with a key that is encoded in the type of ``keys``, and has 16 readable bytes."""
        cdef bint suits_table = number == 1 or not self.counts_ones
        self.pairs += 1
        if suits_table and self.table is not None:
            return self.wait(key, size, number)
        if self.is_uniform and not suits_table:
            self.leave_table()
        self.value.used = 0
        put_int_value(self.value, number)
        return self.add(key, size, self.value.bytes, self.value.used)

    cdef int take_value(self, const uint8_t *key, size_t size, const uint8_t *value, size_t value_size) except -1:
        """Does the same with an encoded value that is no int, and that the fold can take."""
        self.pairs += 1
        if self.is_uniform:
            self.leave_table()
        return self.add(key, size, value, value_size)

    cdef int leave_table(self) except -1:
        self.is_uniform = False
        self.owner.leave_table()
        return 0

    cdef bint keep_number(self, object value) except -1:
        """Makes a value the last number. Returns False if the table cannot take it."""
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
        """Encodes a key into ``self.key``, with readable bytes after it."""
        self.key.used = 0
        if self.place is not None:
            room_for(self.key, PREFIX)
            self.key.used = PREFIX
        try:
            self.keys.encode(key, self.key)
        except (KeyTypeError, ValueError) as error:
            raise YieldError(str(error)) from None
        room_for(self.key, MR_RADIX_ADD_SLACK)
        if self.place is not None:
            self.put_partition(key)
        elif type(key) is bytes or type(key) is str:
            self.text_type = type_of(<PyObject *>key)
            self.plain = NULL if self.table is None else self.text_type
        return 0

    cdef int put_partition(self, object key) except -1:
        """Writes the partition before the encoded key. Errors of ``place`` are passed on as they are."""
        if self.keys.has_other_forms:  # or the function could part equal keys, by their zones for example
            key = self.keys.decode(self.key.bytes + PREFIX, self.key.used - PREFIX)
        cdef uint32_t partition = self.place(key, self.partitions) % self.partitions
        self.key.bytes[0] = <uint8_t>(partition >> 8)
        self.key.bytes[1] = <uint8_t>partition
        return 0

    cdef int add_value(self, const uint8_t *key, size_t size, object value) except -1:
        if self.wanted != ANYTHING and type(value) is not int and not (self.wanted == NUMBERS and type(value) is float):
            check_value(self.fold, value)
        self.value.used = 0
        self.values.encode(value, self.value)
        return self.add(key, size, self.value.bytes, self.value.used)

    cdef int wait(self, const uint8_t *key, size_t size, int64_t number) except -1:
        """Adds a key to those that wait. Of a short one, 16 bytes are read."""
        cdef size_t used = self.offset[self.waiting]
        if size > KEY_MAX or self.bypass > 0:
            if size > TEXT and self.is_uniform:  # the key may need the memory that the table has taken
                self.leave_table()
            return self.add_number(key, size, number)
        if size <= MR_TABLE_BATCH_KEY_MAX:
            if self.is_full:
                self.add_batch()
            self.is_full = mr_table_batch_put(&self.batch, key, size, number)
            return 0
        if self.waiting == BATCH or TEXT - used < size:
            self.pass_on()
            used = 0
        _c.mr_bytes_copy(self.text + used, key, size)
        self.number[self.waiting] = number
        self.waiting += 1
        self.offset[self.waiting] = <uint32_t>(used + size)
        return 0

    cdef int add_number(self, const uint8_t *key, size_t size, int64_t number) except -1:
        """Adds a key to the buffer directly, without the table."""
        if key != self.key.bytes:  # a copy with readable bytes after it; self.key may be in use
            self.past.used = 0
            self.past.reserve(size + MR_RADIX_ADD_SLACK)
            self.past.put(key, size)
            key = self.past.bytes
        self.bypass -= self.bypass > 0
        self.value.used = 0
        put_int_value(self.value, number)
        return self.add(key, size, self.value.bytes, self.value.used)

    cdef int add_batch(self) except -1:
        """Adds the short waiting keys to the table."""
        cdef mr_table_pair left
        cdef _c.mr_status status
        while True:
            status = mr_table_add_batch(&self.table.table, &self.batch, &left)
            if status == _c.MR_OK:
                self.is_full = False
                return 0
            if status == _c.MR_OVERFLOW:
                self.add_number(<const uint8_t *>&left, mr_table_pair_len(&left), left.value)
            elif not self.table.grow():
                self.owner.flush_table()

    cdef int pass_on(self) except -1:
        """Adds the long waiting keys to the table."""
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
        """Adds the keys of a table that has counted ones to the buffer; see :class:`Groups` for their values."""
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
        """Counts the next ``pairs`` keys that bypass the table in another table, then calls ``owner.sampled()``.

        The call comes before the last of these pairs is added, and earlier if they would exceed ``bytes_max``.
        """
        self.sample_room = bytes_max
        self.samples = table
        self.sampling = pairs

    cdef int add_sample(self, const uint8_t *key, size_t size) except -1:
        cdef uint32_t[2] offset
        cdef int64_t number = 1
        cdef size_t next = 0
        offset[0] = 0
        offset[1] = <uint32_t>min(size, <size_t>KEY_MAX)
        self.samples.add(key, offset, &number, 1, &next)
        if size > TEXT:  # as in wait()
            self.is_uniform = False
        self.sampling = 0 if self.sample_room < 0 else self.sampling - 1
        if not self.sampling:
            self.owner.sampled()
        return 0

    cdef int add(self, const uint8_t *key, size_t size, const uint8_t *value, size_t value_size) except -1:
        """Adds an encoded pair to the buffer."""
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
        """Adds the waiting keys to the table, after the last pair was taken."""
        if self.table is not None:
            self.add_batch()
        self.pass_on()


cdef inline const char *text_of(object key, Py_ssize_t *size, uint8_t *space) except? NULL:
    """Returns the text of bytes or a str, if that is how the key is encoded; else NULL."""
    if type(key) is str:
        return short_utf8_of(key, size, space)
    size[0] = size_of(<PyObject *>key)
    return NULL if may_imitate_none(bytes_of(<PyObject *>key)) else bytes_of(<PyObject *>key)


cdef int check_value(str fold, object value) except -1:
    """Refuses a value that the fold cannot take, whatever the other values of its key are."""
    if fold == "sum" or fold == "mean":
        if not isinstance(value, (float, int)):
            raise YieldError(f"{fold.title()} needs ints or floats, got {type(value).__name__}: "
                             "for other types use mr.Aggregate")
    elif value is None or (value != value if isinstance(value, float) else holds_nan(value)):
        raise unordered_error(fold.title(), "None" if value is None else "NaN")
    return 0


cdef str describe(object element):
    if element is None:
        return "None"
    if type(element) is tuple:
        return f"a tuple of {len(element)}: {short(element)}"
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
    """Runs a chain on the records of text. It is a sink for :class:`mrcore.engine.text.keys.KeyFeed`.

    Args:
        chain: gets each record as ``bytes`` or, with an encoding, as ``str``.
        tokenizer: determines what a record is; one of :data:`mrcore.kernels.text.tokenize.TOKENIZERS`.
        lower: fold ``A-Z`` to ``a-z``.
        encoding: of the text, or None.
        cell: an int64 that always holds the offset of the current record, or -1 outside of :meth:`feed`. After an
            error it holds the offset of the record that failed.

    The caller sets ``base`` to the offset of the fed data in its file. ``offset`` is that of the current record.
    Records at the offsets in ``skip``, a set or None, are neither decoded nor run. They count in ``skipped``, not in
    ``records``.
    """

    def __init__(self, Chain chain not None, str tokenizer="lines", bint lower=False, str encoding=None, *, cell=None):
        self.chain = chain
        self.tokenizer = TOKENIZERS.index(tokenizer)
        self.lower = lower
        self.encoding = encoding
        self.is_utf8 = encoding is not None and codecs.lookup(encoding).name == "utf-8"
        self.cell = cell_of(cell)

    def feed(self, const uint8_t[::1] data, size_t start, size_t stop, bint final):
        """Runs the records of ``data[start:stop]`` that end inside it.

        Arguments and result are as for :meth:`mrcore.kernels.shuffle.combiner.CountTable.feed`.

        Raises what the chain raises, and UnicodeDecodeError. :attr:`offset` then says at which record.
        """
        cdef _c.mr_tokenize_fn tokenize = dispatch().tokenize[self.tokenizer]
        cdef _c.mr_token_block block
        cdef size_t at = start
        cdef size_t size, ended, begun
        cdef size_t first = 0
        cdef bint open = False
        if start > stop or stop > <size_t>data.shape[0]:
            raise IndexError(f"[{start}, {stop}) of {data.shape[0]} bytes")
        block.inside = 0
        while at < stop:
            size = min(stop - at, <size_t>_c.MR_TOKEN_BLOCK)
            tokenize(&data[at], size, &block)
            begun = 0
            for ended in range(block.ends):
                if not open:
                    first = at + block.start[begun]
                    begun += 1
                open = False
                self.run(&data[0] + first, at + block.end[ended] - first, first)
            if begun < block.starts:
                first = at + block.start[begun]
                open = True
            at += size
        if open and final:
            self.run(&data[0] + first, stop - first, first)
            open = False
        self.cell[0] = NO_RECORD
        return first if open else stop

    cdef int run(self, const uint8_t *text, size_t size, size_t at) except -1:
        self.offset = self.base + at
        self.cell[0] = self.offset
        if self.skip is not None and self.offset in self.skip:
            self.skipped += 1
            return 0
        self.records += 1
        if self.is_utf8 and not self.lower:
            return self.chain.run(str_of(text, size, NULL), 0)
        record = PyBytes_FromStringAndSize(<const char *>text, size)
        if self.lower:
            record = (<bytes>record).lower()
        if self.encoding is not None:
            record = (<bytes>record).decode(self.encoding)
        return self.chain.run(record, 0)


cdef class ElementFeed:
    """Runs a chain on elements, one after the other.

    Args:
        chain: gets each element.
        cell: as for :class:`RecordFeed`, but with the index of the element.

    ``offset`` is the index of the current element among all that were fed, or the offset that :meth:`feed` was given
    for it. ``records`` is the number of elements that were run. ``skip`` and ``skipped`` are as for
    :class:`RecordFeed`.
    """

    def __init__(self, Chain chain not None, *, cell=None):
        self.chain = chain
        self.cell = cell_of(cell)

    def feed(self, list elements not None, list offsets=None):
        """Runs elements. Raises what the chain raises; :attr:`offset` then says at which element."""
        cdef Py_ssize_t index
        for index, element in enumerate(elements):
            if offsets is not None:
                self.offset = offsets[index]
            self.cell[0] = self.offset
            if self.skip is not None and self.offset in self.skip:
                self.skipped += 1
            else:
                self.chain.run(element, 0)
                self.records += 1
            self.offset += 1
        self.cell[0] = NO_RECORD


cdef int64_t[::1] cell_of(object given):
    """Returns the given cell, or a new one if there is none."""
    cdef int64_t[::1] cell = memoryview(bytearray(8)).cast("q") if given is None else given
    if not cell.shape[0]:
        raise IndexError("a cell of no bytes")
    return cell
