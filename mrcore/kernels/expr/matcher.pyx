"""Finds the matches of a regular expression in a batch of strings.

A *piece* is a substring that may contain matches. Its *shape* has a symbol for each character, where characters that
the pattern does not distinguish share a symbol. Pieces with the same shape match alike, so results are cached by shape:

1. ``csrc/expr/mr_shapes.h`` cuts each string into pieces, and computes their shapes.
2. Each shape is looked up in a bounded hash table. A piece is queued unless its shape is known not to match.
3. A regex library (RE2 or ``re``) searches all new shapes of the batch together, and the results are cached.
4. For each queued piece, the cached spans are translated from shape offsets to text offsets.

If shapes seldom repeat, the backtracker of ``csrc/expr/mr_backtrack.h`` searches the strings directly, until it exceeds
its budget on a string. A literal pattern needs only a substring search.
"""
from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.string cimport memcpy, memset

from mrcore.kernels.base._c cimport int64_t, mr_status, uint16_t, uint64_t
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.memory cimport reserve_scratch
from mrcore.kernels.expr cimport _c

from mrcore.kernels.base.memory import BATCH_MEMORY_DEFAULT, check_batch_memory


cdef extern from "expr/mr_shapes.h" nogil:
    enum:
        MR_SHAPE_BEGINS
        MR_SHAPE_ENDS
        MR_SHAPE_RUNS
        MR_SHAPE_WIDE
        MR_SHAPE_POINTS
    ctypedef struct mr_shape_cursor:
        size_t at
        size_t found
    void mr_shapes_prepare(mr_shapes *)
    size_t mr_shapes_capacity(size_t size)
    mr_status mr_shapes_next(const mr_shapes *, mr_string, mr_shape_cursor *, uint8_t *, uint32_t *, size_t *)
    size_t mr_shapes_find(const mr_shapes *, mr_string, size_t)

cdef extern from "expr/mr_find.h" nogil:
    void mr_find_in_all(const void *vector, const mr_string *strings, size_t count, mr_string part, size_t *offsets)

BEGINS = MR_SHAPE_BEGINS
ENDS = MR_SHAPE_ENDS
RUNS = MR_SHAPE_RUNS
MARK = "\x80"  # delimits matches in RE2's output; no symbol contains its first UTF-8 byte

cdef uint8_t MARK_LEAD = 0xC2
cdef size_t MARK_BYTES = 2
cdef size_t NONE = <size_t>-1
cdef size_t TEXT_MAX = 1 << 30  # the maximum bytes in a string that is searched
cdef size_t SLOTS_MIN = 64  # the initial slots in the cache's hash table
cdef size_t QUEUE_BYTES_MAX = 1 << 20  # queued pieces are processed once they and their offsets exceed this
cdef size_t CACHE_BYTES = 2 << 20  # cache limit per matcher
cdef size_t ALL_CACHES_BYTES = 8 << 20  # limit on all caches in the process
cdef size_t UNCHECKED_BYTES_MAX = BATCH_MEMORY_DEFAULT
# The break-even point: one cache miss costs about as much as this many hits save over backtracking.
cdef size_t LOOKUPS_PER_MISS = 32
cdef size_t all_cached = 0  # the current size of all caches in the process, in bytes

cdef struct Entry:  # a cache entry, followed by the bytes of its shape
    uint32_t hash, size
    uint32_t matches  # the number of matches; ABSENT until the shape has been searched
    uint32_t spans  # the index of its first span in `cache_spans`

cdef struct QueuedPiece:  # a substring that has or may have matches
    uint32_t row, entry, places

cdef struct Query:  # the search state of a shape that is not cached yet
    uint32_t entry
    uint32_t start  # the shape's offset in the buffer passed to the regex library
    uint32_t at, stop  # the offsets in the shape at which the search resumes and ends
    uint32_t end  # the end of the previous match, or ABSENT


