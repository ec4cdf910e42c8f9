# cython: language_level=3
"""Finds the tokens of a buffer.

``csrc/text/mr_tokenize.h`` describes the tokenizers and the block interface, which native kernels call directly, block
by block. This module works on whole buffers, for tests, benchmarks and callers that need the tokens in Python anyway.
The end of the buffer ends the last token.
"""
from cpython.exc cimport PyErr_CheckSignals
from libc.stdint cimport int64_t, uint8_t

from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.fault cimport guard_call, guard_install
from mrcore.kernels.base.fault import TruncatedError
from mrcore.kernels.text cimport _c

TOKENIZERS = ("whitespace", "ascii", "lines")  # in the order of the C enumeration
WORD_TOKENIZERS = ("whitespace", "ascii")  # the tokenizers that find words

# Bytes counted between two checks for Ctrl-C: 10 ms on the slowest CPU path.
cdef enum:
    COUNT_STEP = 1 << 24


cdef _c.mr_tokenizer tokenizer_of(str name) except *:
    if name not in TOKENIZERS:
        raise ValueError(f"tokenizer {name!r} is unknown; the known ones are {', '.join(TOKENIZERS)}")
    return <_c.mr_tokenizer><int>TOKENIZERS.index(name)


def is_token(str tokenizer not None, uint8_t byte):
    """Whether ``byte`` is part of a token."""
    return bool(_c.mr_tokenize_is_token(tokenizer_of(tokenizer), byte))


def spans(const uint8_t[::1] data not None, str tokenizer not None="whitespace"):
    """Finds every token of ``data``.

    Holds the GIL, because a block is scanned in less than 3 us and each span is a Python object.

    Args:
        data: contiguous buffer of bytes, which is only read, and only during the call.
        tokenizer: one of :data:`TOKENIZERS`.

    Returns:
        ``(start, stop)`` of each token in bytes, ascending: ``data[start:stop]`` is the token.

    Raises:
        ValueError: ``tokenizer`` is unknown, or the items of ``data`` are not unsigned bytes.
        BufferError: ``data`` is not contiguous.
    """
    cdef _c.mr_tokenize_fn tokenize = dispatch().tokenize[<int>tokenizer_of(tokenizer)]
    cdef _c.mr_token_block block
    cdef size_t at = 0
    cdef size_t size = data.shape[0]
    cdef size_t start = 0
    cdef size_t length
    cdef unsigned int begun, ended
    cdef bint inside = False
    cdef list found = []
    block.inside = 0
    while at < size:
        length = min(size - at, <size_t>_c.MR_TOKEN_BLOCK)
        tokenize(&data[at], length, &block)
        begun = 0
        for ended in range(block.ends):
            if not inside:
                start = at + block.start[begun]
                begun += 1
            found.append((start, at + block.end[ended]))
            inside = False
        if begun < block.starts:  # the token that reaches the block's last byte
            start = at + block.start[begun]
        inside = block.inside
        at += length
        PyErr_CheckSignals()
    if inside:
        found.append((start, size))
    return found


def fill_spans(const uint8_t[::1] data not None, size_t start, size_t stop, bint final, str tokenizer not None,
               int64_t[:, ::1] out not None):
    """Writes the spans of the tokens of ``data[start:stop]`` that end inside it, up to the number of rows in ``out``.

    Returns:
        ``(count, next)``: the number of rows written, and the offset from which to continue. With ``final`` and
        enough rows, ``next`` is ``stop``.
    """
    cdef _c.mr_tokenize_fn tokenize = dispatch().tokenize[<int>tokenizer_of(tokenizer)]
    cdef _c.mr_token_block block
    cdef size_t at = start
    cdef size_t length
    cdef size_t rows = out.shape[0]
    cdef size_t count = 0
    cdef size_t whole, i
    cdef size_t first = 0
    cdef unsigned int begun, ended
    cdef bint open = False
    cdef int64_t *row
    if start > stop or stop > <size_t>data.shape[0] or out.shape[1] != 2:
        raise IndexError(f"[{start}, {stop}) of {data.shape[0]} bytes into {out.shape[1]} columns")
    if not rows or start == stop:
        return 0, start
    row = &out[0, 0]
    block.inside = 0
    while at < stop:
        length = min(stop - at, <size_t>_c.MR_TOKEN_BLOCK)
        tokenize(&data[at], length, &block)
        begun = 0
        ended = 0
        if open and block.ends:  # the first end belongs to the token that an earlier block left open
            if count == rows:
                return count, first
            row[2 * count] = first
            row[2 * count + 1] = at + block.end[0]
            count = count + 1
            ended = 1
            open = False
        whole = min(rows - count, <size_t>(block.ends - ended))  # number of tokens that begin and end in this block
        for i in range(whole):
            row[2 * (count + i)] = at + block.start[i]
            row[2 * (count + i) + 1] = at + block.end[ended + i]
        count += whole
        begun = <unsigned int>whole
        if begun < block.starts:
            first = at + block.start[begun]
            open = True
            if ended + begun < block.ends:  # a token is left over, but no row
                return count, first
        at += length
    if not open:
        return count, stop
    if not final or count == rows:
        return count, first
    row[2 * count] = first
    row[2 * count + 1] = stop
    return count + 1, stop


cdef struct count_call:
    _c.mr_tokenize_fn tokenize
    const uint8_t *text
    size_t size
    size_t starts
    _c.mr_token_block block


cdef _c.mr_status count_starts(void *context) noexcept nogil:
    cdef count_call *call = <count_call *>context
    cdef size_t at = 0
    while at < call.size:
        call.tokenize(call.text + at, min(call.size - at, <size_t>_c.MR_TOKEN_BLOCK), &call.block)
        call.starts += call.block.starts
        at += _c.MR_TOKEN_BLOCK
    return _c.MR_OK


cdef class TokenCounter:
    """Counts the tokens of text that comes in pieces, without the GIL. Tokens may have any length.

    Raises:
        ValueError: ``tokenizer`` is not one of :data:`TOKENIZERS`.
    """

    cdef count_call call

    def __init__(self, str tokenizer not None):
        self.call.tokenize = dispatch().tokenize[<int>tokenizer_of(tokenizer)]
        guard_install()

    @property
    def tokens(self):
        """The number of tokens that have begun."""
        return self.call.starts

    def feed(self, const uint8_t[::1] data not None, size_t start, size_t stop, bint final):
        """Counts the tokens that begin in ``data[start:stop]``, and returns ``stop``. With ``final``, the text ends.

        Raises:
            IndexError: ``start`` and ``stop`` are not a window of ``data``.
            TruncatedError: ``data`` is a mapping whose file became shorter.
        """
        cdef _c.mr_status status
        assert self.call.tokenize != NULL
        if start > stop or stop > <size_t>data.shape[0]:
            raise IndexError(f"[{start}, {stop}) of {data.shape[0]} bytes")
        while start < stop:
            self.call.text = &data[start]
            self.call.size = min(stop - start, <size_t>COUNT_STEP)
            with nogil:
                status = guard_call(count_starts, &self.call, self.call.text, self.call.size)
            if status == _c.MR_FAULT:
                raise TruncatedError
            start += self.call.size
            PyErr_CheckSignals()
        if final:
            self.call.block.inside = 0
        return stop


def count(const uint8_t[::1] data not None, str tokenizer not None="whitespace"):
    """Counts the tokens of ``data``; see :class:`TokenCounter`."""
    counter = TokenCounter(tokenizer)
    counter.feed(data, 0, data.shape[0], True)
    return counter.tokens
