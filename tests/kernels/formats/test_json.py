"""The kernel of JSON lines on every CPU path of this machine, against the parser of the standard library."""

from __future__ import annotations

import base64
import json
import random
from collections.abc import Iterator
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from json_reference import json_lines
from text_windows import read_all

from mrcore.kernels.base import cpu
from mrcore.kernels.formats.json import FAULTS, JsonPass, JsonReader, shapes_of
from mrcore.kernels.values.columns import BATCH, Columns

SCAN = 32768  # MR_JSON_SCAN
Path = tuple[str, ...]


@pytest.fixture(scope="module", params=cpu.available(), autouse=True)
def level(request: pytest.FixtureRequest) -> Iterator[str]:
    """Runs each test once on each CPU path."""
    with cpu.forced(request.param):
        yield request.param


def reader_of(types: tuple[str, ...], paths: list[Path], *, guessed: bool = True) -> tuple[JsonReader, Columns]:
    columns = Columns(types)
    keys = [tuple([key.encode() for key in path]) for path in paths]
    return JsonReader(columns, keys, [guessed] * len(types)), columns


def read(text: bytes, types: tuple[str, ...], paths: list[Path], window: int = 0) -> tuple[list[tuple[Any, ...]], str]:
    """All rows before the first faulty one, and what is wrong with it."""
    reader, columns = reader_of(types, paths)
    return read_all(reader, columns, text, window)


PATHS: list[Path] = [("a",), ("b",), ("u", "a"), ("u",), ("u", "v", "b")]
KEYS = st.sampled_from(["a", "b", "u", "v", 'q"', "é"]) | st.text(max_size=4)
FLOATS = st.floats(allow_nan=False, allow_infinity=False)
LEAVES = st.none() | st.booleans() | st.integers() | FLOATS | st.text(max_size=9)
VALUES = st.recursive(
    LEAVES, lambda some: st.lists(some, max_size=3) | st.dictionaries(KEYS, some, max_size=4), max_leaves=9
)
OBJECTS = st.dictionaries(KEYS, VALUES)


@pytest.mark.sampled(3)
@given(
    st.lists(OBJECTS, max_size=6),
    st.booleans(),
    st.sampled_from([(",", ":"), (", ", ": "), (" ,\t", "  :\r")]),
    st.sampled_from([0, 1, 70]),
)
def test_any_objects_are_read_as_they_were_written(rows, ascii_only, separators, window):
    text = "\n".join(json.dumps(row, ensure_ascii=ascii_only, separators=separators) for row in rows).encode()
    types = ("json",) * len(PATHS)
    found, fault = read(text, types, PATHS, window)
    assert (found, bool(fault)) == json_lines(text, PATHS, types)
    assert (len(found), fault) == (len(rows), "")


PIECES = st.sampled_from(
    [
        "{",
        "}",
        "[",
        "]",
        ":",
        ",",
        "\n",
        " ",
        '"a"',
        '"b"',
        '"u"',
        '"x\\"\\\\"',
        '"',
        "\\",
        "1",
        "-2.5",
        "1e3",
        "01",
        "1.",
        "-",
        "null",
        "true",
        "nul",
        '{"a":1}',
        '{"a":"x","b":2.0}',
        '{"u":{"a":null,"v":[{}]}}',
    ]
)


@given(
    st.lists(PIECES, max_size=16),
    st.permutations(["int", "float", "string", "bool", "json"]),
    st.sampled_from([0, 1, 70]),
)
def test_any_text_is_refused_where_the_standard_library_refuses_it(pieces, types, window):
    text = "".join(pieces).encode()
    paths = [*PATHS[:3], ("c",), ("u", "v")]
    rows, fault = read(text, tuple(types), paths, window)
    assert (rows, bool(fault)) == json_lines(text, paths, tuple(types))


@given(st.binary(max_size=9) | st.sampled_from([bytes(size) for size in (47, 48, 49)]), st.data())
def test_bytes_are_in_base64(value, data):
    text = base64.b64encode(value).decode()
    if data.draw(st.booleans()):
        at = data.draw(st.integers(0, len(text)))
        text = text[:at] + data.draw(st.sampled_from(["=", "A", "-", "\n", "é", "+/"])) + text[at + 1 :]
    lines = [json.dumps({"a": text, "b": 1}), json.dumps({"a": text}).replace("/", "\\/"), '{"a":null}', '{"a":1}']
    lines = "\n".join(lines).encode()
    rows, fault = read(lines, ("binary", "int"), PATHS[:2])
    assert (rows, bool(fault)) == json_lines(lines, PATHS[:2], ("binary", "int"))


