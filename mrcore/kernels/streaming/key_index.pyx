# cython: boundscheck=False, wraparound=False
"""Indexes memory-mapped files of sorted records, and looks up keys (:mod:`mrcore.storage.outputs.key_file`).

The index has a contiguous array of *words*: eight bytes of each block's first key, after the prefix that all these keys
share. A lookup is a binary search of this array, because reading the blocks themselves would miss the cache at each
step. It reads a block's whole first key only if the word equals the word of the search key.

The binary search verifies no checksums. Afterwards the lookup verifies the block that it found, and also the next block
if the key is greater than the block's last key. Corruption can therefore misdirect the search, but cannot cause a wrong
answer: two verified adjacent keys that enclose the search key prove that it is absent.

All reads of a mapping are guarded (``csrc/base/mr_fault.h``), because another process may truncate the file.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.string cimport memcmp, memcpy, memset

from mrcore.errors import CorruptionError
from mrcore.kernels.base._c cimport int64_t, uint8_t, uint64_t
from mrcore.kernels.base.fault cimport guard_call, guard_install
from mrcore.kernels.shuffle._c cimport mr_record_decode, mr_record_decode_bytes, mr_varint_put
from mrcore.kernels.streaming cimport _c

cdef enum:
    ENTRY = 16  # size of a block's index entry: its offset and its checksum
    BLOCK = 512  # a block ends once it has this many bytes; a lookup reads and verifies one or two blocks
    COMMON = 24  # maximum size of the prefix that all first keys share, which the words omit
    HEAD = COMMON + 8

COMMON_MAX = COMMON
HEAD_SIZE = HEAD


ctypedef struct Record:
    const uint8_t *key
    size_t key_size
    const uint8_t *value
    size_t value_size
    int64_t number


ctypedef struct Search:
    const uint8_t *data
    size_t index, blocks  # offset of the index, and number of its entries
    const uint8_t *words
    const uint8_t *common
    size_t common_size
    bint is_sum
    const uint8_t *key
    size_t key_size
    size_t block, until  # the block that was found, or the range [block, until) to verify
    size_t start, end  # the byte range of these blocks in the file
    bint is_found
    Record record


ctypedef struct Copy:
    void *target
    const uint8_t *source
    size_t size


cdef inline uint64_t load_little_endian(const uint8_t *data) noexcept nogil:
    return (<uint64_t>data[0] | <uint64_t>data[1] << 8 | <uint64_t>data[2] << 16 | <uint64_t>data[3] << 24
            | <uint64_t>data[4] << 32 | <uint64_t>data[5] << 40 | <uint64_t>data[6] << 48 | <uint64_t>data[7] << 56)


cdef inline const uint8_t *parse(const uint8_t *at, const uint8_t *end, bint is_sum, Record *record) noexcept nogil:
    """Decodes the record that starts at ``at`` into ``record``. Returns its end, or NULL if it does not parse."""
    if is_sum:
        return mr_record_decode(at, end, &record.key, &record.key_size, &record.number)
    return mr_record_decode_bytes(at, end, &record.key, &record.key_size, &record.value, &record.value_size)


cdef inline int compare(const Record *record, const Search *search) noexcept nogil:
    """Compares a record's key with the search key, and returns a sign like memcmp."""
    cdef int order = memcmp(record.key, search.key, min(record.key_size, search.key_size))
    return order if order else (record.key_size > search.key_size) - (record.key_size < search.key_size)


cdef inline bint verify_block(Search *search, size_t block) noexcept nogil:
    """Sets ``search.start`` and ``search.end`` to a block's byte range. Returns whether its checksum is valid."""
    cdef const uint8_t *entry = search.data + search.index + ENTRY * block
    cdef uint64_t start = load_little_endian(entry)
    cdef uint64_t end = load_little_endian(entry + ENTRY) if block + 1 < search.blocks else search.index
    search.start = start
    search.end = end
    return (
        start < end <= search.index
        and _c.mr_hash_xxh3(search.data + start, end - start, block) == load_little_endian(entry + 8)
    )


cdef inline uint64_t load_big_endian(const uint8_t *data) noexcept nogil:
    return (<uint64_t>data[7] | <uint64_t>data[6] << 8 | <uint64_t>data[5] << 16 | <uint64_t>data[4] << 24
            | <uint64_t>data[3] << 32 | <uint64_t>data[2] << 40 | <uint64_t>data[1] << 48 | <uint64_t>data[0] << 56)


