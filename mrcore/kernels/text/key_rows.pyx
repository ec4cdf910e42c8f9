"""Parses the output lines of a native text stage (``key TAB count`` or ``key TAB postings``) into rows."""
from libc.string cimport memchr

from mrcore.kernels.base._c cimport mr_string, uint8_t, uint64_t
from mrcore.kernels.text cimport _c
from mrcore.kernels.values.columns cimport Columns


cdef inline uint64_t parse_number(const uint8_t **cursor) noexcept:
    """Returns the decimal number at ``*cursor``, and advances the cursor past it and one separator byte."""
    cdef uint64_t number = 0
    while <uint8_t>(cursor[0][0] - 48) < 10:
        number = 10 * number + cursor[0][0] - 48
        cursor[0] += 1
    cursor[0] += 1
    return number


def read_rows(bytes text not None, bint counts, list files=None, bint is_binary=False):
    """Parses LF-terminated lines into rows, and yields batches that are each valid until the next one.

    Args:
        counts: whether the rows have a count as their last column.
        files: for an inverted index, the UTF-8 file names. A line lists file numbers, and each number produces a row.
        is_binary: whether the keys' column is binary, and so takes any bytes.

    Raises:
        UnicodeError: a key is not UTF-8. The exception's argument is the key.
        ValueError: a line has no TAB.
        IndexError: a file number is out of range.
    """
    cdef bint is_index = files is not None
    cdef list types = ["binary" if is_binary else "string"]
    if is_index:
        types.append("string")
    if counts:
        types.append("int")
    cdef Columns batch = Columns(types)
    cdef const uint8_t *cursor = text
    cdef const uint8_t *text_end = cursor + len(text)
    cdef const uint8_t *line_end
    cdef mr_string key
    cdef size_t row = 0
    cdef bytes file
    batch.owner = text, files
    while True:
        line_end = <const uint8_t *>memchr(cursor, b"\n", text_end - cursor)
        if line_end == NULL:
            break
        # The key ends at the last TAB of the line.
        key.at = cursor
        cursor = line_end
        while cursor > key.at and cursor[-1] != b"\t":
            cursor -= 1
        if cursor == key.at:
            raise ValueError("expected a key and a value separated by a TAB, got a line without a TAB")
        key.size = cursor - 1 - key.at
        if not is_binary and _c.mr_utf8_valid(key.at, key.size) != key.size:
            raise UnicodeError((<const char *>key.at)[:key.size])
        while cursor < line_end:
            batch.column[0].strings[row] = key
            if is_index:
                file = files[parse_number(&cursor)]
                batch.column[1].strings[row].at = file
                batch.column[1].strings[row].size = len(file)
            if counts and cursor < line_end:
                batch.column[1 + is_index].numbers[row] = parse_number(&cursor)
            elif not is_index:
                cursor = line_end
            row += 1
            if row == _c.MR_BATCH:
                batch.rows = row
                row = 0
                yield batch
        cursor = line_end + 1
    if row:
        batch.rows = row
        yield batch
