"""From the options of GNU sort to an order. tests/fuzz/test_against_gnu_sort.py compares the errors with GNU's."""

import msgspec
import pytest

from mrcore.errors import UsageError
from mrcore.formats.text.line_order import LineOrder, SortKey
from mrcore.formats.text.sort_options import line_order


@pytest.mark.parametrize(
    ("keys", "letters", "resolved"),
    [
        ([], "r", []),
        ([], "nr", ["1nr"]),
        ([], "b", ["1b"]),
        (["2,2", "3.2,4.5"], "bfr", ["2b,2bfr", "3.2b,4.5bfr"]),
        (["2,2n", "1b", "1,1b", "3r"], "fr", ["2,2n", "1b", "1,1b", "3r"]),
        (["1r"], "nd", ["1r"]),  # no key inherits the incompatible pair
        (["1i,1dV"], "", ["1,1dV"]),
        ([" +01.1,10.0"], "", ["1,10"]),
    ],
)
def test_a_key_inherits_all_global_letters_or_none(keys, letters, resolved):
    order = line_order(keys, letters)
    assert [str(key) for key in order.keys] == resolved
    assert order.reverse == ("r" in letters)
    assert line_order(resolved).keys == order.keys


def test_huge_positions_are_clamped_and_fit_in_a_task_spec():
    order = line_order(["9" * 5000 + ",1." + "9" * 20], separator="\\0", zero_terminated=True)
    assert order == LineOrder((SortKey(2**63 - 1, 1, 1, 2**63 - 1),), separator=0, terminator=0)
    assert msgspec.msgpack.decode(msgspec.msgpack.encode(order), type=LineOrder) == order


def test_record_keys_are_ranges_of_bytes():
    order = line_order(letters="r", record_size=100, record_keys=["0:10", "90:10n"])
    assert order.keys == (SortKey(1, 1, 1, 10, reverse=True), SortKey(1, 91, 1, 100, ordering="numeric"))


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"keys": ["0"]}, "field number is zero"),
        ({"keys": ["1R"]}, r"random order \(-R\) is not supported"),
        ({"letters": "nxr"}, "invalid ordering option 'x'"),
        ({"letters": "rnd"}, "options '-dn' are incompatible"),
        ({"separator": "\\t"}, r"a shell writes a tab as \$'\\t'"),
        ({"separator": "é"}, "must be one byte"),
        ({"record_size": -1}, "invalid record size -1"),
        ({"record_keys": ["0:10"]}, "needs a record size"),
        ({"record_size": 8, "keys": ["1"]}, "have no fields"),
        ({"record_size": 8, "letters": "b"}, "'-b' does not apply"),
        ({"record_size": 8, "record_keys": ["1:8"]}, "ends at byte 9, but a record has 8"),
        ({"record_size": 8, "record_keys": ["1:0"]}, "invalid record key '1:0'"),
        ({"record_size": 8, "record_keys": ["1-2"]}, "invalid record key '1-2'"),
    ],
)
def test_invalid_options_are_refused(options, message):
    with pytest.raises(UsageError, match=message):
        line_order(**options)
