"""Many values in one test: ``@each`` instead of ``@pytest.mark.parametrize``, where the values are of one behaviour.

An id costs some milliseconds in every process of a test run, before it is run: ten thousand of them cost more than
most of what they tested. So a family over every length, byte, cut or size is one test, which loops. When it fails
the note under its traceback says with which values, and :func:`pytest.mark.parametrize` put in its place runs that one
alone. It is not for tests whose fixtures must be new each time, such as a folder or the command.
"""

from __future__ import annotations

import functools
import inspect
import itertools
from collections.abc import Callable, Iterable
from typing import Any

import pytest

SHOWN_CHARS = 300  # of the values in a note


def each(names: str | tuple[str, ...], values: Iterable[Any]) -> Callable[[Callable[..., None]], Callable[..., None]]:
    """Runs a test with each of the values, in their order, until one fails.

    Args:
        names: of the arguments that they are for, as ``parametrize`` takes them.
        values: of one argument, or a tuple for several; at least one, or the test fails.
    """
    words = names.replace(",", " ").split() if isinstance(names, str) else list(names)
    kept = list(values)

    def decorate(function: Callable[..., None]) -> Callable[..., None]:
        signature = inspect.signature(function)

        @functools.wraps(function)
        def test(*args: Any, **fixtures: Any) -> None:
            assert kept, "no values"
            for value in kept:
                given = dict(zip(words, value if len(words) > 1 else (value,), strict=True))
                try:
                    function(*args, **fixtures, **given)
                except BaseException as error:
                    error.add_note(f"with {given!r}"[:SHOWN_CHARS])
                    raise

        left = [parameter for name, parameter in signature.parameters.items() if name not in words]
        test.__signature__ = signature.replace(parameters=left)  # type: ignore[attr-defined]
        return test

    return decorate


def some(values: Iterable[Any], *kept: int, rest: str = "soak") -> list[Any]:
    """Values for ``parametrize``: those at these positions are run always; the others get the marker ``rest``.

    A tuple is of several arguments; a single one that is a sequence is to be a list.
    """
    found = list(values)
    assert kept and max(kept) < len(found), "nothing would be left"
    mark = getattr(pytest.mark, rest)
    marked = (pytest.param(*(value if type(value) is tuple else [value]), marks=mark) for value in found)
    return [value if at in kept else soak for at, (value, soak) in enumerate(zip(found, marked, strict=True))]


def thinned(*lists: Iterable[Any], rest: str = "soak") -> list[Any]:
    """Tuples for ``parametrize``: of all combinations, those whose positions add up to a multiple of the last list's
    length are run always; the others get the marker ``rest``.

    So each combination of the values of all lists but the last is run with one value of the last, and in turn with
    each of them (a Latin square, where there are two lists more).
    """
    found = [list(values) for values in lists]
    last = len(found[-1])
    return [
        values if sum(places) % last == 0 else pytest.param(*values, marks=getattr(pytest.mark, rest))
        for places, values in zip(
            itertools.product(*(range(len(values)) for values in found)), itertools.product(*found), strict=True
        )
    ]
