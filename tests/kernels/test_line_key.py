"""Normalized sort keys of lines."""

from mrcore.formats.line_order import LineOrder, SortKey
from mrcore.kernels.line_key import LineKeys


def test_numbers_in_a_field() -> None:
    keys = LineKeys(LineOrder((SortKey(2, end_field=2, ordering="numeric"),)))
    lines = [b"e -10", b"d -.5", b"c x", b"b 9 9", b"a 10"]
    assert sorted(reversed(lines), key=keys.key) == lines
