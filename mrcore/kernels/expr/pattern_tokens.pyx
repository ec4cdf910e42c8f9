"""Three implementations of tokenizing by regular expression; :mod:`mrcore.engine.regex.tokens` chooses one.

All return the tokens as bytes, with an LF after each token. With ``mark_lines``, each LF of the input is kept too, and
appears as an empty line.
"""
from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.stdint cimport int32_t
from libc.string cimport memchr, memcpy

from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport int64_t, mr_dispatch, mr_status, mr_string, uint8_t, uint32_t
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.memory cimport Pages, Scratch, reserve_scratch
from mrcore.kernels.expr.matcher cimport Matcher, Span, mr_backtrack_budget, mr_backtrack_search


cdef extern from "text/mr_unicode.h":
    enum: MR_FOLD_DOTTED_I

cdef extern from "strings/mr_utf8_strings.h":
    bint mr_utf8_is_valid(const void *vector, const uint8_t *text, size_t size)

cdef extern from "text/mr_runs.h":
    enum:
        MR_RUNS_MEMBER
        MR_RUNS_REJECTS
        MR_RUNS_CASED
        MR_RUNS_CASE_IGNORABLE
        MR_RUNS_POINT_SHIFT
    ctypedef struct mr_runs_cache:
        pass
    ctypedef struct mr_runs_rule:
        int32_t (*describe)(void *state, uint32_t point) noexcept
        void *state
        mr_runs_cache *cache
        bint is_bytes, lower, has_final_sigma, mark_lines, is_filtered
        size_t length_min, length_max
    ctypedef uint8_t *(*mr_runs_fn)(const mr_runs_rule *rule, mr_string text, uint8_t *out) noexcept
    bint mr_runs_prepare(mr_runs_rule *rule)
    size_t mr_runs_room(size_t size)
    mr_runs_fn mr_dispatch_runs(const mr_dispatch *path)

MEMBER = MR_RUNS_MEMBER
REJECTS = MR_RUNS_REJECTS

cdef enum:
    COPY_BYTES = 32  # tokens up to this size use a fixed-size copy, which is inlined
    LINE_BYTES_MAX = 1 << 30  # the backtracker's offsets have 32 bits
    # Multiplies the backtracking budget. The fallback, ``re``, backtracks too, so giving up early gains nothing. The
    # budget is still finite because only ``re`` can be interrupted.
    BUDGET_FACTOR = 16


class NotRuns(Exception):
    """Raised when a pattern's tokens are not simply the maximal runs of one character class."""


cdef class RunFinder:
    """Finds the maximal runs of a character class; see ``csrc/text/mr_runs.h``.

    Args:
        classify: a function that returns the ``MEMBER`` and ``REJECTS`` flags of a character, after any lowercasing.
            Bytes are read as Latin-1. Its exceptions propagate to the caller.
        lengths: the minimum and maximum token length in characters, or None if every run is a token.
    """

    cdef mr_runs_rule rule
    cdef Pages cache
    cdef object classify, error
    cdef bint keeps_dot

    def __cinit__(self, classify, int lower, bint mark_lines, bint matches_str, lengths=None):
        self.classify = classify
        self.keeps_dot = matches_str and lower and lower != MR_FOLD_DOTTED_I
        self.cache = Pages(sizeof(mr_runs_cache) if matches_str else 0)
        self.rule.describe = describe
        self.rule.state = <void *>self
        self.rule.cache = <mr_runs_cache *>self.cache.address
        self.rule.is_bytes = not matches_str
        self.rule.lower = lower
        self.rule.has_final_sigma = matches_str and lower
        self.rule.mark_lines = mark_lines
        if lengths is not None:
            self.rule.is_filtered = True
            self.rule.length_min, self.rule.length_max = lengths
        if not mr_runs_prepare(&self.rule):
            raise self.error

    @property
    def rule_address(self):
        """The address of the kernel's ``mr_runs_rule``, which is valid as long as this object."""
        return <size_t>&self.rule

    def check(self):
        """Raises the last exception of ``classify`` unless it is NotRuns, for a caller that runs the kernel itself."""
        if self.error is not None and not isinstance(self.error, NotRuns):
            raise self.error

    def find(self, bytes text not None):
        """Returns the tokens of ``text``, each followed by LF."""
        cdef Scratch tokens = Scratch()
        cdef uint8_t *end
        if self.keeps_dot:  # U+0130 is the only character that lowercases to two characters
            text = text.replace("\u0130".encode(), "i\u0307".encode())
        tokens.reserve(mr_runs_room(len(text)))
        end = mr_dispatch_runs(dispatch())(&self.rule, mr_string(text, len(text)), tokens.bytes)
        if end == NULL:
            raise self.error
        return PyBytes_FromStringAndSize(<const char *>tokens.bytes, end - tokens.bytes)


cdef int32_t describe(void *state, uint32_t point) noexcept:
    """Returns a code point, lowercased if required, packed with its ``MR_RUNS_*`` flags.

    Called from C. On an exception, stores it in the finder and returns -1.
    """
    cdef RunFinder finder = <RunFinder>state
    cdef int32_t flags = 0
    try:
        character = chr(point)
        if finder.rule.has_final_sigma:
            # Python exposes Cased and Case_Ignorable only through how it lowercases a following sigma.
            if f"{character}\u03a3".lower().endswith("\u03c2"):
                flags = MR_RUNS_CASED
            elif f"a{character}\u03a3".lower().endswith("\u03c2"):
                flags = MR_RUNS_CASE_IGNORABLE
            character = character.lower()[:1]
        return ord(character) << MR_RUNS_POINT_SHIFT | flags | finder.classify(character)
    except BaseException as error:
        finder.error = error
        return -1


