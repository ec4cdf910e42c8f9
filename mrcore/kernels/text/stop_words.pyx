"""Writes the tokens of text that are no stop words, one per line (``csrc/text/mr_stop_words.h``)."""
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.fault cimport guard_call, guard_install
from mrcore.kernels.text cimport _c

from mrcore.kernels.base.fault import TruncatedError
from mrcore.kernels.text.tokenize import TOKENIZERS

cdef unsigned BITS_MIN = 12  # so that a lookup in a short list rarely meets another word

cdef struct expand_call:
    const mr_stop_rule *rule
    const uint8_t *text
    size_t size
    int final
    uint8_t *out
    size_t room
    size_t consumed
    size_t written
    size_t want


cdef mr_status run_expand(void *context) noexcept nogil:
    cdef expand_call *call = <expand_call *>context
    return mr_stop_expand(call.rule, call.text, call.size, call.final, call.out, call.room, &call.consumed,
                          &call.written, &call.want)


cdef class StopExpander:
    """Writes tokens like :class:`mrcore.kernels.text.unicode.UnicodeExpander`, whose ``expand`` has the same contract.

    Args:
        tokenizer: one of :data:`mrcore.kernels.text.tokenize.TOKENIZERS`. ``lines`` passes empty lines on.
        words: the stop words, as bytes. Each takes at most 64 bytes besides its text.
        lower: fold ``A-Z`` to ``a-z`` before a token is looked up.
        mark_lines: write an empty line between the tokens of different lines.

    Raises:
        ValueError: ``tokenizer`` is unknown.
    """

    def __init__(self, str tokenizer not None, words, bint lower=False, bint mark_lines=False):
        cdef uint32_t at = 0
        words = [word for word in words if word]
        guard_install()
        self.rule.tokenize = dispatch().tokenize[<int>TOKENIZERS.index(tokenizer)]
        self.rule.lower = lower
        self.rule.mark_lines = mark_lines and tokenizer != "lines"
        self.rule.set.bits = max(BITS_MIN, <unsigned>(<object>(2 * len(words))).bit_length())
        self.slots = Pages(sizeof(mr_stop_slot) << self.rule.set.bits)
        self.text = b"".join([*words, bytes(8)])
        self.rule.set.slots = <mr_stop_slot *>self.slots.address
        self.rule.set.text = self.text
        for word in words:
            mr_stop_add(&self.rule.set, at, len(word))
            at += len(word)

    def expand(self, const uint8_t[::1] data not None, size_t start, size_t stop, bint final,
               uint8_t[::1] out not None):
        """Writes the tokens of ``data[start:stop]`` that end inside it, and returns ``(next, written)``."""
        cdef expand_call call
        cdef mr_status status
        if start > stop or stop > <size_t>data.shape[0]:
            raise IndexError(f"[{start}, {stop}) of {data.shape[0]} bytes")
        self.want = 0
        if start == stop:
            return start, 0
        call.rule = &self.rule
        call.text = &data[start]
        call.size = stop - start
        call.final = final
        call.room = <size_t>out.shape[0]
        call.out = &out[0] if call.room else NULL
        with nogil:
            status = guard_call(run_expand, &call, call.text, call.size)
        if status == _c.MR_FAULT:
            raise TruncatedError
        self.want = call.want
        return start + call.consumed, call.written
