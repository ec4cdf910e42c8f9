"""The ``text.tokens`` operation, which returns the words or n-grams of each string as a JSON array.

Each string passes through the chain of kernels that :mod:`mrcore.engine.text.keys` uses for files (tokenizer, stop word
filter, n-grams), but as a whole instead of in blocks.
"""
from libc.string cimport memchr

from mrcore.kernels.base._c cimport mr_column, mr_status, mr_string, uint8_t
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.expr cimport _c
from mrcore.kernels.expr._c cimport mr_arena
from mrcore.kernels.expr.function cimport Function
from mrcore.kernels.text._c cimport mr_ngrams_expand, mr_ngrams_rule
from mrcore.kernels.text.stop_words cimport StopExpander, mr_stop_expand
from mrcore.kernels.text.unicode cimport MR_FOLD_DOTTED_I, UnicodeExpander, mr_unicode_tokenize

from mrcore.errors import UsageError
from mrcore.kernels.base.memory import check_batch_memory
from mrcore.kernels.text.tokenize import TOKENIZERS

CUT_CHARACTER = "a word has only a part of a character: remove (?a) and escapes of bytes from the tokenizer"


cdef extern from "values/mr_lines.h" nogil:
    uint8_t *mr_lines_put_json(uint8_t *out, _c.mr_type type, mr_string text)
    size_t mr_lines_json_size(_c.mr_type type, mr_string text)

cdef enum:
    # The stages of the chain; each has its own output buffer.
    UNICODE = 0
    STOP = 1
    NGRAMS = 2
    BUFFER_BYTES_MIN = 65536
    ESCAPE_MAX = 6  # the maximum size of one byte of text after JSON escaping


cdef class Tokens(Function):
    """Splits each string into tokens.

    The arguments are the fields of :class:`mrcore.engine.spec.KeyExtraction`, with these differences.

    Args:
        lower: may also be ``FOLD_DOTTED_I``.
        stop_words: one word per line, with the bytes decoded as Latin-1. They are already case-folded, except for the
            dotted I.
        find: if the tokenizer is a pattern, its :func:`mrcore.engine.text.regex.token_finder`; otherwise None.
    """

    cdef object find, pattern_tokens
    cdef UnicodeExpander unicode
    cdef StopExpander stop
    cdef bint has_find, has_stop, is_unicode, marks_lines
    cdef mr_ngrams_rule rule
    cdef _c.mr_tokenize_fn lines
    cdef list pages
    cdef uint8_t *out[3]
    cdef size_t room[3]

    def __init__(
        self, str tokenizer, int lower, n_min, n_max, bint cross_lines, bint matches_str, str stop_words, find
    ):
        self.has_find = find is not None
        self.is_unicode = tokenizer == "unicode"
        self.find = find
        self.marks_lines = n_max > 1 and not cross_lines
        self.rule.n_min = n_min
        self.rule.n_max = n_max
        self.rule.newlines_break = 2 * self.marks_lines
        if self.is_unicode:
            self.unicode = UnicodeExpander(lower, self.marks_lines)
        words = stop_words.encode("latin-1").split(b"\n")
        if lower == MR_FOLD_DOTTED_I:
            words = [with_plain_i(word, matches_str) for word in words]
        if not (self.has_find or self.is_unicode):
            self.stop = StopExpander(tokenizer, words, lower, self.marks_lines)
        elif stop_words:
            self.stop = StopExpander("lines", words)
        self.has_stop = self.stop is not None
        self.lines = dispatch().tokenize[<int>TOKENIZERS.index("lines")]
        self.pages = [None] * 3
        for stage in range(3):
            self.enlarge(stage, BUFFER_BYTES_MIN)

    cdef int enlarge(self, int stage, size_t capacity) except -1:
        """Replaces a stage's output buffer with an empty one of ``capacity`` bytes."""
        cdef Pages pages = Pages(capacity)
        self.out[stage] = <uint8_t *>pages.address
        self.pages[stage] = pages
        self.room[stage] = capacity
        return 0

    cdef mr_status expand(self, int stage, mr_string *text) noexcept nogil:
        """Runs one stage (tokenizer, stop word filter or n-grams) on ``text``, and points ``text`` at the output.

        Retries with a larger buffer if needed.
        """
        cdef size_t consumed = 0
        cdef size_t written = 0
        cdef size_t want = 0
        cdef mr_status status
        while True:
            if stage == UNICODE:
                status = mr_unicode_tokenize(&self.unicode.rule, text.at, text.size, 1, self.out[stage],
                                             self.room[stage], &consumed, &written, &want)
            elif stage == STOP:
                status = mr_stop_expand(&self.stop.rule, text.at, text.size, 1, self.out[stage], self.room[stage],
                                        &consumed, &written, &want)
            else:
                status = mr_ngrams_expand(self.lines, text.at, text.size, 1, 0, &self.rule, self.out[stage],
                                          self.room[stage], &consumed, &written, &want)
            if status != _c.MR_NEED_FLUSH:
                text.at = self.out[stage]
                text.size = written
                return status
            with gil:
                try:
                    check_batch_memory(self.room[stage])
                    self.enlarge(stage, max(2 * self.room[stage], text.size + BUFFER_BYTES_MIN))
                except BaseException as error:
                    self.error = error
                    return _c.MR_CORRUPT

    cdef mr_status match(self, mr_string *text) noexcept with gil:
        """Tokenizes ``text`` with the pattern, and points ``text`` at the LF-terminated tokens."""
        cdef bytes tokens
        try:
            self.pattern_tokens = self.find((<const char *>text.at)[:text.size])
            self.pattern_tokens.decode()  # raises if a bytes pattern has split a character
            tokens = <bytes?>self.pattern_tokens
            text.at = tokens
            text.size = len(tokens)
        except UnicodeDecodeError:
            self.error = UsageError(CUT_CHARACTER)
            return _c.MR_CORRUPT
        except BaseException as error:
            self.error = error
            return _c.MR_CORRUPT
        return _c.MR_OK

    cdef mr_status run(
        self, mr_column *out, const mr_column *a, const mr_column *b, const mr_column *c, size_t rows, mr_arena *text
    ) noexcept nogil:
        """Sets each row of ``out`` to the JSON array of the tokens of the string in ``a``."""
        cdef size_t row
        cdef mr_string lines
        cdef mr_status status = _c.MR_OK
        out.nulls = 0
        for row in range(rows):
            lines = a.strings[row]  # empty for a null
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


