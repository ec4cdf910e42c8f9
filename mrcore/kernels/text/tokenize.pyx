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
    cdef size_t offset = 0
    cdef size_t size = data.shape[0]
    cdef size_t start = 0
    cdef size_t length
    cdef unsigned int start_index, end_index
    cdef bint in_token = False
    cdef list token_spans = []
    block.inside = 0
    while offset < size:
        length = min(size - offset, <size_t>_c.MR_TOKEN_BLOCK)
        tokenize(&data[offset], length, &block)
        start_index = 0
        for end_index in range(block.ends):
            if not in_token:
                start = offset + block.start[start_index]
                start_index += 1
            token_spans.append((start, offset + block.end[end_index]))
            in_token = False
        if start_index < block.starts:  # the token that reaches the block's last byte
            start = offset + block.start[start_index]
        in_token = block.inside
        offset += length
        PyErr_CheckSignals()
    if in_token:
        token_spans.append((start, size))
    return token_spans


def fill_spans(const uint8_t[::1] data not None, size_t start, size_t stop, bint final, str tokenizer not None,
               int64_t[:, ::1] out not None):
    """Writes the spans of the tokens of ``data[start:stop]`` that end inside it, up to the number of rows in ``out``.

    Returns:
        ``(count, next)``: the number of rows written, and the offset from which to continue. With ``final`` and
        enough rows, ``next`` is ``stop``.
    """
    cdef _c.mr_tokenize_fn tokenize = dispatch().tokenize[<int>tokenizer_of(tokenizer)]
    cdef _c.mr_token_block block
    cdef size_t offset = start
    cdef size_t length
    cdef size_t rows = out.shape[0]
    cdef size_t count = 0
    cdef size_t whole_count, i
    cdef size_t open_start = 0
    cdef unsigned int start_index, end_index
    cdef bint is_open = False
    cdef int64_t *row
    if start > stop or stop > <size_t>data.shape[0] or out.shape[1] != 2:
        raise IndexError(
            f"expected a range inside the data and an output with 2 columns, got [{start}, {stop}) of "
            f"{data.shape[0]} bytes and {out.shape[1]} columns"
        )
    if not rows or start == stop:
        return 0, start
    row = &out[0, 0]
    block.inside = 0
    while offset < stop:
        length = min(stop - offset, <size_t>_c.MR_TOKEN_BLOCK)
        tokenize(&data[offset], length, &block)
        start_index = 0
        end_index = 0
        if is_open and block.ends:  # the first end belongs to the token that an earlier block left open
            if count == rows:
                return count, open_start
            row[2 * count] = open_start
            row[2 * count + 1] = offset + block.end[0]
            count = count + 1
            end_index = 1
            is_open = False
        # Number of tokens that begin and end in this block.
        whole_count = min(rows - count, <size_t>(block.ends - end_index))
        for i in range(whole_count):
            row[2 * (count + i)] = offset + block.start[i]
            row[2 * (count + i) + 1] = offset + block.end[end_index + i]
        count += whole_count
        start_index = <unsigned int>whole_count
        if start_index < block.starts:
            open_start = offset + block.start[start_index]
            is_open = True
            if end_index + start_index < block.ends:  # a complete token remains, but `out` is full
                return count, open_start
        offset += length
    if not is_open:
        return count, stop
    if not final or count == rows:
        return count, open_start
    row[2 * count] = open_start
    row[2 * count + 1] = stop
    return count + 1, stop


cdef struct count_call:
    _c.mr_tokenize_fn tokenize
    const uint8_t *text
    size_t size
    size_t starts
    _c.mr_token_block block


cdef _c.mr_status count_starts(void *context) noexcept nogil:
    """Adds the number of tokens that begin in a ``count_call``'s text to ``starts``. Runs under ``guard_call``."""
    cdef count_call *call = <count_call *>context
    cdef size_t offset = 0
    while offset < call.size:
        call.tokenize(call.text + offset, min(call.size - offset, <size_t>_c.MR_TOKEN_BLOCK), &call.block)
        call.starts += call.block.starts
        offset += _c.MR_TOKEN_BLOCK
    return _c.MR_OK


cdef class TokenCounter:
    """Counts the tokens of a text that is fed in pieces, without holding the GIL. Tokens may have any length.

    Raises:
        ValueError: ``tokenizer`` is not one of :data:`TOKENIZERS`.
    """

    cdef count_call call

    def __init__(self, str tokenizer not None):
        self.call.tokenize = dispatch().tokenize[<int>tokenizer_of(tokenizer)]
        guard_install()

    @property
    def tokens(self):
        """The number of tokens so far, including an unfinished last token."""
        return self.call.starts

    def feed(self, const uint8_t[::1] data not None, size_t start, size_t stop, bint final):
        """Counts the tokens that begin in ``data[start:stop]``, and returns ``stop``.

        ``final`` marks the end of the text, so that its last token does not continue in the next call.

        Raises:
            IndexError: ``[start, stop)`` is not inside ``data``.
            TruncatedError: ``data`` maps a file that has been truncated.
        """
        cdef _c.mr_status status
        assert self.call.tokenize != NULL
        if start > stop or stop > <size_t>data.shape[0]:
            raise IndexError(f"the range [{start}, {stop}) is invalid for a buffer of {data.shape[0]} bytes")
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
