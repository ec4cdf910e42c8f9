"""Decodes selected fields of structs in Thrift's compact protocol (``csrc/formats/mr_thrift.h``), for Parquet's footer.

A *shape* is a tuple with an entry for each field of a struct, from id 1 on: None to skip it, the shape of a nested
struct, or one of these constants:

``INT``, ``BOOL``, ``BINARY``
    the value.
``INT_SET``
    of a list of enums, an int with a bit for each; bit 63 stands for all numbers outside of 0 to 62.
``STRUCTS``
    of a list of structs, the offset of each and the offset behind the last. They are validated, but not decoded.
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
    cdef int item_kind
    cdef size_t index, count = _c.mr_thrift_list(stream, kind, &item_kind)
    if count and not _c.mr_thrift_struct(stream, item_kind):
        return None
    made = PyBytes_FromStringAndSize(NULL, (count + 1) * sizeof(uint32_t))
    cdef uint32_t *offsets = <uint32_t *>PyBytes_AS_STRING(made)
    for index in range(count):
        offsets[index] = <uint32_t>(stream.at - base)
        _c.mr_thrift_skip(stream, _c.MR_THRIFT_STRUCT)
    offsets[count] = <uint32_t>(stream.at - base)
    return memoryview(made).cast("I")


cdef uint64_t read_set(mr_thrift *stream, int kind) noexcept:
    cdef int item_kind
    cdef uint64_t found = 0
    cdef size_t count = _c.mr_thrift_list(stream, kind, &item_kind)
    for _ in range(count):
        found |= <uint64_t>1 << min(<uint64_t>_c.mr_thrift_int(stream, item_kind), <uint64_t>63)
    return found


cdef list read_fields(mr_thrift *stream, tuple shape, const uint8_t *base):
    cdef list found = [None] * len(shape)
    cdef mr_thrift_field field = mr_thrift_field(0, 0)
    cdef mr_string text
    cdef int wanted
    while _c.mr_thrift_next(stream, &field):
        entry = shape[field.id - 1] if 0 < field.id <= len(shape) else None
        if entry is None:
            _c.mr_thrift_skip(stream, field.type)
            continue
        if type(entry) is tuple:
            value = read_fields(stream, entry, base) if _c.mr_thrift_struct(stream, field.type) else None
        else:
            wanted = entry
            if wanted == AS_INT:
                value = <int64_t>_c.mr_thrift_int(stream, field.type)
            elif wanted == AS_BOOL:
                value = _c.mr_thrift_bool(stream, field.type)
            elif wanted == AS_BINARY:
                text = _c.mr_thrift_binary(stream, field.type)
                value = (<const char *>text.at)[:text.size]
            elif wanted == AS_INT_SET:
                value = read_set(stream, field.type)
            else:
                value = read_offsets(stream, field.type, base)
        found[field.id - 1] = value
    return found


def read_struct(bytes encoded not None, size_t at, tuple shape not None):
    """Returns the fields of the struct at an offset as a list, with None for absent ones, and the offset behind it.

    Raises:
        ValueError: the struct is malformed or incomplete, or a field has another type than its shape says.
    """
    cdef const uint8_t *base = encoded
    cdef size_t size = len(encoded)
    cdef mr_thrift stream
    if at > size or size > 0xFFFFFFFFU:
        raise ValueError(f"offset {at} of {size} bytes")
    stream.at = base + at
    stream.end = base + size
    stream.status = _c.MR_OK
    found = read_fields(&stream, shape, base)
    if stream.status != _c.MR_OK:
        raise ValueError("invalid Thrift")
    return found, stream.at - base
