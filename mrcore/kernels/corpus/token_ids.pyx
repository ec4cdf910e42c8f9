"""Packs the token ids that a tokenizer exports by DLPack into the integers of a shard, without a list or NumPy."""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.pycapsule cimport PyCapsule_GetPointer
from libc.stdint cimport int32_t, int64_t, uint8_t, uint16_t, uint32_t, uint64_t
from libc.string cimport memcpy


cdef struct DLTensor:  # the beginning of a DLManagedTensor, as dlpack.h defines it
    void *data
    int32_t device_type, device_id, ndim
    uint8_t type_code, type_bits
    uint16_t type_lanes
    int64_t *shape
    int64_t *strides
    uint64_t byte_offset

cdef enum:
    DEVICE_CPU = 1
    TYPE_INT = 0


cdef class TokenPacker:
    """Packs token ids as little-endian integers of ``width`` bytes.

    Args:
        entries: the vocabulary size; all ids are below it.
        special_ids: the ids of special tokens, which must not occur in tokenized text.
    """

    cdef size_t width
    cdef bytearray is_special

    def __init__(self, size_t width, size_t entries, special_ids):
        if width not in (2, 4) or entries > <uint64_t>1 << 8 * width:
            raise ValueError(
                f"cannot store {entries} ids in {width} bytes: the width must be 2 or 4, and hold every id"
            )
        self.width = width
        self.is_special = bytearray(entries)
        for special_id in special_ids:
            if not 0 <= special_id < entries:
                raise ValueError(
                    f"the special id {special_id} is out of range: the vocabulary has {entries} entries"
                )
            self.is_special[special_id] = 1

    def pack(self, exporter):
        """Returns the packed ids of a tensor that has ``__dlpack__``, or None if it contains a special id.

        Raises:
            ValueError: the tensor is not a vector of int64 in main memory, or an id is out of range.
        """
        capsule = exporter.__dlpack__()  # not renamed to "used_dltensor", so its destructor frees the tensor
        cdef const DLTensor *tensor = <const DLTensor *>PyCapsule_GetPointer(capsule, "dltensor")
        if (tensor.device_type != DEVICE_CPU or tensor.ndim != 1 or tensor.type_code != TYPE_INT
                or tensor.type_bits != 64 or tensor.type_lanes != 1):
            raise ValueError("token ids must be a vector of int64")
        cdef int64_t index
        cdef int64_t count = tensor.shape[0]
        cdef int64_t stride = 1 if tensor.strides == NULL else tensor.strides[0]
        cdef bytes packed = PyBytes_FromStringAndSize(NULL, count * self.width)
        if not count:
            return packed
        cdef const char *ids = <const char *>tensor.data + tensor.byte_offset  # may be unaligned
        cdef char *out = PyBytes_AS_STRING(packed)
        cdef const uint8_t *is_special = self.is_special
        cdef uint64_t token, entries = len(self.is_special)
        cdef uint16_t narrow
        cdef uint32_t wide
        for index in range(count):
            memcpy(&token, ids + 8 * index * stride, 8)
            if token >= entries:
                raise ValueError(f"the token id {<int64_t>token} is outside the vocabulary of {entries} entries")
            if is_special[token]:
                return None
            if self.width == 2:
                narrow = token
                memcpy(out + 2 * index, &narrow, 2)
            else:
                wide = token
                memcpy(out + 4 * index, &wide, 4)
        return packed
