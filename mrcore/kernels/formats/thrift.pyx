"""Decodes selected fields of structs in Thrift's compact protocol (``csrc/formats/mr_thrift.h``), for Parquet's footer.

A *shape* is a tuple with an entry for each field of a struct, starting at field id 1. An entry is None to skip the
field, the shape of a nested struct, or one of these constants:

``INT``, ``BOOL``, ``BINARY``
    Decodes a value of that type.
``INT_SET``
    Decodes a list of enum values as a bit mask. Bit 63 stands for all values outside 0 to 62.
``STRUCTS``
    Validates a list of structs without decoding them, and gives the offset of each, followed by the end offset.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize

from mrcore.kernels.base._c cimport int64_t, mr_string, uint8_t, uint32_t, uint64_t
from mrcore.kernels.formats cimport _c
from mrcore.kernels.formats._c cimport mr_thrift, mr_thrift_field

cdef enum:
    AS_INT, AS_BOOL, AS_BINARY, AS_INT_SET, AS_STRUCTS

INT = AS_INT
BOOL = AS_BOOL
BINARY = AS_BINARY
INT_SET = AS_INT_SET
STRUCTS = AS_STRUCTS


cdef object read_offsets(mr_thrift *stream, int kind, const uint8_t *base):
    """Skips a list of structs, and returns their offsets from ``base`` and the end offset; None for other items."""
    cdef int item_kind
    cdef size_t index, count = _c.mr_thrift_list(stream, kind, &item_kind)
    if count and not _c.mr_thrift_struct(stream, item_kind):
        return None
    buffer = PyBytes_FromStringAndSize(NULL, (count + 1) * sizeof(uint32_t))
    cdef uint32_t *offsets = <uint32_t *>PyBytes_AS_STRING(buffer)
    for index in range(count):
        offsets[index] = <uint32_t>(stream.at - base)
        _c.mr_thrift_skip(stream, _c.MR_THRIFT_STRUCT)
    offsets[count] = <uint32_t>(stream.at - base)
    return memoryview(buffer).cast("I")


cdef uint64_t read_set(mr_thrift *stream, int kind) noexcept:
    """Reads a list of enum values, and returns them as a bit mask. Values outside 0 to 62 set bit 63."""
    cdef int item_kind
    cdef uint64_t mask = 0
    cdef size_t count = _c.mr_thrift_list(stream, kind, &item_kind)
    for _ in range(count):
        mask |= <uint64_t>1 << min(<uint64_t>_c.mr_thrift_int(stream, item_kind), <uint64_t>63)
    return mask


cdef list read_fields(mr_thrift *stream, tuple shape, const uint8_t *base):
    """Reads one struct, and returns the fields that ``shape`` selects, indexed by field id minus 1."""
    cdef list values = [None] * len(shape)
    cdef mr_thrift_field field = mr_thrift_field(0, 0)
    cdef mr_string text
    cdef int decode_as
    while _c.mr_thrift_next(stream, &field):
        entry = shape[field.id - 1] if 0 < field.id <= len(shape) else None
        if entry is None:
            _c.mr_thrift_skip(stream, field.type)
            continue
        if type(entry) is tuple:
            value = read_fields(stream, entry, base) if _c.mr_thrift_struct(stream, field.type) else None
        else:
            decode_as = entry
            if decode_as == AS_INT:
                value = <int64_t>_c.mr_thrift_int(stream, field.type)
            elif decode_as == AS_BOOL:
                value = _c.mr_thrift_bool(stream, field.type)
            elif decode_as == AS_BINARY:
                text = _c.mr_thrift_binary(stream, field.type)
                value = (<const char *>text.at)[:text.size]
            elif decode_as == AS_INT_SET:
                value = read_set(stream, field.type)
            else:
                value = read_offsets(stream, field.type, base)
        values[field.id - 1] = value
    return values


def read_struct(bytes encoded not None, size_t at, tuple shape not None):
    """Decodes the struct at offset ``at``, and returns its fields (None where absent) and its end offset.

    Raises:
        ValueError: the struct is malformed or incomplete, or a field's type does not match ``shape``.
    """
    cdef const uint8_t *base = encoded
    cdef size_t size = len(encoded)
    cdef mr_thrift stream
    if at > size or size > 0xFFFFFFFFU:
        raise ValueError(
            f"cannot read Thrift at offset {at} of {size} bytes: the offset is past the end, or the data has 4 GiB "
            "or more"
        )
    stream.at = base + at
    stream.end = base + size
    stream.status = _c.MR_OK
    fields = read_fields(&stream, shape, base)
    if stream.status != _c.MR_OK:
        raise ValueError("invalid Thrift")
    return fields, stream.at - base
