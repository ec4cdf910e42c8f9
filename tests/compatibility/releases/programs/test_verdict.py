"""The comparison of users' programs can fail: wrong answers are seen, and lost answers are objected to."""

from datetime import date, datetime
from decimal import Decimal
from pathlib import Path

import pytest

from tests.compatibility.releases.programs.judging import fault_of
from tests.compatibility.releases.programs.known_differences import KNOWN_DIFFERENCES
from tests.compatibility.releases.programs.verdict import KnownDifference, objections

PAGE = "Times are compared\nin UTC."
LISTED = [KnownDifference(("a",), "compared in UTC")]


@pytest.mark.parametrize(
    ("older", "last", "this", "known_differences", "objection"),
    [
        ("a", "a", "a", [], None),
        ("", "", "", [], None),
        ("", "", "a", [], None),
        ("a", "", "", LISTED, None),
        ("", "a", "", [], "a is right on the last release"),
        ("a", "a", "", LISTED, "a is right on the last release"),
        ("a", "", "", [], "is not a known difference"),
        ("ab", "", "", LISTED, "b is right on the older release"),
        ("a", "", "a", LISTED, "does not occur"),
        ("", "", "", LISTED, "does not occur"),
        ("a", "", "", [KnownDifference(("a",), "compared as text")], "does not say 'compared as text'"),
        ("a", "", "", [KnownDifference(("a",), " ")], "does not say ''"),
    ],
)
def test_verdict(older, last, this, known_differences, objection):
    found = list(objections(set(older), set(last), set(this), known_differences, PAGE))
    assert [objection in reason for reason in found] == ([True] if objection else [])


def test_the_compatibility_page_has_each_citation():
    page = (Path(__file__).parents[4] / "docs/reference/compatibility.md").read_text()
    listed = {name for difference in KNOWN_DIFFERENCES for name in difference.programs}
    assert list(objections(listed, set(), set(), KNOWN_DIFFERENCES, page)) == []


@pytest.mark.parametrize(
    ("values", "expected", "options", "is_right"),
    [
        ([0.1 + 0.2], [Decimal("0.3")], {}, True),
        ([0.3001], [0.3], {}, False),
        ([float(2**53)], [2**53 + 1], {}, False),
        ([float("nan")], [None], {}, False),
        ([2, None, 1], [1, 2, None], {}, True),
        ([2, 1], [1, 2], {"ordered": True}, False),
        ([1, 1, 2], [1, 2, 2], {}, False),
        ([1], [1, 1], {}, False),
        ([[1, 2]], [[2, 1]], {}, False),
        (["100", "NA"], [100, None], {}, False),
        (["100", "NA"], [100, None], {"text": ["other"]}, False),
        (["100", "NA"], [100, None], {"text": ["v"]}, True),
        (["9"], [100], {"text": "*"}, False),
        (["NA"], [100], {"text": "*"}, False),
        (["7"], ["007"], {"text": "*"}, False),
        (["1/4/1999"], [date(1999, 1, 4)], {"text": "*"}, True),
        (["1/4/1999"], [date(1999, 4, 1)], {"text": "*"}, False),
        (["2022-03-27T03:00:00+02:00"], [datetime(2022, 3, 27, 1)], {"text": "*"}, True),
        (["2022-03-27T03:00:00+02:00"], [datetime(2022, 3, 27, 3)], {"text": "*"}, False),
        ([1], [1], {"error": "UsageError: no column 'v'"}, False),
        ([1], [1], {"columns": ["v", "w"], "rows": [[1, 1]]}, False),
    ],
)
def test_judging(values, expected, options, is_right):
    answer = {"columns": ["v"], "rows": [[value] for value in values], "ordered": False, "text": ()} | options
    assert (fault_of(answer, [(value,) for value in expected]) is None) == is_right
