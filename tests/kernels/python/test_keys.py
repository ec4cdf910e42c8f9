"""The bytes of keys are equal and ordered as Python has the keys, whatever other keys their task has seen."""

import functools
import itertools
import random
import struct
from datetime import date, datetime, time, timedelta
from decimal import Decimal

import pytest

from mrcore.errors import CorruptionError
from mrcore.kernels.python.codec import KeyCodec, decode_key, encode_key
from mrcore.kernels.python.key_types import KeyTypeError, common_kinds, kinds_of, show_kinds
from tests.support.random_keys import INT_MAX, NOON, VALUES, ZONES, none_last, random_key, random_type

NONE = b"\xff" * 32 + bytes.fromhex("fe9c4ed173b82ae5 ffffffff")


def bytes_of(key):
    return encode_key(key)[0]


def type_of(keys):
    return functools.reduce(common_kinds, map(kinds_of, keys))


@pytest.mark.parametrize("seed", range(4))
def test_bytes_are_ordered_and_equal_as_the_keys_are(seed):
    draw = random.Random(seed)
    for _ in range(100):
        kind = random_type(draw)
        may_be_shorter = draw.random() < 0.3
        keys = sorted([random_key(draw, kind, may_be_shorter=may_be_shorter) for _ in range(40)], key=none_last)
        kinds = type_of(keys)
        assert type_of(draw.sample(keys, len(keys))) == kinds
        for key, following in itertools.pairwise(keys):
            assert bytes_of(key) == bytes_of(following) if key == following else bytes_of(key) < bytes_of(following)
        for key in keys:
            assert encode_key(key, kinds) == (bytes_of(key), kinds)
            decoded = decode_key(bytes_of(key), kinds)
            assert (decoded, kinds_of(decoded)) == (key, kinds_of(key))


def test_descending_elements_are_in_the_reverse_order():
    draw = random.Random(0)
    for _ in range(200):
        kind = (random_type(draw, 0), random_type(draw, 1), random_type(draw, 0))
        descending = [draw.random() < 0.5 for _ in kind]
        keys = [tuple(random_key(draw, element) for element in kind) for _ in range(30)]
        for at in reversed(range(3)):
            keys.sort(key=lambda key, at=at: none_last(key[at]), reverse=descending[at])
        codec = KeyCodec(descending=descending)
        assert [codec.key_of(data) for data in sorted(map(codec.bytes_of, keys))] == keys
    codec = KeyCodec("(ii)", [False, True])
    for key in None, (1,), (1, 2, 3):
        with pytest.raises(KeyTypeError, match=r"a value for each|one length"):
            codec.bytes_of(key)


def bytes_of_earlier_releases(key, *, is_inner=False):
    if type(key) is tuple:
        return b"".join(bytes_of_earlier_releases(element, is_inner=True) for element in key)
    if type(key) is int:
        return (key + (1 << 63)).to_bytes(8)
    if type(key) is float:
        bits = int.from_bytes(struct.pack(">d", key + 0.0))
        return (bits ^ ((1 << 64) - 1 if bits >> 63 else 1 << 63)).to_bytes(8)
    text = key.encode() if type(key) is str else key
    return text.replace(b"\0", b"\0\xff") + b"\0\0" if is_inner else text


def test_the_keys_of_earlier_releases_keep_their_bytes():
    long_texts = [b"\xff" * 100, *[b"\0" * size + b"x" * size for size in (84, 85, 127, 128, 255, 256, 5000)]]
    values = [*long_texts, *[value for letter in "bsif" for value in VALUES[letter]]]
    for key in [*values, *itertools.product(values, repeat=2), (), ((), (1, ("a",))), (INT_MAX,) * 9]:
        assert encode_key(key)[0] == bytes_of_earlier_releases(key)
        assert decode_key(*encode_key(key)) == key


