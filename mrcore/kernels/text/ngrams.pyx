"""Expands text into its n-grams (n consecutive tokens of a line), one n-gram per output line.

``csrc/text/mr_ngrams.h`` defines what an n-gram is, and where lines end. A
:class:`mrcore.kernels.shuffle.combiner.CountTable` with the tokenizer ``lines`` counts the lines that this module
writes.
"""
from mrcore.kernels.base._c cimport uint8_t
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.fault cimport guard_call, guard_install
from mrcore.kernels.base.fault import TruncatedError
from mrcore.kernels.text cimport _c
from mrcore.kernels.text.tokenize import TOKENIZERS

NGRAMS_MAX = _c.MR_NGRAMS_MAX  # maximum number of tokens in an n-gram

cdef struct expand_call:
    _c.mr_tokenize_fn tokenize
    const uint8_t *text
    size_t size
    int final
    int lower
    const _c.mr_ngrams_rule *rule
    uint8_t *out
    size_t room
    size_t consumed
    size_t written
    size_t want


cdef _c.mr_status run_expand(void *context) noexcept nogil:
    """Calls ``mr_ngrams_expand`` with the arguments in an ``expand_call``. This is a callback for ``guard_call``."""
    cdef expand_call *call = <expand_call *>context
    return _c.mr_ngrams_expand(call.tokenize, call.text, call.size, call.final, call.lower, call.rule, call.out,
                               call.room, &call.consumed, &call.written, &call.want)


cdef class NgramExpander:
    """Writes the n-grams of a text, one window of bytes at a time. It keeps no text between calls.

    Args:
        tokenizer: one of :data:`mrcore.kernels.text.tokenize.TOKENIZERS`. Empty lines do not count as tokens.
        n_min, n_max: the minimum and maximum number of tokens in an n-gram, from 1 to :data:`NGRAMS_MAX`.
        lower: whether to fold ``A-Z`` to ``a-z``.
        newlines_break: how many LFs between two tokens end a line. Use 1 for ordinary text, 2 for pre-tokenized text
            (an LF after each token, and an empty line after each original line), and 0 to ignore lines.

    Raises:
        ValueError: ``tokenizer`` is unknown, or a number is out of range.
        OverflowError: a number is negative or does not fit 32 bits.

    Cost: about 1 ns per byte of bigrams on one core.
    """

    cdef _c.mr_ngrams_rule rule
    cdef int tokenizer
    cdef bint lower
    cdef readonly size_t want  # bytes that the next n-grams need; 0 if the last call had enough space

    def __init__(self, str tokenizer not None, unsigned int n_min, unsigned int n_max, bint lower=False,
                 unsigned int newlines_break=1):
        if tokenizer not in TOKENIZERS:
            raise ValueError(f"unknown tokenizer {tokenizer!r}: use one of {', '.join(TOKENIZERS)}")
        if not 1 <= n_min <= n_max <= <unsigned int>_c.MR_NGRAMS_MAX:
            raise ValueError(
                f"cannot create n-grams of {n_min} to {n_max} tokens: the sizes must satisfy 1 <= n_min <= n_max <= "
                f"{NGRAMS_MAX}"
            )
        guard_install()
        self.tokenizer = TOKENIZERS.index(tokenizer)
        self.rule.n_min = n_min
        self.rule.n_max = n_max
        self.rule.newlines_break = newlines_break
        self.lower = lower
        self.want = 0

    def expand(self, const uint8_t[::1] data not None, size_t start, size_t stop, bint final,
               uint8_t[::1] out not None):
        """Writes the n-grams of ``data[start:stop]`` into ``out``, each followed by an LF.

        N-grams are ordered by their first token, then by length. The n-grams that start at a token are written only
        once all of them are known: after ``n_max`` tokens, or at the end of the line. With ``final``, ``stop`` ends the
        current token and line. The call releases the GIL and does not check for signals, so give it only a few MiB at a
        time.

        Args:
            data: contiguous bytes, which are only read, and only during the call.
            start, stop: the window, in bytes. ``start`` must not be in the middle of a token.
            final: whether the text ends at ``stop``.
            out: where to write. The call may overwrite all of it, but only the first ``written`` bytes are valid.

        Returns:
            ``(next, written)``: where the next window must begin, and the number of bytes written. If ``out`` was too
            small, :attr:`want` is the number of bytes that the n-grams of the next token need, and ``next`` is where
            this token begins. If it was not, and ``next`` is before ``stop``, the tokens from there on need more
            text: call again with a window that ends later.

        Raises:
            IndexError: the window is not inside ``data``.
            TruncatedError: ``data`` maps a file that has been truncated.
        """
        cdef expand_call call
        cdef _c.mr_status status
        if start > stop or stop > <size_t>data.shape[0]:
            raise IndexError(f"the range [{start}, {stop}) is invalid for a buffer of {data.shape[0]} bytes")
        self.want = 0
        if start == stop:
            return start, 0
        call.tokenize = dispatch().tokenize[self.tokenizer]
        call.text = &data[start]
        call.size = stop - start
        call.final = final
        call.lower = self.lower
        call.rule = &self.rule
        call.room = <size_t>out.shape[0]
        call.out = &out[0] if call.room else NULL
        with nogil:
            status = guard_call(run_expand, &call, call.text, call.size)
        if status == _c.MR_FAULT:
            raise TruncatedError
        self.want = call.want
        return start + call.consumed, call.written