GOOD = {
    "int": ["0", "7", "-12", "123456789012", "1234567890123456", "-123456789012345", "12345678901234567", "null", "5 "],
    "float": ["0.5", "-1.25", "3", "1e5", "0.1234567890123", "null", "-Infinity", "9007199254740992"],
    "string": ['""', '"x"', '"a,b}"', '"é"', '"\\n\\u00e9"', '"longer than a lane of bytes"', "null"],
    "bool": ["true", "false", "null"],
}
BAD = ["01", "-", "-01", "1.", ".5", "nul", "truth", "1,", "1}", '"\t"', '"a', '"\\x"', "[1]", "{}", "", "9" * 20]
BAD += ["inf", "9007199254740993"]


@given(
    st.data(),
    st.permutations(["int", "float", "string", "bool"]),
    st.sampled_from([("a", "b", "c"), ("b", "x", "d")]),
    st.sampled_from(["", " "]),
    st.sampled_from(["\n", "\r\n"]),
    st.sampled_from([0, 130]),
)
def test_the_fast_path_for_similar_lines_detects_changed_and_bad_values(data, types, keys, blank, end, window):
    """Most need no marks. A line of which a value is another one, or faulty, must be found all the same."""
    kinds = dict(zip("abcd", types, strict=True))  # of strings that are no column, nobody checks the characters
    values = st.tuples(*[st.sampled_from(9 * GOOD[kinds[k]] + BAD if k in kinds else GOOD["string"]) for k in keys])
    lines = [
        "{" + f",{blank}".join(f'"{key}":{blank}{value}' for key, value in zip(keys, row, strict=True)) + "}"
        for row in data.draw(st.lists(values, max_size=12))
    ]
    text = end.join(["{}", *lines, *lines[:1]]).encode()
    paths: list[Path] = [("a",), ("b",), ("c",), ("d",)]
    rows, fault = read(text, tuple(types), paths, window)
    assert (rows, bool(fault)) == json_lines(text, paths, tuple(types))


