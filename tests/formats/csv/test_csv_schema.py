"""The columns and types that a look at the first rows finds."""

from __future__ import annotations

import gzip
import os

import pytest

import mrcore as mr
from mrcore.errors import BadRecordError, InputError, UsageError
from mrcore.formats.csv.csv_schema import SAMPLE_BYTES, find_columns
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.row_form import Csv


def types(folder, *texts: bytes, form: Csv = Csv(), stated: dict[str, str] | None = None) -> dict[str, str]:  # noqa: B008
    """The types that are found in files with these texts."""
    paths = []
    for number, text in enumerate(texts):
        paths.append(os.fsencode(folder / f"{number}.csv"))
        with open(paths[-1], "wb") as file:
            file.write(text)
    columns = find_columns(find_inputs(paths), form, stated or {})
    return {column.name: column.type for column in columns}


@pytest.mark.parametrize(
    ("values", "kind"),
    [
        ("1 -2 0", "int"),
        ("1 2.5", "float"),
        ("2.5 1", "float"),
        ("1 x", "string"),
        ("1 2.5 x", "string"),
        ("007", "string"),
        ("1 007", "string"),
        ("1e5 -1e300", "float"),
        ("nan 1", "float"),
        ("nan inf", "string"),
        ("", "int"),
        ("'' 1", "int"),
        ("9223372036854775808 1", "string"),
        ("1e400 1.5", "string"),
        ("+5", "string"),
        ("1,000", "string"),
        ("2026-01-01", "string"),
    ],
)
def test_a_column_gets_the_first_type_that_fits_all_values(tmp_path, values, kind):
    rows = [f'"{value}",z' if "," in value else f"{value.strip(chr(39))},z" for value in values.split()] or [",z"]
    assert types(tmp_path, ("a,b\n" + "\n".join(rows) + "\n").encode())["a"] == kind


def test_type_inference_uses_all_files_in_any_order(tmp_path):
    texts = [b"a,b\n1,1\n", b"b,a\n2.5,x\n", b"", b"a,b\n"]
    assert types(tmp_path, *texts) == {"a": "string", "b": "float"}
    assert types(tmp_path, *reversed(texts)) == {"a": "string", "b": "float"}


def test_declared_types_override_inference(tmp_path):
    text = b"zip,n\n01234,5\n"
    assert types(tmp_path, text, stated={"zip": "int", "n": "float"}) == {"zip": "int", "n": "float"}
    with pytest.raises(UsageError, match="type for unknown column: 'nn': did you mean 'n'"):
        types(tmp_path, text, stated={"nn": "int"})
    with pytest.raises(UsageError, match="unknown type 'text': write int, float, string"):
        types(tmp_path, text, stated={"n": "text"})


def test_faulty_rows_are_left_to_the_job(tmp_path):
    assert types(tmp_path, b'a,b\n1\n2,3\n4,x"y\n5,6.5\n') == {"a": "int", "b": "float"}


def test_only_the_first_mib_is_looked_at(tmp_path):
    rows = b"12345\n" * (SAMPLE_BYTES // 6 + 10)
    assert types(tmp_path, b"a\n" + rows + b"x\n") == {"a": "int"}


def test_mismatched_empty_or_duplicate_headers_are_refused(tmp_path):
    with pytest.raises(InputError, match=r"files have different columns: .*1.csv has a column 'c', unlike .*0.csv"):
        types(tmp_path, b"a,b\n1,2\n", b"a,c\n1,2\n")
    with pytest.raises(InputError, match="no columns: the files are empty"):
        types(tmp_path, b"", b"")
    with pytest.raises(BadRecordError, match=r"duplicate column name: .*0\.csv: 'a'"):
        types(tmp_path, b"a,a\n1,2\n")


def test_files_without_a_header_use_the_given_names(tmp_path):
    assert types(tmp_path, b"1,x\n", form=Csv(names=("a", "b"))) == {"a": "int", "b": "string"}


@pytest.mark.parametrize(
    ("names", "delimiter", "columns"),
    [
        (["a.tsv", "b.TSV"], None, ["k", "v,w"]),
        (["a.tsv.gz"], None, ["k", "v,w"]),
        (["a.txt"], "\t", ["k", "v,w"]),
        (["a.tsv", "b.csv"], None, ["k\tv", "w"]),
        (["a.tsv"], ",", ["k\tv", "w"]),
    ],
)
def test_files_called_tsv_have_tabs(tmp_path, names, delimiter, columns):
    text = b"k\tv,w\n1\t,\n"
    for name in names:
        (tmp_path / name).write_bytes(gzip.compress(text) if name.endswith(".gz") else text)
    table = mr.read_csv([tmp_path / name for name in names], delimiter=delimiter)
    assert list(table.take(1)[0]) == columns
