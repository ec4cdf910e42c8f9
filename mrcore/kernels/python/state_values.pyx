# cython: language_level=3
"""Encodes ``ctx.state`` and accumulators, preserving the identity of objects that a state references twice.

:mod:`mrcore.kernels.python.codec` encodes each member of a tuple separately. That is several times faster than pickling
the tuple, but duplicates any object that the members share. A tuple is therefore pickled whole unless a traversal
proves that nothing is shared. The traversal borrows its references and runs no Python code, so an object with a
reference count of 1 cannot occur twice.
"""
from cpython.dict cimport PyDict_Next
from cpython.object cimport PyObject_TypeCheck, PyTypeObject
from cpython.sequence cimport PySequence_Fast_GET_ITEM, PySequence_Fast_GET_SIZE

from datetime import date, datetime, timedelta
from decimal import Decimal
from enum import Enum

from mrcore.kernels.python.codec import State

cdef extern from "Python.h":
    Py_ssize_t Py_REFCNT(PyObject *value)

cdef enum:
    SEEN_MAX = 32  # visited objects are searched linearly; a larger state is about as fast to pickle whole
    DEPTH_MAX = 16  # the maximum nesting of containers that is searched for shared objects

cdef tuple IMMUTABLE_TYPES = (str, bytes, datetime, date, timedelta, Decimal)

cdef struct Walk:
    bint tracks_immutables
    bint has_opaque  # found an object whose contents cannot be traversed
    size_t mutable_count
    size_t seen_count
    PyObject *seen[SEEN_MAX]


cdef int encode_state(ValueCodec codec, PyObject *state, Scratch out, bint tracks_immutables) except -1:
    """Appends an encoded state, pickling a tuple whole if its members may share a mutable object.

    With ``tracks_immutables``, shared strings, dates and tuples keep their identity too.
    """
    cdef Walk walk
    if type(<object>state) is tuple:
        walk.tracks_immutables = tracks_immutables
        walk.has_opaque = False
        walk.mutable_count = 0
        walk.seen_count = 0
        # An opaque object may refer to any other object that was visited.
        if may_repeat(&walk, state, 0) or (
            walk.has_opaque and (walk.mutable_count > 1 or (tracks_immutables and walk.seen_count))
        ):
            return codec.put_pickle(<object>state, out)
    return codec.encode(<object>state, out)


cdef bint may_repeat(Walk *walk, PyObject *value, int depth) except -1:
    """Returns whether a value or anything in it was already visited, or the traversal has reached a limit."""
    cdef type kind = type(<object>value)
    cdef Py_ssize_t index = 0
    cdef PyObject *key
    cdef PyObject *item
    if kind is int or kind is float or kind is bool or <object>value is None:
        return False
    if kind is not tuple and kind is not list and kind is not dict:
        for immutable in IMMUTABLE_TYPES:
            if kind is immutable:
                return walk.tracks_immutables and was_seen(walk, value)
        if PyObject_TypeCheck(<object>value, <PyTypeObject *>Enum):
            return False
    cdef bint is_tuple = kind is tuple or kind is State
    if depth == DEPTH_MAX or ((walk.tracks_immutables or not is_tuple) and was_seen(walk, value)):
        return True
    cdef size_t mutables_before = walk.mutable_count
    walk.mutable_count += not is_tuple
    if is_tuple or kind is list:
        for index in range(PySequence_Fast_GET_SIZE(<object>value)):
            if may_repeat(walk, PySequence_Fast_GET_ITEM(<object>value, index), depth + 1):
                return True
    elif kind is dict:
        while PyDict_Next(<object>value, &index, &key, &item):
            if may_repeat(walk, key, depth + 1) or may_repeat(walk, item, depth + 1):
                return True
    else:
        walk.has_opaque = True
    # A tuple that occurs twice repeats its mutable members, although each has only one reference.
    return is_tuple and not walk.tracks_immutables and walk.mutable_count > mutables_before and was_seen(walk, value)


cdef inline bint was_seen(Walk *walk, PyObject *value) noexcept:
    """Marks an object as visited. Returns True if it was visited before, or if the visited list is now full."""
    cdef size_t index
    if Py_REFCNT(value) == 1:
        return False
    for index in range(walk.seen_count):
        if walk.seen[index] == value:
            return True
    walk.seen[walk.seen_count] = value
    walk.seen_count += 1
    return walk.seen_count == SEEN_MAX


def encode_states(states, dumps, bint tracks_immutables=False):
    """Returns the concatenated encodings of states, for :func:`mrcore.kernels.python.codec.decode_values`."""
    cdef Scratch out = Scratch()
    cdef ValueCodec codec = ValueCodec(dumps, None, small_pickles=False)
    for state in states:
        encode_state(codec, <PyObject *>state, out, tracks_immutables)
    return (<const char *>out.bytes)[:out.used] if out.used else b""
