"""The columns and types that a look at the first JSON lines finds."""

from __future__ import annotations

import os

import pytest

from mrcore.errors import BadRecordError, UsageError
from mrcore.formats.csv.csv_schema import SAMPLE_BYTES
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.json.json_schema import INNER_MAX, find_json_columns


def types(folder, *texts: bytes, stated: dict[str, str] | None = None) -> tuple[dict[str, str], dict[str, str]]:
    """The types of columns, and of those inside their values, in files with these texts."""
    paths = []
    for number, text in enumerate(texts):
        paths.append(os.fsencode(folder / f"{number}.jsonl"))
        with open(paths[-1], "wb") as file:
            file.write(text)
    found = find_json_columns(find_inputs(paths), stated or {})
    return {column.name: column.type for column in found.columns}, {column.name: column.type for column in found.inner}


@pytest.mark.parametrize(
    ("values", "kind"),
    [
        ("1 2", "int"),
        ("1 2.5 3", "float"),
        ("null 2.5 3", "float"),
        ('"1" 2', "json"),
        ('1 "x"', "json"),
        ("1 NaN", "float"),
        ("1 9007199254740993", "int"),
        ("0.5 0.5 9007199254740993", "json"),
        ('"NA" "x"', "string"),
        ("1 1 -9223372036854775809", "json"),
        ("true 1", "json"),
        ("[1] 2", "json"),
        ('{"a":1}', "json"),
        ("null null", "json"),
    ],
)
def test_a_column_has_the_type_that_keeps_all_values(tmp_path, values, kind):
    assert types(tmp_path, "".join(f'{{"a":{value}}}\n' for value in values.split()).encode())[0] == {"a": kind}


def test_values_inside_objects_have_the_names_of_their_paths(tmp_path):
    text = b'{"u":{"n":"x","v":{"w":1}}}\n{"u":{"n":null,"m":2.5},"k":1}\n'
    assert types(tmp_path, text) == (
        {"u": "json", "k": "int"},
        {"u.n": "string", "u.v": "json", "u.v.w": "int", "u.m": "float"},
    )
    many = "".join(f'{{"u":{{"k{number}":1}}}}\n' for number in range(2 * INNER_MAX)).encode()
    assert len(types(tmp_path, many)[1]) == INNER_MAX
    assert types(tmp_path, b'{"u.n":1,"u":{"n":"x"}}\n') == ({"u.n": "int", "u": "json"}, {})


def test_type_inference_uses_all_files_in_any_order(tmp_path):
    texts = [b'{"a":1}\n', b'{"b":"x","a":2.5}', b"", b"\n\nno JSON\n[1]\n"]
    assert types(tmp_path, *texts)[0] == {"a": "float", "b": "string"}
    assert types(tmp_path, *reversed(texts))[0] == {"a": "float", "b": "string"}


def test_declared_types_override_inference(tmp_path):
    stated = {"a": "float", "b": "int", "c.d": "bool"}
    assert types(tmp_path, b'\xef\xbb\xbf{"a":1}\n', stated=stated) == ({"a": "float", "b": "int"}, {"c.d": "bool"})
    with pytest.raises(UsageError, match=r"unknown type 'text': write int, .*, timestamp, binary, json, decimal"):
        types(tmp_path, b'{"a":1}\n', stated={"a": "text"})


def test_the_first_mib_and_one_whole_line_are_looked_at(tmp_path):
    rows = b'{"a":1}\n' * (SAMPLE_BYTES // 8)
    assert types(tmp_path, rows + b'{"b":1}\n')[0] == {"a": "int"}
    assert types(tmp_path, b'{"a":"%s"}\n{"b":1}\n' % (b"x" * 2 * SAMPLE_BYTES))[0] == {"a": "string", "b": "int"}


@pytest.mark.parametrize(("only", "names"), [("", "abc"), ("a", "abc"), ("b", "ab")])
def test_the_sample_ends_at_the_first_file_with_strings_in_the_only_column(tmp_path, only, names):
    for number, row in enumerate([b'{"a":1}\n', b'{"b":"x"}\n', b'{"c":"x"}\n']):
        (tmp_path / f"{number}.jsonl").write_bytes(row * (SAMPLE_BYTES // 10))
    found = find_json_columns(find_inputs([os.fsencode(tmp_path)]), {}, only=only)
    assert [column.name for column in found.columns] == list(names)

    (tmp_path / "3.jsonl").write_text('{"b":"x"}\n', encoding="utf-16")
    with pytest.raises(BadRecordError, match=r"UTF-16: .*3\.jsonl"):
        find_json_columns(find_inputs([os.fsencode(tmp_path)]), {}, only=only)
