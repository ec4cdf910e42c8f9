"""Lines of Python jobs: what was written is read back with its types, whatever stands in it."""

import os
import string

import pytest
from each import each
from hypothesis import given, settings
from hypothesis import strategies as st

from mrcore.engine.parts import open_part
from mrcore.engine.python.python_output import PythonOutput
from mrcore.engine.spec import PartWrite
from mrcore.errors import CorruptionError, InputError
from mrcore.formats.typed_text import parse_line, read_typed
from mrcore.kernels.python.chain import Chain, YieldError

TEXTS = st.text(st.characters(exclude_categories=()), max_size=8)
ODD = st.text(alphabet="\\\t\n\r:!tn\0\u2028é", max_size=8)
SCALARS = st.one_of(
    st.none(),
    st.booleans(),
    st.integers(),
    st.integers(-(1 << 200), 1 << 200),
    st.floats(allow_nan=False),
    TEXTS,
    ODD,
    st.binary(max_size=8),
    ODD.map(lambda text: text.encode()),
    st.complex_numbers(allow_nan=False),
)
VALUES = st.recursive(
    SCALARS,
    lambda inner: st.one_of(
        st.lists(inner, max_size=3),
        st.lists(inner, max_size=3).map(tuple),
        st.dictionaries(st.one_of(st.integers(), ODD), inner, max_size=3),
        st.frozensets(st.integers(), max_size=1),
    ),
    max_leaves=6,
)


def write(path, elements, columns, types=()):
    """Writes elements as a task does; the types of its columns."""
    if os.path.exists(path):
        os.unlink(path)
    with open_part(path, PartWrite(), sync=False, disk=None) as part:
        output = PythonOutput(part, columns, types)
        chain = Chain([], output.sink)
        for element in elements:
            chain.push(element)
        output.finish()
    return output.sink.types


def typed(value):
    """The value with all its types, and the sign of a zero."""
    return type(value), repr(value)


@pytest.fixture(scope="module")
def path(tmp_path_factory):
    return os.fsencode(tmp_path_factory.mktemp("typed") / "part")


@settings(max_examples=80, deadline=None, database=None, derandomize=True)
@given(elements=st.lists(st.tuples(VALUES, VALUES), max_size=6))
def test_pairs_come_back(path, elements):
    types = write(path, elements, 2)
    assert list(map(typed, read_typed(path, types))) == list(map(typed, elements))
    with open(path, "rb") as file:
        content = file.read()
    assert content.count(b"\n") == content.count(b"\t") == len(elements)


@settings(max_examples=60, deadline=None, database=None, derandomize=True)
@given(elements=st.lists(VALUES, max_size=6), kind=st.sampled_from([None, "int", "float", "str", "bytes", "literal"]))
def test_values_of_a_column_that_is_of_any_type_come_back(path, elements, kind):
    types = write(path, [(0, element) for element in elements], 2, ("int", kind) if kind else ())
    assert [typed(element) for _, element in read_typed(path, types)] == list(map(typed, elements))
    assert not kind or types[1] == kind or (kind in ("int", "float") and types[1] == "number")


@each(
    ("element", "text"),
    [
        (("a", 1), b"a\t1"),
        ((b"\xff\t", 0.1), b"\xff\\t\t0.1"),
        (("\\\n", -1), b"\\\\\\n\t-1"),
        (((), None), b"()\tNone"),
        ((1.0, float("inf")), b"1.0\tinf"),
        (({}, "é"), "{}\té".encode()),
        (([1, "\t"], 1), b"[1, '\\\\t']\t1"),
        ((True, ""), b"True\t"),
        (("\r", 1e100), b"\r\t1e+100"),
        (("\udc80", 1), b"\\:'\\\\udc80'\t1"),
    ],
)
def test_each_element_is_written_as_the_expected_line(path, element, text):
    types = write(path, [element], 2)
    with open(path, "rb") as file:
        assert file.read() == text + b"\n"
    assert typed(parse_line(text, types)) == typed(element)


def test_a_value_of_another_type_than_its_column_gets_a_marker_prefix(path):
    elements = [(value, 0) for value in ["a", b"a", 1, "\\:1", 1.5, None, (1, 2), {1}]]
    assert write(path, elements, 2) == ("str", "int")
    with open(path, "rb") as file:
        lines = file.read().replace(b"\t0\n", b"\n").splitlines()
    assert lines[:7] == [b"a", rb"\:b'a'", rb"\:1", rb"\\:1", rb"\:1.5", rb"\:None", rb"\:(1, 2)"]
    assert lines[7].startswith(rb"\!gA")
    assert list(read_typed(path, ("str", "int"))) == elements


