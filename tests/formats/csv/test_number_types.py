"""Which columns of decimals are numbers, and which stay text because a float would lose something."""

import io

import pytest
from each import each

import mrcore as mr


def read(name, texts):
    rows = mr.read_csv(io.StringIO("\n".join([f"item,{name}", *[f"a,{text}" for text in texts]]) + "\n"))
    return [row[name] for row in rows.collect(mr.Inline())]


@each(
    "texts",
    [
        ["2.50", "2.7", "12"],
        ["1.10", "1.9"],
        ["1.9", "1.20", "1.35"],
        ["4.20", "4.5", "4.10", "4.8"],
        ["1.0", "1.00", "1"],
        ["33.3333333333333333", "12.5"],
        ["0.666666666666666666666667", "1"],
        ["1234567890123.45", "0.333333333333333333"],
        ["123456789012345.671875", "0.333333333333333333"],
        ["9007199254740992", "0.5"],
    ],
)
def test_ordinary_decimals_are_numbers(texts):
    assert read("price", texts) == [float(text) for text in texts]


@each("name", ["conversion_rate", "diversion", "released_kg"])
def test_a_word_that_only_contains_version_names_no_version(name):
    assert read(name, ["2.50", "2.7"]) == [2.5, 2.7]


@each(
    "name texts",
    [
        ("price", ["2.50", "2.5"]),
        ("price", ["007", "1.5"]),
        ("price", ["+49", "1.5"]),
        ("price", ["12E3", "1.5"]),
        ("price", ["9007199254740993", "0.5"]),
        ("price", ["33.3333333333333333", "12345678901234567.89"]),
        ("price", ["123456789012345.67", "923456789012345.67"]),
        ("time", ["1700000000.123456701", "1700000000.123456702"]),
        ("Version", ["2.50", "2.7"]),
        ("python", ["3.9", "3.10"]),
        ("python", ["3.9", "2.7", "3.10"]),
        ("python", ["3.11", "3.10", "3.9"]),
    ],
)
def test_numbers_that_a_float_would_change_stay_text(name, texts):
    assert read(name, texts) == texts


@pytest.mark.parametrize(
    ("values", "version"),
    [
        ("3.10 3.11 3.9 3.12", "3.10"),
        ("2.7 3.10", "3.10"),
        ("3.12 3.10 3.11", "3.10"),
        ("1.20 1.9 1.18", "1.20"),
        ("1.29 1.30", "1.30"),
        ("1.50 2.25", None),
        ("1.5 2.25", None),
        ("1.50 2.5 1.7", None),
        ("3.10 4.20 3.99 7.30", None),
        ("3.10 3.11 3.05", None),
        ("1.70 1.71 1.69", None),
    ],
)
def test_floats_that_may_be_versions_get_a_note(tmp_path, capsys, values, version):
    (path := tmp_path / "a.csv").write_text("python,n\n" + "".join(f"{value},1\n" for value in values.split()))
    assert mr.read_csv(path).schema["python"] == "float"
    printed = capsys.readouterr().err
    assert (f"so {version} is" in printed and "{'python': 'string'}" in printed) if version else not printed
    mr.read_csv(path, types={"python": float})
    assert not capsys.readouterr().err
