"""The distinct-count sketch: estimates how many distinct tokens a text has, in 2**precision bytes.

Each task feeds its own sketch. Sketches are merged by their registers, in any order and grouping, and the result is
the same as if one sketch had been fed everything. ``csrc/aggregates/mr_hyperloglog.h`` describes the algorithm and its
sources. Only one thread at a time may use a sketch.
"""
import math

from cpython.exc cimport PyErr_CheckSignals

from mrcore.kernels.aggregates cimport _c
from mrcore.kernels.base._c cimport uint8_t, uint32_t
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.fault cimport guard_call, guard_install
from mrcore.kernels.base.fault import TruncatedError
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.text.tokenize import TOKENIZERS

# Bytes fed between two checks for Ctrl-C: 21 ms of one-letter words on the slowest CPU path. The step grows for a token
# that is longer than this.
cdef enum:
    FEED_STEP = 8 << 20

cdef struct feed_call:
    _c.mr_hyperloglog *sketch
    _c.mr_tokenize_fn tokenize
    const uint8_t *text
    size_t size
    int final
    int lower
    size_t consumed


cdef _c.mr_status run_feed(void *context) noexcept nogil:
    """Calls ``mr_hyperloglog_feed`` with the arguments in a ``feed_call``; a callback for ``guard_call``."""
    cdef feed_call *call = <feed_call *>context
    return _c.mr_hyperloglog_feed(call.sketch, call.tokenize, call.text, call.size, call.final, call.lower,
                                  &call.consumed)