cdef inline void put_key_prefix(uint8_t *prefix, const uint8_t *key, size_t size) noexcept nogil:
    """Writes the first ``HEAD`` bytes of a key, padded with zeros. A greater key never has a smaller prefix."""
    memset(prefix, 0, HEAD)
    memcpy(prefix, key, min(size, <size_t>HEAD))


cdef inline bint starts_after_key(Search *search, size_t block) noexcept nogil:
    """Returns whether a block's first key is greater than the search key. For a corrupt block, it may be wrong."""
    cdef uint64_t start = load_little_endian(search.data + search.index + ENTRY * block)
    if (
        start >= search.index
        or not parse(search.data + start, search.data + search.index, search.is_sum, &search.record)
    ):
        return False
    return compare(&search.record, search) > 0


cdef inline size_t bisect(Search *search) noexcept nogil:
    """Returns the index of the last block whose first key is at most the search key, or 0 if there is none."""
    cdef uint8_t[HEAD] prefix
    cdef size_t low = 0
    cdef size_t count = search.blocks
    cdef size_t half
    cdef uint64_t key_word, word
    cdef bint is_after_key
    put_key_prefix(prefix, search.key, search.key_size)
    # A key that lacks the common prefix sorts before or after all first keys.
    cdef int order = memcmp(prefix, search.common, search.common_size)
    if order:
        return 0 if order < 0 else search.blocks - 1
    key_word = load_big_endian(prefix + search.common_size)
    while count > 1:
        half = count // 2
        word = load_big_endian(search.words + 8 * (low + half))
        is_after_key = starts_after_key(search, low + half) if word == key_word else word > key_word
        if not is_after_key:
            low += half
        count -= half
    return low


cdef _c.mr_status find_key(void *context) noexcept nogil:
    """Looks up the key of a ``Search``, setting ``block``, ``is_found`` and ``record``. The file must have a block.

    Returns MR_CORRUPT if a checksum is wrong, or if the index led to the wrong block.
    """
    cdef Search *search = <Search *>context
    cdef const uint8_t *cursor
    cdef int order
    search.block = bisect(search)
    search.is_found = False
    if not verify_block(search, search.block) or (search.block and starts_after_key(search, search.block)):
        return _c.MR_CORRUPT
    cursor = search.data + search.start
    while cursor < search.data + search.end:
        cursor = parse(cursor, search.data + search.end, search.is_sum, &search.record)
        if cursor == NULL:
            return _c.MR_CORRUPT
        order = compare(&search.record, search)
        if order >= 0:
            search.is_found = order == 0
            return _c.MR_OK
    # The key is greater than all keys of this block. It is absent only if the next block starts after it.
    if (
        search.block + 1 == search.blocks
        or (verify_block(search, search.block + 1) and starts_after_key(search, search.block + 1))
    ):
        return _c.MR_OK
    return _c.MR_CORRUPT


cdef _c.mr_status verify_blocks(void *context) noexcept nogil:
    """Verifies the blocks ``[block, until)`` of a ``Search``, and sets ``start`` and ``end`` to their byte range."""
    cdef Search *search = <Search *>context
    cdef size_t block, start = load_little_endian(search.data + search.index + ENTRY * search.block)
    for block in range(search.block, search.until):
        if not verify_block(search, block):
            return _c.MR_CORRUPT
    search.start = start
    return _c.MR_OK


cdef _c.mr_status copy_bytes(void *context) noexcept nogil:
    """Calls memcpy with the arguments in a ``Copy``. This is a callback for ``guard_call``."""
    cdef Copy *copy = <Copy *>context
    memcpy(copy.target, copy.source, copy.size)
    return _c.MR_OK