@settings(max_examples=60, deadline=None, database=None, derandomize=True)
@given(elements=st.lists(st.one_of(st.integers(), st.floats(allow_nan=False)), min_size=1, max_size=6))
def test_ints_and_floats_of_one_column_are_plain_numbers(path, elements):
    types = write(path, [(element, element) for element in elements], 2)
    assert [tuple(map(typed, pair)) for pair in read_typed(path, types)] == [(typed(v), typed(v)) for v in elements]
    with open(path, "rb") as file:
        assert [line.split(b"\t")[1].decode() for line in file.read().splitlines()] == list(map(repr, elements))


LINES = st.lists(st.one_of(ODD, st.text(st.characters(exclude_categories=["Cs"]))).map(lambda t: t.replace("\n", "")))


@settings(max_examples=60, deadline=None, database=None, derandomize=True)
@given(lines=LINES, binary=st.booleans())
def test_text_is_written_as_it_is(path, lines, binary):
    elements = [line.encode() for line in lines] if binary else lines
    types = write(path, elements, 1)
    with open(path, "rb") as file:
        assert file.read() == "".join(line + "\n" for line in lines).encode()
    assert list(read_typed(path, types)) == elements
    assert types == (("bytes line" if binary else "str line") if lines else None,)


@pytest.mark.parametrize(
    ("elements", "said"),
    [
        (["a", "a\nb"], r"contains a newline: 'a\\nb': write_text writes one line each"),
        ([b"\n"], "contains a newline"),
        (["a", b"a"], "mixed str and bytes elements"),
        ([b"a", 1], "mixed bytes and int elements"),
        ([1, "a"], "mixed int and str elements"),
        ([None, ""], "mixed literal and str"),
        (["\ud800"], "as UTF-8: '.ud800'"),
    ],
    ids=str,
)
def test_an_element_that_cannot_be_a_text_line_is_refused(path, elements, said):
    with pytest.raises(YieldError, match=said):
        write(path, elements, 1)


def test_lines_that_version_1_wrote_read_the_same(path):
    with open(path, "wb") as file:
        file.write(b"1\t\\:2\n\\:2.5\ta\\tb\\\\\n-3\t\n")
    assert list(read_typed(path, ("int", "str"))) == [(1, 2), (2.5, "a\tb\\"), (-3, "")]
    with open(path, "wb") as file:  # of write_text
        file.write(b"a\\tb\\\\\n\\:1\n")
    assert list(read_typed(path, ("str",))) == ["a\tb\\", 1]


@each("text", string.printable + "\0\udc80\u2028")
def test_any_character_after_a_backslash_or_marker_round_trips(path, text):
    for value in (f"\\{text}", f"\\:{text}", f"\\!{text}", text * 3):
        elements = [(value, value.encode("utf-8", "surrogateescape")), ("", b"")]
        assert list(read_typed(path, write(path, elements, 2))) == elements


BAD = {
    "too few columns": (b"a\n", ("str", "int")), "too many": (b"a\tb\tc\n", ("str", "str")),
    "no int": (b"x\n", ("int",)),
    "no float": (b"1,5\n", ("float",)), "no UTF-8": (b"\xff\n", ("str",)), "no literal": (b"[1\n", ("literal",)),
    "a call": (b"print(1)\n", ("literal",)), "a mark and no literal": (b"\\:(\n", ("str",)),
    "no base64": (b"\\!***\n", ("str",)), "no pickle": (b"\\!AAAA\n", ("str",)), "no type": (b"a\n", (None,)),
    "empty pickle": (b"\\!\n", ("str",)), "cut pickle": (b"\\!gAVLBQ==\n", ("str",)),
}  # fmt: skip


@each("name", BAD)
def test_malformed_lines_are_reported_as_corruption(path, name):
    line, types = BAD[name]
    good = {"str": b"ok", "int": b"1", "float": b"1.5", "literal": b"[]", None: b"1"}
    first = b"\t".join(good[kind] for kind in types) + b"\n"
    with open(path, "wb") as file:
        file.write(first + line)
    with pytest.raises(CorruptionError, match=f"not a line of a job's output: .*part, byte {len(first)}: "):
        list(read_typed(path, types))


def test_a_missing_part_is_an_input_error(path):
    with pytest.raises(InputError, match="no such file"):
        list(read_typed(path + b"-none", ("str",)))
