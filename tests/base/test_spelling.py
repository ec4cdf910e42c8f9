"""A suggestion is a likely slip, never a name that only shares letters."""

import pytest

from mrcore.base.spelling import likely_meant


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("wordcuont", "wordcount"),
        ("srot", "sort"),
        ("osrt", "sort"),
        ("lst", "list"),
        ("gofer", "gopher"),
        ("agregat", "aggregate"),
        ("WordCount", "wordcount"),
        ("--min_count", "--min-count"),
        ("-json", "--json"),
        ("--out", "--output"),
        ("desc", "describe"),
        ("sorted", "sort"),
        ("unit", "time_unit"),
        ("vv", "v"),
        ("readtext", "read_text"),
        ("unit price", "unit_price"),
    ],
)
def test_a_typo_is_matched_to_the_intended_name(typed, meant):
    assert likely_meant(typed, ["other", meant, "--"]) == meant


@pytest.mark.parametrize(
    ("typed", "other"),
    [
        ("cut", "cluster"),
        ("filter", "cluster"),
        ("select", "inspect"),
        ("--sum", "--resume"),
        ("--count", "--comment"),
        ("--columns", "--comment"),
        ("--limit", "--delimiter"),
        ("--limit", "--tmp-limit"),
        ("--max", "--max-attempts"),
        ("--desc", "--detach"),
        ("version", "verify"),
        ("markdown", "arrow"),
        ("stop", "top"),
        ("read", "head"),
        ("--rename", "--resume"),
        ("write_orc", "write_ipc"),
        ("x", "y"),
        ("", "a"),
        ("a" * 10**6, "a" * 10**6 + "b"),
    ],
    ids=lambda text: text[:12],
)
def test_an_unrelated_name_is_not_suggested(typed, other):
    assert likely_meant(typed, [other]) is None


def test_the_nearest_name_is_suggested_and_ties_go_to_the_first():
    assert likely_meant("colum", ["columnar", "columns", "column"]) == "column"
    assert likely_meant("cat", ["cut", "car"]) == "cut"
