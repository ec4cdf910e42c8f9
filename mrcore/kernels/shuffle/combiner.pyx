"""The combiner: adds up the counts of equal keys inside a map task, so that the shuffle carries fewer records.

It is a hash table (``csrc/shuffle/mr_table.h``) that tokenizes the text itself: a map task feeds it a split in windows.
When the table is full, and at the end of the task, its keys move to the partitioner
(:mod:`mrcore.kernels.shuffle.distribute`), or to the sort buffer (:mod:`mrcore.kernels.shuffle.sort_buffer`) if the
input could not be sampled. Successive tasks reuse one table, so that its pages are faulted in only once.

These alternatives were measured, and are no faster: prefetching the slots of a whole block before probing any, a plain
multiplication as the hash, growing the table by doubling, and prefetching the next page of mapped text.
"""
from libc.string cimport memset

from mrcore.kernels.base._c cimport int64_t, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.fault cimport guard_call, guard_install
from mrcore.kernels.base.fault import TruncatedError
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.shuffle cimport _c
from mrcore.kernels.text.tokenize import TOKENIZERS

cdef enum:
    # The *_BITS constants are the log2 of the number of slots in a part of the table.
    START_BITS = 13           # 512 KiB of slots, so that a new table touches little memory
    SMALL_BITS = 11           # 128 KiB of slots, enough for a text of 10 KiB
    LIMITED_BITS = 15         # 768 KiB of slots for long keys, so that the slots and the keys stay in the cache
    ARENA_CHUNK = 1 << 20     # size of the first arena chunk; later chunks double, up to ARENA_CHUNK_MAX
    ARENA_CHUNK_MAX = 64 << 20
    # Bytes that align() scans in one native call.
    SKIP_STEP = 32 << 20
    CACHED_MAX = 1 << 20      # slot arrays of up to this many bytes are cached for the next text

cdef struct feed_call:
    _c.mr_table *table
    _c.mr_tokenize_fn tokenize
    const uint8_t *text
    size_t size
    int final
    int lower
    size_t consumed


cdef _c.mr_status run_feed(void *context) noexcept nogil:
    """Calls ``mr_table_feed`` with the arguments in a ``feed_call``. This is a callback for ``guard_call``."""
    cdef feed_call *call = <feed_call *>context
    return _c.mr_table_feed(call.table, call.tokenize, call.text, call.size, call.final, call.lower, &call.consumed)


cdef struct skip_call:
    _c.mr_tokenize_fn tokenize
    _c.mr_tokenizer tokenizer
    const uint8_t *text
    size_t start
    size_t stop
    size_t boundary


cdef _c.mr_status run_skip(void *context) noexcept nogil:
    """Sets ``boundary`` of a ``skip_call`` to the first token boundary at or after ``start``, or else to ``stop``."""
    cdef skip_call *call = <skip_call *>context
    if call.start and not _c.mr_tokenize_is_token(call.tokenizer, call.text[call.start - 1]):
        call.boundary = call.start
    else:
        call.boundary = call.start + _c.mr_tokenize_skip(call.tokenize, call.text + call.start, call.stop - call.start)
        if call.tokenizer == _c.MR_TOKENIZER_LINES and call.boundary < call.stop:
            call.boundary += 1  # the next line begins after the separator, not at it
    return _c.MR_OK