cdef class KeyIndex:
    """Reads an indexed file of sorted records, verifying checksums.

    Args:
        data: the contents of the file, which may be memory-mapped.
        index: the file offset of the index.
        blocks: the number of blocks. The index has an entry for each, followed by an 8-byte key prefix (word) for each.
        common: the prefix that precedes the word in every block's first key.
        is_sum: whether the values are int64 instead of bytes.
        damage: the message of the CorruptionError that any method raises if it reads corrupt data.
    """

    cdef const uint8_t[::1] data
    cdef Search template_search  # the fields that are the same for all searches
    cdef bytes common
    cdef str damage

    def __init__(self, const uint8_t[::1] data not None, size_t index, size_t blocks, bytes common not None,
                 bint is_sum, str damage not None):
        cdef size_t size = data.shape[0]
        if not size or index > size or blocks > (size - index) // (ENTRY + 8) or len(common) > COMMON:
            raise CorruptionError(damage)
        guard_install()
        self.data = data
        self.common = common
        self.damage = damage
        self.template_search.words = &data[0] + index + ENTRY * blocks
        self.template_search.common = common
        self.template_search.common_size = len(common)
        self.template_search.data = &data[0]
        self.template_search.index = index
        self.template_search.blocks = blocks
        self.template_search.is_sum = is_sum

    cdef int call_guarded(self, _c.mr_status (*kernel)(void *) noexcept nogil, void *context) except -1:
        """Calls ``kernel(context)``, and raises CorruptionError if it fails or the mapped file was truncated."""
        if guard_call(kernel, context, self.template_search.data, self.data.shape[0]) != _c.MR_OK:
            raise CorruptionError(self.damage)
        return 0

    cdef int search(self, bytes key, Search *search) except -1:
        """Looks up ``key``, storing the result in ``search``. Returns whether the key was found."""
        search[0] = self.template_search
        if not search.blocks:
            return 0
        search.key = key
        search.key_size = len(key)
        self.call_guarded(find_key, search)
        return search.is_found

    cdef bytes guarded_copy(self, const uint8_t *source, size_t size):
        """Returns a copy of bytes of the mapped file. Raises CorruptionError if the file was truncated."""
        cdef bytes result = PyBytes_FromStringAndSize(NULL, size)
        cdef Copy copy = Copy(PyBytes_AS_STRING(result), source, size)
        self.call_guarded(copy_bytes, &copy)
        return result

    def block_of(self, bytes key not None):
        """Returns the index of the last block whose first key is at most ``key``, or 0 if there is none."""
        cdef Search search
        self.search(key, &search)
        return search.block

    def read(self, size_t first, size_t count):
        """Verifies up to ``count`` blocks starting at block ``first``, and returns a copy of their records."""
        cdef Search search = self.template_search
        if first >= search.blocks or not count:
            return b""
        search.block = first
        search.until = first + min(count, search.blocks - first)
        self.call_guarded(verify_blocks, &search)
        return self.guarded_copy(search.data + search.start, search.end - search.start)


def find_sum(tuple indexes not None, bytes key not None):
    """Returns the sum of a key's values in all the files, or None if no file has the key."""
    cdef Search search
    cdef KeyIndex index
    total = None
    for index in indexes:
        if index is None or not index.template_search.is_sum:
            raise ValueError("find_sum() needs files with int64 values, got a file without sums")
        if index.search(key, &search):
            total = search.record.number if total is None else total + search.record.number
    return total


def find_bytes(tuple indexes not None, bytes key not None, bint only_first):
    """Returns a key's concatenated values from all the files, or None if no file has the key.

    With ``only_first``, returns the value from the first file that has it.
    """
    cdef Search search
    cdef KeyIndex index
    cdef bytes values = None, value
    for index in indexes:
        if index is None or index.template_search.is_sum:
            raise ValueError("find_bytes() needs files with bytes values, got None or a file with int64 values")
        if index.search(key, &search):
            value = index.guarded_copy(search.record.value, search.record.value_size)
            if only_first:
                return value
            values = value if values is None else values + value
    return values


