"""Flags in a message become Python arguments, and the user's own paths stay as they are."""

import pytest

import mrcore as mr
from mrcore.plan.reader_flags import naming_arguments

NAMES = ["export --format v2.csv", "--fill", "a --type b=int.csv", "x --null 'y.csv"]


@pytest.fixture(autouse=True)
def in_folder(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("name", NAMES)
@pytest.mark.parametrize("reader", [mr.read_csv, mr.read_jsonl, mr.read_parquet])
def test_a_missing_file_keeps_its_name(reader, name):
    with pytest.raises(mr.InputError) as failure, naming_arguments():
        reader(name)
    assert str(failure.value).startswith(f"cannot read: {name}: no such file")
    assert "schema=" not in str(failure.value)


def test_a_file_in_a_folder_keeps_its_name_and_the_remedy_is_translated(tmp_path):
    (tmp_path / "in").mkdir()
    (tmp_path / "in/b --header old.csv").write_text("a,b\n1,2\n3\n")
    with pytest.raises(mr.BadRecordError) as failure, naming_arguments():
        mr.read_csv("in", schema="a int, b int").collect(mr.Inline())
    assert "in/b --header old.csv, row 2" in str(failure.value)
    assert "using fill=True" in str(failure.value)
    assert not any("header" in note for note in failure.value.__notes__)


def test_an_output_keeps_its_name(tmp_path):
    (tmp_path / "out --quote 2.csv").write_text("")
    with pytest.raises(mr.OutputExistsError, match=r"out --quote 2\.csv"), naming_arguments():
        mr.from_dicts([{"a": 1}]).write_csv("out --quote 2.csv", executor=mr.Inline())