cdef class CountTable:
    """Counts the occurrences of each distinct token exactly, in int64.

    Args:
        tokenizer: one of :data:`mrcore.kernels.text.tokenize.TOKENIZERS`.
        lower: whether to fold ``A-Z`` to ``a-z``.
        bytes_max: the memory budget, at least 2 MiB. If the table needs more, :attr:`full` is set.
        small: whether to optimize for many small texts, with a ``clear`` after each. The table starts with few slots,
            and shrinks back after a larger text.

    Cost: 4-8 ns per token of ordinary text on one core; 16 bytes per slot for keys of up to seven bytes, and 24 for
    longer keys. At most two thirds of the slots are filled.
    """

    def __init__(self, str tokenizer="whitespace", bint lower=False, size_t bytes_max=1 << 62, *,
                 bint small=False):
        if tokenizer not in TOKENIZERS:
            raise ValueError(f"unknown tokenizer {tokenizer!r}: use one of {', '.join(TOKENIZERS)}")
        guard_install()
        self.tokenizer = TOKENIZERS.index(tokenizer)
        self.lower = lower
        self.arena = []
        self.arena_used = 0
        self.bytes_max = bytes_max
        self.full = False
        self.token_bytes_wanted = 0
        memset(&self.table, 0, sizeof(_c.mr_table))
        self.small = small
        self.start_bits = SMALL_BITS if small else START_BITS
        self.start()

    cdef void start(self) except *:
        """Allocates the initial slots of the table's three parts."""
        cdef size_t size
        self.slots = []
        for part in range(3):
            size = _c.mr_table_slot_size(<_c.mr_table_part>part) << self.start_bits
            self.slots.append(Pages(size))
            self.table.part[part].slots = (<Pages>self.slots[part]).address
            self.table.part[part].bits = self.start_bits
        self.first = list(self.slots)
        self.larger = {}

    @property
    def distinct(self):
        """The number of distinct tokens counted since the table was cleared."""
        return _c.mr_table_used(&self.table)

    @property
    def tokens(self):
        """The number of tokens counted since the table was cleared."""
        return self.table.tokens

    @property
    def long_ratio(self):
        """The ratio of distinct keys to tokens, counting only tokens of 16 bytes or more."""
        return self.table.part[<int>_c.MR_PART_LONG].used / max(1.0, <double>self.table.long_tokens)

    @property
    def long_full(self):
        """Whether the table is :attr:`full` because of :meth:`limit_long`."""
        return self.full and self.long_limited and self.table.want == _c.MR_PART_LONG

    @property
    def memory_bytes(self):
        """The bytes of memory that the table has mapped."""
        cdef Pages pages
        cdef size_t total = 0
        for pages in self.slots + self.arena + list(self.larger.values()):
            total += pages.size
        for part in range(3):
            if self.small and self.slots[part] is not self.first[part]:
                total += (<Pages>self.first[part]).size
        return total

    def align(self, const uint8_t[::1] data, size_t start):
        """Returns the first token boundary at or after ``start``, which is where a split effectively begins or ends.

        For the tokenizer ``lines``, this is where a line begins: after an LF, or at the end. A split ``[a, b)`` owns
        ``[align(a), align(b))``, so each token belongs only to the split that holds its first byte.

        Raises:
            TruncatedError: ``data`` maps a file that has been truncated.
        """
        cdef skip_call call
        cdef _c.mr_status status
        cdef size_t size = data.shape[0]
        if start == 0 or start >= size:
            return min(start, size)
        call.tokenize = dispatch().tokenize[self.tokenizer]
        call.tokenizer = <_c.mr_tokenizer>self.tokenizer
        call.text = &data[0]
        call.start = start
        while call.start < size:  # in steps, so that signals are handled on the way
            call.stop = min(call.start + SKIP_STEP, size)
            with nogil:
                status = guard_call(run_skip, &call, call.text, size)
            if status == _c.MR_FAULT:
                raise TruncatedError
            if call.boundary < call.stop:
                return call.boundary
            call.start = call.stop
        return size

    def feed(self, const uint8_t[::1] data, size_t start, size_t stop, bint final):
        """Counts the tokens of ``data[start:stop]`` that end inside it.

        With ``final``, a token that reaches ``stop`` is counted too.

        Returns:
            The offset of the first unconsumed byte, which is ``stop`` or the start of an unfinished token. If the table
            becomes :attr:`full`, the offset is earlier: the caller must drain and clear the table, and resume from
            there. If an empty table is full, the next token needs :attr:`token_bytes_wanted` bytes and will never fit.

        Raises:
            TruncatedError: ``data`` maps a file that has been truncated.
        """
        cdef feed_call call
        cdef _c.mr_status status
        self.full = False
        if start > stop or stop > <size_t>data.shape[0]:
            raise IndexError(f"the range [{start}, {stop}) is invalid for a buffer of {data.shape[0]} bytes")
        self.table.token_words = dispatch().token_words
        call.table = &self.table
        call.tokenize = dispatch().tokenize[self.tokenizer]
        call.final = final
        call.lower = self.lower
        while start < stop:
            call.text = &data[start]
            call.size = stop - start
            with nogil:
                status = guard_call(run_feed, &call, call.text, call.size)
            if status == _c.MR_FAULT:
                raise TruncatedError
            start += call.consumed
            if status == _c.MR_OK:
                break
            if not self.grow():
                self.full = True
                break
        return start

    cdef _c.mr_status add(self, const uint8_t *text, const uint32_t *offset, const int64_t *values, size_t n,
                          size_t *next) except *:
        """Adds ``values[i]`` to the key ``text[offset[i]:offset[i + 1]]`` for ``i`` in ``[*next, n)``.

        Advances ``*next`` past the added keys. Returns MR_OK, MR_NEED_ROOM if the table is full, or MR_OVERFLOW if the
        sum at ``*next`` would overflow int64. MR_TABLE_ADD_SLACK bytes after the text must be readable.
        """
        cdef _c.mr_status status
        while True:
            status = _c.mr_table_add(&self.table, text, offset, values, n, next)
            if status != _c.MR_NEED_ROOM or not self.grow():
                return status

    cdef bint grow(self) except -1:
        """Grows the part of the table that ran out of space. Returns False if that would exceed a limit."""
        if self.table.want == _c.MR_PART_ARENA:
            return self.grow_arena()
        if self.long_limited and self.table.want == _c.MR_PART_LONG:
            return False
        cdef int part = self.table.want
        cdef unsigned bits = self.table.part[part].bits
        # A small part grows to four times its size, so that its keys are moved less often. A large part doubles.
        if bits < 20 and self.grow_part(part, bits + 2):
            return True
        return self.grow_part(part, bits + 1)

    cdef bint grow_part(self, int part, unsigned bits) except -1:
        """Rehashes a part of the table into ``2**bits`` slots. Returns False if that would exceed the budget."""
        cdef size_t size = _c.mr_table_slot_size(<_c.mr_table_part>part) << bits
        cdef Pages pages
        if self.memory_bytes + size > self.bytes_max:  # because the old slots are held until the keys have moved
            return False
        pages = self.larger.pop((part, bits), None) or Pages(size)
        with nogil:
            _c.mr_table_rehash(&self.table, <_c.mr_table_part>part, pages.address, bits)
        self.slots[part] = pages
        return True

    cdef bint grow_arena(self) except -1:
        """Switches to an arena chunk that fits the pending long key. Returns False if that would exceed the budget."""
        cdef Pages pages
        cdef size_t mapped_bytes = self.memory_bytes
        cdef size_t chunk_size = min(ARENA_CHUNK << min(len(self.arena), 16), <size_t>ARENA_CHUNK_MAX)
        self.token_bytes_wanted = self.table.want_bytes
        while self.arena_used < <size_t>len(self.arena):  # first reuse the chunks that clear() kept
            pages = self.arena[self.arena_used]
            self.arena_used += 1
            if pages.size >= self.table.want_bytes:
                self.table.arena = <uint8_t *>pages.address
                self.table.arena_room = pages.size
                return True
        if mapped_bytes + chunk_size > self.bytes_max:
            chunk_size = ARENA_CHUNK
        # A token that outgrows its chunk is rescanned on every retry, so reserve twice the size that it needs so far.
        chunk_size = max(chunk_size, 2 * self.table.want_bytes)
        if mapped_bytes + chunk_size > self.bytes_max:
            return False
        pages = Pages(chunk_size)
        self.arena.append(pages)
        self.arena_used = len(self.arena)
        self.table.arena = <uint8_t *>pages.address
        self.table.arena_room = pages.size
        return True

    def items(self):
        """Returns an unordered list of ``(token, count)`` pairs.

        It creates Python objects, so it suits small tables.
        """
        cdef uint8_t[32] scratch
        cdef _c.mr_table_cursor cursor
        cdef const uint8_t *key
        cdef size_t size
        cdef int64_t count
        memset(&cursor, 0, sizeof(_c.mr_table_cursor))
        memset(scratch, 0, 32)
        pairs = []
        while True:
            key = _c.mr_table_next(&self.table, &cursor, scratch, &size, &count)
            if key == NULL:
                return pairs
            pairs.append(((<const char *>key)[:size], count))

    def sample(self, size_t n):
        """Returns the prefixes (at most seven bytes) of up to ``n`` keys, sampled about evenly from the table."""
        cdef uint8_t[8] prefix
        cdef Pages words = Pages(max(n, 1) * sizeof(uint64_t))
        cdef uint64_t *word = <uint64_t *>words.address
        cdef size_t sample_count = _c.mr_table_sample(&self.table, word, n), i
        prefixes = []
        for i in range(sample_count):
            _c.mr_word_store(word[i], prefix)
            prefixes.append((<const char *>prefix)[:min(_c.mr_word_length(word[i]), 7)])
        return prefixes

    def limit_long(self):
        """Shrinks the part for keys of 16 bytes or more, and stops it from growing until :attr:`long_limited` is reset.

        Does nothing unless that part is empty and has more than ``2**LIMITED_BITS`` slots.
        """
        cdef int part = _c.MR_PART_LONG
        cdef Pages pages
        if self.table.part[part].bits > LIMITED_BITS and not self.table.part[part].used:
            pages = Pages(_c.mr_table_slot_size(_c.MR_PART_LONG) << LIMITED_BITS)
            self.slots[part] = pages
            self.table.part[part].slots = pages.address
            self.table.part[part].bits = LIMITED_BITS
            self.long_limited = True
            del self.arena[1:]

    def clear(self, *, bint long_only=False, bint keeps_slots=False):
        """Empties the table, or with ``long_only`` only the part for keys of 16 bytes or more.

        The slots and the arena stay allocated, except for oversized chunks that held a huge token. A ``small`` table
        shrinks to its initial slots, unless ``keeps_slots`` is set.
        """
        cdef Pages pages = self.slots[_c.MR_PART_LONG]
        self.full = False
        with nogil:
            if long_only:
                memset(pages.address, 0, pages.size)
                self.table.part[<int>_c.MR_PART_LONG].used = 0
                self.table.long_tokens = 0
            else:
                _c.mr_table_clear(&self.table)
        self.arena = [pages for pages in self.arena if pages.size <= ARENA_CHUNK_MAX]
        self.arena_used = 0
        self.table.arena = NULL
        self.table.arena_room = 0
        if self.small and not keeps_slots:
            self.shrink()

    cdef void shrink(self) except *:
        """Restores the initial slots: clearing and scanning large slot arrays costs more than counting a small text."""
        cdef Pages pages
        for part in range(3):
            pages = self.first[part]
            if self.slots[part] is pages:
                continue
            if (<Pages>self.slots[part]).size <= CACHED_MAX:
                self.larger[part, self.table.part[part].bits] = self.slots[part]  # clear() has zeroed them
            memset(pages.address, 0, pages.size)
            self.slots[part] = pages
            self.table.part[part].slots = pages.address
            self.table.part[part].bits = self.start_bits