def index_blocks(bytes records not None, bint is_sum, uint64_t offset, uint64_t number, bint is_last):
    """Divides sorted records into blocks, and builds their index entries.

    Args:
        offset, number: the file offset and the index of the first block.
        is_last: whether no more records follow. Otherwise an incomplete last block is left for the next call.

    Returns:
        The index entries, the first :data:`HEAD_SIZE` bytes of each block's first key (padded with zeros), and the
        number of bytes and of records in these blocks.
    """
    cdef const uint8_t *begin = records
    cdef const uint8_t *end = begin + len(records)
    cdef const uint8_t *block_start = begin
    cdef const uint8_t *cursor = begin
    cdef Record record
    cdef size_t count = 0
    cdef size_t indexed_count = 0
    cdef size_t size = 0
    cdef size_t byte
    cdef uint64_t checksum
    cdef bytes entries = PyBytes_FromStringAndSize(NULL, ENTRY * (len(records) // BLOCK + 1))
    cdef bytes prefixes = PyBytes_FromStringAndSize(NULL, HEAD * (len(records) // BLOCK + 1))
    cdef uint8_t *out = <uint8_t *>PyBytes_AS_STRING(entries)
    cdef uint8_t *prefixes_out = <uint8_t *>PyBytes_AS_STRING(prefixes)
    with nogil:
        while cursor < end:
            cursor = parse(cursor, end, is_sum, &record)
            if cursor == NULL:
                break
            if count == indexed_count:
                put_key_prefix(prefixes_out + size // ENTRY * HEAD, record.key, record.key_size)
            count += 1
            if cursor - block_start >= BLOCK or (is_last and cursor == end):
                # An entry is the block's offset and checksum, both little-endian. The block's index is the hash seed.
                checksum = _c.mr_hash_xxh3(block_start, cursor - block_start, number + size // ENTRY)
                for byte in range(8):
                    out[size + byte] = <uint8_t>((offset + <uint64_t>(block_start - begin)) >> 8 * byte)
                    out[size + 8 + byte] = <uint8_t>(checksum >> 8 * byte)
                block_start = cursor
                indexed_count = count
                size = size + ENTRY
    if cursor == NULL:
        raise CorruptionError("corrupt block: a record does not parse")
    return entries[:size], prefixes[:size // ENTRY * HEAD], block_start - begin, indexed_count


def whole_records(bytes records not None, bint is_sum):
    """Returns the total size of the complete records, excluding a truncated record at the end."""
    cdef const uint8_t *begin = records
    cdef const uint8_t *end = begin + len(records)
    cdef const uint8_t *cursor = begin
    cdef const uint8_t *record_end
    cdef Record record
    with nogil:
        while cursor < end:
            record_end = parse(cursor, end, is_sum, &record)
            if record_end == NULL:
                break
            cursor = record_end
    return cursor - begin


def first_of_keys(const uint8_t[::1] records not None, bytes before):
    """Deduplicates sorted records with bytes values. Returns the first record of each key, and the last key.

    Args:
        before: the last key from the previous call, whose records are dropped, or None for the first call.
    """
    cdef const uint8_t *cursor = &records[0] if records.shape[0] else NULL
    cdef const uint8_t *end = cursor + records.shape[0]
    cdef const uint8_t *record_end
    cdef Record record
    cdef Search last
    cdef size_t size = 0
    cdef bytes result = PyBytes_FromStringAndSize(NULL, records.shape[0])
    last.key = NULL
    last.key_size = 0
    if before is not None:
        last.key = before
        last.key_size = len(before)
    while cursor < end:
        record_end = parse(cursor, end, False, &record)
        if record_end == NULL:
            raise CorruptionError("corrupt block: a record does not parse")
        if last.key == NULL or compare(&record, &last):
            memcpy(PyBytes_AS_STRING(result) + size, cursor, record_end - cursor)
            size += record_end - cursor
        last.key = record.key
        last.key_size = record.key_size
        cursor = record_end
    return result[:size], None if last.key == NULL else (<const char *>last.key)[:last.key_size]


def decode_bytes(bytes records not None):
    """Returns the keys and values of records whose values are bytes, as a list of pairs."""
    cdef const uint8_t *cursor = records
    cdef const uint8_t *end = cursor + len(records)
    cdef Record record
    pairs = []
    while cursor < end:
        cursor = parse(cursor, end, False, &record)
        if cursor == NULL:
            raise CorruptionError("corrupt block: a record does not parse")
        pairs.append(((<const char *>record.key)[:record.key_size], (<const char *>record.value)[:record.value_size]))
    return pairs


def encode_bytes(list pairs not None):
    """Encodes ``(key, value)`` pairs of bytes as concatenated records."""
    cdef bytes key, value, result
    cdef size_t capacity = 0
    cdef uint8_t *start
    cdef uint8_t *out
    cdef tuple pair
    for pair in pairs:
        key, value = pair
        # Each of the two varint lengths takes at most 10 bytes.
        capacity += len(key) + len(value) + 20
    result = PyBytes_FromStringAndSize(NULL, capacity)
    start = <uint8_t *>PyBytes_AS_STRING(result)
    out = start
    for pair in pairs:
        key, value = pair
        out = mr_varint_put(out, len(key))
        memcpy(out, <const char *>key, len(key))
        out = mr_varint_put(out + len(key), len(value))
        memcpy(out, <const char *>value, len(value))
        out += len(value)
    return result[:out - start]
