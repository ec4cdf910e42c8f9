from mrcore.kernels.base._c cimport mr_column, mr_dictionary, uint8_t, uint16_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.formats cimport _c


cdef class PagePool:
    cdef readonly size_t limit, used, peak
    cdef size_t read_ahead
    cdef object overflow


cdef class PageBuffer:
    cdef uint8_t *at
    cdef size_t size
    cdef PagePool pool
    cdef Pages pages
    cdef object foreign  # replaces `pages` if the memory came from the pool's overflow function


cdef class ColumnCursor:
    cdef PagePool pool
    cdef readonly object index, name
    cdef _c.mr_parquet_page *page
    cdef uint32_t *batch_codes
    cdef PageBuffer state, input, body, values, room, dictionary_body, dictionary_room

    # The column chunk, and the range of it that is buffered in `input`.
    cdef object read_into, path, codec
    cdef int codec_number
    cdef uint64_t next_offset, end_offset, input_offset
    cdef size_t input_size

    # The chunk's dictionary and current data page. Rows are numbered from the start of the chunk.
    cdef _c.mr_parquet_header dictionary_header, header
    cdef uint64_t dictionary_offset, page_offset, page_row, page_end_row
    cdef bint has_dictionary, is_dictionary_loaded, is_loaded

    # The window, which ends before `row`.
    cdef readonly uint64_t row, rows
    cdef size_t window_rows, allowed_rows
    cdef bint is_decoded
    cdef bint lends_strings  # the batch has strings that point into the current page

    cpdef Py_ssize_t available(self, size_t at) except -1
    cpdef int advance(self, size_t rows) except -1
    cpdef int skip(self, size_t rows) except -1
    cdef int codes(self, const uint32_t **codes, const mr_dictionary **dictionary) except -1
    cdef bint has_codes_of(self, uint64_t serial) noexcept
    cdef int peek(self, mr_column *into, const uint16_t *selection, size_t count) except -1
    cdef int append(self, mr_column *into, size_t at, const uint16_t *selection, size_t count) except -1


cdef PageBuffer new_buffer(ColumnCursor cursor, size_t size)
cdef object damaged(ColumnCursor cursor, str reason)
