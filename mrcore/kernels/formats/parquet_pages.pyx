"""Reads the column chunks of Parquet files: it finds, checks and decompresses pages
(``csrc/formats/mr_parquet_page.h``).

A :class:`ColumnCursor` has a window of up to ``MR_BATCH`` rows inside one page. A scan moves the windows of its columns
together, evaluates conditions on some of them, and appends the selected rows of the others to a batch::

    rows = min(MR_BATCH - at, *[cursor.available(at) for cursor in cursors])    # 0: the batch ends here
    cursor.advance(rows)                                                        # for each cursor
    cursor.codes(...) or cursor.peek(...)                                       # for conditions
    cursor.append(column, at, selection, count)                                 # for each column of the batch

Moving a window reads only page headers. A page or a dictionary is read, checked against its CRC and decompressed when a
value of it is first needed. The exception is a DELTA_BYTE_ARRAY page, whose strings decide how large a window can be.

Strings point into the page or the dictionary, and stay valid until ``available(0)``, ``open()`` or ``close()``.

So nothing is copied, and a batch of long documents needs no memory of its own. Adjacent strings are checked for UTF-8
as one text, because a loop for each would mispredict its end. A dictionary is converted and validated once. If an entry
does not fit the column's type, the chunk yields no codes: kernels compute on all entries, but a bad value must matter
only in a row that is read.

An uncompressed size beyond the codec's highest ratio is refused before memory is allocated. Parquet has no checksum for
page headers or the footer, and most writers store none for pages, so damage that leaves a valid file cannot be
detected.
"""
cimport cython
from cpython.buffer cimport PyBuffer_FillInfo
from libc.string cimport memcpy, memmove, memset

from mrcore.kernels.base._c cimport int64_t, mr_column, mr_dictionary, uint8_t, uint16_t, uint32_t, uint64_t
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.formats cimport _c
from mrcore.kernels.formats._c cimport mr_parquet_header
from mrcore.kernels.values.columns cimport Columns
from mrcore.kernels.values.value cimport number_of_type

from mrcore.errors import BudgetError, InputError

cdef enum:
    UNCOMPRESSED = 0          # numbers of codecs
    SNAPPY = 1
    LZ4_RAW = 7
    READ_AHEAD = 64 << 10     # a read of this size costs little more than its system call
    HEADER_BYTES = 1 << 10    # read for a page header at first; only statistics of long strings make one larger
    HEADER_MAX = 16 << 20     # as in parquet-cpp
    SPARE_MAX = 8 << 20       # bytes that a process keeps between tasks
    LIBRARY_BYTES = 8 << 20   # that a codec's library may hold beside the pool

cdef list spares = []  # Pages that no buffer has, the oldest first. Fresh ones cost a page fault for every 4 KiB.
cdef size_t spare_bytes = 0
cdef uint64_t last_serial = <uint64_t>c"P" << 56  # the first byte keeps them apart from those of other readers


class BadValueError(ValueError):
    """The column's type cannot hold a value. The arguments are the cursor's index, and the row in its chunk."""


@cython.final
cdef class PagePool:
    """Counts the memory of the cursors of a reader.

    Args:
        limit: most bytes that they may hold together.
        overflow: returns a writable buffer of a size, aligned to 8 bytes, for what exceeds the limit; it must not be
            private memory. Without it, exceeding the limit raises a :class:`~mrcore.errors.BudgetError`.
        read_ahead: how many bytes a cursor reads at once where pages are smaller than that.

    Attributes:
        used, peak: bytes that the cursors hold, and the most that they have held.
    """

    def __init__(self, size_t limit, overflow=None, size_t read_ahead=READ_AHEAD):
        self.limit = limit
        self.overflow = overflow
        self.read_ahead = read_ahead


@cython.final
@cython.no_gc_clear
cdef class PageBuffer:
    """Memory that a pool counts until the last reference is gone. It is not cleared."""

    def __getbuffer__(self, Py_buffer *view, int flags):
        PyBuffer_FillInfo(view, self, self.at, self.size, False, flags)

    def __dealloc__(self):
        global spare_bytes
        if self.pages is None:
            return
        self.pool.used -= self.size
        if self.size <= SPARE_MAX // 2:
            spares.append(self.pages)
            spare_bytes += self.size
        while spare_bytes > SPARE_MAX:
            spare_bytes -= (<Pages>spares.pop(0)).size


