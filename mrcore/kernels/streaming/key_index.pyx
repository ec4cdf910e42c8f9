# cython: boundscheck=False, wraparound=False
"""Finds keys in mapped files of sorted records (:mod:`mrcore.storage.outputs.key_file`), and makes the index of such
files.

A search bisects *words*, eight bytes of each block's first key, which stand side by side: to read the blocks themselves
would miss the cache at each step. Only where a word equals that of the key does it read the whole first key.

It reads all that without a check. Then it checks the block at which it has ended, and if the key is behind that block's
last one, also the next. So damage anywhere can lead it astray, but cannot give a wrong answer: two keys that are
neighbours as they were written, and lie around the key, prove that it is not there.

All reads of a map are guarded (``csrc/base/mr_fault.h``), because somebody may truncate its file.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.string cimport memcmp, memcpy, memset

from mrcore.errors import CorruptionError
from mrcore.kernels.base._c cimport int64_t, uint8_t, uint64_t
from mrcore.kernels.base.fault cimport guard_call, guard_install
from mrcore.kernels.shuffle._c cimport mr_record_decode, mr_record_decode_bytes, mr_varint_put
from mrcore.kernels.streaming cimport _c

cdef enum:
    ENTRY = 16  # bytes of the index for a block
    BLOCK = 512  # a block ends with the record that makes it this large; a search reads and checks one or two
    COMMON = 24  # most bytes that all first keys begin with, and that words leave out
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
    size_t block, until  # which was found; or the first one to check, and behind the last one
    size_t start, end  # of these blocks in the file
    bint is_found
    Record record


ctypedef struct Copy:
    void *target
    const uint8_t *source
    size_t size


cdef inline uint64_t load(const uint8_t *at) noexcept nogil:
    return (<uint64_t>at[0] | <uint64_t>at[1] << 8 | <uint64_t>at[2] << 16 | <uint64_t>at[3] << 24
            | <uint64_t>at[4] << 32 | <uint64_t>at[5] << 40 | <uint64_t>at[6] << 48 | <uint64_t>at[7] << 56)


cdef inline const uint8_t *parse(const uint8_t *at, const uint8_t *end, bint is_sum, Record *record) noexcept nogil:
    """Returns the byte behind a record; NULL: it does not parse."""
    if is_sum:
        return mr_record_decode(at, end, &record.key, &record.key_size, &record.number)
    return mr_record_decode_bytes(at, end, &record.key, &record.key_size, &record.value, &record.value_size)


cdef inline int compare(const Record *record, const Search *search) noexcept nogil:
    cdef int order = memcmp(record.key, search.key, min(record.key_size, search.key_size))
    return order if order else (record.key_size > search.key_size) - (record.key_size < search.key_size)


cdef inline bint check(Search *search, size_t block) noexcept nogil:
    """Notes where a block is. Returns whether it is as it was written."""
    cdef const uint8_t *entry = search.data + search.index + ENTRY * block
    cdef uint64_t start = load(entry)
    cdef uint64_t end = load(entry + ENTRY) if block + 1 < search.blocks else search.index
    search.start = start
    search.end = end
    return start < end <= search.index and _c.mr_hash_xxh3(search.data + start, end - start, block) == load(entry + 8)


cdef inline uint64_t word_at(const uint8_t *at) noexcept nogil:
    return (<uint64_t>at[7] | <uint64_t>at[6] << 8 | <uint64_t>at[5] << 16 | <uint64_t>at[4] << 24
            | <uint64_t>at[3] << 32 | <uint64_t>at[2] << 40 | <uint64_t>at[1] << 48 | <uint64_t>at[0] << 56)


cdef inline void put_head(uint8_t *head, const uint8_t *key, size_t size) noexcept nogil:
    """Writes the beginning of a key, filled with zeros. The head of a larger key is never smaller."""
    memset(head, 0, HEAD)
    memcpy(head, key, min(size, <size_t>HEAD))


cdef inline bint begins_behind(Search *search, size_t block) noexcept nogil:
    """Returns whether the first key of a block is behind the wanted one. A damaged block may say either."""
    cdef uint64_t start = load(search.data + search.index + ENTRY * block)
    if (
        start >= search.index
        or not parse(search.data + start, search.data + search.index, search.is_sum, &search.record)
    ):
        return False
    return compare(&search.record, search) > 0


cdef inline size_t bisect(Search *search) noexcept nogil:
    """Returns the last block that does not begin behind the key; 0 if all do."""
    cdef uint8_t[HEAD] head
    cdef size_t low = 0
    cdef size_t count = search.blocks
    cdef size_t half
    cdef uint64_t wanted, word
    cdef bint is_behind
    put_head(head, search.key, search.key_size)
    cdef int order = memcmp(head, search.common, search.common_size)
    if order:
        return 0 if order < 0 else search.blocks - 1
    wanted = word_at(head + search.common_size)
    while count > 1:
        half = count // 2
        word = word_at(search.words + 8 * (low + half))
        is_behind = begins_behind(search, low + half) if word == wanted else word > wanted
        if not is_behind:
            low += half
        count -= half
    return low


cdef _c.mr_status find_key(void *context) noexcept nogil:
    """Finds the block in which a key would be, and the key. There must be a block."""
    cdef Search *search = <Search *>context
    cdef const uint8_t *at
    cdef int order
    search.block = bisect(search)
    search.is_found = False
    if not check(search, search.block) or (search.block and begins_behind(search, search.block)):
        return _c.MR_CORRUPT
    at = search.data + search.start
    while at < search.data + search.end:
        at = parse(at, search.data + search.end, search.is_sum, &search.record)
        if at == NULL:
            return _c.MR_CORRUPT
        order = compare(&search.record, search)
        if order >= 0:
            search.is_found = order == 0
            return _c.MR_OK
    if (
        search.block + 1 == search.blocks
        or (check(search, search.block + 1) and begins_behind(search, search.block + 1))
    ):
        return _c.MR_OK
    return _c.MR_CORRUPT


cdef _c.mr_status check_blocks(void *context) noexcept nogil:
    """Checks blocks, and notes where they are."""
    cdef Search *search = <Search *>context
    cdef size_t block, start = load(search.data + search.index + ENTRY * search.block)
    for block in range(search.block, search.until):
        if not check(search, block):
            return _c.MR_CORRUPT
    search.start = start
    return _c.MR_OK


cdef _c.mr_status copy_bytes(void *context) noexcept nogil:
    cdef Copy *copy = <Copy *>context
    memcpy(copy.target, copy.source, copy.size)
    return _c.MR_OK


cdef class KeyIndex:
    """The records of a file.

    Args:
        data: all of its bytes, which may be mapped.
        index: offset of its index.
        blocks: how many entries that has, and how many words follow them.
        common: what stands before each word in its key.
        is_sum: values are int64; else they are bytes.
        damage: the text of the CorruptionError that all methods raise if what they read is not as it was written.
    """

    cdef const uint8_t[::1] data
    cdef Search begun  # what all searches have in common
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
        self.begun.words = &data[0] + index + ENTRY * blocks
        self.begun.common = common
        self.begun.common_size = len(common)
        self.begun.data = &data[0]
        self.begun.index = index
        self.begun.blocks = blocks
        self.begun.is_sum = is_sum

    cdef int guarded(self, _c.mr_status (*kernel)(void *) noexcept nogil, void *context) except -1:
        if guard_call(kernel, context, self.begun.data, self.data.shape[0]) != _c.MR_OK:
            raise CorruptionError(self.damage)
        return 0

    cdef int search(self, bytes key, Search *search) except -1:
        """Returns whether the key is there."""
        search[0] = self.begun
        if not search.blocks:
            return 0
        search.key = key
        search.key_size = len(key)
        self.guarded(find_key, search)
        return search.is_found

    cdef bytes copied(self, const uint8_t *source, size_t size):
        cdef bytes made = PyBytes_FromStringAndSize(NULL, size)
        cdef Copy copy = Copy(PyBytes_AS_STRING(made), source, size)
        self.guarded(copy_bytes, &copy)
        return made

    def block_of(self, bytes key not None):
        """Returns the number of the last block that does not begin behind a key; 0 if all do."""
        cdef Search search
        self.search(key, &search)
        return search.block

    def read(self, size_t first, size_t count):
        """Returns a copy of the records of so many blocks, or of as many as follow."""
        cdef Search search = self.begun
        if first >= search.blocks or not count:
            return b""
        search.block = first
        search.until = first + min(count, search.blocks - first)
        self.guarded(check_blocks, &search)
        return self.copied(search.data + search.start, search.end - search.start)


def find_sum(tuple indexes not None, bytes key not None):
    """Returns the sum of the numbers that files have of a key; None: none has it."""
    cdef Search search
    cdef KeyIndex index
    total = None
    for index in indexes:
        if index is None or not index.begun.is_sum:
            raise ValueError("a file without sums")
        if index.search(key, &search):
            total = search.record.number if total is None else total + search.record.number
    return total


def find_bytes(tuple indexes not None, bytes key not None, bint only_first):
    """Returns the values that files have of a key, one after the other, or only the first one; None: none has it."""
    cdef Search search
    cdef KeyIndex index
    cdef bytes found = None, value
    for index in indexes:
        if index is None or index.begun.is_sum:
            raise ValueError("a file of sums")
        if index.search(key, &search):
            value = index.copied(search.record.value, search.record.value_size)
            if only_first:
                return value
            found = value if found is None else found + value
    return found


def index_blocks(bytes records not None, bint is_sum, uint64_t offset, uint64_t number, bint is_last):
    """Cuts records into blocks.

    Args:
        offset, number: of the first block in its file.
        is_last: no records follow, so that the last block may be small.

    Returns:
        The entries of the index; the first :data:`HEAD_SIZE` bytes of each block's first key, filled with zeros; and
        how many bytes and records these blocks have.
    """
    cdef const uint8_t *begin = records
    cdef const uint8_t *end = begin + len(records)
    cdef const uint8_t *start = begin
    cdef const uint8_t *at = begin
    cdef Record record
    cdef size_t count = 0
    cdef size_t counted = 0
    cdef size_t size = 0
    cdef size_t byte
    cdef uint64_t digest
    cdef bytes entries = PyBytes_FromStringAndSize(NULL, ENTRY * (len(records) // BLOCK + 1))
    cdef bytes heads = PyBytes_FromStringAndSize(NULL, HEAD * (len(records) // BLOCK + 1))
    cdef uint8_t *out = <uint8_t *>PyBytes_AS_STRING(entries)
    cdef uint8_t *head = <uint8_t *>PyBytes_AS_STRING(heads)
    with nogil:
        while at < end:
            at = parse(at, end, is_sum, &record)
            if at == NULL:
                break
            if count == counted:
                put_head(head + size // ENTRY * HEAD, record.key, record.key_size)
            count += 1
            if at - start >= BLOCK or (is_last and at == end):
                digest = _c.mr_hash_xxh3(start, at - start, number + size // ENTRY)
                for byte in range(8):
                    out[size + byte] = <uint8_t>((offset + <uint64_t>(start - begin)) >> 8 * byte)
                    out[size + 8 + byte] = <uint8_t>(digest >> 8 * byte)
                start = at
                counted = count
                size = size + ENTRY
    if at == NULL:
        raise CorruptionError("a record of a block does not parse")
    return entries[:size], heads[:size // ENTRY * HEAD], start - begin, counted


def whole_records(bytes records not None, bint is_sum):
    """Returns how many bytes the records have that are not cut off."""
    cdef const uint8_t *begin = records
    cdef const uint8_t *end = begin + len(records)
    cdef const uint8_t *at = begin
    cdef const uint8_t *after
    cdef Record record
    with nogil:
        while at < end:
            after = parse(at, end, is_sum, &record)
            if after == NULL:
                break
            at = after
    return at - begin


def first_of_keys(const uint8_t[::1] records not None, bytes before):
    """Returns the first record of each key, and the last key, given sorted records whose values are bytes.

    Args:
        before: the last key of earlier records, which is left out; None: there were none.
    """
    cdef const uint8_t *at = &records[0] if records.shape[0] else NULL
    cdef const uint8_t *end = at + records.shape[0]
    cdef const uint8_t *after
    cdef Record record
    cdef Search last
    cdef size_t size = 0
    cdef bytes made = PyBytes_FromStringAndSize(NULL, records.shape[0])
    last.key = NULL
    last.key_size = 0
    if before is not None:
        last.key = before
        last.key_size = len(before)
    while at < end:
        after = parse(at, end, False, &record)
        if after == NULL:
            raise CorruptionError("a record of a block does not parse")
        if last.key == NULL or compare(&record, &last):
            memcpy(PyBytes_AS_STRING(made) + size, at, after - at)
            size += after - at
        last.key = record.key
        last.key_size = record.key_size
        at = after
    return made[:size], None if last.key == NULL else (<const char *>last.key)[:last.key_size]


def decode_bytes(bytes records not None):
    """Returns the keys and values of records whose values are bytes, as a list of pairs."""
    cdef const uint8_t *at = records
    cdef const uint8_t *end = at + len(records)
    cdef Record record
    pairs = []
    while at < end:
        at = parse(at, end, False, &record)
        if at == NULL:
            raise CorruptionError("a record of a block does not parse")
        pairs.append(((<const char *>record.key)[:record.key_size], (<const char *>record.value)[:record.value_size]))
    return pairs


def encode_bytes(list pairs not None):
    """Returns the records of keys and values that are bytes."""
    cdef bytes key, value, made
    cdef size_t room = 0
    cdef uint8_t *start
    cdef uint8_t *out
    cdef tuple pair
    for pair in pairs:
        key, value = pair
        room += len(key) + len(value) + 20
    made = PyBytes_FromStringAndSize(NULL, room)
    start = <uint8_t *>PyBytes_AS_STRING(made)
    out = start
    for pair in pairs:
        key, value = pair
        out = mr_varint_put(out, len(key))
        memcpy(out, <const char *>key, len(key))
        out = mr_varint_put(out + len(key), len(value))
        memcpy(out, <const char *>value, len(value))
        out += len(value)
    return made[:out - start]
