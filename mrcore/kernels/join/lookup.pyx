"""Builds the table of a broadcast hash join, and probes it with batches of rows (``csrc/join/mr_lookup.h``).

The table is one block of memory without pointers, so processes can share it as a file. Its index maps each distinct key
to a number: by offset for dense ints (``direct``), by rank in a bitmap for sparse ints (``ranked``), or by a hash table
(``hashed``). A runtime filter may have only a Bloom filter (``bloom``).

The build side is read up to four times: to measure it, to index the keys, to count the rows per key if keys repeat, and
to store the values.
"""
from cpython.buffer cimport PyBUF_READ
from cpython.memoryview cimport PyMemoryView_FromMemory
from libc.stdint cimport INT64_MAX, INT64_MIN
from libc.string cimport memcpy, memset

from mrcore.errors import CorruptionError
from mrcore.kernels.base._c cimport mr_column, mr_dictionary, mr_string, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Pages, Scratch, pack_uint32_array
from mrcore.kernels.join cimport _c
from mrcore.kernels.values.columns cimport Columns

HOWS = ("inner", "left", "semi", "anti")  # in the order of mr_lookup_how
FILTER = "filter"  # a runtime filter: like a semi join, but unmatched rows may pass too

cdef enum:
    DENSE_FACTOR = 2  # values are indexed directly by key if the key range is at most this times the row count
    SPARSE_FACTOR = 128  # up to this ratio of key range to rows, a bitmap is no larger than a hash table
    SPAN_SMALL = 1 << 23  # a bitmap of this many bits fits in the CPU cache, however sparse it is
    BLOOM_KEYS = 4  # the target number of keys per word of a Bloom filter
    BLOOM_KEYS_MAX = 16  # more keys per word would give too many false positives
    ENTRIES_MAX = 1 << 16  # a column with more distinct strings is not dictionary-encoded
    TEXTS_SHARE = 4  # while being built, the dictionaries may use a quarter of the table's memory limit
    CODES_MAX = 1 << 18  # the largest dictionary of probe keys whose lookups are cached by code
    TRIAL_BATCHES = 16  # a runtime filter's selectivity is checked after this many batches
    PAUSE_BATCHES = 256  # the filter is skipped for this long if it dropped less than an eighth of the rows

cdef uint64_t serial = <uint64_t>c"J" << 56  # the last dictionary serial; the top byte is unique to this kernel


cdef inline bint is_text(str kind):
    return kind in ("string", "json", "binary") or ":" in kind  # a colon marks a type that is encoded as bytes


cdef inline bint is_plain(tuple types):
    """Returns whether a join key of these types can be used without encoding."""
    return len(types) == 1 and types[0] != "float"


cdef inline bint has_text_keys(tuple types):
    """Returns whether keys of these types are stored as byte strings instead of 64-bit numbers."""
    return len(types) > 1 or is_text(types[0])


cdef class Keys:
    """Encodes the join key columns of a batch as a single column."""

    cdef tuple types
    cdef bytearray by
    cdef Columns buffers  # holds the encoded keys; None if the key column is used unchanged
    cdef Scratch text

    def __init__(self, types, by):
        if not by or not 0 <= min(by) <= max(by) < len(types):
            raise IndexError(f"expected one or more key column indexes below {len(types)}, got {by}")
        self.types = tuple([types[index] for index in by])
        self.by = pack_uint32_array(by)
        self.text = Scratch()
        self.buffers = None if is_plain(self.types) else Columns(("binary" if len(by) > 1 else "int",))

    cdef const mr_column *of(self, Columns columns) except NULL:
        """Returns the join keys of a batch as one column, valid until the next call."""
        cdef const uint32_t *by = <const uint32_t *><uint8_t *>self.by
        cdef uint32_t count = len(self.types)
        if self.buffers is None:
            return &columns.column[by[0]]
        self.text.reserve(_c.mr_lookup_encoded_size(columns.column, by, count, columns.rows))
        _c.mr_lookup_encode(columns.column, by, count, columns.rows, self.text.bytes, self.buffers.column)
        return self.buffers.column


