"""mrcore's NamedTuple behaves as that of the standard library."""

from __future__ import annotations

import copy
import inspect
import pickle
import typing

import msgspec
import pytest

from mrcore.base import tuples


class Ours(tuples.NamedTuple):
    """A point."""

    x: int
    tags: tuple[str, ...] = ()

    @property
    def twice(self):
        return 2 * self.x


class Theirs(typing.NamedTuple):
    """A point."""

    x: int
    tags: tuple[str, ...] = ()

    @property
    def twice(self):
        return 2 * self.x


def observed(kind):
    one = kind(tags=("a",), x=1)
    copies = [pickle.loads(pickle.dumps(one)), copy.deepcopy(one), one._replace(x=2), kind._make([3, ()]), kind(4)]
    copies.append(msgspec.msgpack.decode(msgspec.msgpack.encode([5]), type=kind))
    return (
        [(tuple(made), type(made) is kind, hash(made)) for made in copies],
        repr(one).removeprefix(kind.__name__),
        one._asdict(),
        one.twice,
        one.tags,
        kind._fields,
        kind._field_defaults,
        kind.__match_args__,
        kind.__doc__,
        list(inspect.signature(kind).parameters),
        typing.get_type_hints(kind),
        hasattr(one, "__dict__"),
    )


def test_our_named_tuple_behaves_like_the_standard_one():
    assert observed(Ours) == observed(Theirs)


def test_misuse_of_a_named_tuple_raises_an_error():
    with pytest.raises(TypeError, match=r"Ours.__new__\(\) missing 1 required positional argument: 'x'"):
        Ours()
    with pytest.raises(ValueError, match="'y'"):
        Ours(1)._replace(y=2)
    with pytest.raises(AttributeError):
        Ours(1).x = 2
    with pytest.raises(TypeError, match="a required field after an optional one"):

        class Wrong(tuples.NamedTuple):
            x: int = 0
            y: int
