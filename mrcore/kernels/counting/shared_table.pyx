"""The hash table that all threads share (``csrc/counting/mr_shared_table.h``), and its growth within a budget.

Each array is mapped at the largest size that the budget allows, and takes memory only where it is used, so nothing
ever moves. Threads hold a read lock while they feed text. A thread that reaches a limit takes the write lock to raise
it.
"""
import threading

from libc.string cimport memset

from mrcore.kernels.base._c cimport uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.fault cimport guard_call, guard_install
from mrcore.kernels.base.fault import TruncatedError
from mrcore.kernels.text.tokenize import TOKENIZERS

MODES = ("keys", "counts", "bigrams", "documents", "occurrences")  # see mr_shared_mode
KEY_MAX = _c.MR_SHARED_KEY_MAX

cdef enum:
    SLOTS_PER_ID = 2  # so that the slots can later hold both the grouped keys and their spellings
    # An id takes its slots, a copy of its key, a total, a bucket's number, and three entries for its rank.
    ID_BYTES = (SLOTS_PER_ID + 1) * 16 + 8 + 2 + 3 * 4
    GROWTH_MAX = 8
    REHASH_IDS_PER_THREAD = 1 << 16
    ARENA_STEP = 32 << 20
    CHUNKS_STEP = 256
    LOCK_OFFSET = 2048  # every feed writes to the lock, so it must not share a cache line with the table's fields

cdef size_t CHUNK_BYTES = 4 * _c.MR_SHARED_CHUNK
cdef size_t ARENA_MAX = <size_t>15 << 30
cdef size_t CHUNKS_MAX = 0xFFFFFFFFU // _c.MR_SHARED_CHUNK  # so that the positions of pairs have 32 bits


class TableUnfit(Exception):
    """A shared table cannot count this text. The message says why."""


