"""Encodes, combines and prints posting lists: the documents in which a word occurs, with its count in each.

An encoded list (``csrc/text/mr_postings.h``) consists of groups of ascending document ids, stored as deltas, each with
a count. A document is an input file, and ids ascend with the paths of the files. Map tasks and merges concatenate
encoded lists. :func:`pack` is the combiner, and :class:`PostingsText` writes the output of ``mrcore index``::

    line := word TAB file ("," file)* LF
    file := path [":" count]

Paths are escaped (:func:`escape_path`), so every TAB, comma and LF of a line belongs to its syntax. A path may hold a
colon; with counts, the last colon of a file is the one before its count.
"""
from cpython.exc cimport PyErr_CheckSignals
from cpython.number cimport PyNumber_Index
from libc.string cimport memset

from mrcore.errors import CorruptionError, MrcoreError, shown
from mrcore.kernels.base._c cimport int64_t, uint8_t, uint32_t, uint64_t
from mrcore.kernels.shuffle._c cimport mr_varint_put
from mrcore.kernels.text cimport _c

cdef enum:
    NOGIL_BYTES_MIN = 4096  # packing this much takes a few microseconds, 100 times the cost of releasing the GIL

cdef tuple FAULTS = (  # in the order of the C enumeration
    "nothing is wrong",
    "a record extends past the end of its block",
    "a number is cut off or too large",
    "a value has no group of postings, or a group is empty",
    "the document ids do not ascend",
    "a document id does not belong to any file",
    "a count is 0 or exceeds int64",
)


cdef object overflow_error():
    return MrcoreError("a word count in the inverted index overflowed int64")


cdef object corruption_error(_c.mr_postings_fault fault, size_t offset):
    return CorruptionError(f"corrupt posting list at byte {offset}: {FAULTS[<int>fault]}")


def escape_path(bytes path not None):
    r"""Escapes the five bytes of a path that have a meaning in the lines of an index.

    Backslash becomes ``\\``, TAB ``\t``, LF ``\n``, CR ``\r`` and comma ``\,``. So an escaped path holds no bare TAB,
    comma or line end. To restore the path, replace each ``\`` and the byte after it.
    """
    path = path.replace(b"\\", b"\\\\").replace(b"\t", b"\\t").replace(b"\n", b"\\n")
    return path.replace(b"\r", b"\\r").replace(b",", b"\\,")


def encode(list postings not None):
    """Encodes ``(document, count)`` pairs as a posting list with a single group.

    Raises:
        ValueError: there are no pairs, the ids do not ascend, or a count is below 1.
        OverflowError: an id does not fit 32 bits, or a count is past int64.
        TypeError: an id or count is not an integer.
    """
    cdef bytearray out = bytearray(_c.MR_POSTINGS_ONE_MAX * (len(postings) + 1))
    cdef uint8_t[::1] buffer = out
    cdef uint8_t *cursor = &buffer[0]
    cdef int64_t previous = -1, count
    cdef uint32_t document
    if not postings:
        raise ValueError("a posting list must have at least one posting")
    cursor = mr_varint_put(cursor, len(postings))
    for document_object, count_object in postings:
        # PyNumber_Index, because a C integer would silently turn 1.5 into 1.
        document = PyNumber_Index(document_object)
        count = PyNumber_Index(count_object)
        if document <= previous:
            raise ValueError(f"document {document} does not come after document {previous}")
        if count < 1:
            raise ValueError(f"document {document} has the count {count}, but counts must be at least 1")
        cursor = mr_varint_put(cursor, document - max(previous, 0))
        cursor = mr_varint_put(cursor, count)
        previous = document
    return bytes(buffer[:cursor - &buffer[0]])


def decode(const uint8_t[::1] value not None):
    """Decodes a posting list to ascending ``(document, count)`` pairs, summing the counts of each document.

    Raises:
        CorruptionError: the value does not parse.
        MrcoreError: a sum overflowed int64.
    """
    cdef const uint8_t *start = &value[0] if value.shape[0] else NULL
    cdef const uint8_t *position = start
    cdef const uint8_t *end = start + value.shape[0]
    cdef const uint8_t *next_position
    cdef _c.mr_postings_cursor cursor
    cdef list pairs = []
    memset(&cursor, 0, sizeof(cursor))
    while position < end or cursor.left or not pairs:
        next_position = _c.mr_postings_next(&cursor, position, end)
        if next_position == NULL:
            raise corruption_error(cursor.fault, position - start)
        position = next_position
        if pairs and pairs[-1][0] == cursor.document:
            total = pairs[-1][1] + cursor.count
            if total >= 1 << 63:
                raise overflow_error()
            pairs[-1] = (cursor.document, total)
        else:
            pairs.append((cursor.document, cursor.count))
    return pairs


