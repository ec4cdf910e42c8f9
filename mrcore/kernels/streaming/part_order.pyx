# cython: boundscheck=False, wraparound=False
"""Encodes the sort keys of an epoch's rows, and interleaves the rows of its parts.

The keys of a part are a sorted run of bytes records (``csrc/shuffle/mr_record.h``), one for each row. The value of a
record is one byte, the number of the part. Merging these runs therefore gives the order in which to take rows from the
parts.
"""
cimport cython
from libc.string cimport memchr, memcpy

from mrcore.errors import CorruptionError
from mrcore.kernels.base._c cimport uint8_t, uint32_t
from mrcore.kernels.base.memory cimport Scratch, reserve_scratch
from mrcore.kernels.shuffle._c cimport (
    mr_record_decode_bytes, mr_rows_key, mr_rows_key_size_max, mr_rows_put_key, mr_varint_put,
)
from mrcore.kernels.streaming.sorted_records cimport VARINT_MAX, Record, compare
from mrcore.kernels.values.columns cimport Columns

cdef enum:
    PIECE_BYTES = 64 << 10  # size of an output piece, which stays in the CPU cache until the sink has read it


def column_keys(list by not None, Py_ssize_t descending, Columns batch not None):
    """Returns a normalized key of the columns ``by`` for each row of a batch (``csrc/values/mr_ordered.h``).

    Args:
        by: the indices of the sort columns.
        descending: the position in ``by`` of a column that sorts in reverse, or -1 for none. None of its values may be
            a prefix of another, and the column before it must not be text.
    """
    cdef uint32_t count = len(by)
    cdef Scratch memory = Scratch()
    cdef mr_rows_key *columns = <mr_rows_key *>reserve_scratch(memory, count * sizeof(mr_rows_key))
    cdef Scratch key = Scratch()
    cdef list keys = []
    cdef uint8_t *descending_start
    cdef uint8_t *end
    cdef size_t index, row
    for index in range(count):
        columns[index] = mr_rows_key(range(batch.count)[by[index]], False, False)
    if descending >= <Py_ssize_t>count:
        raise IndexError(f"the descending column {descending} of {count} sort columns is out of range")
    for row in range(batch.rows):
        end = reserve_scratch(key, mr_rows_key_size_max(columns, count, batch.column, row))
        if descending >= 0:
            # Encode the key without and with the descending column to find that column's bytes, and invert them.
            descending_start = mr_rows_put_key(columns, descending, batch.column, row, end)
            end = mr_rows_put_key(columns, descending + 1, batch.column, row, end)
            for index in range(<size_t>(end - descending_start)):
                descending_start[index] = ~descending_start[index]
        end = mr_rows_put_key(columns + descending + 1, count - descending - 1, batch.column, row, end)
        keys.append((<char *>key.bytes)[:end - key.bytes])
    return keys


def key_records(list keys not None, uint8_t part, bytes greatest not None):
    """Encodes the sort keys of one output part's rows as records whose value is the part number.

    Returns the records, and the greatest key so far, to pass as ``greatest`` in the next call.

    A key that is less than an earlier key is replaced by that key, so that its row keeps its position. This happens
    only among tied events, which state from an earlier release may contain.
    """
    cdef Scratch records = Scratch()
    cdef uint8_t *out = reserve_scratch(records, 0)
    cdef bytes key
    for key in keys:
        if compare(key, len(key), greatest, len(greatest)) > 0:
            greatest = key
        out = mr_varint_put(reserve_scratch(records, VARINT_MAX + len(greatest) + 2), len(greatest))
        memcpy(out, <const char *>greatest, len(greatest))
        out += len(greatest)
        out[0] = 1
        out[1] = part
        records.used = out + 2 - records.bytes
    return (<char *>records.bytes)[:records.used], greatest


def parts_of(const uint8_t[::1] records not None):
    """Returns the part numbers of records from :func:`key_records`, one byte per record."""
    cdef const uint8_t *cursor = &records[0] if records.shape[0] else NULL
    cdef const uint8_t *end = cursor + records.shape[0]
    cdef Scratch memory = Scratch()
    cdef uint8_t *parts = reserve_scratch(memory, records.shape[0])
    cdef size_t count = 0
    cdef Record record
    while cursor < end:
        cursor = mr_record_decode_bytes(cursor, end, &record.key, &record.key_size, &record.value, &record.value_size)
        if cursor == NULL or record.value_size != 1:
            raise CorruptionError("a sort key of staged rows does not parse")
        parts[count] = record.value[0]
        count += 1
    return (<char *>parts)[:count]


@cython.final
cdef class PartText:
    """Reads the text of one part row by row."""

    cdef object pieces
    cdef bytes piece
    cdef const uint8_t *position
    cdef const uint8_t *end

    def __init__(self, pieces):
        self.pieces = iter(pieces)

    cdef int copy_row(self, Scratch out, bint is_csv) except -1:
        """Appends the next row, including its LF, to ``out``. In CSV, an LF inside quotes does not end the row."""
        cdef const uint8_t *line_feed = NULL
        cdef bint is_quoted = False
        cdef size_t index, size
        while line_feed == NULL or is_quoted:
            if self.position == self.end:
                self.piece = next(self.pieces, b"")
                if not self.piece:
                    raise CorruptionError("a staged file has fewer rows than sort keys")
                self.position = self.piece
                self.end = self.position + len(self.piece)
            line_feed = <const uint8_t *>memchr(self.position, c"\n", self.end - self.position)
            size = (self.end if line_feed == NULL else line_feed + 1) - self.position
            if is_csv and memchr(self.position, c'"', size) != NULL:
                for index in range(size):
                    is_quoted ^= self.position[index] == c'"'
            out.put(self.position, size)
            self.position += size
        return 0


def interleave_rows(dict pieces not None, order, *, bint is_csv):
    """Yields the rows of several texts as one text, in pieces of whole rows.

    Args:
        pieces: maps each part number to the part's text, in non-empty pieces that may end in the middle of a row.
        order: an iterable of results of :func:`parts_of`, which give the part of each output row.
        is_csv: whether a line feed inside quotes belongs to a value instead of ending the row.
    """
    cdef list texts = [PartText(pieces.get(number, ())) for number in range(256)]
    cdef Scratch out = Scratch()
    cdef bytes parts
    cdef Py_ssize_t index
    for parts in order:
        for index in range(len(parts)):
            (<PartText>texts[(<const uint8_t *>parts)[index]]).copy_row(out, is_csv)
            if out.used >= PIECE_BYTES:
                yield (<char *>out.bytes)[:out.used]
                out.used = 0
    if out.used:
        yield (<char *>out.bytes)[:out.used]
