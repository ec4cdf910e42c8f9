"""Text in which truth values are spelled differently gets a note where it is compared."""

import pytest

import mrcore as mr
from mrcore import col
from mrcore.formats.schemas import column_sample

HERE = mr.Inline()


@pytest.fixture
def read(tmp_path):
    def read(name, true, false, **options):
        (tmp_path / f"{name}.csv").write_text(f"id,paid\n1,{true}\n2,{false}\n3,\n")
        return mr.read_csv(tmp_path / f"{name}.csv", **options)

    return read


MEETINGS = {  # and the number of rows if they are truth values
    "join": (lambda a, b: a.join(b, on=["id", "paid"]), 2),
    "renamed": (lambda a, b: a.with_row_index().join(b.rename({"paid": "p"}), left_on="paid", right_on="p"), 2),
    "equal": (lambda a, b: a.join(b, on="id").filter(col("paid") == col("paid_right")), 2),
    "concat": (lambda a, b: mr.concat([a, b]).group_by("paid").len(), 3),
}


@pytest.mark.parametrize("spelling", [("True", "False"), ("TRUE", "FALSE"), ("t", "f")])
@pytest.mark.parametrize("meeting", MEETINGS)
def test_two_spellings_get_a_note_whose_remedy_works(read, capsys, meeting, spelling):
    make, rows = MEETINGS[meeting]
    make(read("a", "true", "false"), read("b", *spelling))
    assert "read each input with types={'paid': bool}" in capsys.readouterr().err
    typed = make(read("a", "true", "false", types={"paid": bool}), read("b", *spelling, types={"paid": bool}))
    assert len(typed.collect(HERE)) == rows
    make(read("a", *spelling), read("b", *spelling[::-1]))
    make(read("a", "true", "false"), read("b", "yes", "no"))
    make(read("a", "true", "false", types={"paid": str}), read("b", *spelling))
    assert not capsys.readouterr().err


@pytest.mark.parametrize("condition", [col("paid") == "true", col("paid") != "false", col("paid").is_in(["true", "t"])])
def test_a_literal_with_another_spelling_gets_a_note(read, capsys, condition):
    rows = read("a", "True", "False")
    rows.filter(condition)
    assert "is text, so its value 'True' does not match" in capsys.readouterr().err
    assert rows.filter(col("paid").cast(bool) == True).size(HERE) == 1  # noqa: E712
    rows.filter(col("paid") == "False", col("paid").is_in(["true", "True"]))
    assert not capsys.readouterr().err


def test_the_files_of_one_input_may_differ(read, tmp_path, capsys):
    read("a", "true", "false"), read("b", "True", "False")
    mr.read_csv(tmp_path).filter(paid="true")
    assert "'True' does not match other spellings such as 'true'" in capsys.readouterr().err


def test_other_comparisons_sample_no_text(read, monkeypatch):
    rows = read("a", "true", "false")
    monkeypatch.setattr(column_sample, "texts_of", lambda *_: pytest.fail("a file was sampled"))
    joined = rows.filter(col("paid") != "unknown").join(rows, on="id").group_by("paid").len()
    assert len(joined.collect(HERE)) == 2