cdef class LookupTable:
    """The immutable build side of a broadcast join.

    :func:`build_table` creates it. Another process can recreate it from the bytes of :meth:`view`.

    Args:
        data: the table's bytes, aligned to 8 bytes. They must not be modified.

    Attributes:
        memory_bytes: the memory charged to a task that uses the table; initially its size.
        column_filters: for a multi-column key, the filters to push into a scan, by position in the key; initially
            empty.

    Raises:
        ValueError: the data is not a table of these types.
    """

    def __init__(self, const uint8_t[::1] data not None, key_types, value_types):
        cdef _c.mr_lookup_shape *shape = &self.table.shape
        cdef _c.mr_lookup_coding coding
        self.data = data
        self.key_types = tuple(key_types)
        self.value_types = tuple(value_types)
        self.memory_bytes = data.shape[0]
        self.column_filters = {}
        if self.memory_bytes < sizeof(shape[0]) or <size_t>&data[0] % 8:
            raise ValueError("the join table is truncated or misaligned")
        memcpy(shape, &data[0], sizeof(shape[0]))
        if _c.mr_lookup_layout(&self.table, NULL) != self.memory_bytes:
            raise ValueError("the size of the join table does not match its header")
        if shape.columns != len(self.value_types) or shape.has_text_keys != has_text_keys(self.key_types):
            raise ValueError("the join table does not have the expected key and value columns")
        _c.mr_lookup_layout(&self.table, <uint8_t *>&data[0])
        for column, kind in enumerate(self.value_types):
            coding = self.table.codings[column]
            if <uint64_t>coding.first + coding.count > shape.entries or (coding.count and not is_text(kind)):
                raise ValueError(
                    "a dictionary of the join table is out of bounds, or belongs to a non-text column"
                )

    @property
    def rows(self):
        """Number of rows whose key is not null."""
        return self.table.shape.rows

    @property
    def kind(self):
        """The kind of index: ``direct``, ``ranked``, ``hashed`` or ``bloom``."""
        return ("direct", "ranked", "hashed", "bloom")[self.table.shape.kind]

    @property
    def key_filter(self):
        """A filter to push into a scan; None for a float or multi-column key, or if all keys would pass."""
        cdef bint can_test = self.table.shape.kind <= _c.MR_LOOKUP_RANKED or self.table.shape.bloom_words
        return KeyFilter(self) if can_test and is_plain(self.key_types) else None

    def view(self):
        """Returns the table's bytes, which are valid as long as this object."""
        return PyMemoryView_FromMemory(<char *>&self.data[0], self.data.shape[0], PyBUF_READ)


cdef class KeyFilter:
    """Tests whether keys may be in a table. Null keys never pass.

    Attributes:
        least, most: the minimum and maximum key in their stored int64 form, or None for text keys. If the table has no
            keys, ``least > most``.
    """

    def __init__(self, LookupTable table not None):
        self.table = table
        if not table.table.shape.has_text_keys:
            self.least = table.table.shape.least
            self.most = table.table.shape.most

    cdef size_t test(self, const mr_column *keys, size_t rows, uint8_t *passes) noexcept nogil:
        """Sets ``passes`` to whether each key may be in the table, and returns the number of passing rows."""
        return _c.mr_lookup_test(&self.table.table, keys, rows, passes)


cdef class DictionaryBuilder:
    """Builds the dictionary of a text column, and abandons it if it grows too large."""

    cdef _c.mr_lookup_texts texts
    cdef Scratch slots, entries, text  # None once the dictionary is abandoned
    cdef size_t bytes_max, all_bytes

    def __init__(self, size_t bytes_max):
        self.slots = Scratch()
        self.entries = Scratch()
        self.text = Scratch()
        self.bytes_max = min(bytes_max, _c.MR_LOOKUP_COUNT_MAX)

    cdef int measure(self, const mr_column *column, size_t rows, uint32_t *codes) except -1:
        """Counts the bytes of a batch's strings, and adds them to the dictionary, or abandons it if too large."""
        cdef size_t size = _c.mr_lookup_text_bytes(column, rows)
        self.all_bytes += size
        if self.slots is None:
            return 0
        if self.texts.count > ENTRIES_MAX or self.texts.text_bytes + size + 24 * self.texts.count > self.bytes_max:
            self.slots = None
            self.entries = None
            self.text = None
            self.texts.count = 0
            return 0
        return self.intern(column, rows, codes)

    cdef int intern(self, const mr_column *column, size_t rows, uint32_t *codes) except -1:
        """Writes each row's dictionary code to ``codes``, adding new strings and growing the hash table as needed."""
        cdef size_t slots = <size_t>1 << (2 * (self.texts.count + rows)).bit_length()
        self.entries.used = self.texts.count * sizeof(uint64_t)
        self.text.used = self.texts.text_bytes
        self.entries.reserve(rows * sizeof(uint64_t))
        self.text.reserve(_c.mr_lookup_text_bytes(column, rows))
        self.texts.entries = <uint64_t *>self.entries.bytes
        self.texts.text = self.text.bytes
        if self.texts.slots == NULL or slots > self.texts.mask + 1:
            self.slots.reserve(slots * sizeof(uint32_t))
            memset(self.slots.bytes, 0, slots * sizeof(uint32_t))
            self.texts.slots = <uint32_t *>self.slots.bytes
            self.texts.mask = slots - 1
            _c.mr_lookup_rehash(&self.texts)
        _c.mr_lookup_intern(&self.texts, column, rows, codes)
        return 0


