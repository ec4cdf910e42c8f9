"""Finds the matches of a regular expression in a batch of strings.

``csrc/expr/mr_shapes.h`` reduces each string to the shapes of the pieces that may hold matches. A library matches each
shape once, together with the other new ones of the batch, and a bounded cache remembers its answers. If shapes seldom
repeat, ``csrc/expr/mr_backtrack.h`` matches the strings themselves, until one takes it too long.
"""
from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.string cimport memcpy, memset

from mrcore.kernels.base._c cimport int64_t, mr_status, uint16_t, uint64_t
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.memory cimport room_for
from mrcore.kernels.expr cimport _c

from mrcore.kernels.base.memory import BATCH_ROOM, check_room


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
    size_t mr_shapes_room(size_t size)
    mr_status mr_shapes_next(const mr_shapes *, mr_string, mr_shape_cursor *, uint8_t *, uint32_t *, size_t *)
    size_t mr_shapes_find(const mr_shapes *, mr_string, size_t)

cdef extern from "expr/mr_find.h" nogil:
    void mr_find_in_all(const void *vector, const mr_string *strings, size_t count, mr_string part, size_t *offsets)

BEGINS = MR_SHAPE_BEGINS
ENDS = MR_SHAPE_ENDS
RUNS = MR_SHAPE_RUNS
MARK = "\x80"  # which is no symbol, and no symbol has its first byte

cdef uint8_t MARK_LEAD = 0xC2
cdef size_t MARK_BYTES = 2
cdef size_t NONE = <size_t>-1
cdef size_t TEXT_MAX = 1 << 30
cdef size_t SLOTS_LEAST = 64
cdef size_t WAITING_BYTES = 1 << 20  # of places and visits, after which the waiting rows are finished
cdef size_t CACHE_BYTES = 2 << 20  # of a matcher
cdef size_t ALL_CACHES_BYTES = 8 << 20  # of a process
cdef size_t ROOM_LEAST = BATCH_ROOM
cdef size_t LOOKUPS_A_MISS = 32  # a miss costs about as much as backtracking costs more than so many hits
cdef size_t all_cached = 0

cdef struct Entry:  # the bytes of its shape follow
    uint32_t hash, size
    uint32_t matches  # ABSENT until the library has answered
    uint32_t spans  # index of the first one in `known_spans`

cdef struct Visit:  # a piece that has matches, or may have
    uint32_t row, entry, places

cdef struct Question:  # a new shape
    uint32_t entry
    uint32_t start  # of its copy that the library gets
    uint32_t at, stop  # where the search goes on, and where it ends
    uint32_t end  # of the last match, or ABSENT


cdef int32_t classify(void *state, uint32_t point) noexcept:
    try:
        symbol, flags = (<Matcher>state).search.classify(point)
        (<uint64_t *>(<Matcher>state).symbol_sets.address)[<uint16_t>symbol] = (<Matcher>state).search.sets_of(symbol)
        return symbol | flags
    except BaseException as error:
        (<Matcher>state).error = error
        return -1


cdef inline int check(size_t size) except -1:
    if size > ROOM_LEAST:
        check_room(size)
    return 0


cdef inline Entry *entry_at(Matcher self, size_t offset) noexcept:
    return <Entry *>(self.known.bytes + offset)


cdef inline const uint8_t *shape_of(const Entry *entry) noexcept:
    return <const uint8_t *>(entry + 1)


cdef inline size_t bytes_of(size_t size) noexcept:
    return sizeof(Entry) + (size + 3) // 4 * 4


cdef inline uint32_t hash_of(const uint8_t *shape, size_t size) noexcept:
    cdef uint64_t word = size
    cdef size_t at
    if size > 7:
        return <uint32_t>_c.mr_hash_xxh3(shape, size, 0)
    for at in range(size):  # the bytes were just written one by one, and a wider load would wait for them
        word = word << 8 | shape[at]
    return <uint32_t>(word * <uint64_t>0x9E3779B97F4A7C15 >> 32)


cdef inline bint is_same(const uint8_t *a, const uint8_t *b, size_t size) noexcept:
    cdef size_t at
    if size > 7:
        return _c.mr_bytes_same(a, b, size)
    for at in range(size):
        if a[at] != b[at]:
            return False
    return True


