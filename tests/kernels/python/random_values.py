"""Seeded values of every kind that a user's function may yield: nested, shared, cyclic, subclassed, NaN and huge."""

import collections
import datetime
import struct

TEXTS = [
    "",
    "a",
    "id",
    "it's",
    'a "b"',
    "\\\t\n\0\x7f",
    "größe",
    "слово",
    "漢字" * 32,
    "漢" * 65,
    "😀",
    "x" * 255,
    "é" * 256,
]
ODD = [float("nan"), float("-inf"), 1 << 64, -(10**5000), "\ud800", datetime.date(2026, 1, 1), 2j, bytearray(b"x")]


def random_value(draw, *, odd_share=0.03):
    """Returns a list or a dict. With ``odd_share`` 0, its parts have only plain types, and it has no cycle."""
    seen = []

    def scalar():
        if draw.random() < odd_share:
            return draw.choice([*ODD, collections.OrderedDict(a=1), collections.Counter("aab")])
        match draw.randrange(6):
            case 0:
                return draw.choice([-1, 1]) * (1 << draw.randrange(63)) + draw.randrange(-1, 2)
            case 1:
                return draw.choice([draw.random(), -0.0, 1e16, 1e-5, struct.unpack("d", draw.randbytes(7) + b"A")[0]])
            case 2:
                return draw.choice(TEXTS)
            case 3:
                return draw.choice(TEXTS).encode()
            case 4:
                return f"word{draw.randrange(9)}"
        return draw.choice([None, True, False, -(1 << 63), (1 << 63) - 1])

    def part(depth):
        if seen and draw.random() < 0.1:
            return draw.choice(seen)
        return container(draw.choice([list, dict, tuple]), depth) if draw.random() < 0.5 / depth else scalar()

    def container(kind, depth):
        value = {} if kind is dict else []
        if kind is not tuple and draw.random() < 3 * odd_share:
            seen.append(value)  # before it is filled, so that it may come to contain itself
        for _ in range(draw.randrange(6)):
            if kind is dict:
                value[draw.choice([*TEXTS, 1, None, (1, "a")])] = part(depth + 1)
            else:
                value.append(part(depth + 1))
        seen.append(tuple(value) if kind is tuple else value)
        return seen[-1]

    return container(draw.choice([list, dict]), 0)


def nested(depth):
    value = [1.5]
    for _ in range(depth):
        value = [value]
    return value
