"""What an error about a key advises is a key, and the same in every process."""

import datetime
import enum
import fractions
import pathlib
import typing
import uuid

import numpy as np
import pytest

from mrcore.kernels.python.key_types import DEPTH_MAX, KeyTypeError, kinds_of, show_kinds


class Color(str, enum.Enum):  # noqa: UP042  # whose str() is not its value
    RED = "red"


class Number(enum.IntEnum):
    ONE = 1


class Tagged(enum.Enum):
    A = (1, "a")


class Text(str):
    pass


class Other(str):
    def __str__(self):
        return "other"


class Row(typing.NamedTuple):
    a: int


class Day(datetime.date):
    pass


ADVICE = [
    (Color.RED, "key.value", "red"),
    (Number.ONE, "key.value", 1),
    (Tagged.A, "key.value", (1, "a")),
    (Text("x"), "str(key)", "x"),
    (Other("x"), "str.__str__(key)", "x"),
    (Row(1), "tuple(key)", (1,)),
    ([1, None], "tuple(key)", (1, None)),
    ({2, 1}, "tuple(sorted(key))", (1, 2)),
    ({"b": 1, "a": 2}, "tuple(sorted(key.items()))", (("a", 2), ("b", 1))),
    (bytearray(b"x"), "bytes(key)", b"x"),
    (np.int64(3), "int(key)", 3),
    (np.uint8(3), "int(key)", 3),
    (np.bool_(True), "bool(key)", True),
    (np.float32(1.5), "float(key)", 1.5),
    (np.float64(1.5), "float(key)", 1.5),
    (np.str_("x"), "str(key)", "x"),
    (np.array([1], "u1"), "key.tobytes()", b"\1"),
    (Day(2020, 1, 1), "key.isoformat()", "2020-01-01"),
    (datetime.time(1, tzinfo=datetime.UTC), "key.isoformat()", "01:00:00+00:00"),
    (np.datetime64("2020-01-01"), "key.item()", datetime.date(2020, 1, 1)),
    (np.datetime64("NaT", "s"), "None", None),
    (np.datetime64(1, "ns"), "str(key)", "1970-01-01T00:00:00.000000001"),
    (fractions.Fraction(1, 2), "str(key)", "1/2"),
    (uuid.UUID(int=3), "str(key)", "00000000-0000-0000-0000-000000000003"),
    (pathlib.Path("x"), "str(key)", "x"),
]


@pytest.mark.parametrize(("key", "advice", "made"), ADVICE, ids=lambda value: type(value).__name__)
def test_the_advised_conversion_gives_a_valid_key(key, advice, made):
    with pytest.raises(KeyTypeError) as caught:
        kinds_of(key)
    assert str(caught.value).endswith(f"or tuples of these; write {advice}")
    assert eval(advice, {"key": key}) == made and kinds_of(made)


def test_the_advice_for_scalars_of_pandas_loses_no_nanosecond():
    pd = pytest.importorskip("pandas")
    for key, advice in [
        (pd.Timestamp(1000), "key.to_pydatetime()"),
        (pd.Timestamp(1), "key.value"),
        (pd.NaT, "None"),
        (pd.NA, "None"),
        (pd.Timedelta(1000), "key.to_pytimedelta()"),
        (pd.Timedelta(1), "key.value"),
    ]:
        test_the_advised_conversion_gives_a_valid_key(key, advice, eval(advice, {"key": key}))


@pytest.mark.parametrize(
    "key", [object(), [1, [2]], {1, "a"}, (object(),), len], ids=lambda value: type(value).__name__
)
def test_no_conversion_is_advised_if_none_gives_a_valid_key(key):
    with pytest.raises(KeyTypeError, match=r"or tuples of these$"):
        kinds_of(key)


def test_types_are_shown_as_python_writes_them():
    for key, shown in ((("a", (1, b"")), "tuple[str, tuple[int, bytes]]"), ((), "tuple[()]"), (1.5, "float")):
        assert show_kinds(kinds_of(key)) == shown


def test_tuples_are_keys_down_to_a_depth():
    key = ()
    for _ in range(DEPTH_MAX - 1):
        key = (key,)
    assert kinds_of(key) == "(" * DEPTH_MAX + ")" * DEPTH_MAX
    with pytest.raises(KeyTypeError, match=f"more than {DEPTH_MAX} deep"):
        kinds_of((key,))
