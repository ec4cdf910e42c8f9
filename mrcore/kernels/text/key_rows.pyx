"""Reads the lines that a native stage makes of text as rows: ``key TAB count``, or ``key TAB postings``."""
from libc.string cimport memchr

from mrcore.kernels.base._c cimport mr_string, uint8_t, uint64_t
from mrcore.kernels.text cimport _c
from mrcore.kernels.values.columns cimport Columns


cdef inline uint64_t number_at(const uint8_t **at) noexcept:
    """Reads digits, and the byte behind them."""
    cdef uint64_t number = 0
    while <uint8_t>(at[0][0] - 48) < 10:
        number = 10 * number + at[0][0] - 48
        at[0] += 1
    at[0] += 1
    return number


def read_rows(bytes text not None, bint counts, list files=None):
    """Yields the rows of whole lines, in batches that are valid until the next one. A last line needs its LF.

    Args:
        counts: whether the last column is the count.
        files: the names of the files of an index, as UTF-8. The lines have their numbers, and each gives a row.

    Raises:
        UnicodeError: a key, which is its argument, is not UTF-8.
        ValueError: a line has no TAB.
        IndexError: a number has no file.
    """
    cdef bint is_index = files is not None
    cdef list types = ["string", "string"] if is_index else ["string"]
    if counts:
        types.append("int")
    cdef Columns made = Columns(types)
    cdef const uint8_t *at = text
    cdef const uint8_t *limit = at + len(text)
    cdef const uint8_t *end
    cdef mr_string key
    cdef size_t row = 0
    cdef bytes file
    made.owner = text, files
    while True:
        end = <const uint8_t *>memchr(at, b"\n", limit - at)
        if end == NULL:
            break
        key.at = at
        at = end
        while at > key.at and at[-1] != b"\t":
            at -= 1
        if at == key.at:
            raise ValueError("a line without a TAB")
        key.size = at - 1 - key.at
        if _c.mr_utf8_valid(key.at, key.size) != key.size:
            raise UnicodeError((<const char *>key.at)[:key.size])
        while at < end:
            made.column[0].strings[row] = key
            if is_index:
                file = files[number_at(&at)]
                made.column[1].strings[row].at = file
                made.column[1].strings[row].size = len(file)
            if counts and at < end:
                made.column[1 + is_index].numbers[row] = number_at(&at)
            elif not is_index:
                at = end
            row += 1
            if row == _c.MR_BATCH:
                made.rows = row
                row = 0
                yield made
        at = end + 1
    if row:
        made.rows = row
        yield made
