# cython: language_level=3
"""The Unicode tokenizer: turns text in UTF-8 into its tokens, one per line.

``csrc/text/mr_unicode.h`` defines tokens, case folding, and the handling of bytes that are not UTF-8. A map task first
expands its text with this module, and then applies the tokenizer ``lines`` to the result.
"""
from cpython.bytes cimport PyBytes_FromStringAndSize

from mrcore.kernels.base._c cimport uint8_t, uint32_t
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.fault cimport guard_call, guard_install
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.strings._c cimport MR_CASE_ROOM, mr_case_change
from mrcore.kernels.text cimport _c

from mrcore.kernels.base.fault import TruncatedError

FOLD_DOTTED_I = MR_FOLD_DOTTED_I
"""A value for the kernels' ``fold`` and ``lower`` options: like True, but also folds U+0130 to ``i``."""

cdef uint32_t POINT_MAX = 0x10FFFF
cdef dict caches = {}  # one per folding mode; shared, because filling a cache costs more than tokenizing a short text

cdef struct expand_call:
    const mr_unicode_rule *rule
    const uint8_t *text
    size_t size
    int final
    uint8_t *out
    size_t room
    size_t consumed
    size_t written
    size_t want


cdef _c.mr_status run_expand(void *context) noexcept nogil:
    """Calls ``mr_unicode_tokenize`` with the arguments in an ``expand_call``. This is a callback for ``guard_call``."""
    cdef expand_call *call = <expand_call *>context
    return mr_unicode_tokenize(call.rule, call.text, call.size, call.final, call.out, call.room,
                               &call.consumed, &call.written, &call.want)


cdef uint32_t checked_code_point(uint32_t code_point) except? 0:
    if code_point > POINT_MAX:
        raise ValueError(f"{code_point:#x} is past U+10FFFF, the last code point")
    return code_point


def is_token(uint32_t code_point):
    """Whether a code point is part of a token: a letter, mark or number of Unicode 16.0.

    Raises:
        ValueError: ``code_point`` is past U+10FFFF.
        OverflowError: it does not fit 32 bits.
    """
    return bool(_c.mr_unicode_is_token(checked_code_point(code_point)))


def fold(uint32_t code_point):
    """Returns the simple case folding of a code point, or the code point itself if it has none.

    Raises:
        ValueError: ``code_point`` is past U+10FFFF.
        OverflowError: it does not fit 32 bits.
    """
    return _c.mr_unicode_fold(checked_code_point(code_point))


def change_case(str text not None, bint upper):
    """Returns ``text`` in upper or lower case, using the simple (one-to-one) case mappings of Unicode 16.0."""
    cdef bytes encoded = text.encode()
    cdef size_t size = len(encoded)
    cdef bytes result = PyBytes_FromStringAndSize(NULL, MR_CASE_ROOM(size))
    size = mr_case_change(<uint8_t *><char *>result, <const uint8_t *><const char *>encoded, size, upper)
    return result[:size].decode()


cdef class UnicodeExpander:
    """Writes the tokens of text, each followed by LF.

    Args:
        fold: whether to apply simple case folding to the tokens, or :data:`FOLD_DOTTED_I`.
        mark_lines: whether to also write each LF of the text, so that an empty output line marks the end of an input
            line.

    Attributes:
        want: the size that ``out`` needs for the next token, if it was too small for :meth:`expand` to write anything.
            Otherwise 0.

    It keeps no text and no output between calls.
    """

    def __cinit__(self, int fold=False, bint mark_lines=False):
        guard_install()
        cdef Pages cache = caches.get(fold) or caches.setdefault(fold, Pages(sizeof(mr_runs_cache)))
        mr_unicode_prepare(&self.rule, dispatch(), fold, mark_lines, <mr_runs_cache *>cache.address)

    def expand(self, const uint8_t[::1] data not None, size_t start, size_t stop, bint final,
               uint8_t[::1] out not None):
        """Writes the tokens that end in ``data[start:stop]`` to ``out``, one per line, as far as they fit.

        With ``final``, a token that reaches ``stop`` counts, too. One call runs without the GIL and without checking
        for signals, so give it at most a few MiB.

        Args:
            data: contiguous bytes, which are only read, and only during the call.
            out: where the output goes. The contents after the output are undefined.

        Returns:
            ``(next, written)``: the offset of the first unconsumed byte, and the number of bytes written to ``out``. If
            ``next`` is before ``stop``, there are three cases. If ``written`` is not 0, drain ``out`` and continue from
            ``next``. If ``written`` is 0 and :attr:`want` is not, enlarge ``out`` to :attr:`want` bytes. If both are 0,
            call again with a later ``stop``, because the token or character at ``next`` is incomplete.

        Raises:
            IndexError: ``[start, stop)`` is not inside ``data``.
            TruncatedError: ``data`` maps a file that has been truncated.
            ValueError, BufferError: a buffer does not consist of contiguous unsigned bytes, or ``out`` is read-only.
        """
        cdef expand_call call
        cdef _c.mr_status status
        self.want = 0
        if start > stop or stop > <size_t>data.shape[0]:
            raise IndexError(f"the range [{start}, {stop}) is invalid for a buffer of {data.shape[0]} bytes")
        if start == stop:
            return start, 0
        call.text = &data[start]
        call.size = stop - start
        call.final = final
        call.rule = &self.rule
        call.room = out.shape[0]
        call.out = &out[0] if call.room else NULL
        with nogil:
            status = guard_call(run_expand, &call, call.text, call.size)
        if status == _c.MR_FAULT:
            raise TruncatedError
        self.want = call.want
        return start + call.consumed, call.written
