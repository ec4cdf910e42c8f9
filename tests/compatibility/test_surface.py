"""Programs that were written for a release find its names, signatures, verbs, options and routes."""

import fnmatch
import json

import pytest

import mrcore as mr
from tests.compatibility import surface
from tests.compatibility.archives import FIXTURES, releases_with

ALLOWED = {
    ("mr.TopK(*)", "position"): "a number in the first place is still k",
    ("mr.read_csv(header)", "default"): "a first line that looks like data is reported, unless header=True says no",
    ("mr.read_csv(quote)", "default"): "it is detected",
    ("mr.read_csv(skip_lines)", "default"): "title lines are detected",
    ("mrcore * --quote", "default"): "it is detected",
    ("mrcore * --skip-lines", "default"): "title lines are detected",
    ("*.with_time(disorder)", "default"): "windows over bounded input count every row",
    ("mrcore * --to", "default"): "the name of an output file says its format",
    ("mrcore jobs list --limit", "default"): "it is the same, except in a table on a terminal",
    ("mrcore head --rows", "default"): "it is still 10, except that --sample N prints its N rows",
    ("mrcore head -n", "default"): "the same option",
    ("mrcore stream run --[es][pyn]*", "default"): "--epoch, --sync and --snapshot default to what the end says",
}
"""Differences that break no program, or that docs/reference/compatibility.md lists: a pattern of keys and a fact, and
why.
"""


@pytest.fixture(scope="module")
def differences():
    today = surface.describe()
    snapshots = [json.loads((FIXTURES / release / "surface.json").read_text()) for release in releases_with("surface")]
    return sorted({one for snapshot in snapshots for one in surface.breaks(snapshot, today)})


def matching(differences, pattern, fact):
    return {(key, what) for key, what in differences if what == fact and fnmatch.fnmatchcase(key, pattern)}


def test_the_public_api_of_each_release_still_exists(differences):
    allowed = set().union(*[matching(differences, *each) for each in ALLOWED])
    assert [one for one in differences if one not in allowed] == []


OLD = {
    "f": {}, "f(a)": {"position": 0, "required": True}, "f(b)": {"default": "1"}, "mrcore v": {},
    "mrcore v --to": {"values": ["1"], "choices": ["csv"]},
}  # fmt: skip


@pytest.mark.parametrize(
    ("change", "broken"),
    [
        ({"g": {}, "g(a)": {"required": True}, "f(c)": {"default": "0"}}, []),
        ({"f(a)": {"position": 0, "default": "0"}, "f(b)": {"position": 1, "default": "1"}}, []),
        ({"mrcore v --to": {"values": ["0", "1"], "choices": ["csv", "tsv"]}}, []),
        ({"f(b)": None}, [("f(b)", "gone")]),
        ({"f(a)": {"position": 1, "required": True}}, [("f(a)", "position")]),
        ({"f(a)": {"required": True}}, [("f(a)", "position")]),
        ({"f(b)": {"default": "2"}}, [("f(b)", "default")]),
        ({"f(c)": {"required": True}}, [("f(c)", "required")]),
        ({"mrcore v --by": {"required": True}}, [("mrcore v --by", "required")]),
        ({"mrcore v --to": {"values": ["1"], "choices": ["tsv"]}}, [("mrcore v --to", "choices")]),
        ({"mrcore v --to": {"values": ["0"]}}, [("mrcore v --to", "values")]),
    ],
)
def test_additions_pass_and_changes_do_not(change, broken):
    new = {key: facts for key, facts in (OLD | change).items() if facts is not None}
    assert list(surface.breaks(OLD, new)) == broken


# ---- what 0.1.0 offered -------------------------------------------------------------------------


class Words(mr.MapReduce):
    encoding = "utf-8"
    combine = mr.Sum()

    def map(self, record, ctx):
        yield from ((word, 1) for word in record.split())


@pytest.fixture
def text(tmp_path):
    (tmp_path / "text").write_text("to be or not to be\n")
    return tmp_path / "text"


def test_a_pipeline_result_has_its_elements_or_the_types_of_its_outputs(text, tmp_path):
    result = mr.run(Words, text, executor=mr.Inline())
    assert isinstance(result, mr.PipelineResult)
    assert result.elements == [("be", 2), ("not", 1), ("or", 1), ("to", 2)]
    assert mr.run(Words, text, tmp_path / "out", executor=mr.Inline()).types == (("str", "int"),)


def test_distinct_words_are_counted_wherever_that_has_no_other_meaning(text):
    words = mr.read_text(text).words()
    assert words.distinct(approx=True).count() == 4
    assert words.distinct().count(mr.Inline()) == words.distinct(approx=True).count(executor=mr.Inline()) == 4
    assert words.distinct().count().take(1, mr.Inline()) == [(b"be", 1)]  # as in 0.9.0
    assert mr.run([words.distinct().size(run=False)], executor=mr.Inline())[0].distinct == 4
    with pytest.raises(TypeError, match=r"takes no executor.*size\(\)"):
        words.count(mr.Inline())


def test_top_k_takes_its_arguments_in_their_first_places():
    assert mr.from_items([(0, "bb"), (0, "c")]).reduce_by_key(mr.TopK(1, len)).collect(mr.Inline()) == [(0, ["bb"])]