cdef mr_status put_list(mr_string lines, mr_arena *text, mr_string *result) noexcept nogil:
    """Appends LF-terminated lines to the arena ``text`` as a JSON array of strings, and points ``result`` at it."""
    cdef size_t size_bound = ESCAPE_MAX * lines.size + 2
    cdef const uint8_t *end = lines.at + lines.size
    cdef uint8_t *cursor
    cdef mr_string token
    if text.room - text.used < size_bound:
        # Use a tighter bound. An escaped LF counts as two bytes, but becomes three: two quotes and a comma.
        size_bound = mr_lines_json_size(_c.MR_TYPE_STRING, lines) + lines.size
    if text.room - text.used < size_bound:
        text.used += size_bound
        return _c.MR_NEED_ROOM
    cursor = text.at + text.used
    token.at = lines.at
    result.at = cursor
    cursor[0] = b"["
    cursor += 1
    while token.at < end:
        token.size = <const uint8_t *>memchr(token.at, b"\n", end - token.at) - token.at
        cursor = mr_lines_put_json(cursor, _c.MR_TYPE_STRING, token)
        cursor[0] = b","
        cursor += 1
        token.at += token.size + 1
    # Overwrite the trailing comma, if any.
    cursor -= lines.size > 0
    cursor[0] = b"]"
    result.size = cursor + 1 - result.at
    text.used += result.size
    return _c.MR_OK


def with_plain_i(bytes word, bint matches_str):
    """Returns a case-folded stop word with the dotted capital I (U+0130) replaced by a plain ``i``.

    With ``matches_str`` the word was folded by ``str.lower``, which turns U+0130 into two characters. Otherwise it was
    folded by the Unicode tokenizer, which leaves U+0130 unchanged.
    """
    return word.replace(("i\u0307" if matches_str else "\u0130").encode(), b"i")
