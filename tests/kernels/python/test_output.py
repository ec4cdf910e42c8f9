"""Lines of a job's output: what is written is read back, whatever it is."""

from __future__ import annotations

from collections import namedtuple

import pytest
import reference
from each import each
from hypothesis import given
from hypothesis import strategies as st

from mrcore.engine.python.literals import literal
from mrcore.formats.typed_text import parse_line
from mrcore.kernels.python.chain import Chain, YieldError
from mrcore.kernels.python.output import Output, escape, lines_of
from tests.support.random_keys import VALUES

Point = namedtuple("Point", "x y")

scalars = (
    st.none()
    | st.booleans()
    | st.integers()
    | st.floats(allow_nan=False)
    | st.binary()
    | st.text(st.characters(exclude_categories=()))
)
values = st.recursive(
    scalars, lambda inner: st.lists(inner) | st.tuples(inner, inner) | st.dictionaries(st.text(), inner)
)


def written(pairs: list[object], columns: int = 2, **options: object) -> tuple[bytes, tuple[str | None, ...]]:
    chunks: list[bytes] = []
    output = Output(lambda view: chunks.append(bytes(view)), columns=columns, literal=literal, **options)
    chain = Chain([], output)
    for pair in pairs:
        chain.push(pair)
    output.finish()
    return b"".join(chunks), output.types


@given(st.lists(st.tuples(values, values), max_size=4))
def test_pairs_of_any_values_come_back(pairs: list[tuple[object, object]]) -> None:
    text, types = written(pairs)
    lines = text.split(b"\n")[:-1]
    found = [parse_line(line, types) for line in lines]
    assert repr(found) == repr(pairs)


@given(st.lists(st.tuples(st.text(st.characters(exclude_categories=("Cs",))), st.binary())))
def test_plain_columns_are_written_like_the_reference(pairs: list[tuple[str, bytes]]) -> None:
    assert written(pairs)[0] == b"".join(map(reference.output, pairs))


SCALARS = st.text() | st.integers() | st.binary() | st.floats() | st.none() | st.booleans()


@given(st.lists(st.lists(SCALARS) | st.lists(SCALARS).map(tuple), min_size=1))
def test_lists_and_tuples_are_python_literals_however_they_are_written(values: list[object]) -> None:
    """Those of plain strings and ints are written natively, all others by Python: nobody can tell which."""
    text, types = written(values, columns=1)
    assert text == b"".join(literal(value, False) + b"\n" for value in values)
    assert types == ("literal",)


@each(
    "value",
    [
        [],
        (),
        ("a",),
        ["a"],
        ("a", 1),
        [-(2**63) + 1, 2**63 - 1, 2**63],
        [True],
        [["a"]],
        ["it's"],
        ["\\"],
        ["\x7f"],
        ["\x1f\t"],
        ["é"],
        ["~ "],
        ["\udc80"],
        ["a", 1.5, "b"],
    ],
)
def test_edge_case_lists_are_written_as_python_literals(value: object) -> None:
    assert written([value], columns=1)[0] == literal(value, False) + b"\n"
    assert written([1, value], columns=1)[0] == b"1\n" + literal(value, True) + b"\n"


def test_a_column_of_objects_without_literals_round_trips() -> None:
    made = [Point(1, 2), float("inf"), {3}, 10**5000]
    text, types = written(made, columns=1)
    assert types == ("literal",)
    assert [parse_line(line, types) for line in text.splitlines()] == made


def test_types_may_be_given() -> None:
    text, types = written([(1, 2.5)], types=("str", "float"))
    assert types == ("str", "float")
    assert text == b"\\:1\t2.5\n"
    assert parse_line(text, types) == (1, 2.5)


def test_an_element_that_is_not_a_pair_is_refused() -> None:
    with pytest.raises(YieldError, match="pair"):
        written([(1, 2, 3)])


def test_keyed_lines_are_the_text_after_their_keys() -> None:
    blocks: list[bytes] = []
    output = Output(lambda view: blocks.append(bytes(view)), columns=1, keyed=True)
    chain = Chain([], output)
    for n in range(50_000):
        chain.push(n)
    output.finish()
    assert len(blocks) > 1
    assert b"".join(lines_of(block) for block in blocks) == b"".join(b"%d\n" % n for n in range(50_000))


def test_no_more_is_taken_than_the_limit() -> None:
    class Enough(Exception):
        pass

    output = Output(lambda view: None, columns=1, limit=2, enough=Enough)
    chain = Chain([], output)
    chain.push(1)
    chain.push(2)
    with pytest.raises(Enough):
        chain.push(3)
    assert output.records == 2


@given(st.binary())
def test_escaped_text_has_no_tab_and_no_newline(text: bytes) -> None:
    assert not set(escape(text)) & {9, 10}


def test_dates_and_decimals_in_the_first_column_are_text_that_comes_back() -> None:
    values = [value for letter in "dtzhlm" for value in VALUES[letter]]
    for first in "a", None, *[VALUES[letter][0] for letter in "dthlm"]:
        pairs = [(key, 0) for key in (first, *values, *[("\t'Decimal(", (value, None), -1.5) for value in values])]
        text, types = written(pairs)
        assert (rb"\!" in text) == (first == "a")  # a column of str needs no version 7, and so has no calls
        assert repr([parse_line(line, types) for line in text.splitlines()]) == repr(pairs)
    assert written([(1, values[0])])[0].startswith(b"1\t\\!")  # as in earlier releases


@each("text", [b"datetime.date.today()", b"Decimal('x')", b"datetime.date(10**99)", b"print(Decimal(1))"])
def test_a_line_calls_nothing_but_the_classes_of_keys(text: bytes) -> None:
    with pytest.raises(ValueError, match=r"not a valid literal|malformed"):
        parse_line(text, ("repr",))
