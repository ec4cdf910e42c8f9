"""The operation ``text.tokens``: the words or n-grams of each string of a column, as a list in JSON.

A string goes through the kernels that :mod:`mrcore.engine.text.keys` chains for a file, but in one piece.
"""
from libc.string cimport memchr

from mrcore.kernels cimport _c
from mrcore.kernels._c cimport mr_arena, mr_column, mr_status, mr_string, uint8_t
from mrcore.kernels.cpu cimport dispatch
from mrcore.kernels.function cimport Function
from mrcore.kernels.memory cimport Pages
from mrcore.kernels.stop_words cimport StopExpander, mr_stop_expand

from mrcore.kernels.tokenize import TOKENIZERS


cdef extern from "mr_lines.h" nogil:
    uint8_t *mr_lines_put_json(uint8_t *out, _c.mr_type type, mr_string text)

cdef enum:
    UNICODE = 0
    STOP = 1
    NGRAMS = 2
    ROOM_MIN = 65536
    ESCAPE_MAX = 6  # bytes of JSON for a byte of text


cdef class Tokens(Function):
    """Finds the tokens of strings.

    Args:
        find: returns the tokens of a text as lines, for a regular expression; else None.
        unicode: whether the tokenizer is ``unicode``.
        stop: takes the tokens of these two as lines, or finds those of the other tokenizers; None: nothing to do.
        ngrams: ``n_min`` and ``n_max``.
    """

    cdef object find, found
    cdef StopExpander stop
    cdef bint has_find, has_stop, is_unicode, lower, marks
    cdef _c.mr_ngrams_rule rule
    cdef _c.mr_tokenize_fn lines
    cdef list pages
    cdef uint8_t *out[3]
    cdef size_t room[3]

    def __init__(self, find, bint unicode, bint lower, StopExpander stop, tuple ngrams, bint mark_lines):
        self.find, self.has_find, self.stop, self.has_stop = find, find is not None, stop, stop is not None
        self.is_unicode, self.lower, self.marks = unicode, lower, mark_lines
        self.rule.n_min, self.rule.n_max = ngrams
        self.rule.newlines_break = 2 * mark_lines
        self.lines = dispatch().tokenize[<int>TOKENIZERS.index("lines")]
        self.pages = [None] * 3
        for stage in range(3):
            self.enlarge(stage, ROOM_MIN)

    cdef int enlarge(self, int stage, size_t room) except -1:
        cdef Pages pages = Pages(room)
        self.pages[stage], self.out[stage], self.room[stage] = pages, <uint8_t *>pages.address, room
        return 0

    cdef mr_status expand(self, int stage, mr_string *text) noexcept nogil:
        """Replaces a text by what a kernel makes of it."""
        cdef size_t consumed = 0, written = 0, want = 0
        cdef mr_status status
        while True:
            if stage == UNICODE:
                status = _c.mr_unicode_expand(text.at, text.size, 1, self.lower, self.marks, self.out[stage],
                                              self.room[stage], &consumed, &written, &want)
            elif stage == STOP:
                status = mr_stop_expand(&self.stop.rule, text.at, text.size, 1, self.out[stage], self.room[stage],
                                        &consumed, &written, &want)
            else:
                status = _c.mr_ngrams_expand(self.lines, text.at, text.size, 1, 0, &self.rule, self.out[stage],
                                             self.room[stage], &consumed, &written, &want)
            if status != _c.MR_NEED_FLUSH:
                text.at, text.size = self.out[stage], written
                return status
            with gil:
                try:
                    self.enlarge(stage, max(2 * self.room[stage], text.size + ROOM_MIN))
                except BaseException as error:
                    self.error = error
                    return _c.MR_CORRUPT

    cdef mr_status match(self, mr_string *text) noexcept with gil:
        try:
            self.found = self.find((<const char *>text.at)[:text.size])
            text.at, text.size = <bytes?>self.found, len(self.found)
        except BaseException as error:
            self.error = error
            return _c.MR_CORRUPT
        return _c.MR_OK

    cdef mr_status run(
        self, mr_column *out, const mr_column *a, const mr_column *b, const mr_column *c, size_t rows, mr_arena *text
    ) noexcept nogil:
        cdef size_t row
        cdef mr_string lines
        cdef mr_status status = _c.MR_OK
        out.nulls = 0
        for row in range(rows):
            lines = a.strings[row]  # of a null, the empty string
            if self.has_find:
                status = self.match(&lines)
            elif self.is_unicode:
                status = self.expand(UNICODE, &lines)
            if status == _c.MR_OK and self.has_stop:
                status = self.expand(STOP, &lines)
            if status == _c.MR_OK and self.rule.n_max > 1:
                status = self.expand(NGRAMS, &lines)
            if status == _c.MR_OK:
                status = put_list(lines, text, &out.strings[row])
            if status != _c.MR_OK:
                return status
            out.null[row] = a.nulls and a.null[row]
            if out.null[row]:
                out.nulls += 1
                out.strings[row].size = 0
        return status


cdef mr_status put_list(mr_string lines, mr_arena *text, mr_string *made) noexcept nogil:
    """Writes the lines of a text, each of which ends with an LF, as an array."""
    cdef size_t most = ESCAPE_MAX * lines.size + 2
    cdef const uint8_t *end = lines.at + lines.size
    cdef uint8_t *at
    cdef mr_string token
    if text.room - text.used < most:
        text.used += most
        return _c.MR_NEED_ROOM
    at = text.at + text.used
    made.at, at[0], token.at = at, b"[", lines.at
    at += 1
    while token.at < end:
        token.size = <const uint8_t *>memchr(token.at, b"\n", end - token.at) - token.at
        at = mr_lines_put_json(at, _c.MR_TYPE_STRING, token)
        at[0] = b","
        at += 1
        token.at += token.size + 1
    at -= lines.size > 0
    at[0] = b"]"
    made.size = at + 1 - made.at
    text.used += made.size
    return _c.MR_OK


def bind(name, types, options):
    """Returns the function for the options of :func:`mrcore.engine.expr.text_operations.tokens_call`."""
    from mrcore.engine.expr.text_operations import keys_of
    from mrcore.engine.text.keys import is_copied, marks_lines, regex_expander, stop_expander

    keys = keys_of(*options)
    find = regex_expander(keys).lines_of if is_copied(keys) else None
    is_unicode = keys.tokenizer == "unicode"
    stop = stop_expander(keys) if keys.stop_words or not (find or is_unicode) else None
    return Tokens(find, is_unicode, keys.lower, stop, (keys.n_min, keys.n_max), marks_lines(keys))
