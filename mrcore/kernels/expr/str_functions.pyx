"""The operations ``str.*`` of expressions (``csrc/expr/mr_str.h``); see :mod:`mrcore.kernels.expr.function`."""
import itertools

from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.string cimport memcpy

from mrcore.kernels.base._c cimport int64_t, mr_column, mr_status, mr_string, uint8_t, uint32_t
from mrcore.kernels.expr cimport _c
from mrcore.kernels.expr._c cimport mr_arena
from mrcore.kernels.expr.function cimport Function
from mrcore.kernels.values._c cimport mr_value_parse


cdef extern from "strings/mr_letters.h" nogil:
    ctypedef enum mr_letter_case:
        MR_TITLE_CASE
    size_t MR_LETTERS_ROOM(size_t)
    size_t mr_letters_change(uint8_t *, mr_string, mr_letter_case)
    void mr_letters_reverse(uint8_t *, mr_string)

cdef extern from "expr/mr_nulls.h" nogil:
    bint mr_is_null(const mr_column *, size_t)
    void mr_nulls_join(mr_column *, const mr_column *, const mr_column *, size_t)

cdef extern from "expr/mr_str.h" nogil:
    ctypedef enum mr_str_operation:
        MR_STR_REVERSE
    ctypedef struct mr_str_options:
        mr_str_operation operation
        mr_string text
        size_t number
        uint8_t has_byte[256]
        const uint32_t *moves
        uint8_t byte_class[256]
    mr_status mr_str(
        const mr_str_options *, mr_column *, const mr_column *, const mr_column *, const mr_column *, size_t, mr_arena *
    )

NAMES = (  # in the order of mr_str_operation
    "to_lowercase", "to_uppercase", "to_titlecase", "reverse", "pad_start", "pad_end", "zfill", "join", "join_present",
    "strip_chars", "strip_chars_start", "strip_chars_end", "strip_prefix", "strip_suffix", "slice", "head", "tail",
    "len_bytes", "to_integer", "contains_any",
)
WHITESPACE = (  # the property White_Space of Unicode
    "\t\n\v\f\r \x85\xa0\u1680\u2000\u2001\u2002\u2003\u2004\u2005\u2006\u2007\u2008\u2009\u200a\u2028\u2029\u202f"
    "\u205f\u3000"
)


def change_letters(name, str text not None):
    """Changes the case of ``text`` or reverses it, independently of Python's Unicode version.

    ``name`` is ``to_lowercase``, ``to_uppercase``, ``to_titlecase`` or ``reverse``.
    """
    cdef int number = NAMES.index(name, 0, MR_STR_REVERSE + 1)
    cdef bytes encoded = text.encode(errors="surrogatepass")
    cdef mr_string letters = mr_string(<const uint8_t *><const char *>encoded, len(encoded))
    cdef bytes result = PyBytes_FromStringAndSize(NULL, MR_LETTERS_ROOM(letters.size))
    cdef size_t size = letters.size
    if number == MR_STR_REVERSE:
        mr_letters_reverse(<uint8_t *><char *>result, letters)
    else:
        size = mr_letters_change(<uint8_t *><char *>result, letters, <mr_letter_case>number)
    return result[:size].decode(errors="surrogatepass")


