"""Random keys of pairs, mostly at the edges of their types, and their order in plain Python."""

import math
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal

INT_MAX = (1 << 63) - 1
NOON = datetime(2026, 3, 1, 12, tzinfo=UTC)
ZONES = [UTC, timezone(timedelta(hours=14)), timezone(-timedelta(hours=9, minutes=30)), timezone(timedelta(0, 1, 5))]
VALUES = {
    "b": [b"", b"\0", b"\0\0", b"\0\xff", b"a", b"a\0", b"\xfe", *[b"\xff" * size for size in (1, 7, 8)]],
    "s": ["", "\0", "a", "a\0", "a\t\\\n", "None", "é", "\U0010ffff", "long" * 20],
    "i": [-INT_MAX - 1, -1, 0, 1, 255, 256, INT_MAX - 1, INT_MAX, INT_MAX],
    "f": [-math.inf, -1.5, -0.0, 0.0, 5e-324, 1.0, 1.7976931348623157e308, math.inf],
    "?": [False, True],
    "d": [date.min, date(1969, 12, 31), date(1970, 1, 1), date(2024, 2, 29), date.max],
    "t": [
        datetime.min,
        datetime(1969, 12, 31, 23, 59, 59, 999999),
        datetime(1970, 1, 1),
        datetime(1970, 1, 1, fold=1),
        datetime.max,
    ],
    "z": [
        datetime.min.replace(tzinfo=UTC),
        datetime.max.replace(tzinfo=UTC),
        *map(NOON.astimezone, ZONES),
        *[NOON.replace(tzinfo=zone) for zone in ZONES],
    ],
    "h": [time.min, time(0, 0, 0, 1), time(12), time(12, fold=1), time.max],
    "l": [timedelta.min, -timedelta(0, 0, 1), timedelta(0), timedelta(0, 86399, 999999), timedelta(1), timedelta.max],
    "m": [
        Decimal(text)
        for text in (
            "-inf",
            "-1e999999",
            "-10",
            "-1.55",
            "-1.5",
            "-1.50",
            "-0.00",
            "0",
            "1e-999999",
            "0.05",
            "1",
            "1.000",
            "1.01",
            "100",
            "1e2",
            "1." + "0" * 50 + "1",
            "1e41",
            "inf",
        )
    ],
}


def random_type(draw, depth=2):
    """Returns a letter of :data:`VALUES`, or a tuple of types. Keys of such a type have up to three ints in a row."""
    if not depth or draw.random() < 0.4:
        return draw.choice([*VALUES, "i", "i"])
    kind = tuple(random_type(draw, depth - 1) for _ in range(draw.randrange(4)))
    return kind if repr(kind).count("i") + repr(kind).count("b") <= 3 else random_type(draw, depth)


def random_key(draw, kind, *, may_be_shorter=False):
    if draw.random() < 0.2:
        return None
    if type(kind) is not tuple:
        return draw.choice(VALUES[kind])
    if may_be_shorter and "()" not in repr(kind):
        kind = kind[: draw.randint(0, len(kind))]
    return tuple(random_key(draw, element) for element in kind)


def none_last(key):
    """Returns what ``sorted`` can compare in place of a key."""
    if key is None:
        return (1,)
    return 0, tuple(map(none_last, key)) if type(key) is tuple else key