@pytest.mark.parametrize(
    ("key", "letters", "stored"),
    [
        (None, "n", NONE.hex()),
        (True, "?", "01"),
        (date(1970, 1, 1), "d", "000af93a"),
        (("a", None), "(sn)", "610000" + NONE[:-1].hex() + "fd"),
        (datetime(1, 1, 1, 0, 0, 1), "t", "00000000000f4240"),
        (datetime(1, 1, 1, 14, 0, 1, tzinfo=ZONES[1]), "z", "00000000000f4240"),
        (time(0, 0, 1), "h", "00000f4240"),
        (timedelta(-1, 1), "l", "3b9ac9ff00000f4240"),
        (Decimal("12.50"), "m", "04800000000000000131323500"),
        (Decimal("-0.5"), "m", "028000000000000000caff"),
    ],
)
def test_the_stored_bytes_are_those_of_the_manual(key, letters, stored):
    assert encode_key(key) == (bytes.fromhex(stored), letters)


def test_none_sorts_last_except_for_keys_of_more_than_32_high_bytes():
    high = [b"\xff" * 32, b"\xff" * 32 + b"\x01", None, b"\xff" * 33, b"\xff" * 100]
    for keys in high, [(key, 1) for key in high]:
        assert sorted(keys, key=bytes_of) == keys
        assert [decode_key(bytes_of(key), type_of(keys)) for key in keys] == keys


def test_none_among_many_of_the_largest_ints_is_found_in_its_place():
    keys = list(itertools.product([INT_MAX, None, 0], repeat=6))
    assert [decode_key(bytes_of(key), "(iiiiii)") for key in keys] == keys


def test_a_key_that_imitates_none_is_refused():
    signature = int.from_bytes(NONE[32:40]) - (1 << 63)
    for key in NONE, (NONE[:-1] + b"\xfe", None), (INT_MAX, signature, 5):
        with pytest.raises(ValueError, match="encodes None; write repr"):
            encode_key(key)


@pytest.mark.parametrize(
    ("first", "second", "remedy"),
    [
        (1, True, r"int\(x\) for the bool"),
        (1, 1.0, r"float\(x\) for the int"),
        (Decimal(1), 1, r"Decimal\(x\)"),
        (date.min, datetime.min, r"x.date\(\)"),
        (datetime.min, NOON, "give each datetime a zone"),
        ("a", b"a", "encode"),
        ((None, 1), ("a", False), r"int\(x\)"),
        ("a", ("a",), "one type"),
        (((1,), 2), ((1, 1), 2), "fill the shorter"),
        ((1,), (1, ()), "fill the shorter"),
    ],
)
def test_types_that_do_not_mix_are_refused_in_either_order(first, second, remedy):
    for before, key in (first, second), (second, first):
        with pytest.raises(KeyTypeError, match=f"a key of type .*, but earlier keys were of type .*: .*{remedy}"):
            encode_key(key, kinds_of(before))


def test_whether_keys_mix_does_not_depend_on_their_order_or_their_tasks():
    keys = [None, (), (1,), (None,), (1, ()), (1, (2,)), (1, (2, 3)), (1, None, 4), (1, (None,), None), ((), 1)]
    for chosen in itertools.combinations(keys, 3):
        verdicts = set()
        for order in itertools.permutations(chosen):
            try:
                verdicts.add(type_of(order))
            except KeyTypeError:
                verdicts.add(None)
        (kinds,) = verdicts
        if kinds is not None:
            assert tuple(decode_key(bytes_of(key), kinds) for key in chosen) == chosen
    assert show_kinds(type_of([("a", None), ("a", None, 1)])) == "tuple[str, None, optional int]"


def test_damaged_bytes_give_a_key_or_the_error_for_that():
    draw = random.Random(1)
    for _ in range(3000):
        data, kinds = encode_key(random_key(draw, random_type(draw)))
        at = draw.randint(0, len(data))
        try:
            decode_key(data[:at] + draw.randbytes(draw.randrange(3)) + data[at + draw.choice([1, 2, 99]) :], kinds)
        except CorruptionError as error:
            assert "key" in str(error)
