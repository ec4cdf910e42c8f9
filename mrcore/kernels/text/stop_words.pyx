"""Tokenizes text, drops stop words, and writes the other tokens one per line (``csrc/text/mr_stop_words.h``)."""
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.fault cimport guard_call, guard_install
from mrcore.kernels.text cimport _c

from mrcore.kernels.base.fault import TruncatedError
from mrcore.kernels.text.tokenize import TOKENIZERS

cdef unsigned BITS_MIN = 12  # log2 of the minimum number of slots, so that lookups in a short list rarely collide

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
    """Calls ``mr_stop_expand`` with the arguments in an ``expand_call``. This is a callback for ``guard_call``."""
    cdef expand_call *call = <expand_call *>context
    return mr_stop_expand(call.rule, call.text, call.size, call.final, call.out, call.room, &call.consumed,
                          &call.written, &call.want)


cdef class StopExpander:
    """Writes the tokens of a text that are not stop words, each followed by an LF.

    ``expand`` has the same contract as in :class:`mrcore.kernels.text.unicode.UnicodeExpander`.

    Args:
        tokenizer: one of :data:`mrcore.kernels.text.tokenize.TOKENIZERS`. ``lines`` preserves empty lines.
        words: the stop words, as bytes. Each takes at most 64 bytes in addition to its text.
        lower: whether to fold ``A-Z`` to ``a-z`` before a token is looked up.
        mark_lines: whether to write an empty line between the tokens of different lines.

    Raises:
        ValueError: ``tokenizer`` is unknown.
    """

    def __init__(self, str tokenizer not None, words, bint lower=False, bint mark_lines=False):
        cdef uint32_t offset = 0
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
            mr_stop_add(&self.rule.set, offset, len(word))
            offset += len(word)

    def expand(self, const uint8_t[::1] data not None, size_t start, size_t stop, bint final,
               uint8_t[::1] out not None):
        """Writes the tokens that end in ``data[start:stop]`` to ``out``, except for stop words.

        Returns the offset to resume from, and the number of bytes written.
        """
        cdef expand_call call
        cdef mr_status status
        if start > stop or stop > <size_t>data.shape[0]:
            raise IndexError(f"the range [{start}, {stop}) is invalid for a buffer of {data.shape[0]} bytes")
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