cdef int32_t classify(void *state, uint32_t point) noexcept:
    """Returns a code point's symbol and flags. Characters that the pattern does not distinguish share a symbol.

    Called from C. On an exception, stores it in the matcher and returns -1.
    """
    try:
        symbol, flags = (<Matcher>state).search.classify(point)
        (<uint64_t *>(<Matcher>state).symbol_sets.address)[<uint16_t>symbol] = (<Matcher>state).search.sets_of(symbol)
        return symbol | flags
    except BaseException as error:
        (<Matcher>state).error = error
        return -1


cdef inline int check_buffer_size(size_t size) except -1:
    """Raises ``BatchTooLargeError`` if a buffer of ``size`` bytes is too large for one batch."""
    if size > UNCHECKED_BYTES_MAX:
        check_batch_memory(size)
    return 0


cdef inline Entry *entry_at(Matcher self, size_t offset) noexcept:
    return <Entry *>(self.cache_entries.bytes + offset)


cdef inline const uint8_t *shape_of(const Entry *entry) noexcept:
    return <const uint8_t *>(entry + 1)


cdef inline size_t entry_size(size_t size) noexcept:
    """Returns the size of a cache entry whose key has ``size`` bytes, padded to a multiple of 4."""
    return sizeof(Entry) + (size + 3) // 4 * 4


cdef inline uint32_t hash_of(const uint8_t *shape, size_t size) noexcept:
    cdef uint64_t word = size
    cdef size_t i
    if size > 7:
        return <uint32_t>_c.mr_hash_xxh3(shape, size, 0)
    for i in range(size):  # the bytes were just stored one by one, so a wider load would stall
        word = word << 8 | shape[i]
    return <uint32_t>(word * <uint64_t>0x9E3779B97F4A7C15 >> 32)


cdef inline bint is_same(const uint8_t *a, const uint8_t *b, size_t size) noexcept:
    cdef size_t i
    if size > 7:
        return _c.mr_bytes_same(a, b, size)
    for i in range(size):
        if a[i] != b[i]:
            return False
    return True


