# cython: language_level=3
"""Extracts the grouping key of a secondary sort: the leading key fields, which determine the partition."""
cimport cython

from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport uint64_t
from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.python.codec cimport KeyCodec

from mrcore.kernels.python.chain import YieldError
from mrcore.kernels.python.key_types import KeyTypeError


cpdef group_of(object key, Py_ssize_t fields):
    """Returns the first ``fields`` fields of a key as a tuple, or the field itself if ``fields`` is 1.

    Raises:
        YieldError: the key is not a tuple, or has too few fields.
    """
    if type(key) is not tuple or len(<tuple>key) < fields:
        actual = f"a tuple of {len(key)}" if type(key) is tuple else type(key).__name__
        raise YieldError(f"grouping_fields = {fields} needs tuples of {fields} or more fields as keys, got {actual}: "
                         "yield (group, order), value")
    return (<tuple>key)[0] if fields == 1 else (<tuple>key)[:fields]


@cython.final
cdef class GroupPartitioner:
    """Partitions keys by their leading fields only, as if these were the whole key.

    Args:
        fields: the number of leading fields.
        partitioner: a function ``(group, partitions)``, or None for hash partitioning.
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
            return 0  # encoding the whole key fails next, with a better message
        return _c.mr_hash_xxh3(self.encoded.bytes, self.encoded.used, 0) % partitions
