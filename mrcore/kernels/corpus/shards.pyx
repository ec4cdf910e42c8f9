"""The per-document loops that build token shards; :mod:`mrcore.corpus.tokens.shards` describes the tasks.

A shard's *map* is a CSV file with one line per document: its token range, id, source file and row.

Numbers in records are little-endian::

    document := position:u64 id-size:u32 ids-size:u64 id ids       sent in pieces; the id is JSON
    origin   := tokens:u32 size:u32 text                           the text ends the document's line in the map
"""
from libc.stdint cimport int64_t, uint8_t, uint32_t, uint64_t
from libc.string cimport memcpy

from bisect import bisect_right

from mrcore.errors import CorruptionError
from mrcore.kernels.base._c cimport mr_string
from mrcore.kernels.base.memory cimport Scratch, reserve_scratch
from mrcore.kernels.corpus.documents cimport Records, put, scaled, send_pieces
from mrcore.kernels.shuffle.buckets cimport BucketWriter
from mrcore.kernels.values._c cimport mr_int64_format

cdef enum:
    LENGTHS_STREAM = 0
    ORIGINS_STREAM = 1
    IDS_STREAM = 2
    BLOCK_BYTES = 256 << 10  # a block is sent once its token ids and origins reach this size
    NUMBER_BYTES = 32  # reserved for one formatted integer and its separator

cdef packed struct Document:
    uint64_t position
    uint32_t id_size
    uint64_t ids_size

cdef packed struct Origin:
    uint32_t tokens, size

LENGTHS = LENGTHS_STREAM
ORIGINS = ORIGINS_STREAM
IDS = IDS_STREAM
STREAMS = 3


def send_documents(BucketWriter to not None, uint32_t first, uint32_t partitions, list reasons not None,
                   list keys not None, list positions not None, list written_ids not None, list encoded not None):
    """Sends each tokenized document that has no removal reason to the shuffle.

    Documents are range-partitioned by their 64-bit keys over ``partitions`` partitions, starting at partition
    ``first``. All lists have one item per document.
    """
    cdef Scratch record = Scratch()
    cdef Document head
    cdef uint8_t[8] key_bytes
    cdef uint64_t key
    cdef bytes written_id, ids
    if not len(reasons) == len(keys) == len(positions) == len(written_ids) == len(encoded):
        raise ValueError("reasons, keys, positions, written_ids and encoded have different lengths")
    for index in range(len(reasons)):
        if reasons[index] is not None or encoded[index] is None:
            continue
        written_id = written_ids[index]
        ids = encoded[index]
        head = Document(positions[index], len(written_id), len(ids))
        record.used = 0
        record.put(<uint8_t *>&head, sizeof(Document))
        record.put(written_id, head.id_size)
        record.put(ids, head.ids_size)
        key = keys[index]
        put(key_bytes, key)
        send_pieces(to, first + scaled(key, partitions), mr_string(&key_bytes[0], 8), record.bytes, record.used)


cdef int put_integer(Scratch out, int64_t number, char separator) except -1:
    """Appends a number in decimal, followed by ``separator``."""
    out.used += mr_int64_format(number, reserve_scratch(out, NUMBER_BYTES))
    out.bytes[out.used] = separator
    out.used += 1
    return 0


cdef bint is_plain(const uint8_t *text, size_t size) noexcept:
    """Returns whether the contents of a JSON string can be copied to a CSV field unchanged."""
    cdef size_t index
    for index in range(size):
        if text[index] in b',"\\':
            return False
    return True