def pack(const uint8_t[::1] value not None):
    """Merges the groups of a posting list into one, summing the counts of each document. This is the combiner.

    Returns a list that decodes to the same pairs and is at most as long. From 4 KiB on, the GIL is released, and no
    other thread may modify ``value`` during the call.

    Raises:
        CorruptionError: the value does not parse.
        MrcoreError: a sum overflowed int64.

    Cost: one native call that takes a few ns per posting, and memory for a second value.
    """
    cdef size_t size = value.shape[0]
    cdef size_t packed_size = 0
    cdef bytearray out = bytearray(size + _c.MR_POSTINGS_HEAD)
    cdef uint8_t[::1] buffer = out
    cdef const uint8_t *start = &value[0] if size else NULL
    cdef _c.mr_status status
    if size < NOGIL_BYTES_MIN:
        status = _c.mr_postings_pack(start, size, &buffer[0], &packed_size)
    else:
        with nogil:
            status = _c.mr_postings_pack(start, size, &buffer[0], &packed_size)
    if status != _c.MR_OK:
        decode(value)  # raises an error with the position of the corruption
        raise CorruptionError("a posting list changed while it was packed")
    return bytes(buffer[:packed_size])


cdef class PostingsText:
    """Formats blocks of ``(word, posting list)`` records (``csrc/shuffle/mr_record.h``) as lines of text.

    Args:
        paths: the paths of the documents by id, already escaped. They are copied into one buffer.
        counts: whether to write ``path:count`` instead of ``path``.
        room: size of the output buffer in bytes, at least 1. A line may be longer.

    Cost: about 0.3 ns per byte of output for paths of 35 bytes, and 8 bytes per document in addition to its path.
    """

    cdef _c.mr_postings_text text
    cdef bytes blob
    cdef bytearray out
    cdef uint64_t[::1] offset
    cdef size_t generation  # counts the calls of lines(); each call invalidates the previous call's iterator

    def __init__(self, list paths not None, bint counts, size_t room=1 << 20):
        if room < 1:
            raise ValueError("room, the size of the output buffer, must be at least 1 byte")
        cdef uint64_t path_end = 0
        cdef size_t i = 0
        cdef bytes path
        self.offset = memoryview(bytearray(8 * (len(paths) + 1))).cast("Q")
        for path in paths:
            path_end += len(path)
            i += 1
            self.offset[i] = path_end
        self.blob = b"".join([*paths, bytes(_c.MR_POSTINGS_SPARE)])
        self.out = bytearray(room)
        self.start(counts)

    cdef void start(self, bint counts):
        """Resets the C formatter, and points it at the paths."""
        memset(&self.text, 0, sizeof(self.text))
        self.text.paths = <const uint8_t *><const char *>self.blob
        self.text.offset = &self.offset[0]
        self.text.documents = self.offset.shape[0] - 1
        self.text.with_counts = counts

    def lines(self, blocks):
        """Yields the text of ``blocks`` in chunks of up to ``room`` bytes, which may end anywhere.

        Args:
            blocks: bytes-like objects that hold whole records. Each must stay valid until the next is requested.

        A chunk is a view of the only output buffer, and must be used before the next chunk is taken. No native call
        writes more than ``room`` bytes or reads more than about a million postings.

        Raises:
            CorruptionError: a block or value does not parse, or an id has no path. Text before the fault may already
                have been yielded.
            MrcoreError: a count overflowed int64.
            ValueError: ``lines`` was called again, and that call now uses the buffer.
        """
        cdef const uint8_t[::1] view
        cdef uint8_t[::1] out = self.out
        cdef size_t filled = 0
        cdef size_t written = 0
        cdef size_t room = len(self.out)
        cdef size_t generation
        cdef _c.mr_status status
        self.start(self.text.with_counts)
        self.generation += 1
        generation = self.generation
        for block in blocks:
            view = block
            status = _c.MR_NEED_FLUSH if view.shape[0] else _c.MR_OK
            while status == _c.MR_NEED_FLUSH:
                if generation != self.generation:
                    raise ValueError(
                        "this iterator is no longer valid: lines() was called again and reuses its buffer"
                    )
                with nogil:
                    status = _c.mr_postings_format(&self.text, &view[0], view.shape[0], &out[filled], room - filled,
                                                   &written)
                filled += written
                PyErr_CheckSignals()
                if filled and (status == _c.MR_NEED_FLUSH or filled == room):
                    yield memoryview(self.out)[:filled]
                    filled = 0
            if status != _c.MR_OK:
                raise self.error_for(status, view)
            # Drop the references, so that the producer can reuse its buffer.
            view = None
            block = None
        if filled:
            yield memoryview(self.out)[:filled]

    cdef object error_for(self, _c.mr_status status, const uint8_t[::1] block):
        """Returns the exception for a failed ``mr_postings_format``, naming the word that was being formatted."""
        word = bytes(block[self.text.key_at:self.text.key_at + self.text.key_len])
        where = f"postings of '{shown(word[:100])}'" if word else "an index"
        if status == _c.MR_OVERFLOW:
            return MrcoreError(f"{where}: a count overflowed int64")
        return CorruptionError(f"{where}, byte {self.text.at} of the block: {FAULTS[<int>self.text.cursor.fault]}")
