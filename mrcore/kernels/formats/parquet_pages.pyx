"""Locates, validates and decompresses the pages of Parquet column chunks (``csrc/formats/mr_parquet_page.h``).

A :class:`ColumnCursor` has a window of up to ``MR_BATCH`` rows inside one page. A scan moves the windows of its columns
together, evaluates conditions on some columns, and appends the selected rows of the others to a batch::

    rows = min(MR_BATCH - at, *[cursor.available(at) for cursor in cursors])    # 0: the batch ends here
    cursor.advance(rows)                                                        # for each cursor
    cursor.codes(...) or cursor.peek(...)                                       # for conditions
    cursor.append(column, at, selection, count)                                 # for each column of the batch

Moving a window reads only page headers. A page or dictionary is read, checked against its CRC and decompressed when one
of its values is first needed. A DELTA_BYTE_ARRAY page is loaded earlier, because its strings limit the window size.

Strings point into the page or dictionary, and stay valid until ``available(0)``, ``open()`` or ``close()``. They are
not copied, so a batch of long documents needs no extra memory. Adjacent strings are validated as UTF-8 in one pass,
because a loop per string would cause a branch misprediction at each end.

A dictionary is converted and validated once. If an entry does not fit the column's type, the chunk is read without
dictionary codes: kernels compute on all entries, but a bad value may cause an error only in a row that is read.

An uncompressed size beyond the codec's maximum ratio is rejected before memory is allocated. Parquet has no checksum
for page headers or the footer, and most writers store none for pages, so corruption that leaves the file well-formed
cannot be detected.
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
    UNCOMPRESSED = 0          # Parquet's codec numbers
    SNAPPY = 1
    LZ4_RAW = 7
    READ_AHEAD = 64 << 10     # a read of this size costs little more than its system call
    HEADER_BYTES = 1 << 10    # first read for a page header; only statistics of long strings need more
    HEADER_MAX = 16 << 20     # as in parquet-cpp
    SPARE_MAX = 8 << 20       # limit on the free buffers that a process keeps between tasks
    LIBRARY_BYTES = 8 << 20   # memory that a codec library may use in addition to the pool

cdef list spares = []  # free Pages, oldest first; reused because new memory costs a page fault every 4 KiB
cdef size_t spare_bytes = 0
cdef uint64_t last_serial = <uint64_t>c"P" << 56  # the top byte keeps dictionary serials distinct from other readers'


class BadValueError(ValueError):
    """A value does not fit its column's type. The arguments are the cursor's index and the row within its chunk."""


@cython.final
cdef class PagePool:
    """Tracks and limits the memory used by a reader's cursors.

    Args:
        limit: the maximum number of bytes that the cursors may hold together.
        overflow: allocates the buffers that exceed the limit. Given a size, it returns a writable buffer that is
            aligned to 8 bytes and is not private memory. If None, exceeding the limit raises
            :class:`~mrcore.errors.BudgetError`.
        read_ahead: the number of bytes that a cursor reads at once if its pages are smaller.

    Attributes:
        used, peak: the current and the highest number of bytes held by the cursors.
    """

    def __init__(self, size_t limit, overflow=None, size_t read_ahead=READ_AHEAD):
        self.limit = limit
        self.overflow = overflow
        self.read_ahead = read_ahead


@cython.final
@cython.no_gc_clear
cdef class PageBuffer:
    """An uninitialized buffer that counts against a pool's limit until it is deallocated."""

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


cdef Pages spare_pages(size_t size_min, size_t size_max):
    """Removes and returns the smallest free buffer in a size range (the newest on ties), or None if there is none."""
    global spare_bytes
    cdef Py_ssize_t index, best = -1
    for index in range(len(spares)):
        if size_min <= (<Pages>spares[index]).size <= size_max:
            best = index
            size_max = (<Pages>spares[index]).size
    if best < 0:
        return None
    spare_bytes -= size_max
    return spares.pop(best)