@pytest.mark.parametrize("size", [0, 1, 63, 64, 65, SCAN - 1, SCAN, SCAN + 1, 3 * SCAN])
def test_a_line_of_any_length_and_the_lines_after_it_are_read(size):
    text = b'{"a":"%s","b":1}\n' % (b"{," * (size // 2) + b"b" * (size % 2)) + b'{"b":2}\n' * 3
    assert read(text, ("int",), [("b",)]) == ([(1,), *[(2,)] * 3], "")


def test_a_line_may_exceed_the_initial_buffer_of_structural_marks():
    text = json.dumps({"a": [[1, 2, {}]] * SCAN, "b": 1}).encode()
    assert read(text, ("int",), [("b",)]) == ([(1,)], "")


def test_input_may_have_more_rows_than_a_batch_and_more_keys_than_the_cache():
    rows = 3 * BATCH + 1
    assert read(b'{"a":1}\n' * rows, ("int",), [("a",)]) == ([(1,)] * rows, "")
    wide = {f"k{number}": number for number in range(300)}
    text = (json.dumps(wide) + "\n" + json.dumps(dict(reversed(wide.items()))) + "\n").encode()
    assert read(text, ("int", "int"), [("k299",), ("k0",)]) == ([(299, 0)] * 2, "")
    assert read(text[:-2] + b',"k0":5}', ("int",), [("k0",)]) == ([(0,)], "duplicate")


@pytest.mark.parametrize(
    ("line", "fault", "at", "column"),
    [
        (b'{"n":1', "structure", 6, -1),
        (b'{"n":1}{"n":2}', "structure", 7, -1),
        (b"[1]", "structure", 0, -1),
        (b'{"n":1,}', "structure", 7, -1),
        (b'{"n":nan}', "other type", 5, 0),
        (b'{"n":"1"}', "other type", 5, 0),
        (b'{"n":9223372036854775808}', "too large", 5, 0),
        (b'{"n":1,"n":2}', "duplicate", 8, -1),
        (b'{"t":"a\xff"}', "not utf-8", 7, 1),
        (b'{"t":"\\ud800x"}', "bad escape", 6, -1),
        (b'{"t":7}', "other type", 5, 1),
        (b'{"t":"a\tb"}', "control", 6, 1),
        (b'{"t":' + b"[" * 300 + b"]" * 300 + b"}", "too deep", 205, -1),
    ],
)
def test_faults_name_line_byte_and_column(line, fault, at, column):
    reader, columns = reader_of(("int", "string"), [("n",), ("t",)])
    head = b'{"n":1,"t":"x"}\n'
    text = head + line + b'\n{"n":3}\n'
    reader.begin(text)
    assert reader.read(len(text), len(text), True) == 1
    assert columns.dicts(("n", "t")) == [{"n": 1, "t": "x"}]
    for _ in range(2):  # and again, if somebody asks again
        assert reader.read(len(text), len(text), True) == 0
        assert (reader.fault, reader.fault_at - len(head), reader.fault_column) == (fault, at, column)
    assert (reader.next, reader.fault_end, fault in FAULTS) == (len(head), len(head) + len(line) + 1, True)
    reader.begin(text, reader.fault_end)
    assert reader.read(len(text), len(text), True) == 1
    assert (columns.values(0), reader.starts(100)) == ([3], [100 + text.index(b'{"n":3}')])


@pytest.mark.parametrize(
    "other",
    [
        b'"z":NaN',
        b'"z":[Infinity,{"y":-Infinity}]',
        b'"z":1e999',
        b'"z":"\\q\\ud800\xff"',
        b'"\\ud800":1',
        b'"\\q":1',
        b'"z":1,"z":2',
        b'"z":' + b'[{"a":' * 300 + b"1" + b"}]" * 300,
        b'"u":{"z":1,"z":2}',
    ],
)
def test_a_key_that_is_not_wanted_is_no_fault(other):
    text = b'{%b,"n":1}\n{"n":2,%b}\n' % (other, other) * 3
    assert read(text, ("int", "int"), [("n",), ("u", "n")]) == ([(1, None), (2, None)] * 3, "")


@pytest.mark.parametrize(
    ("line", "fault"),
    [
        (b'{"z":1,"n":1,"z":2}', "duplicate"),
        (b'{"z":' + b"[" * 300 + b"]" * 300 + b"}", "too deep"),
        (b'{"u":{},"u":{"n":1}}', "duplicate"),
    ],
)
def test_whole_lines_are_checked_in_all_keys(line, fault):
    found = read(b'{"z":1}\n' + line, ("int", "int", "json"), [("n",), ("u", "n"), ()])
    assert found == ([(None, None, {"z": 1})], fault)


def test_texts_stand_for_null_in_all_columns_and_markers_in_parsed_ones():
    columns = Columns(("int", "string", "int"))
    reader = JsonReader(columns, [(b"a",), (b"b",), (b"c",)], [True] * 3, [b"x/y", b"-999"], [False, False, True])
    text = b'{"a":1,"b":"","c":" +7"}\n{"a":-999,"b":"x\\/y","c":"n\\/a"}\n' * 3 + b'{"a":""}\n'
    assert read_all(reader, columns, text, 0) == ([(1, "", 7), (None, None, None)] * 3, "other type")


def test_a_line_with_more_marks_than_the_memory_holds_is_refused():
    columns = Columns(("int",))
    with pytest.raises(MemoryError):
        read_all(JsonReader(columns, [(b"b",)], memory=1), columns, b'{"a":[%b1]}' % (b"1," * 4 * SCAN), 0)


@pytest.mark.sampled(3)
@given(st.lists(OBJECTS, max_size=4), st.sampled_from([None, 0, 2]), st.booleans(), st.integers(1, 40))
def test_documents_become_lines_at_the_same_offsets(rows, indent, is_array, size):
    text = json.dumps(rows, indent=indent) if is_array else "\r\n".join(json.dumps(row, indent=indent) for row in rows)
    walk = JsonPass()
    data = text.encode()
    lines = b"".join([walk.lines(data[at : at + size]) for at in range(0, len(data), size)])
    assert (len(lines), walk.is_open) == (len(data), False)
    assert [json.loads(line) for line in lines.rstrip().split(b"\n") if lines.strip()] == rows


@pytest.mark.sampled(3)
@given(st.lists(OBJECTS, max_size=4), st.sampled_from([(",", ":"), (" , ", " : ")]))
def test_the_shape_of_a_line_has_its_keys_and_types(rows, separators):
    def types(value):
        return {key: types(one) for key, one in value.items()} if type(value) is dict else type(value)

    text = "".join(json.dumps(row, separators=separators) + "\n" for row in rows).encode()
    assert [types(json.loads(line)) for line in shapes_of(text).splitlines()] == [types(row) for row in rows]


def test_shapes_differ_only_in_markers_and_long_ints():
    text = b'{"a1":-25,"b":1e3,"c":"some","d":[1,"]"],"e":"N/A","f":9007199254740993}\n{"a":"open\n{"a":[1\n{"a":07}'
    assert shapes_of(text) == text.replace(b'-25,"b":1e3,"c":"some","d":[1,"]"]', b'1,"b":1.5,"c":"x","d":[]')


def test_an_outline_has_no_elements_and_no_deep_members():
    text = b'{"a": [1, "]", {}], "b": {"c": {"d": "}"}, "e": "x \\" y"}, "f": "%b"}' % (b"\\n" * 5000)
    assert json.loads(JsonPass().outline(text, 2)) == {"a": [], "b": {"c": {}, "e": 'x " y'}, "f": "\n" * 4096}


def test_a_column_of_stated_strings_takes_values_as_they_are_written():
    reader, columns = reader_of(("string",), [("a",)], guessed=False)
    text = b'{"a":1.50}\n{"a":"\\u0041"}\n{"a":[1, 2]}\n{"a":true}\n{"a":null}'
    reader.begin(text)
    assert reader.read(len(text), len(text), True) == 5
    assert columns.values(0) == ["1.50", "A", "[1, 2]", "true", None]


def test_lines_with_a_key_that_is_no_column_are_given_whole():
    reader, columns = reader_of(("int", "json"), [("a",), ()])
    text = b'{"a":1}\n {"a":2,"b":{"a":3}} \n'
    reader.begin(text)
    assert reader.read(len(text), len(text), True) == 2
    assert columns.values(1) == [None, {"a": 2, "b": {"a": 3}}]


def test_only_lines_that_begin_before_the_stop_are_read():
    text = b'{"a":1}\n{"a":2}\n{"a":3}\n'
    reader, columns = reader_of(("int",), [("a",)])
    reader.begin(text)
    assert reader.read(len(text), 9, True) == 2
    assert (columns.values(0), reader.next) == ([1, 2], 16)
    assert (reader.read(len(text), 9, True), reader.fault) == (0, "")


def test_the_escape_of_every_code_unit_is_decoded():
    points = [point for point in range(0x10100) if not 0xD800 <= point < 0xE000]
    texts = [(" " * (at % 3)).join(map(chr, points[at : at + 101])) for at in range(0, len(points), 101)]
    lines = "\n".join(json.dumps({"a": text}) for text in texts)
    assert read(lines.encode(), ("string",), [("a",)]) == ([(text,) for text in texts], "")


@pytest.mark.parametrize("last", [b"1", b"[]"], ids=["flat", "nested"])
def test_long_strings_have_the_values_and_faults_of_the_standard_library(last):
    sound = [rb"\u0436", rb"\u4E2D", b" ", b"u0041", rb"\\", rb"\n", rb"\"", rb"\u003c", rb"\ud83d\ude00", "é".encode()]
    faults = {b"": "", b"\t": "control", b"\xc3": "not utf-8", b"\xed\xa0\x80": "not utf-8"}
    faults |= dict.fromkeys([rb"\u04g6", rb"\ud83d", rb"\ude00", rb"\x"], "bad escape")
    dice = random.Random(1)
    for fault, name in list(faults.items()) * 25:
        strings = [dice.choices(sound[: dice.randint(1, 10)], k=dice.randrange(80)) for _ in range(30)]
        strings[-1].insert(dice.randrange(80), fault)
        lines = [b'{"a":"%b","b":"%b","c":%b}' % (b"".join(pieces), b"".join(strings[0]), last) for pieces in strings]
        rows = [(row["a"], row["b"]) for row in map(json.loads, lines[:-1] if fault else lines)]
        text = b"\n".join(lines) + b"\n" * dice.choice([0, 80])
        assert read(text, ("string", "string"), [("a",), ("b",)]) == (rows, name)
