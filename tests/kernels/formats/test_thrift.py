"""Fields of structs in Thrift's compact protocol."""

import pytest
from each import each

from mrcore.kernels.formats.thrift import BINARY, BOOL, INT, INT_SET, STRUCTS, read_struct

ENCODED = bytes.fromhex(
    "15 05"  # 1: -3
    "11"  # 2: true
    "18 02 6869"  # 3: "hi"
    "19 35 00 10 c801"  # 4: [0, 8, 100]
    "19 2c 1502 00 00"  # 5: [{1: 1}, {}]
    "1c 26 feffffffffffffffff01 00"  # 6: {2: 2 ** 63 - 1}
    "07 d00f 0000000000000000"  # 1000: a double
    "00"
)
SHAPE = (INT, BOOL, BINARY, INT_SET, STRUCTS, (INT, INT), INT)


def test_fields_are_decoded_by_their_shape():
    (*simple, offsets, nested, absent), end = read_struct(b"??" + ENCODED + b"?", 2, SHAPE)
    assert simple == [-3, True, b"hi", 1 | 1 << 8 | 1 << 63]
    assert (list(offsets), nested, absent, end) == ([17, 20, 21], [None, 2**63 - 1], None, 2 + len(ENCODED))
    assert read_struct(ENCODED, 15, (INT,)) == ([1], 18)
    assert read_struct(ENCODED, 0, (None, BOOL)) == ([None, True], len(ENCODED))


@each("size", range(len(ENCODED)))
def test_an_incomplete_struct_is_an_error(size):
    for shape in SHAPE, ():
        with pytest.raises(ValueError, match="invalid Thrift"):
            read_struct(ENCODED[:size], 0, shape)


@each(
    ("encoded", "shape"),
    [
        *[(ENCODED, (kind,)) for kind in (BOOL, BINARY, INT_SET, STRUCTS, ())],
        (ENCODED, (None, None, None, STRUCTS)),
        (bytes.fromhex("19 fc ffffffff0f 00"), (STRUCTS,)),
        (b"\x1c" * 100 + bytes(101), ()),
    ],
)
def test_other_types_huge_lists_and_deep_nesting_are_errors(encoded, shape):
    with pytest.raises(ValueError, match="invalid Thrift"):
        read_struct(encoded, 0, shape)