cdef PageBuffer new_buffer(ColumnCursor cursor, size_t size):
    """Returns a buffer of at least ``size`` bytes from the cursor's pool, or from its overflow function if full."""
    cdef PagePool pool = cursor.pool
    cdef PageBuffer buffer = PageBuffer.__new__(PageBuffer)
    cdef size_t free = (pool.limit - pool.used) // 4096 * 4096
    cdef uint8_t[::1] view
    cdef Pages pages
    size = max(size, 1)
    if size > free:
        if pool.overflow is None:
            raise budget_error(cursor, size)
        buffer.foreign = pool.overflow(size)
        view = buffer.foreign
        buffer.at = &view[size - 1] - (size - 1)
        buffer.size = size
        return buffer
    pages = spare_pages(size, min(2 * size + 4096, free))
    if pages is None:
        pages = Pages(min(size + min(size // 8, <size_t>SPARE_MAX // 8), free))  # the next page may be a little larger
    buffer.pool = pool
    buffer.pages = pages
    buffer.at = <uint8_t *>pages.address
    buffer.size = pages.size
    pool.used += buffer.size
    pool.peak = max(pool.peak, pool.used)
    return buffer


cdef object budget_error(ColumnCursor cursor, size_t size):
    """Returns the exception for an allocation of ``size`` bytes that exceeds the pool's limit."""
    place = f"column {cursor.name}" if cursor.path is None else f"{cursor.path}, column {cursor.name}"
    need = f"{size:,} bytes are needed, and {cursor.pool.limit - cursor.pool.used:,} of {cursor.pool.limit:,} are free"
    remedy = "raise --memory, lower -j, read fewer columns, or write the file with smaller pages"
    return BudgetError(f"Parquet pages do not fit in memory: {place}: {need}: {remedy}")


cdef object damaged(ColumnCursor cursor, str reason):
    """Returns the exception for a corrupt column chunk."""
    return InputError(f"not Parquet, or damaged: {cursor.path}: column {cursor.name}: {reason}: rewrite the file")


cdef class ColumnCursor:
    """Reads the chunks of one non-repeated Parquet column, a window of rows at a time.

    Its methods raise :class:`~mrcore.errors.InputError` for a corrupt file, :class:`~mrcore.errors.BudgetError` if
    pages exceed the pool's limit, and :class:`BadValueError`. After an error the cursor must be opened again.

    Args:
        index, name: identify the column in errors.
        physical: the column's physical type, as numbered in the footer.
        type: the type to read it as, one of :data:`mrcore.kernels.values.value.TYPES`.
        length: the size in bytes of a FIXED_LEN_BYTE_ARRAY.
        max_definition: the number of optional fields on the column's path.
        bits: 8 or 16 for narrow integers stored as INT32.
        multiplier: the factor that converts the file's integers to the unit of ``type``.
        is_nanoseconds: whether an INT64 holds nanoseconds. They are rounded down to microseconds, as for INT96.
        calendar: the :class:`mrcore.formats.parquet.spark_calendar.Calendar` of dates and timestamps.
        is_clipped: whether dates and timestamps are clamped to the years 1 to 9999.

    Attributes:
        row: the index of the first row after the current window.
        rows: the number of rows in the chunk.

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
        """Positions the cursor at the start of a column chunk, without reading anything.

        Args:
            read_into: a function ``(buffer, file offset)`` that returns the number of bytes read, or 0 at end of file.
            path: the file name to use in errors.
            start, size: the chunk's byte range in the file.
            codec: a result of :func:`mrcore.formats.parquet.parquet_codecs.codec_of`.
        """
        self.close()
        self.read_into = read_into
        self.path = path
        self.codec = codec
        self.codec_number = codec.number
        if (start | size | rows) >> 62:
            raise damaged(self, f"a chunk of {rows} rows and {size} bytes at offset {start} is out of range")
        self.next_offset = start
        self.end_offset = start + size
        self.rows = rows
        self.page.is_cut = False

    def close(self):
        """Releases the buffers of the current chunk."""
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
        """Returns how many rows :meth:`advance` may take next, given that the batch already has ``at`` rows.

        Returns 0 at the end of the chunk, or if the batch must end because its strings point into an exhausted page.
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
        """Moves the window to the next ``rows`` rows, which must not exceed the result of :meth:`available`."""
        if rows > self.allowed_rows:
            raise ValueError(f"cannot advance by {rows} rows: only {self.allowed_rows} are available")
        self.row += rows
        self.allowed_rows -= rows
        self.window_rows = rows
        self.is_decoded = False
        return 0

    cpdef int skip(self, size_t rows) except -1:
        """Skips rows of the chunk, across pages if necessary, and leaves the window empty."""
        if rows > self.rows - self.row:
            raise ValueError(f"cannot skip {rows} rows: only {self.rows - self.row} are left")
        self.row += rows
        self.window_rows = 0
        self.allowed_rows = 0
        return 0

    cdef int codes(self, const uint32_t **codes, const mr_dictionary **dictionary) except -1:
        """Points ``codes`` at the dictionary codes of the current rows, and ``dictionary`` at their dictionary.

        Returns 0 if the rows have no codes. The caller then reads their values with :meth:`peek`.
        """
        if not self.window_rows or self.header.encoding != _c.MR_PARQUET_RLE_DICTIONARY:
            return 0
        if not self.is_decoded:
            decode_window(self)
        codes[0] = self.page.codes
        dictionary[0] = &self.page.dictionary.entries
        return _c.mr_parquet_page_has_codes(self.page)

    cdef bint has_codes_of(self, uint64_t serial) noexcept:
        """Returns whether the window is encoded with the dictionary numbered ``serial``, without loading its page."""
        if self.header.encoding != _c.MR_PARQUET_RLE_DICTIONARY or not self.is_dictionary_loaded:
            return False
        return self.page.dictionary.entries.serial == serial

    cdef int peek(self, mr_column *into, const uint16_t *selection, size_t count) except -1:
        """Decodes rows of the window into a column, without codes. The values last until :meth:`available` is called.

        Args:
            selection: the ascending indexes of the rows in the window, or NULL for the first ``count`` rows.
        """
        return fetch(self, into, 0, selection, count, NULL)

    cdef int append(self, mr_column *into, size_t at, const uint16_t *selection, size_t count) except -1:
        """Decodes the selected rows of the window into a batch's column, after its first ``at`` rows.

        The column keeps dictionary codes if all of its rows have them.
        """
        fetch(self, into, at, selection, count, self.batch_codes)
        if count and self.header.encoding != _c.MR_PARQUET_RLE_DICTIONARY:
            self.lends_strings = _c.mr_type_is_text(into.type)
        return 0

    def read(self, Columns columns not None, uint32_t column, size_t at=0, selection=None):
        """Decodes rows of the cursor's current window into a column of ``columns``, starting at row ``at``.

        ``selection`` lists ascending row indexes in the window, or is None for all its rows. This is the Python entry
        point to ``append``.
        """
        cdef uint16_t indices[_c.MR_BATCH]
        cdef size_t count = 0
        if column >= columns.count:
            raise IndexError(f"column {column} is out of range: the batch has {columns.count} columns")
        for row in range(self.window_rows) if selection is None else selection:
            if not (indices[count - 1] if count else -1) < row < self.window_rows:
                raise IndexError(
                    f"selected row {row} is out of order, or outside the window of {self.window_rows} rows"
                )
            indices[count] = row
            count += 1
        self.append(&columns.column[column], at, indices, count)


cdef int fetch(ColumnCursor cursor, mr_column *into, size_t at, const uint16_t *selection, size_t count,
               uint32_t *codes) except -1:
    """Writes the window's selected rows to ``into`` starting at row ``at``, and their codes to ``codes`` if given."""
    cdef size_t bad_row = 0
    if count > cursor.window_rows or at + count > _c.MR_BATCH or into.type != cursor.page.leaf.type:
        raise ValueError(
            f"cannot copy {count} rows from a window of {cursor.window_rows} to row {at} of a batch: too many rows, "
            "or the column has the wrong type"
        )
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
    """Decodes the rows of the current window, loading their page first if necessary."""
    cdef uint64_t first_row = cursor.row - cursor.window_rows - cursor.page_row
    if not cursor.is_loaded:
        load_page(cursor)
    if _c.mr_parquet_page_decode(cursor.page, first_row, cursor.window_rows) != _c.MR_OK:
        raise damaged(cursor, cursor.page.fault.decode())
    cursor.is_decoded = True
    return 0


cdef int next_page(ColumnCursor cursor) except -1:
    """Reads the next page header, and records the page's position without reading its body."""
    cdef mr_parquet_header header
    cdef uint64_t offset
    read_header(cursor, &header)
    offset = cursor.next_offset + header.header_size
    if header.stored_size > cursor.end_offset - offset:
        raise damaged(cursor, (
            f"the page at offset {cursor.next_offset} extends past the end of its column chunk"
        ))
    cursor.next_offset = offset + header.stored_size
    cursor.window_rows = 0
    cursor.is_loaded = False
    if header.type == _c.MR_PARQUET_DICTIONARY_PAGE:
        if cursor.has_dictionary or header.encoding != _c.MR_PARQUET_PLAIN:
            raise damaged(cursor, (
                "the chunk has a second dictionary page, or its dictionary is not PLAIN-encoded"
            ))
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
    """Parses the page header at ``cursor.next_offset``, doubling the read size until the header is complete."""
    cdef uint64_t offset = cursor.next_offset
    cdef uint64_t remaining = cursor.end_offset - offset
    cdef size_t size = buffered(cursor, offset)
    cdef _c.mr_status status = _c.MR_NEED_INPUT
    if not remaining:
        raise damaged(cursor, (
            f"its pages have only {cursor.page_end_row} of the {cursor.rows} rows of their row group"
        ))
    while True:
        if size:
            status = _c.mr_parquet_header_read(header, cursor.input.at + (offset - cursor.input_offset), size)
        if status == _c.MR_OK:
            return 0
        if status != _c.MR_NEED_INPUT or size >= min(remaining, <uint64_t>HEADER_MAX):
            raise damaged(cursor, f"invalid page header at offset {offset}")
        size = min(max(2 * size, <size_t>HEADER_BYTES), remaining)
        refill(cursor, offset, size)


cdef size_t buffered(ColumnCursor cursor, uint64_t offset) noexcept:
    """Returns the number of bytes from file offset ``offset`` onward that are already in the input buffer."""
    cdef uint64_t end = cursor.input_offset + cursor.input_size
    return end - offset if cursor.input_offset <= offset < end else 0


cdef int read_range(ColumnCursor cursor, uint64_t offset, size_t size, PageBuffer into) except -1:
    """Reads a file range to the start of ``into``, reusing buffered bytes. ``into`` may be the input buffer itself."""
    cdef size_t done = min(buffered(cursor, offset), size), bytes_read
    if done:
        memmove(into.at, cursor.input.at + (offset - cursor.input_offset), done)
    if into is cursor.input:
        cursor.input_size = 0
    while done < size:
        bytes_read = cursor.read_into(memoryview(into)[done:size], offset + done)
        if not bytes_read:
            raise damaged(cursor, f"the file ends at offset {offset + done}, inside of a column chunk")
        done += bytes_read
    return 0


cdef int refill(ColumnCursor cursor, uint64_t offset, size_t size) except -1:
    """Loads ``size`` bytes at file offset ``offset`` to the start of the input buffer, growing it if necessary."""
    cdef PageBuffer into = cursor.input
    if into is None or into.size < size:
        into = new_buffer(cursor, max(size, min(cursor.pool.read_ahead, cursor.end_offset - offset)))
    read_range(cursor, offset, size, into)
    cursor.input = into
    cursor.input_offset = offset
    cursor.input_size = size
    return 0


cdef PageBuffer read_body(ColumnCursor cursor, const mr_parquet_header *header, uint64_t offset, size_t *start):
    """Reads a page's stored body and checks its CRC. Returns a buffer, and sets ``start`` to the body's offset."""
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


cdef size_t lz4_length(size_t length, const uint8_t *block, size_t block_size, size_t *position) noexcept:
    """Returns a full LZ4 length: a 4-bit length of 15 continues in the bytes at ``position``, which is advanced."""
    cdef bint continues = length == 15
    while continues and position[0] < block_size:
        length = length + block[position[0]]
        continues = block[position[0]] == 255
        position[0] += 1
    return length


cdef bint decompress_lz4(const uint8_t *block, size_t block_size, uint8_t *out, size_t out_size) noexcept:
    """Decompresses an LZ4 block without extra memory. Returns whether it is valid and yields ``out_size`` bytes."""
    cdef size_t position = 0
    cdef size_t written = 0
    cdef size_t token, length, offset, step
    # A sequence is a token (literal length << 4 | match length - 4), the literals, and a 16-bit match offset.
    while position < block_size:
        token = block[position]
        position += 1
        length = lz4_length(token >> 4, block, block_size, &position)
        if length > block_size - position or length > out_size - written:
            return False
        memcpy(out + written, block + position, length)
        position = position + length
        written = written + length
        if block_size - position < 2:  # the last sequence has only literals
            return position == block_size and written == out_size
        offset = block[position] | <size_t>block[position + 1] << 8
        position = position + 2
        length = lz4_length(token & 15, block, block_size, &position) + 4
        if not 0 < offset <= written or length > out_size - written:
            return False
        while length:  # a match that overlaps its source repeats it
            step = min(length, offset)
            memcpy(out + written, out + written - offset, step)
            written = written + step
            length = length - step
            offset = offset + step
    return False


cdef PageBuffer decompress(ColumnCursor cursor, const mr_parquet_header *header, PageBuffer body, size_t start,
                           size_t padding):
    """Returns a new buffer with a page's decompressed values, followed by ``padding`` spare bytes."""
    cdef size_t stored = header.stored_size - header.levels_size
    cdef size_t size = header.size - header.levels_size
    cdef PageBuffer buffer
    cdef bint is_valid
    start += header.levels_size
    if size > stored * cursor.codec.ratio_max:
        raise damaged(cursor, (
            f"a page of {stored} compressed bytes cannot decompress to the declared {size} bytes"
        ))
    buffer = new_buffer(cursor, size + padding)
    if cursor.codec_number == SNAPPY:
        with nogil:
            is_valid = _c.mr_snappy_decompress(body.at + start, stored, buffer.at, size) == _c.MR_OK
    elif cursor.codec_number == LZ4_RAW and 2 * size > max(cursor.pool.limit - cursor.pool.used, <size_t>LIBRARY_BYTES):
        is_valid = decompress_lz4(body.at + start, stored, buffer.at, size)  # the library would hold two more copies
    else:
        is_valid = cursor.codec.decompress(memoryview(body)[start : start + stored], memoryview(buffer)[:size])
    if not is_valid:
        raise damaged(cursor, f"a page does not decompress to the {size} bytes that its header says")
    return buffer


cdef int load_dictionary(ColumnCursor cursor) except -1:
    """Reads, decompresses and decodes the chunk's dictionary page, and gives the dictionary a new serial number."""
    global last_serial
    cdef const mr_parquet_header *header = &cursor.dictionary_header
    cdef _c.mr_parquet_page *page = cursor.page
    cdef size_t start = 0
    cdef size_t size = header.size
    if not cursor.has_dictionary:
        raise damaged(cursor, "the chunk has a dictionary-encoded page without a dictionary page")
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
    cursor.dictionary_room = new_buffer(cursor, _c.mr_parquet_dictionary_buffer_size(&page.leaf, header.count))
    if _c.mr_parquet_dictionary_load(&page.dictionary, &page.leaf, cursor.dictionary_body.at, size, header.count,
                                     cursor.dictionary_room.at, &page.is_cut) != _c.MR_OK:
        raise damaged(cursor, "invalid dictionary page")
    last_serial += 1
    page.dictionary.entries.serial = last_serial
    cursor.is_dictionary_loaded = True
    return 0


cdef int load_page(ColumnCursor cursor) except -1:
    """Reads and decompresses the current data page, and its dictionary if needed, and prepares to decode it."""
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
        # Copy the levels after the values, so that the compressed body can be released.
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