cdef Pages spare_pages(size_t least, size_t most):
    """Takes the smallest spare with a size in a range, the latest of equal ones. Returns None if there is none."""
    global spare_bytes
    cdef Py_ssize_t index, best = -1
    for index in range(len(spares)):
        if least <= (<Pages>spares[index]).size <= most:
            best = index
            most = (<Pages>spares[index]).size
    if best < 0:
        return None
    spare_bytes -= most
    return spares.pop(best)


cdef PageBuffer new_buffer(ColumnCursor cursor, size_t size):
    cdef PagePool pool = cursor.pool
    cdef PageBuffer made = PageBuffer.__new__(PageBuffer)
    cdef size_t free = (pool.limit - pool.used) // 4096 * 4096
    cdef uint8_t[::1] view
    cdef Pages pages
    size = max(size, 1)
    if size > free:
        if pool.overflow is None:
            raise budget_error(cursor, size)
        made.foreign = pool.overflow(size)
        view = made.foreign
        made.at = &view[size - 1] - (size - 1)
        made.size = size
        return made
    pages = spare_pages(size, min(2 * size + 4096, free))
    if pages is None:
        pages = Pages(min(size + min(size // 8, <size_t>SPARE_MAX // 8), free))  # the next page may be a little larger
    made.pool = pool
    made.pages = pages
    made.at = <uint8_t *>pages.address
    made.size = pages.size
    pool.used += made.size
    pool.peak = max(pool.peak, pool.used)
    return made


cdef object budget_error(ColumnCursor cursor, size_t size):
    place = f"column {cursor.name}" if cursor.path is None else f"{cursor.path}, column {cursor.name}"
    need = f"{size:,} bytes are needed, and {cursor.pool.limit - cursor.pool.used:,} of {cursor.pool.limit:,} are free"
    remedy = "raise --memory, lower -j, read fewer columns, or write the file with smaller pages"
    return BudgetError(f"Parquet pages do not fit in memory: {place}: {need}: {remedy}")


cdef object damaged(ColumnCursor cursor, str reason):
    return InputError(f"not Parquet, or damaged: {cursor.path}: column {cursor.name}: {reason}: rewrite the file")


cdef class ColumnCursor:
    """Reads chunks of one column that is not repeated.

    Its methods raise :class:`~mrcore.errors.InputError` for a damaged file, :class:`~mrcore.errors.BudgetError` for
    pages beyond the pool's limit, and :class:`BadValueError`. After an error the cursor must be opened again.

    Args:
        index, name: identify the column in errors.
        physical: the number of its physical type in the footer.
        type: the type as which it is read, one of :data:`mrcore.kernels.values.value.TYPES`.
        length: of a FIXED_LEN_BYTE_ARRAY.
        max_definition: how many fields on its path are optional.
        bits: 8 or 16 for integers that are narrower than their INT32.
        multiplier: from the unit of integers in the file to that of ``type``.
        is_nanoseconds: an INT64 has nanoseconds. They are rounded down to microseconds, as those of an INT96 are.
        calendar: of dates and timestamps, a :class:`mrcore.formats.parquet.spark_calendar.Calendar`.
        is_clipped: a date or timestamp outside of the years 1 to 9999 becomes the nearest one inside.

    Attributes:
        row, rows: number of rows that the windows have passed, and of all rows of the chunk.

    Raises:
        ValueError: the physical type cannot be read as ``type``.
    """

    def __init__(self, PagePool pool not None, index, name, int physical, str type, uint32_t length=0,
                 uint32_t max_definition=0, uint32_t bits=0, bint is_unsigned=False, int64_t multiplier=1,
                 bint is_nanoseconds=False, int calendar=0, bint is_clipped=False):
        cdef _c.mr_parquet_leaf leaf = _c.mr_parquet_leaf(
            <_c.mr_parquet_type>physical, <_c.mr_type>number_of_type(type), length, max_definition, bits or 32,
            is_unsigned, is_nanoseconds, multiplier, <_c.mr_parquet_calendar>calendar, is_clipped, dispatch().vector)
        if not _c.mr_parquet_leaf_is_valid(&leaf):
            raise ValueError(f"Parquet's physical type {physical} cannot be read as {type}")
        self.pool = pool
        self.index = index
        self.name = name
        self.state = new_buffer(self, sizeof(_c.mr_parquet_page) + _c.MR_BATCH * sizeof(uint32_t))
        self.page = <_c.mr_parquet_page *>memset(self.state.at, 0, sizeof(_c.mr_parquet_page))
        self.page.leaf = leaf
        self.page.unpack = dispatch().unpack
        self.page.vector = dispatch().vector
        self.batch_codes = <uint32_t *>(self.page + 1)

    @property
    def is_cut(self):
        """Whether nanoseconds were dropped since :meth:`open`."""
        return bool(self.page.is_cut)

    def open(self, read_into, path, uint64_t start, uint64_t size, codec not None, uint64_t rows):
        """Begins a chunk. It reads nothing yet.

        Args:
            read_into: fills a buffer from an offset of the file on. Returns the number of bytes; 0 at the file's end.
            path: the file's name in errors.
            start, size: the chunk's bytes in the file.
            codec: as :func:`mrcore.formats.parquet.parquet_codecs.codec_of` returns it.
        """
        self.close()
        self.read_into = read_into
        self.path = path
        self.codec = codec
        self.codec_number = codec.number
        if (start | size | rows) >> 62:
            raise damaged(self, f"a chunk of {rows} rows and {size} bytes at offset {start}")
        self.next_offset = start
        self.end_offset = start + size
        self.rows = rows
        self.page.is_cut = False

    def close(self):
        """Gives the chunk's memory back."""
        self.input = None
        self.body = None
        self.values = None
        self.room = None
        self.dictionary_body = None
        self.dictionary_room = None
        self.read_into = None
        self.row = 0
        self.rows = 0
        self.page_row = 0
        self.page_end_row = 0
        self.input_size = 0
        self.window_rows = 0
        self.allowed_rows = 0
        self.has_dictionary = False
        self.is_dictionary_loaded = False
        self.is_loaded = False
        self.lends_strings = False

    cpdef Py_ssize_t available(self, size_t at) except -1:
        """Returns how many rows the next window may have, if the batch has ``at`` rows.

        That is 0 at the end of the chunk, and if the batch must end because its strings point into the page.
        """
        cdef size_t rows
        self.lends_strings &= at > 0
        self.allowed_rows = 0
        if self.row == self.rows or (self.lends_strings and self.row >= self.page_end_row):
            return 0
        while self.row >= self.page_end_row:
            next_page(self)
        rows = min(self.page_end_row - self.row, <uint64_t>_c.MR_BATCH)
        if self.header.encoding == _c.MR_PARQUET_DELTA_BYTE_ARRAY:
            if not self.is_loaded:
                load_page(self)
            self.window_rows = 0
            rows = min(rows, _c.mr_parquet_page_capacity(self.page, self.lends_strings))
        self.allowed_rows = rows
        return rows

    cpdef int advance(self, size_t rows) except -1:
        """Makes the next rows the window; at most as many as :meth:`available` returned."""
        if rows > self.allowed_rows:
            raise ValueError(f"a window of {rows} rows, where {self.allowed_rows} are available")
        self.row += rows
        self.allowed_rows -= rows
        self.window_rows = rows
        self.is_decoded = False
        return 0

    cpdef int skip(self, size_t rows) except -1:
        """Passes over any number of the chunk's rows. The window is empty then."""
        if rows > self.rows - self.row:
            raise ValueError(f"cannot skip {rows} rows, where {self.rows - self.row} are left")
        self.row += rows
        self.window_rows = 0
        self.allowed_rows = 0
        return 0

    cdef int codes(self, const uint32_t **codes, const mr_dictionary **dictionary) except -1:
        """Sets the codes of the window's rows and their dictionary. Returns 0 if it has none: use :meth:`peek` then."""
        if not self.window_rows or self.header.encoding != _c.MR_PARQUET_RLE_DICTIONARY:
            return 0
        if not self.is_decoded:
            decode_window(self)
        codes[0] = self.page.codes
        dictionary[0] = &self.page.dictionary.entries
        return _c.mr_parquet_page_has_codes(self.page)

    cdef bint has_codes_of(self, uint64_t serial) noexcept:
        """Whether the window has codes of the dictionary with this serial number. Its page need not be loaded."""
        if self.header.encoding != _c.MR_PARQUET_RLE_DICTIONARY or not self.is_dictionary_loaded:
            return False
        return self.page.dictionary.entries.serial == serial

    cdef int peek(self, mr_column *into, const uint16_t *selection, size_t count) except -1:
        """Writes rows of the window to a column, without codes. They are valid until :meth:`available` is called.

        Args:
            selection: their ascending indices in the window; NULL: the first ``count`` rows.
        """
        return fetch(self, into, 0, selection, count, NULL)

    cdef int append(self, mr_column *into, size_t at, const uint16_t *selection, size_t count) except -1:
        """Writes rows of the window behind the first ``at`` rows of a batch's column, with their codes if all have one.
        """
        fetch(self, into, at, selection, count, self.batch_codes)
        if count and self.header.encoding != _c.MR_PARQUET_RLE_DICTIONARY:
            self.lends_strings = _c.mr_type_is_text(into.type)
        return 0

    def read(self, Columns columns not None, uint32_t column, size_t at=0, selection=None):
        """Does what ``append`` does, for Python: ``selection`` is a list, or None for all rows of the window."""
        cdef uint16_t indices[_c.MR_BATCH]
        cdef size_t count = 0
        if column >= columns.count:
            raise IndexError(f"column {column} of {columns.count}")
        for row in range(self.window_rows) if selection is None else selection:
            if not (indices[count - 1] if count else -1) < row < self.window_rows:
                raise IndexError(f"row {row} of a window of {self.window_rows}, or not ascending")
            indices[count] = row
            count += 1
        self.append(&columns.column[column], at, indices, count)


cdef int fetch(ColumnCursor cursor, mr_column *into, size_t at, const uint16_t *selection, size_t count,
               uint32_t *codes) except -1:
    cdef size_t bad_row = 0
    if count > cursor.window_rows or at + count > _c.MR_BATCH or into.type != cursor.page.leaf.type:
        raise ValueError(f"{count} rows of a window of {cursor.window_rows} to row {at}, or a column of another type")
    if not count:
        if not at:
            into.nulls = 0
            into.dictionary = NULL
        return 0
    if not cursor.is_decoded:
        decode_window(cursor)
    if _c.mr_parquet_page_fetch(cursor.page, selection, count, into, at, codes, &bad_row) != _c.MR_OK:
        raise BadValueError(cursor.index, cursor.row - cursor.window_rows + bad_row)
    return 0


cdef int decode_window(ColumnCursor cursor) except -1:
    cdef uint64_t first_row = cursor.row - cursor.window_rows - cursor.page_row
    if not cursor.is_loaded:
        load_page(cursor)
    if _c.mr_parquet_page_decode(cursor.page, first_row, cursor.window_rows) != _c.MR_OK:
        raise damaged(cursor, cursor.page.fault.decode())
    cursor.is_decoded = True
    return 0


cdef int next_page(ColumnCursor cursor) except -1:
    """Moves over one page header."""
    cdef mr_parquet_header header
    cdef uint64_t offset
    read_header(cursor, &header)
    offset = cursor.next_offset + header.header_size
    if header.stored_size > cursor.end_offset - offset:
        raise damaged(cursor, f"the page at offset {cursor.next_offset} ends behind its column chunk")
    cursor.next_offset = offset + header.stored_size
    cursor.window_rows = 0
    cursor.is_loaded = False
    if header.type == _c.MR_PARQUET_DICTIONARY_PAGE:
        if cursor.has_dictionary or header.encoding != _c.MR_PARQUET_PLAIN:
            raise damaged(cursor, "a second dictionary page, or one that is not PLAIN")
        cursor.dictionary_header = header
        cursor.dictionary_offset = offset
        cursor.has_dictionary = True
    elif header.type != _c.MR_PARQUET_INDEX_PAGE:
        if header.count > cursor.rows - cursor.page_end_row:
            raise damaged(cursor, f"its pages have more than the {cursor.rows} rows of their row group")
        cursor.header = header
        cursor.page_offset = offset
        cursor.page_row = cursor.page_end_row
        cursor.page_end_row = cursor.page_end_row + header.count
    return 0


cdef int read_header(ColumnCursor cursor, mr_parquet_header *header) except -1:
    cdef uint64_t offset = cursor.next_offset
    cdef uint64_t left = cursor.end_offset - offset
    cdef size_t size = buffered(cursor, offset)
    cdef _c.mr_status status = _c.MR_NEED_INPUT
    if not left:
        raise damaged(cursor, f"its pages have {cursor.page_end_row} of the {cursor.rows} rows of their row group")
    while True:
        if size:
            status = _c.mr_parquet_header_read(header, cursor.input.at + (offset - cursor.input_offset), size)
        if status == _c.MR_OK:
            return 0
        if status != _c.MR_NEED_INPUT or size >= min(left, <uint64_t>HEADER_MAX):
            raise damaged(cursor, f"an invalid page header at offset {offset}")
        size = min(max(2 * size, <size_t>HEADER_BYTES), left)
        refill(cursor, offset, size)


cdef size_t buffered(ColumnCursor cursor, uint64_t offset) noexcept:
    """Returns how many bytes from an offset on the input buffer has."""
    cdef uint64_t end = cursor.input_offset + cursor.input_size
    return end - offset if cursor.input_offset <= offset < end else 0


cdef int read_range(ColumnCursor cursor, uint64_t offset, size_t size, PageBuffer into) except -1:
    """Fills the start of a buffer, which may be the input buffer, and reads only what the input buffer lacks."""
    cdef size_t done = min(buffered(cursor, offset), size), more
    if done:
        memmove(into.at, cursor.input.at + (offset - cursor.input_offset), done)
    if into is cursor.input:
        cursor.input_size = 0
    while done < size:
        more = cursor.read_into(memoryview(into)[done:size], offset + done)
        if not more:
            raise damaged(cursor, f"the file ends at offset {offset + done}, inside of a column chunk")
        done += more
    return 0


cdef int refill(ColumnCursor cursor, uint64_t offset, size_t size) except -1:
    """Makes the input buffer begin with these bytes of the chunk."""
    cdef PageBuffer into = cursor.input
    if into is None or into.size < size:
        into = new_buffer(cursor, max(size, min(cursor.pool.read_ahead, cursor.end_offset - offset)))
    read_range(cursor, offset, size, into)
    cursor.input = into
    cursor.input_offset = offset
    cursor.input_size = size
    return 0


cdef PageBuffer read_body(ColumnCursor cursor, const mr_parquet_header *header, uint64_t offset, size_t *start):
    """Returns a buffer that has the stored body of a page from ``start`` on, and checks its CRC."""
    cdef PageBuffer body
    cdef size_t size = header.stored_size
    if 0 < size <= cursor.pool.read_ahead:
        if buffered(cursor, offset) < size:
            refill(cursor, offset, min(cursor.pool.read_ahead, cursor.end_offset - offset))
        body = cursor.input
        start[0] = offset - cursor.input_offset
    else:
        body = new_buffer(cursor, size)
        start[0] = 0
        read_range(cursor, offset, size, body)
    if header.has_crc and cursor.codec.crc32(memoryview(body)[start[0] : start[0] + size]) != header.crc:
        raise damaged(cursor, f"the page at offset {offset - header.header_size} does not match its CRC checksum")
    return body


cdef bint is_compressed(ColumnCursor cursor, const mr_parquet_header *header) except -1:
    return header.is_compressed and header.size > header.levels_size and cursor.codec_number != UNCOMPRESSED


cdef size_t lz4_length(size_t length, const uint8_t *block, size_t block_size, size_t *at) noexcept:
    """Adds the bytes that continue a length of 15."""
    cdef bint continues = length == 15
    while continues and at[0] < block_size:
        length = length + block[at[0]]
        continues = block[at[0]] == 255
        at[0] += 1
    return length


cdef bint decompress_lz4(const uint8_t *block, size_t block_size, uint8_t *out, size_t out_size) noexcept:
    """Decodes an LZ4 block without any other memory. Returns whether it is valid and has that size."""
    cdef size_t at = 0
    cdef size_t made = 0
    cdef size_t token, length, offset, step
    while at < block_size:
        token = block[at]
        at += 1
        length = lz4_length(token >> 4, block, block_size, &at)
        if length > block_size - at or length > out_size - made:
            return False
        memcpy(out + made, block + at, length)
        at = at + length
        made = made + length
        if block_size - at < 2:  # the last sequence has only literals
            return at == block_size and made == out_size
        offset = block[at] | <size_t>block[at + 1] << 8
        at = at + 2
        length = lz4_length(token & 15, block, block_size, &at) + 4
        if not 0 < offset <= made or length > out_size - made:
            return False
        while length:  # a match that overlaps its source repeats it
            step = min(length, offset)
            memcpy(out + made, out + made - offset, step)
            made = made + step
            length = length - step
            offset = offset + step
    return False


cdef PageBuffer decompress(ColumnCursor cursor, const mr_parquet_header *header, PageBuffer body, size_t start,
                           size_t behind):
    """Returns a buffer with the values of a page, and ``behind`` more bytes."""
    cdef size_t stored = header.stored_size - header.levels_size
    cdef size_t size = header.size - header.levels_size
    cdef PageBuffer made
    cdef bint is_valid
    start += header.levels_size
    if size > stored * cursor.codec.ratio_max:
        raise damaged(cursor, f"a page of {stored} compressed bytes cannot have {size} bytes")
    made = new_buffer(cursor, size + behind)
    if cursor.codec_number == SNAPPY:
        with nogil:
            is_valid = _c.mr_snappy_decompress(body.at + start, stored, made.at, size) == _c.MR_OK
    elif cursor.codec_number == LZ4_RAW and 2 * size > max(cursor.pool.limit - cursor.pool.used, <size_t>LIBRARY_BYTES):
        is_valid = decompress_lz4(body.at + start, stored, made.at, size)  # the library would hold two more copies
    else:
        is_valid = cursor.codec.decompress(memoryview(body)[start : start + stored], memoryview(made)[:size])
    if not is_valid:
        raise damaged(cursor, f"a page does not decompress to the {size} bytes that its header says")
    return made


cdef int load_dictionary(ColumnCursor cursor) except -1:
    global last_serial
    cdef const mr_parquet_header *header = &cursor.dictionary_header
    cdef _c.mr_parquet_page *page = cursor.page
    cdef size_t start = 0
    cdef size_t size = header.size
    if not cursor.has_dictionary:
        raise damaged(cursor, "a page of codes without a dictionary page")
    cdef PageBuffer body = read_body(cursor, header, cursor.dictionary_offset, &start)
    if is_compressed(cursor, header):
        cursor.dictionary_body = decompress(cursor, header, body, start, sizeof(uint64_t))
    else:
        size = min(size, header.stored_size)
        cursor.dictionary_body = new_buffer(cursor, size + sizeof(uint64_t))
        memcpy(cursor.dictionary_body.at, body.at + start, size)
    body = None
    if header.count > size // _c.mr_parquet_width(&page.leaf):
        raise damaged(cursor, f"a dictionary of {size} bytes cannot have {header.count} entries")
    cursor.dictionary_room = new_buffer(cursor, _c.mr_parquet_dictionary_room(&page.leaf, header.count))
    if _c.mr_parquet_dictionary_load(&page.dictionary, &page.leaf, cursor.dictionary_body.at, size, header.count,
                                     cursor.dictionary_room.at, &page.is_cut) != _c.MR_OK:
        raise damaged(cursor, "an invalid dictionary page")
    last_serial += 1
    page.dictionary.entries.serial = last_serial
    cursor.is_dictionary_loaded = True
    return 0


cdef int load_page(ColumnCursor cursor) except -1:
    cdef const mr_parquet_header *header = &cursor.header
    cdef const uint8_t *levels
    cdef const uint8_t *values
    cdef size_t start = 0
    cdef size_t size = min(header.size, header.stored_size) - header.levels_size
    cdef _c.mr_status status
    cursor.body = None
    cursor.values = None
    cursor.room = None
    if header.encoding == _c.MR_PARQUET_RLE_DICTIONARY and not cursor.is_dictionary_loaded:
        load_dictionary(cursor)
    cursor.body = read_body(cursor, header, cursor.page_offset, &start)
    levels = cursor.body.at + start
    values = levels + header.levels_size
    if is_compressed(cursor, header):
        size = header.size - header.levels_size
        cursor.values = decompress(cursor, header, cursor.body, start, header.levels_size)
        values = cursor.values.at
        levels = <const uint8_t *>memcpy(cursor.values.at + size, levels, header.levels_size)
        cursor.body = None
    status = _c.mr_parquet_page_begin(cursor.page, header, levels, values, size)
    if status == _c.MR_NEED_ROOM:
        cursor.room = new_buffer(cursor, cursor.page.room_size)
        _c.mr_parquet_page_expand(cursor.page, cursor.room.at)
    elif status != _c.MR_OK:
        raise damaged(cursor, cursor.page.fault.decode())
    cursor.is_loaded = True
    return 0