cdef class Builder:
    """The state that :func:`build_table` keeps across its passes over the build side."""

    cdef _c.mr_lookup_table table
    cdef object read
    cdef Keys keys
    cdef tuple types, taken
    cdef list texts  # a dictionary builder for each stored column; None if it is not text
    cdef Pages memory
    cdef uint64_t text_end
    cdef uint32_t[1024] numbers, codes

    def __init__(self, read, types, by, taken, size_t bytes_max):
        self.read = read
        self.types = tuple(types)
        self.taken = tuple(taken)
        self.keys = Keys(types, by)
        text_columns = sum([is_text(types[index]) for index in taken])
        self.texts = []
        for column in taken:
            if is_text(types[column]):
                self.texts.append(DictionaryBuilder(bytes_max // TEXTS_SHARE // text_columns))
            else:
                self.texts.append(None)
        self.table.shape.least = INT64_MAX
        self.table.shape.most = INT64_MIN
        self.table.shape.has_text_keys = has_text_keys(self.keys.types)
        self.table.shape.columns = len(self.taken)
        self.table.shape.width = len(self.taken)

    def batches(self, bint with_values):
        """Yields the build side's batches, checking their types. Without ``with_values``, only keys are required."""
        cdef Columns columns
        cdef size_t columns_min = len(self.types) if with_values else max(numbers_in(self.keys.by)) + 1
        for columns in self.read(with_values):
            if columns.count < columns_min or columns.types != self.types[:columns.count]:
                raise ValueError(f"expected build-side columns of types {self.types}, got {columns.types}")
            yield columns

    cdef bint measure(self, size_t bytes_max) except -1:
        """Scans the build side for its size, key range and dictionaries.

        Returns False as soon as the values alone exceed ``bytes_max``.
        """
        cdef _c.mr_lookup_shape *shape = &self.table.shape
        cdef const mr_column *column
        cdef Columns columns
        cdef DictionaryBuilder texts
        for columns in self.batches(bool(self.taken)):
            _c.mr_lookup_measure(shape, self.keys.of(columns), columns.rows)
            for index, texts in zip(self.taken, self.texts):
                column = &columns.column[<size_t>index]
                if column.nulls:
                    # Each row needs extra words for a null bitmap.
                    shape.width = shape.columns + (shape.columns + 63) // 64
                if texts is not None:
                    texts.measure(column, columns.rows, self.codes)
            if shape.rows * shape.width * sizeof(uint64_t) > bytes_max:
                return False
        for texts in self.texts:
            if texts is not None:
                shape.entries += texts.texts.count
                shape.text_bytes += texts.texts.text_bytes if texts.texts.count else texts.all_bytes
        return True

    cdef size_t choose_index(self, str how, size_t bytes_max) except? 0:
        """Chooses the fastest index that fits in ``bytes_max``, whether or not keys repeat.

        Returns an upper bound on the table's size, or 0 if no index fits.
        """
        cdef _c.mr_lookup_shape *shape = &self.table.shape
        cdef size_t size, rows = shape.rows
        span = max(0, <object>shape.most - <object>shape.least + 1)
        # Only inner and left joins need all rows of a repeated key.
        shape.has_starts = how in HOWS[:2]
        kinds = []
        if not shape.has_text_keys and span <= max(SPARSE_FACTOR * rows, min(SPAN_SMALL, bytes_max // 4)):
            if span <= DENSE_FACTOR * rows or not shape.has_starts:
                kinds.append(_c.MR_LOOKUP_DIRECT)
            kinds.append(_c.MR_LOOKUP_RANKED)
        for kind in (*kinds, _c.MR_LOOKUP_BLOOM if how == FILTER else _c.MR_LOOKUP_HASHED):
            shape.kind = kind
            shape.keys = span if kind == _c.MR_LOOKUP_DIRECT else rows
            if kind == _c.MR_LOOKUP_HASHED:
                # The load factor is at most 2/3 for large tables, and 1/3 for small ones.
                shape.slots = rows + rows // 2 + 1 if rows > ENTRIES_MAX else 3 * rows + 1
                shape.bloom_words = rows // BLOOM_KEYS + 1 if is_plain(self.keys.types) else 0
            elif kind == _c.MR_LOOKUP_BLOOM:
                shape.bloom_words = min(rows // BLOOM_KEYS + 1, max(1, bytes_max // sizeof(uint64_t)))
                # An overloaded Bloom filter is omitted, so that all keys pass.
                shape.bloom_words *= rows <= BLOOM_KEYS_MAX * shape.bloom_words
                shape.rows = min(rows, _c.MR_LOOKUP_COUNT_MAX)
                shape.keys = 0
                shape.key_bytes = 0
                return _c.mr_lookup_layout(&self.table, NULL)
            size = _c.mr_lookup_layout(&self.table, NULL)
            if size:  # with unique keys, a direct table has a row of values for every int in the range
                size += (shape.keys - min(shape.keys, rows)) * shape.width * sizeof(uint64_t)
            if 0 < size <= bytes_max:
                return size
        return 0

    cdef size_t index(self, size_t size) except 0:
        """Allocates ``size`` bytes, inserts all build-side keys into the index, and returns the table's final size."""
        cdef _c.mr_lookup_shape *shape = &self.table.shape
        cdef uint64_t count = 0
        cdef Columns columns
        self.memory = Pages(size)
        _c.mr_lookup_layout(&self.table, <uint8_t *>self.memory.address)
        for columns in self.batches(False) if shape.kind != _c.MR_LOOKUP_BLOOM or shape.bloom_words else ():
            check(_c.mr_lookup_insert(&self.table, self.keys.of(columns), columns.rows, &count))
        check(_c.MR_OK if count <= shape.rows else _c.MR_CORRUPT)
        if shape.kind == _c.MR_LOOKUP_RANKED:
            _c.mr_lookup_rank(&self.table)
        elif shape.kind == _c.MR_LOOKUP_HASHED and shape.has_text_keys:
            shape.key_bytes = self.table.key_ends[count]
        # Shrink the layout, now that the number of distinct keys is known.
        shape.keys = shape.keys if shape.kind == _c.MR_LOOKUP_DIRECT else count
        shape.has_starts = shape.has_starts and count < shape.rows
        memcpy(self.memory.address, shape, sizeof(shape[0]))
        return _c.mr_lookup_layout(&self.table, <uint8_t *>self.memory.address)

    cdef int count(self) except -1:
        """Counts the build-side rows of each key, and turns the counts into row offsets."""
        cdef Columns columns
        for columns in self.batches(False):
            _c.mr_lookup_find(&self.table, self.keys.of(columns), columns.rows, self.numbers)
            _c.mr_lookup_count(&self.table, self.numbers, columns.rows)
        _c.mr_lookup_sum(&self.table, bool(self.taken))
        return 0

    cdef int store_dictionaries(self) except -1:
        """Copies the dictionaries of the text columns into the table."""
        cdef uint32_t entry, first = 0
        cdef DictionaryBuilder texts
        for column, texts in enumerate(self.texts):
            if texts is None or not texts.texts.count:
                continue
            self.table.codings[column].first = first
            self.table.codings[column].count = texts.texts.count
            for entry in range(texts.texts.count):
                # An entry is offset << 32 | size.
                self.table.entries[first + entry] = texts.texts.entries[entry] + (self.text_end << 32)
            memcpy(self.table.text + self.text_end, texts.texts.text, texts.texts.text_bytes)
            first = first + texts.texts.count
            self.text_end = self.text_end + texts.texts.text_bytes
        return 0

    cdef int store_values(self) except -1:
        """Reads the build side, and stores each row's values in the next free table row of its key."""
        cdef const mr_column *values
        cdef uint32_t *codes
        cdef uint32_t column
        cdef uint64_t placed = 0
        cdef Columns columns
        self.store_dictionaries()
        for columns in self.batches(True):
            _c.mr_lookup_place(&self.table, self.keys.of(columns), columns.rows, &placed, self.numbers)
            for column in range(self.table.shape.columns):
                values = &columns.column[<size_t>self.taken[column]]
                codes = NULL
                if self.table.codings[column].count:
                    codes = self.codes
                    (<DictionaryBuilder>self.texts[column]).intern(values, columns.rows, codes)
                check(_c.mr_lookup_put(&self.table, column, values, codes, self.numbers, columns.rows, &self.text_end))
        return 0


cdef int check(_c.mr_status status) except -1:
    if status != _c.MR_OK:
        raise CorruptionError("the rows of a join's build side changed while they were read")
    return 0


def build_table(read, types, by, taken, str how, size_t bytes_max):
    """Builds and returns a join table, or None if it would exceed ``bytes_max``. A runtime filter always fits.

    Args:
        read: a function that returns the same build-side batches on every call. If its argument is False, they may omit
            the columns after the last key column.
        types: the column types of these batches.
        by, taken: the indexes of the key columns, and of the columns to store.
        how: one of :data:`HOWS`, or :data:`FILTER`.
    """
    cdef Builder builder = Builder(read, types, by, taken, bytes_max)
    cdef LookupTable table
    cdef size_t size = builder.choose_index(how, bytes_max) if builder.measure(bytes_max) else 0
    if not size:
        return None
    size = builder.index(size)
    if builder.table.shape.has_starts:
        builder.count()
    if builder.taken:
        builder.store_values()
    data = PyMemoryView_FromMemory(<char *>builder.memory.address, size, PyBUF_READ)
    table = LookupTable(data, builder.keys.types, [types[index] for index in taken])
    table.owner = builder.memory
    return table


cdef class Lookup:
    """Probes a join table with batches. The output has the probe columns, then the table's value columns.

    Args:
        types: the column types of a probe batch.
        by: the indexes of its key columns.
        how: the join type that the table was built for.
    """

    cdef LookupTable table
    cdef Columns buffers, results
    cdef tuple types
    cdef Keys keys
    cdef _c.mr_lookup_how how
    cdef bint is_filter
    cdef Pages codes, dictionaries
    cdef Scratch cache  # maps each dictionary code of the probe keys to its key number
    cdef uint64_t cached_serial  # identifies that dictionary
    cdef size_t batches, tested, passed, paused  # a runtime filter's statistics, and the batches left to skip
    cdef uint32_t[1024] numbers, probe_rows, build_rows
    cdef uint8_t[1024] passes

    def __init__(self, LookupTable table not None, types, by, str how):
        cdef int number = HOWS.index("semi" if how == FILTER else how)
        cdef size_t index
        self.table = table
        self.types = tuple(types)
        self.keys = Keys(types, by)
        self.cache = Scratch()
        self.how = <_c.mr_lookup_how>number
        self.is_filter = how == FILTER
        if self.keys.types != table.key_types:
            raise ValueError(
                f"the probe side has a key of types {self.keys.types}, but the table has {table.key_types}"
            )
        if (table.kind == "bloom" and not self.is_filter) or (table.value_types and how not in HOWS[:2]):
            raise ValueError(f"the join table was not built for how={how!r}")
        self.buffers = Columns(self.types + table.value_types)
        self.results = Columns(self.types + table.value_types)
        self.codes = Pages(self.buffers.count * _c.MR_BATCH * sizeof(uint32_t))
        for index in range(self.buffers.count):
            self.buffers.column[index].codes = <uint32_t *>self.codes.address + index * _c.MR_BATCH
        if table.table.shape.entries:
            self.open_dictionaries()

    cdef int open_dictionaries(self) except -1:
        """Attaches the table's dictionaries to the output columns, each with a new serial number."""
        global serial
        cdef const _c.mr_lookup_table *table = &self.table.table
        cdef size_t column, count = table.shape.columns
        self.dictionaries = Pages(count * sizeof(mr_dictionary) + table.shape.entries * sizeof(mr_string))
        cdef mr_dictionary *dictionary = <mr_dictionary *>self.dictionaries.address
        cdef mr_string *strings = <mr_string *>(dictionary + count)
        _c.mr_lookup_entries(table, strings)
        for column in range(count):
            if table.codings[column].count:
                serial += 1
                dictionary[column].serial = serial
                dictionary[column].count = table.codings[column].count
                dictionary[column].strings = strings + table.codings[column].first
                self.buffers.column[len(self.types) + column].dictionary = &dictionary[column]
        return 0

    cdef int find(self, Columns columns) except -1:
        """Looks up each row's key, and stores its number in ``numbers``. Hash lookups are cached by dictionary code."""
        cdef const mr_column *keys = self.keys.of(columns)
        cdef const _c.mr_lookup_table *table = &self.table.table
        if table.shape.kind != _c.MR_LOOKUP_HASHED or keys.dictionary == NULL or keys.dictionary.count > CODES_MAX:
            _c.mr_lookup_find(table, keys, columns.rows, self.numbers)
            return 0
        if keys.dictionary.serial != self.cached_serial:
            self.cache.reserve((keys.dictionary.count + 1) * sizeof(uint32_t))
            memset(self.cache.bytes, 0xFF, (keys.dictionary.count + 1) * sizeof(uint32_t))
            self.cached_serial = keys.dictionary.serial
        _c.mr_lookup_find_coded(table, keys, columns.rows, <uint32_t *>self.cache.bytes, self.numbers)
        return 0

    cdef Columns gather_output(self, Columns columns, size_t rows, bint is_identity):
        """Returns the output batch for the pairs in ``probe_rows`` and ``build_rows``.

        ``is_identity`` means that every probe row occurs exactly once, so the probe columns need no copy.
        """
        cdef size_t index, count = columns.count
        for index in range(self.buffers.count):
            if index >= count:
                _c.mr_lookup_get(&self.table.table, index - count, self.build_rows, rows, &self.buffers.column[index])
            elif not is_identity:
                _c.mr_lookup_take(&columns.column[index], self.probe_rows, rows, &self.buffers.column[index])
            self.results.column[index] = (columns if index < count and is_identity else self.buffers).column[index]
        self.results.rows = rows
        self.results.owner = columns
        return self.results

    cdef object apply_filter(self, Columns columns):
        """Returns the rows that may have a match, or ``()`` if none may. Pauses the filter if it drops too few."""
        cdef size_t passed
        if self.paused:
            self.paused -= 1
            return columns
        passed = _c.mr_lookup_test(&self.table.table, self.keys.of(columns), columns.rows, self.passes)
        self.batches = self.batches + 1
        self.tested = self.tested + columns.rows
        self.passed = self.passed + passed
        if self.batches == TRIAL_BATCHES:
            self.paused = PAUSE_BATCHES if 8 * self.passed > 7 * self.tested else 0
            self.batches = 0
            self.tested = 0
            self.passed = 0
        if passed == columns.rows:
            return columns
        if not passed:
            return ()
        return self.gather_output(columns, _c.mr_lookup_select(self.passes, columns.rows, self.probe_rows), False)

    def run(self, Columns columns not None):
        """Returns the joined rows of a batch: as one batch, or as an iterable of them, each valid until the next."""
        cdef const _c.mr_lookup_table *table = &self.table.table
        cdef _c.mr_lookup_cursor cursor
        cdef size_t rows
        if columns.types != self.types:
            raise ValueError(f"expected probe-side columns of types {self.types}, got {columns.types}")
        if not columns.rows:
            return ()
        if self.is_filter:
            return self.apply_filter(columns)
        self.find(columns)
        if table.shape.has_starts:
            return self.pairs(columns)
        memset(&cursor, 0, sizeof(cursor))
        rows = _c.mr_lookup_pairs(table, self.how, self.numbers, columns.rows, &cursor, self.probe_rows,
                                  self.build_rows)
        return self.gather_output(columns, rows, cursor.is_identity) if rows else ()

    def pairs(self, Columns columns):
        """Yields the output batches for a probe batch whose keys were just looked up, and may match many rows."""
        cdef const _c.mr_lookup_table *table = &self.table.table
        cdef _c.mr_lookup_cursor cursor
        cdef size_t rows
        memset(&cursor, 0, sizeof(cursor))
        while True:
            rows = _c.mr_lookup_pairs(table, self.how, self.numbers, columns.rows, &cursor, self.probe_rows,
                                      self.build_rows)
            if not rows:
                return
            yield self.gather_output(columns, rows, cursor.is_identity)


cdef list numbers_in(bytearray numbers):
    """Returns the ints in a uint32 array that ``pack_uint32_array`` has packed."""
    cdef const uint32_t *items = <const uint32_t *><uint8_t *>numbers
    return [items[index] for index in range(len(numbers) // sizeof(uint32_t) - 1)]