cdef class _Str(Function):
    """A ``str.*`` operation bound to its options."""
    cdef mr_str_options options
    cdef bytes text

    cdef mr_status run(
        self, mr_column *out, const mr_column *a, const mr_column *b, const mr_column *c, size_t rows, mr_arena *text
    ) noexcept nogil:
        return mr_str(&self.options, out, a, b, c, rows, text)

    cdef int make_automaton(self, list patterns, bint ignores_case) except -1:
        """Builds the Aho-Corasick automaton that tests whether a string contains any of the byte patterns.

        The transition table has a row for each prefix of a pattern, and a column for each byte that occurs in the
        patterns, plus column 0 for all other bytes. A state is the offset of its row: 0 means that a pattern was found,
        and ``width`` is the empty prefix.

        With ``ignores_case``, the patterns must be in lower case, and ASCII capitals match too.
        """
        cdef uint32_t *moves
        cdef size_t state, suffix, width, move
        cdef set needles = set(patterns)
        cdef list alphabet = sorted(set(b"".join(needles)))
        cdef list prefixes = sorted({needle[:size] for needle in needles for size in range(len(needle) + 1)}, key=len)
        width = len(alphabet) + 1
        for number, byte in enumerate(alphabet, 1):
            self.options.byte_class[byte] = number
            self.options.byte_class[bytes([byte]).upper()[0] if ignores_case else byte] = number
        self.text = PyBytes_FromStringAndSize(NULL, (len(prefixes) + 1) * width * sizeof(uint32_t))
        moves = <uint32_t *><char *>self.text
        self.options.moves = moves
        # The start state. The empty pattern matches immediately.
        self.options.number = 0 if b"" in needles else width
        for move in range(2 * width):
            moves[move] = width
        states = {b"": self.options.number}
        suffixes = {}
        # Add the prefixes breadth first. Until it is overwritten, the parent's transition leads to the state of the new
        # prefix's longest proper suffix.
        for _, level in itertools.groupby(prefixes[1:], len):
            level = list(level)
            for prefix in level:
                state = states[prefix[:-1]]
                move = self.options.byte_class[prefix[-1]]
                suffix = moves[state + move] if state else 0
                suffixes[prefix] = suffix
                states[prefix] = (len(states) + 1) * width if suffix and prefix not in needles else 0
                moves[state + move] = states[prefix]
            # Each new state starts with a copy of the transitions of that suffix.
            for prefix in level:
                state = states[prefix]
                suffix = suffixes[prefix]
                if state:
                    memcpy(moves + state, moves + suffix, width * sizeof(uint32_t))
        return 0


def not_a_bool(text):
    """Returns the exception for a text that cannot be parsed as a bool."""
    return OverflowError(
        f"{text[:100]!r} is neither true nor false: if it stands for a missing value, write nulls=[{text[:100]!r}]; "
        "else compare the column with a text, as in == 'true'"
    )


cdef class _ToBool(Function):
    """Parses strings as bools, and fails on any other non-null text."""
    cdef mr_status run(
        self, mr_column *out, const mr_column *a, const mr_column *b, const mr_column *c, size_t rows, mr_arena *text
    ) noexcept nogil:
        cdef size_t row
        cdef int64_t value
        mr_nulls_join(out, a, a, rows)
        for row in range(rows):
            value = 0
            if not mr_is_null(a, row) and mr_value_parse(_c.MR_TYPE_BOOL, a.strings[row], &value):
                with gil:
                    self.set_error(a.strings[row])
                return _c.MR_CORRUPT
            out.numbers[row] = value
        return _c.MR_OK

    cdef void set_error(self, mr_string text) noexcept:
        self.error = not_a_bool((<const char *>text.at)[:text.size].decode(errors="replace"))


def bind(name, types, options):
    """Returns the :class:`Function` for the operation ``str.NAME``.

    For most operations, each option is an int, a string, or None, which stands for all whitespace characters.
    """
    if name == "to_bool":
        return _ToBool()
    cdef _Str function = _Str()
    cdef int number = NAMES.index("join" if name == "concat" else name)
    cdef uint8_t byte
    function.options.operation = <mr_str_operation>number
    function.text = b"0" if name == "zfill" else b""
    if name == "contains_any":
        function.make_automaton(options[0], options[1])
        return function
    for option in options:
        if isinstance(option, int):
            function.options.number = option
        else:
            function.text = (WHITESPACE if option is None else option).encode()
    function.options.text = mr_string(<const uint8_t *><const char *>function.text, len(function.text))
    for byte in function.text:
        function.options.has_byte[byte] = 1
    function.is_cached = name not in ("join_present", "len_bytes")
    return function
