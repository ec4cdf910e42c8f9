# cython: boundscheck=False, wraparound=False
"""Encodes the sort keys of an epoch's rows, and interleaves the rows of its parts.

The keys of a part are a sorted run of bytes records (``csrc/shuffle/mr_record.h``), one for each row. The value of a
record is one byte, the number of the part. A merge of these runs therefore says from which part each row comes.
"""
cimport cython
from libc.string cimport memchr, memcpy

from mrcore.errors import CorruptionError
from mrcore.kernels.base._c cimport uint8_t, uint32_t
from mrcore.kernels.base.memory cimport Scratch, room_for
from mrcore.kernels.shuffle._c cimport (
    mr_record_decode_bytes, mr_rows_key, mr_rows_key_room, mr_rows_put_key, mr_varint_put,
)
from mrcore.kernels.streaming.sorted_records cimport VARINT_MAX, Record, compare
from mrcore.kernels.values.columns cimport Columns

cdef enum:
    PIECE_BYTES = 64 << 10  # which stays in the cache until the sink has read it


def column_keys(list by not None, Py_ssize_t descending, Columns batch not None):
    """Returns a key for each row that sorts as some of its columns do (``csrc/values/mr_ordered.h``).

    Args:
        by: indices of the columns.
        descending: the position in ``by`` of a column that sorts in reverse; -1: none does. Its values must be no
            prefixes of each other, and the column before it no text.
    """
    cdef uint32_t count = len(by)
    cdef Scratch memory = Scratch()
    cdef mr_rows_key *columns = <mr_rows_key *>room_for(memory, count * sizeof(mr_rows_key))
    cdef Scratch key = Scratch()
    cdef list keys = []
    cdef uint8_t *at
    cdef uint8_t *end
    cdef size_t index, row
    for index in range(count):
        columns[index] = mr_rows_key(range(batch.count)[by[index]], False, False)
    if descending >= <Py_ssize_t>count:
        raise IndexError(f"column {descending} of {count}")
    for row in range(batch.rows):
        end = room_for(key, mr_rows_key_room(columns, count, batch.column, row))
        if descending >= 0:
            at = mr_rows_put_key(columns, descending, batch.column, row, end)
            end = mr_rows_put_key(columns, descending + 1, batch.column, row, end)
            for index in range(<size_t>(end - at)):
                at[index] = ~at[index]
        end = mr_rows_put_key(columns + descending + 1, count - descending - 1, batch.column, row, end)
        keys.append((<char *>key.bytes)[:end - key.bytes])
    return keys


def key_records(list keys not None, uint8_t part, bytes greatest not None):
    """Returns the records of some keys, and the greatest key so far, given that before them.

    A key that is less than an earlier one is replaced by that, so its row stays behind. This only happens among events
    that tie, which the state of an earlier release may have.
    """
    cdef Scratch records = Scratch()
    cdef uint8_t *out = room_for(records, 0)
    cdef bytes key
    for key in keys:
        if compare(key, len(key), greatest, len(greatest)) > 0:
            greatest = key
        out = mr_varint_put(room_for(records, VARINT_MAX + len(greatest) + 2), len(greatest))
        memcpy(out, <const char *>greatest, len(greatest))
        out += len(greatest)
        out[0] = 1
        out[1] = part
        records.used = out + 2 - records.bytes
    return (<char *>records.bytes)[:records.used], greatest


def parts_of(const uint8_t[::1] records not None):
    """Returns the part of each record, as bytes."""
    cdef const uint8_t *at = &records[0] if records.shape[0] else NULL
    cdef const uint8_t *end = at + records.shape[0]
    cdef Scratch memory = Scratch()
    cdef uint8_t *parts = room_for(memory, records.shape[0])
    cdef size_t count = 0
    cdef Record record
    while at < end:
        at = mr_record_decode_bytes(at, end, &record.key, &record.key_size, &record.value, &record.value_size)
        if at == NULL or record.value_size != 1:
            raise CorruptionError("a sort key of staged rows does not parse")
        parts[count] = record.value[0]
        count += 1
    return (<char *>parts)[:count]


@cython.final
cdef class PartText:
    """The unread text of a part."""

    cdef object pieces
    cdef bytes piece
    cdef const uint8_t *at
    cdef const uint8_t *end

    def __init__(self, pieces):
        self.pieces = iter(pieces)

    cdef int copy_row(self, Scratch out, bint is_csv) except -1:
        cdef const uint8_t *line_feed = NULL
        cdef bint is_quoted = False
        cdef size_t index, size
        while line_feed == NULL or is_quoted:
            if self.at == self.end:
                self.piece = next(self.pieces, b"")
                if not self.piece:
                    raise CorruptionError("a staged file has fewer rows than sort keys")
                self.at = self.piece
                self.end = self.at + len(self.piece)
            line_feed = <const uint8_t *>memchr(self.at, c"\n", self.end - self.at)
            size = (self.end if line_feed == NULL else line_feed + 1) - self.at
            if is_csv and memchr(self.at, c'"', size) != NULL:
                for index in range(size):
                    is_quoted ^= self.at[index] == c'"'
            out.put(self.at, size)
            self.at += size
        return 0


def interleave_rows(dict pieces not None, order, *, bint is_csv):
    """Yields the rows of several texts as one text, in pieces of whole rows.

    Args:
        pieces: for the number of each part, its text in pieces, which may end within a row and are not empty.
        order: yields results of :func:`parts_of`.
        is_csv: a line feed within quotes ends no row.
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
