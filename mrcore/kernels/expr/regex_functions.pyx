"""The ``regex.*`` operations on batches; :mod:`mrcore.engine.expr.regex_operations` defines their semantics."""
from mrcore.kernels.base._c cimport mr_column, mr_status, mr_string, uint8_t
from mrcore.kernels.expr cimport _c
from mrcore.kernels.expr._c cimport mr_arena
from mrcore.kernels.expr.function cimport Function
from mrcore.kernels.expr.matcher cimport ABSENT, Matcher, Span, part_of


cdef extern from "values/mr_lines.h" nogil:
    uint8_t *mr_lines_put_json(uint8_t *out, _c.mr_type type, mr_string text)
    size_t mr_lines_json_size(_c.mr_type type, mr_string text)

cdef enum Result:
    CONTAINS, COUNT, FIND, EXTRACT, REPLACE, LIST, SPLIT, SPLIT_INCLUSIVE, OBJECT

RESULTS = ("contains", "count", "find", "extract", "replace", "list", "split", "split inclusive", "object")

cdef struct Part:  # one template element: literal text, followed by a group of the matcher (-1 for none)
    mr_string text
    int group


cdef inline void put(mr_arena *arena, mr_string text) noexcept nogil:
    """Appends text to the arena if it fits. Always advances ``used``, so the caller learns the size needed."""
    if text.size and arena.used + text.size <= arena.room:
        _c.mr_bytes_copy(arena.at + arena.used, text.at, text.size)
    arena.used += text.size


cdef inline void put_literal(mr_arena *arena, const char *literal, size_t size) noexcept nogil:
    put(arena, mr_string(<const uint8_t *>literal, size))


cdef inline void put_json(mr_arena *arena, mr_string text) noexcept nogil:
    """Appends text to the arena as a JSON string if it fits. Always advances ``used``."""
    cdef size_t size = mr_lines_json_size(_c.MR_TYPE_STRING, text)
    if arena.used + size <= arena.room:
        mr_lines_put_json(arena.at + arena.used, _c.MR_TYPE_STRING, text)
    arena.used += size


cdef inline size_t characters_in(const uint8_t *text, size_t size) noexcept nogil:
    """Returns the number of characters in UTF-8 text."""
    cdef size_t i, count = 0
    for i in range(size):
        count += text[i] & 0xC0 != 0x80
    return count


cdef class MatchFunction(Function):
    """Computes one value per string from its regular expression matches.

    Args:
        result: the kind of value to compute, one of :data:`RESULTS`.
        template: for ``replace`` and ``object``, the output as pairs of literal bytes and the index of the matcher's
            group that follows them (-1 for none).
    """

    cdef Matcher matcher
    cdef Result result
    cdef tuple template
    cdef bytearray part_memory
    cdef Part *parts
    cdef size_t count

    def __init__(self, Matcher matcher not None, str result not None, template=()):
        cdef bytes text
        self.matcher = matcher
        self.result = <Result><int>RESULTS.index(result)
        self.template = tuple(template)
        self.count = len(self.template)
        self.part_memory = bytearray((len(self.template) + 1) * sizeof(Part))
        self.parts = <Part *><char *>self.part_memory
        if not matcher.groups and self.result not in (CONTAINS, COUNT):
            raise ValueError(
                f"the regular expression operation {result} needs a group, but the matcher captures none"
            )
        for index, (text, group) in enumerate(self.template):
            if group >= <int>matcher.groups:
                raise ValueError(
                    f"the template refers to group {group}, but the matcher captures only {matcher.groups} groups"
                )
            self.parts[index] = Part(mr_string(<const uint8_t *><const char *>text, len(text)), group)

    cdef mr_status run(
        self, mr_column *out, const mr_column *a, const mr_column *b, const mr_column *c, size_t rows, mr_arena *text
    ) noexcept nogil:
        with gil:
            try:
                self.matcher.match(a, rows)
            except BaseException as error:
                self.error = error
                return _c.MR_CORRUPT
            self.write(out, a, rows, text)
        return _c.MR_NEED_ROOM if text.used > text.room else _c.MR_OK

    cdef void write(self, mr_column *out, const mr_column *a, size_t rows, mr_arena *arena) noexcept:
        """Fills ``out`` from the matches that the matcher has just found in column ``a``."""
        cdef const Span *spans = <const Span *>self.matcher.match_spans.bytes
        cdef size_t row, count, start
        cdef bint is_null
        out.nulls = 0
        for row in range(rows):
            count = self.matcher.counts[row]
            is_null = a.nulls and a.null[row]
            if self.result <= COUNT:
                out.numbers[row] = count
            elif self.result == FIND:
                out.numbers[row] = characters_in(a.strings[row].at, spans.start if count else 0)
                is_null = not count
            elif self.result == EXTRACT:
                is_null = not count or spans.start == ABSENT
                out.strings[row] = part_of(a.strings[row], spans[0]) if count else mr_string(NULL, 0)
            elif is_null or (self.result == REPLACE and not count):
                out.strings[row] = a.strings[row]
            else:
                start = arena.used
                if self.result == REPLACE:
                    self.put_replaced(arena, a.strings[row], spans, count)
                elif self.result == OBJECT:
                    self.put_object(arena, a.strings[row], spans if count else NULL)
                else:
                    self.put_list(arena, a.strings[row], spans, count)
                if start < arena.used <= arena.room:
                    out.strings[row] = mr_string(arena.at + start, arena.used - start)
                else:
                    out.strings[row] = mr_string(NULL, 0)
            out.null[row] = is_null
            out.nulls += is_null
            spans += count * self.matcher.groups

    cdef void put_replaced(self, mr_arena *arena, mr_string text, const Span *spans, size_t count) noexcept:
        """Appends ``text`` with each of its ``count`` matches replaced by the expanded template."""
        cdef size_t _, index, previous_end = 0
        for _ in range(count):
            put(arena, part_of(text, Span(previous_end, spans.start)))
            for index in range(self.count):
                put(arena, self.parts[index].text)
                if self.parts[index].group >= 0:
                    put(arena, part_of(text, spans[self.parts[index].group]))
            previous_end = spans.end
            spans += self.matcher.groups
        put(arena, part_of(text, Span(previous_end, text.size)))

    cdef void put_object(self, mr_arena *arena, mr_string text, const Span *spans) noexcept:
        """Appends a JSON object with the groups of one match. All values are null if ``spans`` is NULL."""
        cdef size_t index
        for index in range(self.count):
            put(arena, self.parts[index].text)
            if self.parts[index].group < 0:
                continue
            if spans == NULL or spans[self.parts[index].group].start == ABSENT:
                put_literal(arena, "null", 4)
            else:
                put_json(arena, part_of(text, spans[self.parts[index].group]))

    cdef void put_list(self, mr_arena *arena, mr_string text, const Span *spans, size_t count) noexcept:
        """Appends a JSON array of the matches or, when splitting, of the substrings that they separate."""
        cdef size_t index, previous_end = 0
        cdef Span span
        put_literal(arena, "[", 1)
        for index in range(count):
            span = spans[index * self.matcher.groups]
            put_literal(arena, ",", index > 0)
            if self.result == LIST:
                put_json(arena, part_of(text, span))
            else:
                put_json(arena, part_of(text, Span(previous_end, span.start if self.result == SPLIT else span.end)))
            previous_end = span.end
        if self.result == SPLIT or (self.result == SPLIT_INCLUSIVE and previous_end < text.size):
            put_literal(arena, ",", count > 0)
            put_json(arena, part_of(text, Span(previous_end, text.size)))
        put_literal(arena, "]", 1)
