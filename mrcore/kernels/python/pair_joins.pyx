# cython: language_level=3
"""The two halves of ``cogroup()`` and of a join of ``(key, value)`` pairs.

A join is a reduce-side join. Each value is tagged with the number of its input, the pairs of all inputs are shuffled
together, and the values of a key arrive one input after the other.
"""
import reprlib

from mrcore.kernels.python.chain import YieldError

cdef enum:
    RIGHT = 0  # the right input of a join is shuffled first, so that its values are known when the left ones arrive


def checked_pair(method, element):
    """Returns the key and the value of a tuple or list. Plain unpacking would also take ``"ab"``, or a dict."""
    if not isinstance(element, (tuple, list)) or len(element) != 2:
        got = f"{type(element).__name__} {reprlib.repr(element)}"
        raise YieldError(f"{method}() needs (key, value) pairs, got {got}: call key_by() or map() first")
    return element[0], element[1]


def tagged(method, side, pair):
    """Returns a pair whose value says from which input it is."""
    key, value = pair if type(pair) is tuple and len(<tuple>pair) == 2 else checked_pair(method, pair)
    return key, (side, value)


def cogrouped(Py_ssize_t sides, group):
    """Returns a key with a list of the values of each input."""
    cdef tuple lists = tuple([[] for _ in range(sides)])
    cdef Py_ssize_t side
    key, values = group
    for side, value in values:
        (<list>lists[side]).append(value)
    return key, lists


def filtered_pairs(group, bint wants_match):
    """Yields the left pairs of one key for a semi join, which wants a match, or for an anti join."""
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
        keeps_left, keeps_right: whether the values of that input are joined with None if the other has none.
        held: a :class:`mrcore.engine.rows.spilled_rows.HeldRows`, which sees the right values after each
            ``block_rows`` of them, and moves them to a file if they are too many. With None, they stay in memory.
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
                if len(rights) == block_rows and not is_spilled:  # it still has the values of an earlier key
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