cdef class MatchFinder:
    """Finds the tokens of each line with the regex backtracker (``csrc/expr/mr_backtrack.h``). Not thread-safe.

    Args:
        search: a :class:`mrcore.engine.regex.search.Search` that has a backtracker program. The token is its only
            group, or the whole match if it has none. A bytes pattern is given as Latin-1 characters.
        findall: the pattern's ``findall`` from ``re``, the fallback for lines that are not UTF-8 or that exceed the
            backtracking budget.
    """

    cdef Matcher matcher
    cdef RunFinder lowered_lines  # None without `lower`
    cdef object findall
    cdef bint mark_lines, matches_str

    def __cinit__(self, search, findall, int lower, bint mark_lines, bint matches_str):
        cdef Matcher matcher
        cdef size_t byte
        search.is_literal = False  # forces the matcher to compute the byte classes, which the backtracker needs
        matcher = Matcher(search)
        if not matches_str:
            for byte in range(128, 256):
                symbol, flags = search.classify(byte)
                matcher.shapes.bytes[byte] = symbol | flags
                matcher.backtracker.byte_sets[byte] = search.sets_of(symbol)
            matcher.required = matcher.required.decode().encode("latin-1")
            matcher.shapes.required = mr_string(matcher.required, len(matcher.required))
        matcher.load_program()
        if matcher.backtracker.program == NULL or matcher.groups > 1:
            raise ValueError(
                "a tokenizer's regular expression must compile to a native program, and have at most one group"
            )
        matcher.backtracker.is_bytes = not matches_str
        # An empty match is not a token, and findall() then tries a non-empty match at the same position.
        matcher.backtracker.skips_empty = True
        self.matcher = matcher
        self.findall = findall
        self.mark_lines = mark_lines
        self.matches_str = matches_str
        if lower:
            self.lowered_lines = RunFinder(lambda character: MEMBER, lower, mark_lines, matches_str)

    def find(self, bytes text not None):
        """Returns the tokens of ``text``, each followed by LF."""
        cdef Scratch tokens = Scratch()
        cdef bint is_lowered = self.lowered_lines is not None
        cdef const uint8_t *end
        cdef const uint8_t *newline
        cdef mr_string line
        cdef bytes line_tokens
        if is_lowered:  # this pass also turns each line mark into a separate empty line
            text = self.lowered_lines.find(text)
        line.at = text
        end = line.at + len(text)
        while line.at < end:
            newline = <const uint8_t *>memchr(line.at, b"\n", end - line.at)
            line.size = (newline if newline else end) - line.at
            if line.size and not self.backtrack(line, end, tokens):
                line_tokens = find_with_re(self.findall, False, False, self.matches_str, line.at[:line.size])
                tokens.put(line_tokens, len(line_tokens))
            if self.mark_lines and newline and not (is_lowered and line.size):
                tokens.put(newline, 1)
            line.at += line.size + 1
        return PyBytes_FromStringAndSize(<const char *>tokens.bytes, tokens.used)

    cdef int backtrack(self, mr_string line, const uint8_t *readable_end, Scratch tokens) except -1:
        """Appends the tokens of a line. Returns False, appending nothing, if the caller must fall back to ``re``."""
        cdef int64_t budget = BUDGET_FACTOR * mr_backtrack_budget(line.size)
        cdef size_t used_before = tokens.used
        cdef Span match = Span(0, 0)
        cdef Span group
        cdef Span *token = &group if self.matcher.groups else &match
        cdef mr_status status
        cdef size_t size
        cdef uint8_t *out
        if line.size > LINE_BYTES_MAX:
            return False
        if self.matches_str and not mr_utf8_is_valid(self.matcher.shapes.vector, line.at, line.size):
            return False
        while match.end < line.size:
            status = mr_backtrack_search(
                &self.matcher.backtracker, line, match.end, &budget, &match.start, &group.start
            )
            if status == _c.MR_NEED_INPUT:
                break
            if status == _c.MR_CORRUPT:
                raise self.matcher.error
            if status == _c.MR_OVERFLOW:
                tokens.used = used_before
                return False
            size = token.end - token.start
            if not size:
                continue
            out = reserve_scratch(tokens, size + COPY_BYTES)
            if size <= COPY_BYTES <= readable_end - (line.at + token.start):
                memcpy(out, line.at + token.start, COPY_BYTES)
            else:
                memcpy(out, line.at + token.start, size)
            out[size] = b"\n"
            tokens.used += size + 1
        return True


def find_with_re(findall, int lower, bint mark_lines, bint matches_str, bytes data):
    """Returns the non-empty results of ``findall`` on each line of ``data``, each followed by LF."""
    cdef list tokens = []
    text, newline = (data.decode(errors="surrogateescape"), "\n") if matches_str else (data, b"\n")
    if lower == MR_FOLD_DOTTED_I:  # str.lower adds a combining dot, at which \w+ would cut the word
        text = text.replace("\u0130", "i")
    for line in (text.lower() if lower else text).split(newline):
        tokens += [token for token in findall(line) if token]
        if mark_lines:
            tokens.append(newline[:0])
    if not mark_lines:
        tokens.append(newline[:0])
    return newline.join(tokens).encode(errors="surrogateescape") if matches_str else newline.join(tokens)