cdef inline bint is_set(const uint8_t[::1] bits, size_t index):
    return bits is None or bits[index // 8] >> index % 8 & 1


cdef class Matcher:
    """Matches as a :class:`mrcore.engine.regex.search.Search` says. One thread at a time may use it."""

    def __init__(self, search):
        cdef size_t byte
        self.search = search
        self.required = search.required
        self.is_literal = search.is_literal
        self.groups = len(search.groups)
        self.limit = NONE if search.limit < 0 else min(search.limit, TEXT_MAX)
        self.points = Pages(MR_SHAPE_POINTS * sizeof(uint32_t))
        self.symbol_sets = Pages(MR_SHAPE_POINTS * sizeof(uint64_t))  # of which few pages are touched
        self.misses_max = search.misses_max
        self.pending, self.visits, self.shape, self.places, self.found = [Scratch() for _ in range(5)]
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
        """Returns a list for each match in a text, with a slice for each group, or None if it has no part in it."""
        cdef mr_string string = mr_string(<const uint8_t *><const char *>text, len(text))
        cdef mr_column column
        cdef const Span *span
        cdef list found = []
        cdef size_t _
        column.nulls = 0
        column.strings = &string
        self.match(&column, 1)
        span = <const Span *>self.found.bytes
        for _ in range(self.counts[0]):
            found.append([
                None if span[group].start == ABSENT else slice(span[group].start, span[group].end)
                for group in range(self.groups)
            ])
            span += self.groups
        return found

    cdef int match(self, const mr_column *column, size_t rows) except -1:
        """Sets ``counts`` and ``found``. A null has no matches."""
        cdef size_t[MR_BATCH] offsets  # of the first match of a literal pattern
        cdef size_t row
        if self.pending.used:  # the last batch has failed
            self.make_table(0)
        self.found.used = 0
        self.visits.used = 0
        self.places.used = 0
        self.found.reserve(0)
        memset(self.counts, 0, rows * sizeof(uint32_t))
        self.judge_cache()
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
                self.visit(column.strings[row], row)
        return self.finish()

    cdef int judge_cache(self) except -1:
        """Begins to backtrack if the cache has missed too often. No row may be waiting for a library."""
        if self.backtracks or self.is_literal or self.misses < self.misses_max:
            return 0
        if self.lookups <= LOOKUPS_A_MISS * self.misses:
            if self.instructions is None:
                self.load_program()
            self.backtracks = self.backtracker.program != NULL
        self.lookups = 0
        self.misses = 0
        return 0

    cdef int load_program(self) except -1:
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
        """Adds the matches of a row. If that takes too long, it adds none, returns False, and backtracking pauses."""
        cdef int64_t budget = mr_backtrack_budget(text.size)
        cdef size_t before = self.found.used
        cdef size_t size = self.groups * sizeof(Span)
        cdef size_t at = 0
        cdef size_t last_end = NONE
        cdef Span match
        cdef mr_status status = _c.MR_OK
        while self.counts[row] < self.limit and at <= text.size:
            status = mr_backtrack_search(
                &self.backtracker, text, at, &budget, &match.start, <uint32_t *>room_for(self.found, size)
            )
            if status:
                break
            if match.end != last_end:  # as in Polars, an empty match directly behind another one does not count
                self.counts[row] += 1
                self.found.used += size
                check(self.found.used)
            at = match.end
            last_end = match.end
            if match.start == match.end:
                at += 1
                while at < text.size and text.at[at] & 0xC0 == 0x80:
                    at += 1
        if status == _c.MR_CORRUPT:
            raise self.error
        if status != _c.MR_OVERFLOW:
            return True
        self.counts[row] = 0
        self.found.used = before
        self.backtracks = False
        return False

    cdef int match_literal(self, mr_string text, size_t row, size_t at) except -1:
        """Adds the matches of a row, of which the first is at an offset."""
        while at != NONE:
            (<Span *>room_for(self.found, sizeof(Span)))[0] = Span(at, at + self.shapes.required.size)
            self.found.used += self.groups * sizeof(Span)
            check(self.found.used)
            self.counts[row] += 1
            if self.counts[row] == self.limit:
                break
            at = mr_shapes_find(&self.shapes, text, at + self.shapes.required.size)
        return 0

    cdef int visit(self, mr_string text, size_t row) except -1:
        """Notes the pieces of a row that may have matches."""
        cdef mr_shape_cursor cursor = mr_shape_cursor(0, 0)
        cdef size_t room = mr_shapes_room(text.size)
        cdef size_t size = 0
        cdef size_t offset, matches
        cdef size_t certain = 0
        cdef uint8_t *shape = room_for(self.shape, room)
        cdef mr_status status
        while certain < self.limit and cursor.at <= text.size:
            status = mr_shapes_next(
                &self.shapes, text, &cursor, shape, <uint32_t *>room_for(self.places, room * sizeof(uint32_t)), &size
            )
            if status == _c.MR_CORRUPT:
                raise self.error
            if status:
                break
            offset = self.entry_of(shape, size)
            matches = entry_at(self, offset).matches
            if not matches:
                continue
            certain += 0 if matches == ABSENT else matches
            (<Visit *>room_for(self.visits, sizeof(Visit)))[0] = Visit(row, offset, self.places.used // 4)
            self.visits.used += sizeof(Visit)
            self.places.used += (size + 1) * sizeof(uint32_t)
            if self.places.used + self.visits.used > WAITING_BYTES:
                check(self.places.used)
                self.finish()
                certain = self.counts[row]
        return 0

    cdef size_t entry_of(self, const uint8_t *shape, size_t size) except 0:
        """Returns the offset of a shape's entry. A new one waits for :meth:`resolve`."""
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
        offset = self.known.used
        (<Question *>room_for(self.pending, sizeof(Question)))[0] = Question(offset, 0, 0, size, ABSENT)
        self.pending.used += sizeof(Question)
        entry = <Entry *>room_for(self.known, bytes_of(size))
        entry[0] = Entry(hash, size, ABSENT, 0)
        memcpy(entry + 1, shape, size)
        table[slot] = offset
        self.known.used += bytes_of(size)
        self.entries += 1
        self.misses += 1
        if 2 * self.entries > self.slots:
            self.make_table(4 * self.slots)
        return offset

    cdef int make_table(self, size_t slots) except -1:
        """Indexes the entries in so many slots; with 0, forgets them."""
        cdef size_t slot, offset = sizeof(Entry)  # 0 is an empty slot
        cdef uint32_t *table
        if not slots:
            self.table = Scratch()
            self.known = Scratch()
            self.known_spans = Scratch()
            self.known.reserve(offset)
            self.known.used = offset
            self.entries = 0
            self.pending.used = 0
            slots = SLOTS_LEAST
        table = <uint32_t *>room_for(self.table, slots * sizeof(uint32_t))
        memset(table, 0, slots * sizeof(uint32_t))
        self.slots = slots
        while offset < self.known.used:
            slot = entry_at(self, offset).hash & (slots - 1)
            while table[slot]:
                slot = (slot + 1) & (slots - 1)
            table[slot] = offset
            offset += bytes_of(entry_at(self, offset).size)
        return 0

    cdef int finish(self) except -1:
        """Adds the matches of the visited pieces to their rows."""
        global all_cached
        cdef const Visit *visit = <const Visit *>self.visits.bytes
        cdef const Entry *entry
        cdef const Span *known
        cdef const uint32_t *places
        cdef Span *found
        cdef size_t index, at, count
        if self.pending.used:
            self.resolve()
        for index in range(self.visits.used // sizeof(Visit)):
            entry = entry_at(self, visit[index].entry)
            count = min(<size_t>entry.matches, self.limit - self.counts[visit[index].row])
            self.counts[visit[index].row] += count
            count *= self.groups
            check(self.found.used + count * sizeof(Span))
            found = <Span *>room_for(self.found, count * sizeof(Span))
            self.found.used += count * sizeof(Span)
            places = <const uint32_t *>self.places.bytes + visit[index].places
            for at in range(count):
                known = <const Span *>self.known_spans.bytes + entry.spans + at
                found[at] = known[0] if known.start == ABSENT else Span(places[known.start], places[known.end])
        self.visits.used = 0
        self.places.used = 0
        count = self.known.used + self.known_spans.used + self.slots * sizeof(uint32_t)
        if count > CACHE_BYTES or (count > self.cached and all_cached - self.cached + count > ALL_CACHES_BYTES):
            self.make_table(0)
            count = 0
        all_cached += count - self.cached
        self.cached = count
        return 0

    cdef int resolve(self) except -1:
        """Has a library find the matches in the new shapes."""
        cdef Question *questions = <Question *>self.pending.bytes
        cdef size_t count = self.pending.used // sizeof(Question)
        cdef size_t index, _index
        cdef size_t longest = 0
        cdef size_t first
        cdef size_t width = 1 + self.groups
        cdef Scratch copies = Scratch()
        cdef Scratch log = Scratch()
        cdef Entry *entry
        cdef const Span *logged
        cdef bint ends_line = False
        cdef bint may_mark = self.limit == NONE and (self.groups == 1 or not self.shapes.has_context)
        for index in range(count):
            entry = entry_at(self, questions[index].entry)
            questions[index].start = copies.used
            longest = max(longest, <size_t>entry.size)
            entry.matches = 0
            ends_line |= entry.size and shape_of(entry)[entry.size - 1] == c"\n"
            copies.put(shape_of(entry), entry.size)
        data = PyBytes_FromStringAndSize(<const char *>copies.bytes, copies.used)
        if self.search.wants_re(count, longest, ends_line):
            ask_re(self, data, questions, count, log)
        elif not (may_mark and ask_re2_for_all(self, data, questions, count, log)):
            ask_re(self, data, questions, ask_re2_in_rounds(self, data, questions, count, log), log)
        logged = <const Span *>log.bytes
        for _index in range(log.used // sizeof(Span) // width):
            entry = entry_at(self, logged.start)
            if not logged.end:
                entry.spans = self.known_spans.used // sizeof(Span)
                self.known_spans.reserve(entry.matches * self.groups * sizeof(Span))
                self.known_spans.used += entry.matches * self.groups * sizeof(Span)
            first = entry.spans + logged.end * self.groups
            memcpy(<Span *>self.known_spans.bytes + first, logged + 1, self.groups * sizeof(Span))
            logged += width
        self.pending.used = 0
        return 0


cdef inline int log_match(Matcher self, const Question *question, Span *answer, Scratch log) except -1:
    """An answer has room for the entry and the number of the match, and then a span for each group."""
    cdef Entry *entry = entry_at(self, question.entry)
    answer[0] = Span(question.entry, entry.matches)
    entry.matches += 1
    check(2 * log.used)  # the cache gets a copy
    return log.put(<const uint8_t *>answer, (1 + self.groups) * sizeof(Span))


cdef int goes_on(Matcher self, Question *question, Span *answer, Scratch log) except -1:
    """Logs a match, and returns whether to search for another one.

    As in Polars, an empty match directly behind another match does not count.
    """
    cdef const Entry *entry = entry_at(self, question.entry)
    if self.limit == 1 or answer[1].end != question.end:
        log_match(self, question, answer, log)
    if entry.matches == self.limit:
        return False
    question.at = answer[1].end
    question.end = answer[1].end
    if answer[1].start == answer[1].end:
        question.at += 1
        while question.at < entry.size and shape_of(entry)[question.at] & 0xC0 == 0x80:
            question.at += 1
    return question.at + self.shapes.shortest <= entry.size


cdef int ask_re(Matcher self, bytes data, Question *questions, size_t count, Scratch log) except -1:
    cdef Scratch room = Scratch()
    cdef Span *answer = <Span *>room_for(room, (1 + self.groups) * sizeof(Span))
    cdef size_t index, group
    for index in range(count):
        text = data[questions[index].start : questions[index].start + questions[index].stop].decode()
        while (found := self.search.by_re(text, questions[index].at)) is not None:
            for group in range(self.groups):
                answer[1 + group] = Span(<uint32_t><int64_t>found[2 * group], <uint32_t><int64_t>found[2 * group + 1])
            if not goes_on(self, &questions[index], answer, log):
                break
    return 0


cdef bytes bounds_of(const uint8_t *data, const Question *questions, size_t count, bint with_context):
    """Returns the start and the end of what is left of each shape, as int64."""
    cdef bytes made = PyBytes_FromStringAndSize(NULL, 2 * count * sizeof(int64_t))
    cdef int64_t *bounds = <int64_t *><char *>made
    cdef size_t index, at
    for index in range(count):
        at = questions[index].start + questions[index].at - with_context
        while with_context and data[at] & 0xC0 == 0x80:
            at -= 1
        bounds[2 * index] = at
        bounds[2 * index + 1] = questions[index].start + questions[index].stop
    return made


cdef int ask_re2_for_all(Matcher self, bytes data, const Question *questions, size_t count, Scratch log) except -1:
    """Has RE2 mark all matches, and then find the groups inside each. Returns False if it refuses the pattern."""
    cdef const uint8_t[::1] offsets, text
    cdef const int64_t *bounds
    cdef Scratch found = Scratch()
    cdef Scratch room = Scratch()
    cdef Question match
    cdef Span *answers
    cdef size_t index, at, marks, width = 1 + self.groups
    marked = self.search.mark_by_re2(data, bounds_of(data, questions, count, False))
    if marked is None:
        return False
    offsets, text = marked
    bounds = <const int64_t *>&offsets[0]
    marks = (bounds[2 * count - 1] - len(data)) // MARK_BYTES
    check(marks // 2 * (sizeof(Question) + 4 * width * sizeof(Span)))
    for index in range(count):
        match = questions[index]
        marks = 0
        for at in range(bounds[2 * index], bounds[2 * index + 1]):
            if text[at] == MARK_LEAD:
                match.at = match.stop
                match.stop = at - bounds[2 * index] - MARK_BYTES * marks
                marks += 1
                found.put(<const uint8_t *>&match, 0 if marks % 2 else sizeof(Question))
    questions = <const Question *>found.bytes
    count = found.used // sizeof(Question)
    answers = <Span *>room_for(room, count * width * sizeof(Span))
    if count and self.groups > 1 and not ask_re2(self, data, questions, count, answers, False):
        return False
    for index in range(count):
        answers[index * width + 1] = Span(questions[index].at, questions[index].stop)
        log_match(self, &questions[index], answers + index * width, log)
    return True


cdef size_t ask_re2_in_rounds(Matcher self, bytes data, Question *questions, size_t count, Scratch log) except? 0:
    """Asks for the first match of each shape, then the second, and so on. Returns how many RE2 has left."""
    cdef size_t index, left, width = 1 + self.groups
    cdef Scratch room = Scratch()
    cdef Span *answers = <Span *>room_for(room, count * width * sizeof(Span))
    cdef Span *answer
    cdef bint with_context = False
    while count and ask_re2(self, data, questions, count, answers, with_context):
        left = 0
        with_context = self.shapes.has_context
        for index in range(count):
            answer = answers + index * width
            if answer.start != ABSENT and goes_on(self, &questions[index], answer, log):
                questions[left] = questions[index]
                left += 1
        count = left
    return count


cdef int ask_re2(
    Matcher self, bytes data, const Question *questions, size_t count, Span *answers, bint with_context
) except -1:
    """Sets the answers; one without a match begins with ``ABSENT``. Returns False if RE2 refuses the pattern."""
    cdef bytes room = bounds_of(data, questions, count, with_context)
    cdef const int64_t *bounds = <const int64_t *><const char *>room
    cdef const uint8_t[::1] valid, values
    cdef const int64_t *spans
    cdef size_t index, group, at, width = 1 + self.groups
    answer = self.search.by_re2(data, room, with_context)
    if answer is None:
        return False
    valid, groups = answer
    for index in range(count):
        answers[index * width].start = 0 if is_set(valid, 2 * index) else ABSENT
    for group in range(self.groups):
        valid, values = groups[group]
        if <size_t>values.shape[0] < (2 * count - 1) * 2 * sizeof(int64_t):
            raise ValueError(f"{values.shape[0]} bytes for the spans of {count} texts")
        spans = <const int64_t *>&values[0]  # pairs of an offset and a size
        for index in range(count):
            at = bounds[2 * index] - questions[index].start + spans[4 * index]
            answers[index * width + 1 + group] = (
                Span(at, at + spans[4 * index + 1]) if is_set(valid, 2 * index) else Span(ABSENT, ABSENT)
            )
    return True
