"""``top(n)`` says when it counts numbers or pairs, and the remedy in its note ranks them."""

import re

import pytest

import mrcore as mr


def note_of(elements, capsys):
    elements.top(2).take(1, mr.Inline())
    return capsys.readouterr().err


@pytest.mark.parametrize(
    ("items", "largest"),
    [
        ([("ant", 1), ("zebra", 3)], ("zebra", 3)),
        ([(1, "ant"), (3, "zebra")], (3, "zebra")),
        ([1, 1, 7], 7),
        ([1.5, 7.5], 7.5),
    ],
)
def test_the_remedy_in_the_note_on_top_gives_the_largest_elements(items, largest, capsys):
    elements = mr.from_items(items).map(lambda element: element)
    (remedy,) = re.findall(r"note: top\(n\) counts equal .* write (.*);", note_of(elements, capsys))
    assert eval(f"elements.{remedy}", {"elements": elements, "mr": mr, "n": 1}).collect(mr.Inline()) == [largest]
    assert elements.count().top(1).collect(mr.Inline())[0][0] == items[0]
    assert capsys.readouterr().err == ""


def test_a_column_of_numbers_gets_the_note_and_stays_native(tmp_path, capsys):
    (tmp_path / "a.csv").write_text("k,v\na,1\na,7\n")
    rows = mr.read_csv(tmp_path / "a.csv")
    assert "write top_k(n, by='v') on the rows" in note_of(rows.field("v"), capsys)
    executor = mr.Local(1, memory="1GiB")  # the default budget, which the plan shows, changes with the free memory
    assert rows.field("v").top(1).explain(executor) == rows.field("v").count().top(1).explain(executor)
    capsys.readouterr()
    assert note_of(rows.field("k"), capsys) == ""


@pytest.mark.parametrize("items", [["a", "b"], [("of", "the"), ("in", "a")], [(1, 2, 3)], []])
def test_other_elements_get_no_note(items, capsys):
    assert note_of(mr.from_items(items), capsys) == ""