cdef class HyperLogLog:
    """Estimates the number of distinct tokens.

    Args:
        precision: from 4 to 18; the sketch has ``2**precision`` registers of one byte.
        tokenizer: one of :data:`mrcore.kernels.text.tokenize.TOKENIZERS`.
        lower: fold ``A-Z`` to ``a-z`` in fed text.

    Raises:
        ValueError: ``precision`` is out of range, or ``tokenizer`` is unknown.
        OSError: the handler of SIGBUS cannot be installed.
    """

    cdef _c.mr_hyperloglog sketch
    cdef int tokenizer
    cdef bint lower
    cdef Pages pages  # the registers
    cdef Pages room   # buffer for the lower-case copy of a token that is longer than a block

    def __cinit__(self, int precision=14, str tokenizer="whitespace", bint lower=False):
        if not _c.MR_HYPERLOGLOG_PRECISION_MIN <= precision <= _c.MR_HYPERLOGLOG_PRECISION_MAX:
            raise ValueError(f"precision must be from {_c.MR_HYPERLOGLOG_PRECISION_MIN} to "
                             f"{_c.MR_HYPERLOGLOG_PRECISION_MAX}, not {precision}")
        if tokenizer not in TOKENIZERS:
            raise ValueError(f"unknown tokenizer {tokenizer!r}: use one of {', '.join(TOKENIZERS)}")
        guard_install()
        self.tokenizer = TOKENIZERS.index(tokenizer)
        self.lower = lower
        self.pages = Pages(<size_t>1 << precision)
        self.room = Pages()
        self.sketch.registers = <uint8_t *>self.pages.address
        self.sketch.precision = precision
        self.sketch.room = NULL
        self.sketch.room_size = 0

    @property
    def precision(self):
        """The binary logarithm of the number of registers."""
        return self.sketch.precision

    @property
    def tokens(self):
        """The number of tokens that were fed; a repeated token counts each time."""
        return self.sketch.tokens

    @property
    def registers(self):
        """A copy of the ``2**precision`` one-byte registers, for :meth:`merge`."""
        return (<const char *>self.sketch.registers)[:1 << self.sketch.precision]

    @property
    def relative_error(self):
        """The standard error of the estimate, relative to the estimate: 0.0081 at precision 14."""
        return 1.04 / math.sqrt(1 << self.sketch.precision)

    @property
    def memory_bytes(self):
        """The bytes of memory that the sketch has mapped.

        This exceeds the size of the registers once a long token has been fed with ``lower``.
        """
        return self.pages.size + self.room.size

    def feed(self, const uint8_t[::1] data not None, size_t start, size_t stop, bint final):
        """Adds the tokens of ``data[start:stop]`` that end inside it.

        With ``final``, a token that reaches ``stop`` is added, too. Returns the offset of the first byte that is
        still to be fed: ``stop``, or the first byte of an unfinished token.

        Cost: 4-11 ns per token of ordinary text on one core, in native calls of up to 8 MiB or of one longer token.
        Ctrl-C is handled between these calls. With ``lower``, a token longer than 4 KiB is folded in memory of up to
        twice its length, which the sketch keeps.

        Raises:
            IndexError: ``start`` and ``stop`` are not a valid range of ``data``.
            TruncatedError: ``data`` maps a file that was truncated. Some of its tokens may have been added; feeding
                them again changes nothing.
        """
        cdef feed_call call
        cdef _c.mr_status status
        cdef size_t step = FEED_STEP
        if start > stop or stop > <size_t>data.shape[0]:
            raise IndexError(f"the range [{start}, {stop}) is invalid for data of {data.shape[0]} bytes")
        call.sketch = &self.sketch
        call.tokenize = dispatch().tokenize[self.tokenizer]
        call.lower = self.lower
        while start < stop:
            call.text = &data[start]
            call.size = min(step, stop - start)
            call.final = final and call.size == stop - start
            with nogil:
                status = guard_call(run_feed, &call, call.text, call.size)
            if status == _c.MR_FAULT:
                raise TruncatedError
            if status == _c.MR_OK and call.size == stop - start:
                return start + call.consumed
            start += call.consumed
            if status == _c.MR_NEED_ROOM:
                self.grow_fold_buffer()
            else:
                # No progress means that one token is longer than the step.
                step = FEED_STEP if call.consumed else 2 * step
            PyErr_CheckSignals()
        return start

    cdef void grow_fold_buffer(self) except *:
        """Grows the buffer in which long tokens are converted to lower case."""
        self.sketch.room_size = 0
        # At least double it, so that a series of ever longer tokens does not cause a reallocation each.
        self.room.reserve(max(self.sketch.want, 2 * self.room.size))
        self.sketch.room = <uint8_t *>self.room.address
        self.sketch.room_size = self.room.size

    def add(self, bytes key not None):
        """Adds one key unchanged. ``lower`` and the tokenizer apply only to :meth:`feed`.

        Cost: one hash, O(len(key)), in one native call.
        """
        cdef const uint8_t *first = <const uint8_t *><const char *>key
        cdef size_t size = len(key)
        with nogil:
            _c.mr_hyperloglog_add(self.sketch.registers, self.sketch.precision, _c.mr_hash_xxh3(first, size, 0))

    def merge(self, bytes registers not None):
        """Merges the registers of another sketch of the same precision into this sketch.

        Raises:
            ValueError: there are not ``2**precision`` registers, or a register exceeds ``64 - precision + 1``. The
                sketch is then unchanged.
        """
        cdef const uint8_t *others = <const uint8_t *><const char *>registers
        cdef size_t size = len(registers)
        cdef size_t expected = <size_t>1 << self.sketch.precision
        if size != expected:
            raise ValueError(
                f"cannot merge {size} registers: a sketch of precision {self.precision} has {expected}"
            )
        if _c.mr_hyperloglog_merge(self.sketch.registers, others, self.sketch.precision) == _c.MR_CORRUPT:
            largest = _c.mr_hyperloglog_rank_max(self.sketch.precision)
            raise ValueError(f"cannot merge the sketch: a register holds {max(registers)}, but the maximum at "
                             f"precision {self.precision} is {largest}")

    def estimate(self):
        """Returns the estimated number of distinct tokens: exactly 0.0 if there was none.

        It is infinite if every register holds the largest value, which happens only with forged registers. Equal
        registers give equal estimates on every machine.
        """
        cdef uint32_t[_c.MR_HYPERLOGLOG_RANKS] counts
        _c.mr_hyperloglog_count(self.sketch.registers, self.sketch.precision, counts)
        return _c.mr_hyperloglog_estimate(counts, self.sketch.precision)