cdef class SharedTable:
    """Gives ids to the keys that the threads' :class:`TableFeed` objects find.

    Args:
        mode: one of ``MODES``.
        thread_count: the most feeds that it will have.
        bytes_max: the memory budget, which includes the arrays for sorting the keys and pairs.
        ids_max: the most ids, less than 2**30.
        ids_expected: for how many keys it has room at first.

    Attributes:
        expected_growth: by what factor the number of keys will probably still grow. It decides the next size.
    """

    def __init__(self, str mode not None, size_t thread_count, size_t bytes_max, size_t ids_max, size_t ids_expected):
        guard_install()
        self.state = Pages(2 * LOCK_OFFSET)
        self.table = <_c.mr_shared_table *>self.state.address
        self.lock = <pthread_rwlock_t *>(<uint8_t *>self.state.address + LOCK_OFFSET)
        pthread_rwlock_init(self.lock, NULL)
        self.table.mode = <_c.mr_shared_mode><int>MODES.index(mode)
        self.thread_count = thread_count
        self.id_bytes = ID_BYTES + (thread_count if mode in ("counts", "documents") else 0)
        self.bytes_max = bytes_max
        self.ids_max = min(ids_max, bytes_max // self.id_bytes, <size_t>1 << 30)
        if self.ids_max < 2 * _c.MR_SHARED_ID_BLOCK:
            raise TableUnfit("the memory budget is too small")
        self.expected_growth = 2
        self.threads = []
        self.thread_bytes = []
        self.slots = Pages(SLOTS_PER_ID * self.ids_max * sizeof(_c.mr_shared_slot))
        self.keys = Pages(self.ids_max * sizeof(_c.mr_shared_slot))
        self.totals = Pages(self.ids_max * sizeof(uint64_t) if mode == "counts" else 0)
        self.arena = Pages(min(bytes_max, ARENA_MAX) + 2 * _c.MR_SHARED_SLACK)
        self.stream = Pages(bytes_max // 2 if self.table.mode >= _c.MR_SHARED_BIGRAMS else 0)
        self.table.slots = <_c.mr_shared_slot *>self.slots.address
        self.table.keys = <_c.mr_shared_slot *>self.keys.address
        self.table.totals = <uint64_t *>self.totals.address
        self.table.arena = <uint8_t *>self.arena.address
        self.table.stream = <uint32_t *>self.stream.address
        self.table.used.ids = _c.MR_SHARED_ID_BLOCK
        self.table.limit.ids = max(2 * _c.MR_SHARED_ID_BLOCK, min(ids_expected, self.ids_max // 4))
        self.table.slot_count = SLOTS_PER_ID * self.table.limit.ids

    @property
    def ids(self):
        """The number of ids that the threads have taken, which slightly exceeds the number of keys."""
        return _c.mr_shared_used(self.table).ids

    @property
    def arena_bytes(self):
        """The memory of the keys that are too long for a slot."""
        return _c.mr_shared_used(self.table).arena_bytes

    @property
    def key_bytes(self):
        """The memory that the keys take, including the arrays for sorting them."""
        cdef _c.mr_shared_amounts used = _c.mr_shared_used(self.table)
        return used.ids * self.id_bytes + used.arena_bytes

    @property
    def stream_bytes(self):
        """The memory that the stream of bigrams or postings takes, including the array for sorting it."""
        return 2 * CHUNK_BYTES * _c.mr_shared_used(self.table).chunks

    @property
    def memory_bytes(self):
        """The most memory that the table and its sorts take, unless more text is fed."""
        cdef _c.mr_shared_amounts used = _c.mr_shared_used(self.table)
        used.ids = self.table.limit.ids
        return self.bytes_of(used)

    @property
    def longest_key(self):
        """An upper bound on the length of the keys. No thread may be feeding."""
        cdef size_t longest = 16
        for state in self.threads:
            longest = max(longest, (<_c.mr_shared_thread *>(<Pages>state).address).longest)
        return longest

    cdef size_t bytes_of(self, _c.mr_shared_amounts amounts) noexcept:
        return amounts.ids * self.id_bytes + amounts.arena_bytes + 2 * CHUNK_BYTES * amounts.chunks

    cdef int grow(self, _c.mr_shared_amounts missing) except -1:
        """Waits until no thread feeds, and makes room for ``missing`` more, unless another thread has done so."""
        with nogil:
            pthread_rwlock_wrlock(self.lock)
        try:
            return self.raise_limits(missing)
        finally:
            pthread_rwlock_unlock(self.lock)

    cdef int raise_limits(self, _c.mr_shared_amounts missing) except -1:
        cdef _c.mr_shared_table *table = self.table
        cdef _c.mr_shared_amounts least, limit
        least.ids = max(table.limit.ids, table.used.ids + missing.ids)
        least.arena_bytes = table.used.arena_bytes + missing.arena_bytes
        least.chunks = table.used.chunks + missing.chunks
        cdef bint needs_ids = least.ids > table.limit.ids
        if not needs_ids and least.arena_bytes <= table.limit.arena_bytes and least.chunks <= table.limit.chunks:
            return 0
        cdef double growth = min(max(1.5, self.expected_growth), <double>GROWTH_MAX)
        cdef size_t more_ids = <size_t>(least.ids * (growth - 1)) if needs_ids else 0
        cdef size_t more_chunks = least.chunks + CHUNKS_STEP if table.mode >= _c.MR_SHARED_BIGRAMS else 0
        cdef unsigned halvings
        # Give less headroom near the end of the budget. The last step must still be worth stopping all threads.
        for halvings in range(7):
            limit.ids = min(least.ids + (more_ids >> halvings), self.ids_max)
            limit.arena_bytes = min(least.arena_bytes + ((least.arena_bytes + ARENA_STEP) >> halvings), ARENA_MAX)
            limit.chunks = min(least.chunks + (more_chunks >> halvings), CHUNKS_MAX)
            if self.bytes_of(limit) <= self.bytes_max:
                break
        else:
            raise TableUnfit("the keys do not fit in memory")
        if limit.ids < least.ids or limit.arena_bytes < least.arena_bytes or limit.chunks < least.chunks:
            raise TableUnfit("there are too many keys for one table")
        table.limit = limit
        if needs_ids:
            with nogil:
                memset(table.slots, 0, table.slot_count * sizeof(_c.mr_shared_slot))
            table.slot_count = SLOTS_PER_ID * limit.ids
            self.rehash()
        return 0

    cdef int rehash(self) except -1:
        """Refills the slots. The other feeds wait for the lock, so new threads use their cores meanwhile."""
        helpers = []
        self.table.rehashed_ids = 0
        try:
            for _ in range(1, min(self.thread_count, self.table.used.ids // REHASH_IDS_PER_THREAD)):
                helper = threading.Thread(target=self._rehash_some, name="mrcore-counter", daemon=True)
                helper.start()
                helpers.append(helper)
        except RuntimeError:  # the system's limit; fewer threads do the same work
            pass
        finally:
            self._rehash_some()
            for helper in helpers:
                helper.join()
        return 0

    def _rehash_some(self):
        with nogil:
            _c.mr_shared_rehash(self.table)


cdef struct feed_call:
    _c.mr_shared_table *table
    _c.mr_shared_thread *thread
    const uint8_t *text
    size_t size, consumed
    int final


cdef _c.mr_status run_feed(void *context) noexcept nogil:
    cdef feed_call *call = <feed_call *>context
    return _c.mr_shared_feed(call.table, call.thread, call.text, call.size, call.final, &call.consumed)


cdef class TableFeed:
    """Tokenizes text into a shared table. Each thread needs its own.

    Args:
        tokenizer: one of :data:`mrcore.kernels.text.tokenize.TOKENIZERS`.
        key_max: the length of the longest key that it takes, at most ``KEY_MAX``.
        crosses_lines: whether bigrams continue after the end of a line.
    """

    cdef SharedTable table
    cdef Pages long_key
    cdef _c.mr_shared_thread *thread

    def __init__(self, SharedTable table not None, str tokenizer not None, bint lower, size_t key_max,
                 bint crosses_lines=False):
        if key_max > KEY_MAX or len(table.threads) >= table.thread_count:
            raise ValueError(f"a table has at most {table.thread_count} feeds, with keys of up to {KEY_MAX} bytes")
        cdef Pages state = Pages(sizeof(_c.mr_shared_thread))
        cdef Pages id_bytes = Pages(table.ids_max if table.id_bytes > ID_BYTES else 0)
        self.table = table
        self.long_key = Pages(key_max + _c.MR_SHARED_SLACK)
        self.thread = <_c.mr_shared_thread *>state.address
        self.thread.tokenizer = <_c.mr_tokenizer><int>TOKENIZERS.index(tokenizer)
        self.thread.tokenize = dispatch().tokenize[<int>self.thread.tokenizer]
        self.thread.find_lines = dispatch().tokenize[<int>_c.MR_TOKENIZER_LINES]
        self.thread.lower = lower
        self.thread.crosses_lines = crosses_lines
        self.thread.bytes = <uint8_t *>id_bytes.address
        self.thread.long_key = <uint8_t *>self.long_key.address
        self.thread.key_max = key_max
        table.threads.append(state)
        table.thread_bytes.append(id_bytes)

    @property
    def tokens(self):
        """The number of tokens that it has found."""
        return self.thread.tokens

    @property
    def singleton_share(self):
        """About what share of its keys it has found only once. Only its own thread may ask."""
        return _c.mr_shared_singleton_share(self.table.table, self.thread)

    def begin_document(self, uint32_t number):
        """Sets the document of the following text."""
        if number >> 31:
            raise ValueError(f"a document's number has 31 bits, got {number}")
        self.thread.document = number

    def feed(self, const uint8_t[::1] data not None, size_t start, size_t stop, bint final):
        """Records the tokens that end in ``data[start:stop]``, and returns the offset from which to feed next.

        With ``final``, ``stop`` ends the last token and line.

        Raises:
            TableUnfit: the table cannot count the text.
            TruncatedError: ``data`` maps a file that has been truncated.
        """
        cdef feed_call call
        cdef _c.mr_status status
        cdef pthread_rwlock_t *lock = self.table.lock
        if start > stop or stop > <size_t>data.shape[0]:
            raise IndexError(f"the range [{start}, {stop}) is invalid for a buffer of {data.shape[0]} bytes")
        call.table = self.table.table
        call.thread = self.thread
        call.final = final
        while True:
            call.text = &data[start] if start < stop else NULL
            call.size = stop - start
            with nogil:
                pthread_rwlock_rdlock(lock)
                status = guard_call(run_feed, &call, call.text, call.size)
                pthread_rwlock_unlock(lock)
            if status == _c.MR_FAULT:
                raise TruncatedError
            if status == _c.MR_OVERFLOW:
                raise TableUnfit("a key is too long, ambiguous or has the hash of another")
            start += call.consumed
            if status == _c.MR_OK:
                return start
            self.table.grow(self.thread.missing)
