# cython: language_level=3
"""Folds the values of groups with user functions: a binary function, a custom aggregate, or a combiner."""
cimport cython
from cpython.object cimport PyObject

from mrcore.kernels.base._c cimport int64_t, uint8_t
from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.python._objects cimport append
from mrcore.kernels.python.chain cimport END
from mrcore.kernels.python.codec cimport KeyCodec, ValueCodec, put_int_value
from mrcore.kernels.python.fold cimport Folder
from mrcore.kernels.python.groups cimport Groups, Values, values_of
from mrcore.kernels.python.state_values cimport encode_state
from mrcore.kernels.shuffle._c cimport MR_RECORD_VALUES

from mrcore.kernels.python.chain import elements_of_group


@cython.final
cdef class BinaryFolder(Folder):
    """Folds the values from left to right with ``function(a, b)``.

    Args:
        is_sum: the function adds its arguments, so it need not be called for ints.
    """

    cdef object function
    cdef bint is_sum
    cdef Scratch first  # a copy of the group's first value, because reading the second may release its block

    def __init__(self, function, ValueCodec codec not None, bint is_sum=False):
        self.function = function
        self.codec = codec
        self.is_sum = is_sum
        self.first = Scratch()

    cdef int put_states(self, Groups groups, Scratch out) except -1:
        """Folds the current group, and appends the encoded result. A single value is copied without decoding."""
        cdef int64_t total = 0
        cdef const uint8_t *end = NULL
        if self.is_sum and groups.add_ints(&total):
            return put_int_value(out, total)
        cdef const uint8_t *cursor = groups.next_value(&end)
        if cursor == NULL:
            return 0
        self.first.used = 0
        append(self.first, cursor, end - cursor)
        cdef const uint8_t *first = self.first.bytes
        cursor = groups.next_value(&end)
        if cursor == NULL:  # most words of a text occur once
            return append(out, first, self.first.used)
        state = self.function(self.codec.decode(&first, first + self.first.used), self.codec.decode(&cursor, end))
        state = self.fold_remaining(state, groups)
        return encode_state(self.codec, <PyObject *>state, out, False)

    cdef object result(self, Groups groups):
        """Folds the current group, and returns the result, or None if it has no values."""
        cdef int64_t total = 0
        cdef const uint8_t *end = NULL
        if self.is_sum and groups.add_ints(&total):
            return total
        cdef const uint8_t *cursor = groups.next_value(&end)
        return None if cursor == NULL else self.fold_remaining(self.codec.decode(&cursor, end), groups)

    cdef object fold_remaining(self, object state, Groups groups):
        """Folds the group's remaining values into ``state``, and returns the result."""
        cdef const uint8_t *end = NULL
        cdef const uint8_t *cursor = groups.next_value(&end)
        while cursor != NULL:
            state = self.function(state, self.codec.decode(&cursor, end))
            cursor = groups.next_value(&end)
        return state


cdef class StatesFolder(Folder):
    """Replaces each group's values in a map task with the partial states that ``function(values)`` returns.

    Args:
        keys: a key codec. If given, the call is ``function(key, values)``.
        prefix: the size of the partition prefix before each encoded key.
        on_second_loop: called when the function's loop over a group continues where an earlier loop stopped.
    """

    cdef object function, on_second_loop
    cdef KeyCodec keys
    cdef size_t prefix
    cdef object key
    cdef object states  # the iterator of the group's states that are not yet encoded; None between groups
    cdef bint is_sum

    def __init__(self, function, ValueCodec codec not None, KeyCodec keys=None, size_t prefix=0, on_second_loop=None):
        self.function = function
        self.codec = codec
        self.keys = keys
        self.prefix = prefix
        self.on_second_loop = on_second_loop

    cdef int put_states(self, Groups groups, Scratch out) except -1:
        """Appends the current group's next states, up to the size of one record. Sets ``has_more`` if unfinished."""
        cdef int64_t total = 0
        cdef Values values
        if self.states is None:
            if self.is_sum and groups.add_ints(&total):
                return put_int_value(out, total)
            if self.keys is not None:
                self.key = self.keys.decode(groups.key.bytes + self.prefix, groups.key.used - self.prefix)
            values = values_of(groups, self.codec)
            values.on_second_loop = self.on_second_loop
            self.states = iter(self.call(values))
        while out.used < MR_RECORD_VALUES:
            element = next(self.states, END)
            if element is END:
                self.states = None
                break
            state = self.state_of(element)
            encode_state(self.codec, <PyObject *>state, out, False)
        self.has_more = self.states is not None
        return 0

    cdef object call(self, Values values):
        return self.function(values) if self.keys is None else self.function(self.key, values)

    cdef object state_of(self, object element):
        """Returns the state to store for an element of the function's result; by default the element itself."""
        return element


@cython.final
cdef class CombineFolder(StatesFolder):
    """Replaces each group's values with the values of the pairs that ``combine(key, values, ctx)`` yields.

    Args:
        value_of: ``value_of(pair, key)`` validates a pair and returns its value. It is skipped if the pair has the same
            key object that ``combine`` received.
        is_sum: ``combine`` yields the key with the sum of its values, so it need not be called for ints.
    """

    cdef object ctx, value_of

    def __init__(self, combine, ValueCodec codec not None, KeyCodec keys not None, size_t prefix, on_second_loop, *,
                 ctx, value_of, bint is_sum):
        super().__init__(combine, codec, keys, prefix, on_second_loop)
        self.ctx = ctx
        self.value_of = value_of
        self.is_sum = is_sum

    cdef object call(self, Values values):
        pairs = self.function(self.key, values, self.ctx)
        return elements_of_group(pairs, self.key, "combine", self.ctx) if isinstance(pairs, tuple) else pairs

    cdef object state_of(self, object element):
        """Returns the value of a pair that ``combine`` yielded, after checking that the key is unchanged."""
        if type(element) is tuple and len(<tuple>element) == 2 and (<tuple>element)[0] is self.key:
            return (<tuple>element)[1]
        return self.value_of(element, self.key)