cdef class BlockWriter:
    """Splits the documents of a partition into three streams of blocks: lengths, origins and token ids.

    Args:
        number: the partition number.
        width: the size of a token id in bytes.
        start, end: the packed tokens to insert before and after each document.
        files: for each range of document positions, in ascending order: the first position, its row number, and the
            source file's name as a CSV field.
        cell_of: a function that converts a JSON id other than a plain string to a CSV field.
    """

    cdef BucketWriter to
    cdef uint64_t number, blocks
    cdef size_t width
    cdef bytes start, end
    cdef list files, first_positions
    cdef object cell_of
    cdef Scratch lengths, origins, ids

    def __cinit__(self, BucketWriter to not None, uint64_t number, size_t width, bytes start not None,
                  bytes end not None, list files not None, cell_of):
        if width not in (2, 4):
            raise ValueError(f"token ids must have 2 or 4 bytes, got ids of {width} bytes")
        self.to = to
        self.number = number
        self.width = width
        self.start = start
        self.end = end
        self.files = files
        self.first_positions = [file[0] for file in files]
        self.cell_of = cell_of
        self.lengths = Scratch()
        self.origins = Scratch()
        self.ids = Scratch()

    def write(self, Records records not None):
        """Writes all documents in ``records``, and returns the document count and the token count."""
        cdef uint64_t documents = 0
        cdef uint64_t tokens = 0
        while not records.is_over:
            tokens += self.add(records)
            documents += 1
            if self.ids.used + self.origins.used >= BLOCK_BYTES:
                self.flush()
        if self.lengths.used:
            self.flush()
        return documents, tokens

    cdef int64_t add(self, Records records) except -1:
        """Consumes the records of one document, appends it to the current block, and returns its token count."""
        cdef Document head
        cdef Origin origin = Origin(0, 0)
        cdef size_t ids_start = self.ids.used
        cdef size_t origin_start = self.origins.used
        cdef size_t header_size
        if records.value.size >= sizeof(Document):
            memcpy(&head, records.value.at, sizeof(Document))
        if records.value.size < sizeof(Document) or records.value.size - sizeof(Document) < head.id_size:
            raise CorruptionError("an intermediate file has a damaged document: run the job again")
        self.origins.put(<uint8_t *>&origin, sizeof(Origin))  # placeholder, overwritten below
        self.put_origin(head.position, records.value.at + sizeof(Document), head.id_size)
        self.ids.put(self.start, len(self.start))
        # The token ids may span several records, of which only the first has a header.
        header_size = sizeof(Document) + head.id_size
        while True:
            if records.is_over or records.value.size - header_size > head.ids_size:
                raise CorruptionError("an intermediate file has damaged token ids: run the job again")
            self.ids.put(records.value.at + header_size, records.value.size - header_size)
            head.ids_size -= records.value.size - header_size
            header_size = 0
            records.advance()
            if not head.ids_size:
                break
        self.ids.put(self.end, len(self.end))
        origin = Origin((self.ids.used - ids_start) // self.width, self.origins.used - origin_start - sizeof(Origin))
        memcpy(self.origins.bytes + origin_start, &origin, sizeof(Origin))
        self.lengths.put(<uint8_t *>&origin, 4)
        return origin.tokens

    cdef int put_origin(self, uint64_t position, const uint8_t *written_id, size_t size) except -1:
        """Appends a document's id, source file and row number to ``self.origins``, as the last fields of a CSV line."""
        cdef bytes field
        cdef int64_t first_position, first_row
        if size >= 2 and written_id[0] == ord('"') and is_plain(written_id + 1, size - 2):
            self.origins.put(written_id + 1, size - 2)
        elif size and ord("0") <= written_id[0] <= ord("9"):
            self.origins.put(written_id, size)
        elif size:
            field = self.cell_of(written_id[:size])
            self.origins.put(field, len(field))
        first_position, first_row, field = self.files[max(1, bisect_right(self.first_positions, position)) - 1]
        self.origins.put(b",", 1)
        self.origins.put(field, len(field))
        self.origins.put(b",", 1)
        return put_integer(self.origins, first_row + <int64_t>position - first_position, b"\n")

    cdef int flush(self) except -1:
        """Sends the buffered lengths, origins and token ids, keyed by partition and block number, and clears them."""
        cdef uint8_t[16] key_bytes
        cdef mr_string key = mr_string(&key_bytes[0], 16)
        put(&key_bytes[0], self.number)
        put(&key_bytes[8], self.blocks)
        self.blocks += 1
        send_pieces(self.to, LENGTHS_STREAM, key, self.lengths.bytes, self.lengths.used)
        send_pieces(self.to, ORIGINS_STREAM, key, self.origins.bytes, self.origins.used)
        self.ids.reserve(0)
        send_pieces(self.to, IDS_STREAM, key, self.ids.bytes, self.ids.used)
        self.lengths.used = 0
        self.origins.used = 0
        self.ids.used = 0
        return 0


cdef class MapReader:
    """Builds the CSV lines that map token ranges to documents, from an iterator over blocks of origin records."""

    cdef object blocks
    cdef bytes block
    cdef size_t offset  # the read position in `block`

    def __cinit__(self, blocks):
        self.blocks = blocks
        self.block = b""

    cdef const uint8_t *next(self, Origin *origin) except NULL:
        """Reads the next record's header into ``origin``, and returns its text, valid until the next call."""
        cdef size_t remaining
        if self.offset == <size_t>len(self.block):
            self.block = next(self.blocks, b"")
            self.offset = 0
        remaining = len(self.block) - self.offset
        if remaining >= sizeof(Origin):
            memcpy(origin, <const uint8_t *>self.block + self.offset, sizeof(Origin))
        if remaining < sizeof(Origin) or remaining - sizeof(Origin) < origin.size:
            raise CorruptionError("an intermediate file lacks documents: run the job again")
        self.offset += sizeof(Origin) + origin.size
        return <const uint8_t *>self.block + self.offset - origin.size

    def skip(self, uint64_t documents):
        """Skips the given number of documents."""
        cdef Origin origin
        for _ in range(documents):
            self.next(&origin)

    def write(self, write, uint32_t[::1] lengths not None):
        """Passes the CSV lines of the next ``len(lengths)`` documents to ``write``.

        Stores each document's token count in ``lengths``, and returns the total.
        """
        cdef Scratch lines = Scratch()
        cdef Origin origin
        cdef int64_t start = 0
        cdef Py_ssize_t index
        for index in range(lengths.shape[0]):
            text = self.next(&origin)
            lengths[index] = origin.tokens
            put_integer(lines, start, b",")
            start += origin.tokens
            put_integer(lines, start, b",")
            lines.put(text, origin.size)
            if lines.used >= BLOCK_BYTES or index + 1 == lengths.shape[0]:
                write(lines.bytes[:lines.used])
                lines.used = 0
        return start
