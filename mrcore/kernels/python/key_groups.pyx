# cython: language_level=3
"""Finds the group of a key in a secondary sort: its first fields, which decide its partition."""
cimport cython

from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport uint64_t
from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.python.codec cimport KeyCodec

from mrcore.kernels.python.chain import YieldError
from mrcore.kernels.python.key_types import KeyTypeError


cpdef group_of(object key, Py_ssize_t fields):
    """Returns the first field of a key, or a tuple of several first ones.

    Raises:
        YieldError: the key has too few.
    """
    if type(key) is not tuple or len(<tuple>key) < fields:
        found = f"a tuple of {len(key)}" if type(key) is tuple else type(key).__name__
        raise YieldError(f"grouping_fields = {fields} needs tuples of {fields} or more fields as keys, got {found}: "
                         "yield (group, order), value")
    return (<tuple>key)[0] if fields == 1 else (<tuple>key)[:fields]


@cython.final
cdef class GroupPartitioner:
    """Returns the partition of a key, which is the one that its group would have as a key.

    Args:
        fields: of a group.
        partitioner: ``partitioner(group, partitions)``; None: groups are hashed.
    """

    cdef Py_ssize_t fields
    cdef object partitioner
    cdef KeyCodec codec
    cdef Scratch encoded

    def __init__(self, Py_ssize_t fields, partitioner=None):
        self.fields = fields
        self.partitioner = partitioner
        self.codec = KeyCodec()
        self.encoded = Scratch()

    def __reduce__(self):
        return GroupPartitioner, (self.fields, self.partitioner)

    def __call__(self, key, uint64_t partitions):
        group = group_of(key, self.fields)
        if self.partitioner is not None:
            return self.partitioner(group, partitions)
        if partitions < 2:
            return 0
        self.encoded.used = 0
        try:
            self.codec.encode(group, self.encoded)
        except (KeyTypeError, ValueError):
            return 0  # the whole key is encoded next, and gets the better message
        return _c.mr_hash_xxh3(self.encoded.bytes, self.encoded.used, 0) % partitions
