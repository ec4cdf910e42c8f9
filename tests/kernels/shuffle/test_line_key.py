"""Normalized sort keys of lines. tests/fuzz/test_against_gnu_sort.py compares them with GNU sort itself."""

import itertools
import random

import pytest

from mrcore.formats.text.line_order import LineOrder, SortKey
from mrcore.formats.text.sort_options import line_order
from mrcore.kernels.shuffle.line_key import LineKeys

NINES = b"9" * 125
ASCENDING = {  # by the argument of -k; "<" separates lines that differ, and "=" those that tie
    "1": b"<\0<\0\0<\x01<\t<\x0b<A<a<a\0<ab<\xff",
    "1f": b"a=A<ab=Ab<Z=z<_",
    "1d": b"=-\0\xff<a\tb<a b=a -b<ab=a.b",
    "1i": b"=\t\x7f<a b<a-b<ab=a\tb",
    "2,2": b"z=<y\ta<x  b<w a=v a z",
    "2b,2": b"z=z  <y\ta=w a<x  b",
    "1.2,1.3": b"z=<y a=x ab<wab",
    "2,1": b"a b=c d",
    "1n": b"-1%s<-%s<-10<-9.5<-.5<=-=-0=0.00=+1=x<.05<.5=0.50<1=1e5=1,000= 01<1.01<10<%s<1%s<10%s" % ((NINES,) * 5),
    "1h": b"-1G<-2000K<-1K<-5<0=0K=K<1=1R=1m<2000=2\x80000K<1K=1k=1Ki<2000K<.5M<1M<1Y",
    "1g": b"=x=-=.<nan=NaN<-nan<nan(1)<-inf=-1e9999<-1<0=-0=0x=1e-9999<1e-4940<1e-40<1=+1=1e"
    b"=1.%s1<1.000000000000000001<16=0x10=0x.8p5<1e40<1e4000<inf=INFINITY" % (b"0" * 40),
    "1M": b"=ja=x<JAN=january= Jan<feb<Dec",
    "1V": b"<.<..<.a<.d3<.d20<~<0=00<1~<1<1%<1.9<1.10~rc1<1.10=1.010<a=a0<a0.b<a.b<a.tar.gz<a1<az<a%",
    "1Vdf": b"=.<a9=A.9<a10",
}


@pytest.mark.parametrize("reverse", ["", "r"])
def test_keys_order_and_tie_as_documented_and_none_is_a_prefix_of_another(reverse):
    for option, text in ASCENDING.items():
        keys = LineKeys(line_order([option + reverse]))
        ranked = [(rank, line) for rank, ties in enumerate(text.split(b"<")) for line in ties.split(b"=")]
        for (low_rank, low), (high_rank, high) in itertools.combinations(ranked, 2):
            a, b = (keys.key(high), keys.key(low)) if reverse else (keys.key(low), keys.key(high))
            assert a == b if low_rank == high_rank else a < b and not b.startswith(a), (option, low, high)


@pytest.mark.parametrize("separator", [None, b",", b"\0", b"\xff"])
def test_a_field_is_found_at_every_offset(separator):
    keys = LineKeys(line_order(["2b,2"], separator=separator))
    gap = separator or b"\t"
    for before, size in itertools.product(range(1, 40), range(1, 40)):
        field = (b"\x01!\x80" * size)[:size]
        assert keys.key(b"\r" * before + gap + field + gap + b"x") == LineKeys(line_order(["1"])).key(field)


def test_the_last_resort_follows_only_the_global_direction():
    lines = [b"a 1", b"b 0", b"a 1\0", b"a 2"]

    def by(*options, **more):
        return sorted(lines, key=LineKeys(line_order(*options, **more)).full_key)

    assert by(["1,1"], "r") == by([], "r", stable=True) == [b"b 0", b"a 2", b"a 1\0", b"a 1"]
    assert by(["1,1r"]) == by(["1,1"], "r", stable=True) == [b"b 0", b"a 1", b"a 1\0", b"a 2"]


def test_the_key_of_a_record_is_its_bytes():
    keys = LineKeys(line_order(record_size=100, record_keys=["90:10", "0:2r"]))
    record = b"\0\n" + random.Random(1).randbytes(98)
    assert keys.key(record) == record[90:] + b"\xff\xf5"
    assert 12 <= keys.bound(100) <= 14


def test_keys_are_short():
    assert len(LineKeys(line_order(["1n"])).key(b"123456789012")) == 7
    assert LineKeys(line_order(["2,2"])).bound(100 << 20) == (100 << 20) + 1


@pytest.mark.parametrize(
    "order",
    [
        LineOrder((SortKey(start_field=0),)),
        LineOrder((SortKey(start_char=0),)),
        LineOrder((SortKey(ordering="numeric", ignore="nonprinting"),)),
        LineOrder((SortKey(2),), record_size=4),
        LineOrder((SortKey(end_field=1),), record_size=4),
        LineOrder(separator=256),
        LineOrder(terminator=255),
    ],
)
def test_an_invalid_order_is_refused(order):
    with pytest.raises(ValueError, match=r"invalid|must be a range"):
        LineKeys(order)


def test_only_one_line_or_record_has_a_key():
    for order in line_order(["1"]), line_order(record_size=4):
        with pytest.raises(ValueError, match="expected one line or record"):
            LineKeys(order).key(b"a\nb")


def test_general_numbers_are_rounded_once_to_the_long_double_of_x86_64():
    key = LineKeys(line_order(["1g"])).key
    zeros = b"0" * 30
    assert key(b"1") == key(b"0x1.0000000000000001") < key(b"0x1.0000000000000001%s1" % zeros)  # ties go to even
    assert key(b"0x1.0000000000000002") == key(b"0x1.0000000000000002" + b"f" * 30) < key(b"0x1.0000000000000003")
    assert key(b"0") == key(b"1e-4951") < key(b"3e-4951") == key(b"4e-4951") < key(b"7e-4951")
    assert key(b"0x1.fffffffffffffffep16383") < key(b"0x1.ffffffffffffffffp16383") == key(b"inf")
