# cython: language_level=3
"""The map and reduce functions of ``cogroup()`` and of joins of ``(key, value)`` pairs.

A join is a reduce-side join. Each value is tagged with the number of its input, the pairs of all inputs are shuffled
together, and the values of a key arrive one input after the other.
"""
import reprlib

from mrcore.kernels.python.chain import YieldError

cdef enum:
    RIGHT = 0  # the right input of a join is shuffled first, so that its values are known when the left ones arrive


def checked_pair(method, element):
    """Returns a two-item tuple or list as a pair, or raises. Plain unpacking would also accept ``"ab"`` or a dict."""
    if not isinstance(element, (tuple, list)) or len(element) != 2:
        actual = f"{type(element).__name__} {reprlib.repr(element)}"
        raise YieldError(f"{method}() needs (key, value) pairs, got {actual}: call key_by() or map() first")
    return element[0], element[1]


def tagged(method, side, pair):
    """Returns ``(key, (side, value))``, where ``side`` identifies the input that the pair came from."""
    key, value = pair if type(pair) is tuple and len(<tuple>pair) == 2 else checked_pair(method, pair)
    return key, (side, value)


def cogrouped(Py_ssize_t sides, group):
    """Splits a group's tagged values by input, and returns ``(key, tuple with one list per input)``."""
    cdef tuple lists = tuple([[] for _ in range(sides)])
    cdef Py_ssize_t side
    key, values = group
    for side, value in values:
        (<list>lists[side]).append(value)
    return key, lists


def filtered_pairs(group, bint wants_match):
    """Yields the left pairs of one key for a semi join (``wants_match``) or an anti join."""
    cdef bint has_right = False
    cdef int side
    key, values = group
    for side, value in values:
        if side == RIGHT:
            has_right = True
        elif has_right == wants_match:
            yield key, value


def joined_pairs(group, bint keeps_left, bint keeps_right, held, Py_ssize_t block_rows):
    """Yields the joined pairs of one key.

    Args:
        keeps_left, keeps_right: whether that input's values are paired with None if the other input has no values.
        held: a :class:`mrcore.engine.rows.spilled_rows.HeldRows` that measures the right values after every
            ``block_rows`` values, and spills them if they are too large. If None, they stay in memory.
    """
    cdef list rights = []
    cdef bint is_spilled = False
    cdef bint has_left = False
    cdef int side
    key, values = group
    for side, value in values:
        if side == RIGHT:
            rights.append(value)
            if held is not None and len(rights) % block_rows == 0:
                if len(rights) == block_rows and not is_spilled:  # `held` may still have an earlier key's values
                    held.clear()
                held.measure(rights)
                is_spilled = held.is_spilled
            continue
        has_left = True
        if rights or is_spilled:
            for right in held.before(rights) if is_spilled else rights:
                yield key, (value, right)
        elif keeps_left:
            yield key, (value, None)
    if keeps_right and not has_left:
        for right in held.before(rights) if is_spilled else rights:
            yield key, (None, right)