cdef inline bint is_set(const uint8_t[::1] bits, size_t index):
    """Returns a bit of an Arrow validity bitmap, where None means that all bits are set."""
    return bits is None or bits[index // 8] >> index % 8 & 1


cdef class Matcher:
    """Runs a :class:`mrcore.engine.regex.search.Search` on batches of strings. Not thread-safe."""

    def __init__(self, search):
        cdef size_t byte
        self.search = search
        self.required = search.required
        self.is_literal = search.is_literal
        self.groups = len(search.groups)
        self.limit = NONE if search.limit < 0 else min(search.limit, TEXT_MAX)
        self.points = Pages(MR_SHAPE_POINTS * sizeof(uint32_t))
        self.symbol_sets = Pages(MR_SHAPE_POINTS * sizeof(uint64_t))  # only a few pages are touched
        self.misses_max = search.misses_max
        self.pending, self.queued_pieces, self.shape, self.places, self.match_spans = [Scratch() for _ in range(5)]
        self.shapes.points = <uint32_t *>self.points.address
        self.shapes.classify = classify
        self.shapes.state = <void *>self
        self.shapes.required = mr_string(<const uint8_t *><const char *>self.required, len(self.required))
        self.shapes.shortest = search.shortest
        self.shapes.vector = dispatch().vector
        self.shapes.is_anchored = search.is_anchored
        self.shapes.has_context = search.has_context
        for byte in range(0 if self.is_literal else 256):
            self.shapes.bytes[byte] = sum(search.classify(byte)) if byte < 128 else MR_SHAPE_WIDE
        self.shapes.is_prefix = search.is_prefix
        mr_shapes_prepare(&self.shapes)
        self.make_table(0)

    def __dealloc__(self):
        global all_cached
        all_cached -= self.cached

    def spans(self, bytes text not None):
        """Returns the matches in ``text``, each as a list with a slice per group, or None for an absent group."""
        cdef mr_string string = mr_string(<const uint8_t *><const char *>text, len(text))
        cdef mr_column column
        cdef const Span *span
        cdef list matches = []
        cdef size_t _
        column.nulls = 0
        column.strings = &string
        self.match(&column, 1)
        span = <const Span *>self.match_spans.bytes
        for _ in range(self.counts[0]):
            matches.append([
                None if span[group].start == ABSENT else slice(span[group].start, span[group].end)
                for group in range(self.groups)
            ])
            span += self.groups
        return matches

    cdef int match(self, const mr_column *column, size_t rows) except -1:
        """Searches each row of a column, and stores the results in ``counts`` and ``match_spans``.

        Nulls never match.
        """
        cdef size_t[MR_BATCH] offsets  # for a literal pattern, the offset of each row's first match
        cdef size_t row
        if self.pending.used:  # the previous batch failed and left incomplete cache entries
            self.make_table(0)
        self.match_spans.used = 0
        self.queued_pieces.used = 0
        self.places.used = 0
        self.match_spans.reserve(0)
        memset(self.counts, 0, rows * sizeof(uint32_t))
        self.check_miss_rate()
        if self.is_literal:
            mr_find_in_all(self.shapes.vector, column.strings, rows, self.shapes.required, offsets)
        for row in range(rows if self.limit else 0):
            if column.nulls and column.null[row]:
                continue
            if column.strings[row].size > TEXT_MAX:
                raise OverflowError(f"a regular expression cannot search a string of more than {TEXT_MAX:,} bytes")
            if self.is_literal:
                if offsets[row] != NONE:
                    self.match_literal(column.strings[row], row, offsets[row])
            elif not self.backtracks or not self.backtrack(column.strings[row], row):
                self.queue_pieces(column.strings[row], row)
        return self.finish()

    cdef int check_miss_rate(self) except -1:
        """Switches to the backtracking regex engine if the cache of match results misses too often.

        No substrings may be queued for matching when this is called.
        """
        if self.backtracks or self.is_literal or self.misses < self.misses_max:
            return 0
        if self.lookups <= LOOKUPS_PER_MISS * self.misses:
            if self.instructions is None:
                self.load_program()
            self.backtracks = self.backtracker.program != NULL
        self.lookups = 0
        self.misses = 0
        return 0

    cdef int load_program(self) except -1:
        """Compiles the pattern for the backtracker. Leaves its program NULL if the pattern is not supported."""
        cdef size_t index
        program = self.search.program()
        self.instructions = Pages(len(program) * sizeof(mr_regex_instruction))
        if not program:
            return 0
        for index, (operation, a, b) in enumerate(program):
            (<mr_regex_instruction *>self.instructions.address)[index] = mr_regex_instruction(operation, a, b)
        for index in range(128):
            self.backtracker.byte_sets[index] = self.search.sets_of(<uint16_t>self.shapes.bytes[index])
        self.backtracker.shapes = &self.shapes
        self.backtracker.slot_count = 2 * self.groups
        self.backtracker.symbol_sets = <const uint64_t *>self.symbol_sets.address
        self.backtracker.program = <const mr_regex_instruction *>self.instructions.address
        return 0

    cdef int backtrack(self, mr_string text, size_t row) except -1:
        """Appends a row's matches using the backtracker, and returns True.

        If the search exceeds its budget, appends nothing, switches back to the cache, and returns False.
        """
        cdef int64_t budget = mr_backtrack_budget(text.size)
        cdef size_t used_before = self.match_spans.used
        cdef size_t size = self.groups * sizeof(Span)
        cdef size_t offset = 0
        cdef size_t last_end = NONE
        cdef Span match
        cdef mr_status status = _c.MR_OK
        while self.counts[row] < self.limit and offset <= text.size:
            status = mr_backtrack_search(
                &self.backtracker, text, offset, &budget, &match.start,
                <uint32_t *>reserve_scratch(self.match_spans, size)
            )
            if status:
                break
            if match.end != last_end:  # as in Polars, skip an empty match directly after another match
                self.counts[row] += 1
                self.match_spans.used += size
                check_buffer_size(self.match_spans.used)
            offset = match.end
            last_end = match.end
            # After an empty match, advance by one UTF-8 character.
            if match.start == match.end:
                offset += 1
                while offset < text.size and text.at[offset] & 0xC0 == 0x80:
                    offset += 1
        if status == _c.MR_CORRUPT:
            raise self.error
        if status != _c.MR_OVERFLOW:
            return True
        self.counts[row] = 0
        self.match_spans.used = used_before
        self.backtracks = False
        return False

    cdef int match_literal(self, mr_string text, size_t row, size_t offset) except -1:
        """Appends a row's matches of a literal pattern, given the offset of the first match."""
        while offset != NONE:
            (<Span *>reserve_scratch(self.match_spans, sizeof(Span)))[0] = Span(offset,
                                                                                offset + self.shapes.required.size)
            self.match_spans.used += self.groups * sizeof(Span)
            check_buffer_size(self.match_spans.used)
            self.counts[row] += 1
            if self.counts[row] == self.limit:
                break
            offset = mr_shapes_find(&self.shapes, text, offset + self.shapes.required.size)
        return 0

    cdef int queue_pieces(self, mr_string text, size_t row) except -1:
        """Looks up a row's candidate substrings in the cache, and queues those that have or may have matches."""
        cdef mr_shape_cursor cursor = mr_shape_cursor(0, 0)
        cdef size_t capacity = mr_shapes_capacity(text.size)
        cdef size_t size = 0
        cdef size_t offset, matches
        cdef size_t confirmed_matches = 0
        cdef uint8_t *shape = reserve_scratch(self.shape, capacity)
        cdef mr_status status
        while confirmed_matches < self.limit and cursor.at <= text.size:
            status = mr_shapes_next(
                &self.shapes, text, &cursor, shape,
                <uint32_t *>reserve_scratch(self.places, capacity * sizeof(uint32_t)),
                &size
            )
            if status == _c.MR_CORRUPT:
                raise self.error
            if status:
                break
            offset = self.entry_of(shape, size)
            matches = entry_at(self, offset).matches
            if not matches:
                continue
            confirmed_matches += 0 if matches == ABSENT else matches
            (<QueuedPiece *>reserve_scratch(self.queued_pieces, sizeof(QueuedPiece)))[0] = QueuedPiece(
                row, offset, self.places.used // 4
            )
            self.queued_pieces.used += sizeof(QueuedPiece)
            self.places.used += (size + 1) * sizeof(uint32_t)
            if self.places.used + self.queued_pieces.used > QUEUE_BYTES_MAX:
                check_buffer_size(self.places.used)
                self.finish()
                confirmed_matches = self.counts[row]
        return 0

    cdef size_t entry_of(self, const uint8_t *shape, size_t size) except 0:
        """Returns the offset of a shape's cache entry. On a miss, adds an entry for :meth:`resolve` to complete.

        A shape is a substring with each character replaced by its class in the pattern, so equal shapes match alike.
        """
        cdef uint32_t hash = hash_of(shape, size)
        cdef uint32_t *table = <uint32_t *>self.table.bytes
        cdef size_t slot = hash & (self.slots - 1), offset
        cdef Entry *entry
        self.lookups += 1
        while table[slot]:
            entry = entry_at(self, table[slot])
            if entry.hash == hash and entry.size == size and is_same(shape_of(entry), shape, size):
                return table[slot]
            slot = (slot + 1) & (self.slots - 1)
        offset = self.cache_entries.used
        (<Query *>reserve_scratch(self.pending, sizeof(Query)))[0] = Query(offset, 0, 0, size, ABSENT)
        self.pending.used += sizeof(Query)
        entry = <Entry *>reserve_scratch(self.cache_entries, entry_size(size))
        entry[0] = Entry(hash, size, ABSENT, 0)
        memcpy(entry + 1, shape, size)
        table[slot] = offset
        self.cache_entries.used += entry_size(size)
        self.entries += 1
        self.misses += 1
        if 2 * self.entries > self.slots:
            self.make_table(4 * self.slots)
        return offset

    cdef int make_table(self, size_t slots) except -1:
        """Rebuilds the cache's hash table with ``slots`` slots, or clears the cache if ``slots`` is 0."""
        cdef size_t slot, offset = sizeof(Entry)  # offset 0 marks an empty slot
        cdef uint32_t *table
        if not slots:
            self.table = Scratch()
            self.cache_entries = Scratch()
            self.cache_spans = Scratch()
            self.cache_entries.reserve(offset)
            self.cache_entries.used = offset
            self.entries = 0
            self.pending.used = 0
            slots = SLOTS_MIN
        table = <uint32_t *>reserve_scratch(self.table, slots * sizeof(uint32_t))
        memset(table, 0, slots * sizeof(uint32_t))
        self.slots = slots
        while offset < self.cache_entries.used:
            slot = entry_at(self, offset).hash & (slots - 1)
            while table[slot]:
                slot = (slot + 1) & (slots - 1)
            table[slot] = offset
            offset += entry_size(entry_at(self, offset).size)
        return 0

    cdef int finish(self) except -1:
        """Appends the matches of all queued substrings to the result, then clears the cache if it is too large."""
        global all_cached
        cdef const QueuedPiece *pieces = <const QueuedPiece *>self.queued_pieces.bytes
        cdef const Entry *entry
        cdef const Span *cached_span
        cdef const uint32_t *text_offsets
        cdef Span *out
        cdef size_t index, i, count, cache_bytes
        if self.pending.used:
            self.resolve()
        for index in range(self.queued_pieces.used // sizeof(QueuedPiece)):
            entry = entry_at(self, pieces[index].entry)
            count = min(<size_t>entry.matches, self.limit - self.counts[pieces[index].row])
            self.counts[pieces[index].row] += count
            count *= self.groups
            check_buffer_size(self.match_spans.used + count * sizeof(Span))
            out = <Span *>reserve_scratch(self.match_spans, count * sizeof(Span))
            self.match_spans.used += count * sizeof(Span)
            text_offsets = <const uint32_t *>self.places.bytes + pieces[index].places
            # Translate offsets in the shape to offsets in the row's text.
            for i in range(count):
                cached_span = <const Span *>self.cache_spans.bytes + entry.spans + i
                if cached_span.start == ABSENT:
                    out[i] = cached_span[0]
                else:
                    out[i] = Span(text_offsets[cached_span.start], text_offsets[cached_span.end])
        self.queued_pieces.used = 0
        self.places.used = 0
        cache_bytes = self.cache_entries.used + self.cache_spans.used + self.slots * sizeof(uint32_t)
        if cache_bytes > CACHE_BYTES or (
            cache_bytes > self.cached and all_cached - self.cached + cache_bytes > ALL_CACHES_BYTES
        ):
            self.make_table(0)
            cache_bytes = 0
        all_cached += cache_bytes - self.cached
        self.cached = cache_bytes
        return 0

    cdef int resolve(self) except -1:
        """Searches all uncached shapes with RE2 or ``re``, and stores their matches in the cache.

        A shape is a substring with each character replaced by its class in the pattern, so equal shapes match alike.
        """
        cdef Query *queries = <Query *>self.pending.bytes
        cdef size_t count = self.pending.used // sizeof(Query)
        cdef size_t index, _index
        cdef size_t longest = 0
        cdef size_t first, remaining
        cdef size_t width = 1 + self.groups
        cdef Scratch copies = Scratch()
        cdef Scratch log = Scratch()
        cdef Entry *entry
        cdef const Span *record
        cdef bint ends_line = False
        cdef bint may_mark = self.limit == NONE and (self.groups == 1 or not self.shapes.has_context)
        # Concatenate the shapes into one buffer.
        for index in range(count):
            entry = entry_at(self, queries[index].entry)
            queries[index].start = copies.used
            longest = max(longest, <size_t>entry.size)
            entry.matches = 0
            ends_line |= entry.size and shape_of(entry)[entry.size - 1] == c"\n"
            copies.put(shape_of(entry), entry.size)
        data = PyBytes_FromStringAndSize(<const char *>copies.bytes, copies.used)
        # Search them. `re` also takes over the shapes that remain if RE2 rejects the pattern.
        if self.search.wants_re(count, longest, ends_line):
            search_re(self, data, queries, count, log)
        elif not (may_mark and search_re2_all(self, data, queries, count, log)):
            remaining = search_re2_in_rounds(self, data, queries, count, log)
            search_re(self, data, queries, remaining, log)
        # The log may interleave the matches of different shapes, so group them by cache entry. Each record starts with
        # Span(entry offset, match number), and match 0 reserves the space for all of its entry's spans.
        record = <const Span *>log.bytes
        for _index in range(log.used // sizeof(Span) // width):
            entry = entry_at(self, record.start)
            if not record.end:
                entry.spans = self.cache_spans.used // sizeof(Span)
                self.cache_spans.reserve(entry.matches * self.groups * sizeof(Span))
                self.cache_spans.used += entry.matches * self.groups * sizeof(Span)
            first = entry.spans + record.end * self.groups
            memcpy(<Span *>self.cache_spans.bytes + first, record + 1, self.groups * sizeof(Span))
            record += width
        self.pending.used = 0
        return 0


cdef inline int log_match(Matcher self, const Query *query, Span *record, Scratch log) except -1:
    """Appends a match to ``log``, and counts it in the query's cache entry.

    The caller has put a span per group in ``record[1:]``; ``record[0]`` is set to the entry offset and match number.
    """
    cdef Entry *entry = entry_at(self, query.entry)
    record[0] = Span(query.entry, entry.matches)
    entry.matches += 1
    check_buffer_size(2 * log.used)  # twice, because the log is copied to the cache
    return log.put(<const uint8_t *>record, (1 + self.groups) * sizeof(Span))


cdef int log_and_advance(Matcher self, Query *query, Span *record, Scratch log) except -1:
    """Logs a match, advances the query past it, and returns whether to search for another match.

    As in Polars, an empty match directly after another match is skipped.
    """
    cdef const Entry *entry = entry_at(self, query.entry)
    if self.limit == 1 or record[1].end != query.end:
        log_match(self, query, record, log)
    if entry.matches == self.limit:
        return False
    query.at = record[1].end
    query.end = record[1].end
    # After an empty match, advance by one UTF-8 character.
    if record[1].start == record[1].end:
        query.at += 1
        while query.at < entry.size and shape_of(entry)[query.at] & 0xC0 == 0x80:
            query.at += 1
    return query.at + self.shapes.shortest <= entry.size


cdef int search_re(Matcher self, bytes data, Query *queries, size_t count, Scratch log) except -1:
    """Finds the remaining matches of each query with Python's ``re``, and appends them to ``log``."""
    cdef Scratch buffer = Scratch()
    cdef Span *record = <Span *>reserve_scratch(buffer, (1 + self.groups) * sizeof(Span))
    cdef size_t index, group
    for index in range(count):
        text = data[queries[index].start : queries[index].start + queries[index].stop].decode()
        while (spans := self.search.by_re(text, queries[index].at)) is not None:
            for group in range(self.groups):
                record[1 + group] = Span(<uint32_t><int64_t>spans[2 * group], <uint32_t><int64_t>spans[2 * group + 1])
            if not log_and_advance(self, &queries[index], record, log):
                break
    return 0


cdef bytes bounds_of(const uint8_t *data, const Query *queries, size_t count, bint with_context):
    """Returns the start and end offset in ``data`` of each query's unsearched range, as packed int64 values.

    With ``with_context``, each range also includes the preceding character.
    """
    cdef bytes buffer = PyBytes_FromStringAndSize(NULL, 2 * count * sizeof(int64_t))
    cdef int64_t *bounds = <int64_t *><char *>buffer
    cdef size_t index, start
    for index in range(count):
        start = queries[index].start + queries[index].at - with_context
        while with_context and data[start] & 0xC0 == 0x80:
            start -= 1
        bounds[2 * index] = start
        bounds[2 * index + 1] = queries[index].start + queries[index].stop
    return buffer


cdef int search_re2_all(Matcher self, bytes data, const Query *queries, size_t count, Scratch log) except -1:
    """Finds all matches of all queries with at most two RE2 calls, and appends them to ``log``.

    The first call surrounds every match with ``MARK``. The second, if needed, finds the groups inside each match.
    Returns False if RE2 rejects the pattern.
    """
    cdef const uint8_t[::1] offsets, text
    cdef const int64_t *bounds
    cdef Scratch matches = Scratch()
    cdef Scratch buffer = Scratch()
    cdef Query match
    cdef Span *records
    cdef size_t index, offset, marks, width = 1 + self.groups
    marked = self.search.mark_by_re2(data, bounds_of(data, queries, count, False))
    if marked is None:
        return False
    offsets, text = marked
    bounds = <const int64_t *>&offsets[0]
    marks = (bounds[2 * count - 1] - len(data)) // MARK_BYTES
    check_buffer_size(marks // 2 * (sizeof(Query) + 4 * width * sizeof(Span)))
    # Turn each pair of marks into a query that covers exactly one match, with offsets in the unmarked shape.
    for index in range(count):
        match = queries[index]
        marks = 0
        for offset in range(bounds[2 * index], bounds[2 * index + 1]):
            if text[offset] == MARK_LEAD:
                match.at = match.stop
                match.stop = offset - bounds[2 * index] - MARK_BYTES * marks
                marks += 1
                matches.put(<const uint8_t *>&match, 0 if marks % 2 else sizeof(Query))
    queries = <const Query *>matches.bytes
    count = matches.used // sizeof(Query)
    records = <Span *>reserve_scratch(buffer, count * width * sizeof(Span))
    if count and self.groups > 1 and not search_re2(self, data, queries, count, records, False):
        return False
    for index in range(count):
        records[index * width + 1] = Span(queries[index].at, queries[index].stop)
        log_match(self, &queries[index], records + index * width, log)
    return True


cdef size_t search_re2_in_rounds(Matcher self, bytes data, Query *queries, size_t count, Scratch log) except? 0:
    """Logs the first match of every query with one RE2 call, then the second match with another, and so on.

    Returns the number of unfinished queries, which are moved to the front. It is 0 unless RE2 rejects the pattern.
    """
    cdef size_t index, unfinished, width = 1 + self.groups
    cdef Scratch buffer = Scratch()
    cdef Span *records = <Span *>reserve_scratch(buffer, count * width * sizeof(Span))
    cdef Span *record
    cdef bint with_context = False
    while count and search_re2(self, data, queries, count, records, with_context):
        unfinished = 0
        with_context = self.shapes.has_context
        for index in range(count):
            record = records + index * width
            if record.start != ABSENT and log_and_advance(self, &queries[index], record, log):
                queries[unfinished] = queries[index]
                unfinished += 1
        count = unfinished
    return count


cdef int search_re2(
    Matcher self, bytes data, const Query *queries, size_t count, Span *records, bint with_context
) except -1:
    """Finds the next match of each query with one RE2 call. Returns False if RE2 rejects the pattern.

    For each query, ``records`` receives a header span, whose start is ``ABSENT`` if nothing matched, and a span per
    group.
    """
    cdef bytes packed_bounds = bounds_of(data, queries, count, with_context)
    cdef const int64_t *bounds = <const int64_t *><const char *>packed_bounds
    cdef const uint8_t[::1] valid, values
    cdef const int64_t *spans
    cdef size_t index, group, start, width = 1 + self.groups
    result = self.search.by_re2(data, packed_bounds, with_context)
    if result is None:
        return False
    valid, groups = result
    # Query i is row 2 * i of the result; the odd rows are the gaps between the ranges.
    for index in range(count):
        records[index * width].start = 0 if is_set(valid, 2 * index) else ABSENT
    for group in range(self.groups):
        valid, values = groups[group]
        if <size_t>values.shape[0] < (2 * count - 1) * 2 * sizeof(int64_t):
            raise ValueError(f"RE2 returned too few bytes ({values.shape[0]}) for the spans of {count} texts")
        spans = <const int64_t *>&values[0]  # pairs of an offset and a size
        for index in range(count):
            start = bounds[2 * index] - queries[index].start + spans[4 * index]
            records[index * width + 1 + group] = (
                Span(start, start + spans[4 * index + 1]) if is_set(valid, 2 * index) else Span(ABSENT, ABSENT)
            )
    return True
