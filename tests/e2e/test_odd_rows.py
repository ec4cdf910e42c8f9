"""Rows on which readers of other libraries disagree: one answer, wherever the row stands and whatever comes before.

The types are stated, so a number is text where that is wanted, and zeros in front of one are only zeros.
"""

from __future__ import annotations

import re

import pytest

import mrcore as mr

ROWS = 70_000
PLACES = (1, 65_537, ROWS)
CSV = {  # a row, and what is said of it; or the sum of `a` and the number of texts, when it is sound
    '1,x"y': "a quote inside a field that is not quoted", '1,"x': "a quote that is never closed",
    "1": "a row with fewer fields than the 2 of the header", "2,3,4": "a row with more fields than the 2 of the header",
    '1,"x"y': "text after the closing quote", "9223372036854775808,x": "a number that does not fit type",
    "x,x": "not a number of type int", "1.5,x": "not a number of type int", "007,x": (7, 1),
    '5,""': (5, 1), "5,": (5, 0), ",x": (0, 1), "": (0, 0), '"5",x': (5, 1), "5,x\r": (5, 1), '5,"x\ny"': (5, 1),
}  # fmt: skip
JSON = {
    '{"a": 1, "a": 2}': "an object with a duplicate key", '{"a": NaN}': "a value that is not of type int",
    '{"a": "1"}': "a value that is not of type int", '{"a": 1}{"a": 2}': "a line that is not a JSON",
    '{"b": "\\ud800"}': "an invalid JSON escape, or half", '{"b": "\udcff"}': "text that is not UTF-8",
    '{"a": 1.5}': "a value that is not of type int", "[1]": "a line that is not a JSON", '{"b": 1}': (0, 1),
    '{"a": 9223372036854775808}': "a number that does not fit type int", '{"a": 1,}': "a line that is not a JSON",
    '{"b": "\t"}': "an unescaped control", "": (0, 0), " ": (0, 0), '{"a": null, "b": "x"}': (0, 1), "{}": (0, 0),
    '{"b": "x", "a": 5}': (5, 1), ' {"a" : 5 , "b":"x"}\r': (5, 1), '{"a": 5, "b": "", "c": [{}]}': (5, 1),
}  # fmt: skip


def text_with(row: str, place: int, plain: str, head: str) -> bytes:
    before = plain * (place - 1)
    after = plain * (ROWS - place)
    return (head + before + row + "\n" + after).encode("utf-8", "surrogateescape")


@pytest.mark.sampled(5)
@pytest.mark.parametrize("place", PLACES)
@pytest.mark.parametrize(("form", "row"), [*[("csv", row) for row in CSV], *[("jsonl", row) for row in JSON]])
def test_an_unusual_row_gives_the_same_result_at_any_position(tmp_path, form, row, place):
    path = tmp_path / f"x.{form}"
    types = {"a": "int", "b": "string"}
    if form == "csv":
        path.write_bytes(text_with(row, place, "1,t\n", "a,b\n"))
        said = CSV[row]
        read = mr.read_csv(path, types=types, lazy_quotes=False)
        unit = "row"
    else:
        path.write_bytes(text_with(row, place, '{"a": 1, "b": "t"}\n', ""))
        said = JSON[row]
        read = mr.read_jsonl(path, types=types)
        unit = "line"
    if (row, place) == ('{"a": 1}{"a": 2}', 1):  # the first line shows that objects follow each other
        said = (3, 0)
    sums = read.with_columns(k=1).group_by("k").agg(a=mr.sum("a"), b=mr.count("b"))
    if isinstance(said, str):
        with pytest.raises(mr.BadRecordError, match=rf"^{re.escape(said)}.*x\.{form}, {unit} {place}, byte \d"):
            sums.collect(mr.Inline())
    else:
        assert sums.collect(mr.Inline()) == [{"k": 1, "a": ROWS - 1 + said[0], "b": ROWS - 1 + said[1]}]
