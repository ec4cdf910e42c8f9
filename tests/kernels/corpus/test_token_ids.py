"""The packer of token ids against ``struct``, with NumPy's arrays as the exporters."""

import random
import struct
import weakref

import pytest

from mrcore.kernels.corpus.token_ids import TokenPacker

np = pytest.importorskip("numpy")


def vector(*ids):
    return np.array(ids, np.int64)


@pytest.mark.parametrize(("width", "code", "entries"), [(2, "H", 1), (2, "H", 2**16), (4, "I", 2**24 + 2)])
def test_ids_become_little_endian_integers(width, code, entries):
    chance = random.Random(1)
    packer = TokenPacker(width, entries, ())
    for count in [*range(20), 10_000]:
        ids = [chance.choice([0, entries - 1, chance.randrange(entries)]) for _ in range(count)]
        assert packer.pack(vector(*ids)) == struct.pack(f"<{count}{code}", *ids)


@pytest.mark.parametrize("part", [slice(3, 9), slice(1, None, 3), slice(None, None, -2), slice(4, 5, 7), slice(5, 5)])
def test_a_view_gives_its_own_ids(part):
    ids = list(range(300, 320))
    assert TokenPacker(2, 320, ()).pack(vector(*ids)[part]) == struct.pack(f"<{len(ids[part])}H", *ids[part])


def test_ids_may_be_unaligned():
    ids = np.frombuffer(bytearray(b"\0" + struct.pack("<2q", 258, 3)), np.int64, offset=1)
    assert TokenPacker(2, 300, ()).pack(ids) == b"\2\1\3\0"


def test_a_special_id_anywhere_gives_none():
    packer = TokenPacker(2, 10, iter([0, 9]))
    assert packer.pack(vector(1, 8)) == b"\1\0\x08\0"
    assert [packer.pack(vector(*ids)) for ids in [(0,), (9, 1, 2), (1, 0, 2), (1, 2, 9)]] == [None] * 4


@pytest.mark.parametrize("width", [2, 4])
@pytest.mark.parametrize("token", [10, -1, 2**16 + 1, 2**32 + 1, -(2**63)])
def test_an_id_out_of_range_is_named(width, token):
    with pytest.raises(ValueError, match=f"the token id {token} is outside the vocabulary of 10"):
        TokenPacker(width, 10, ()).pack(vector(1, token))


@pytest.mark.parametrize(
    ("shape", "dtype"),
    [(2, "int32"), (2, "uint64"), (2, "float64"), (2, "bool"), (0, "int32"), ((), "int64"), ((1, 2), "int64")],
)
def test_other_tensors_are_refused(shape, dtype):
    with pytest.raises(ValueError, match="a vector of int64"):
        TokenPacker(2, 10, ()).pack(np.zeros(shape, dtype))


def test_an_exporter_must_give_a_capsule():
    class Exporter:
        def __dlpack__(self):
            return b"dltensor"

    with pytest.raises(ValueError, match="PyCapsule"):
        TokenPacker(2, 10, ()).pack(Exporter())


@pytest.mark.parametrize(("width", "entries"), [(0, 1), (1, 10), (8, 10), (2, 2**16 + 1), (4, 2**32 + 1)])
def test_the_width_must_hold_all_ids(width, entries):
    with pytest.raises(ValueError, match=f"{entries} ids in {width} bytes"):
        TokenPacker(width, entries, ())


@pytest.mark.parametrize("special_id", [-1, 10])
def test_a_special_id_must_be_in_range(special_id):
    with pytest.raises(ValueError, match=f"the special id {special_id} is out of range"):
        TokenPacker(2, 10, [special_id])


@pytest.mark.parametrize("token", [1, 9])
def test_the_tensor_is_released(token):
    ids = vector(token)
    watcher = weakref.ref(ids)
    TokenPacker(2, 10, [9]).pack(ids)
    del ids
    assert watcher() is None
