"""What a user states of the columns of files, in the forms that ``mrcore schema`` prints."""

from __future__ import annotations

import json

import pytest

from mrcore.errors import InputError, UsageError
from mrcore.formats.row_form import Column
from mrcore.formats.schemas.schema import read_schema, show_schema

COLUMNS = (
    Column("id", "int", path=("id",)),
    Column("a name", "string", path=("a name",)),
    Column("user.name", "float", path=("user", "name")),
)
TEXTS = [
    "column     type\nid         int\na name     string\nuser.name  float\n",
    "id int\n\na name\tstring\nuser.name float", "id int, a name string,user.name float",
    '{"columns": [{"name": "id", "type": "int"}, {"name": "a name", "type": "string"}, '
    '{"name": "user.name", "type": "float"}]}',
]  # fmt: skip


@pytest.mark.parametrize("text", TEXTS)
def test_text_and_files_have_the_same_forms(tmp_path, text):
    (tmp_path / "schema").write_text(text)
    assert read_schema(tmp_path / "schema", is_json=True) == read_schema(text, is_json=True) == COLUMNS


def test_a_schema_printed_as_json_reads_back():
    odd = (*COLUMNS, Column("a, b\nint", "bool", path=("a, b\nint",)), Column("x.y", "json", path=("x.y",)))
    text = json.dumps({"columns": show_schema(odd)})
    assert read_schema(text, is_json=True) == odd
    assert text.count("path") == 1
    assert read_schema({"id": "int"}, is_json=True) == COLUMNS[:1]


@pytest.mark.parametrize(
    ("given", "kind", "message"),
    [
        ("no file", UsageError, "unknown type 'file': write int, float, string"),
        ("nofile", InputError, "cannot read: nofile"),
        ({}, UsageError, "a schema without columns"),
        ("id int, v", UsageError, "a column has no type: schema, line 2: 'v'"),
        ("id int, id float", UsageError, "duplicate column name: schema: 'id'"),
        ('{"columns": 3}', UsageError, "invalid schema: schema: .*mrcore schema --json prints a valid one"),
    ],
)
def test_an_invalid_schema_is_refused(given, kind, message):
    with pytest.raises(kind, match=f"^{message}"):
        read_schema(given)
