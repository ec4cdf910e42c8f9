"""Seeded plans give what earlier releases gave. ``python -m tests.compatibility.plans --help`` has more choices."""

import sys

import pytest

from tests.compatibility.plans import comparison
from tests.compatibility.plans.comparison import ABSENT, Difference, differences
from tests.compatibility.plans.deliberate import DELIBERATE
from tests.compatibility.plans.generator import FAMILIES, plan_names, program_of


def compare(folder, names):
    runner = comparison.Runner(folder)
    recorded = comparison.recorded_answers()
    programs = {name: program_of(name) for name in names}
    if any(runner.key_of(program) not in recorded for program in programs.values()):
        pytest.fail("plans or inputs changed: run python -m tests.compatibility.plans --record --python OLD_PYTHON")
    return runner.compare(sys.executable, programs, recorded)


def assert_no_unexplained_difference(outcomes):
    if differing := [outcome.show() for outcome in outcomes if outcome.unexplained]:
        pytest.fail("\n".join(differing), pytrace=False)


def test_the_first_plans_of_the_quick_families_give_the_recorded_answers(tmp_path):
    quick_families = [family for family in FAMILIES if family not in ("budgets", "workers", "hadoop")]
    assert_no_unexplained_difference(compare(tmp_path, plan_names(quick_families, range(3))))


@pytest.mark.slow
@pytest.mark.parametrize("family", FAMILIES)
def test_all_plans_give_the_recorded_answers(family, tmp_path):
    assert_no_unexplained_difference(compare(tmp_path, plan_names([family])))


def test_each_deliberate_change_shows_in_its_example(tmp_path):
    recorded = [change for change in DELIBERATE if change.example]
    outcomes = {outcome.name: outcome for outcome in compare(tmp_path, [change.example for change in recorded])}
    for change in recorded:
        assert change.reason in outcomes[change.example].reasons


ROWS = 'import mrcore as mr; rows = mr.read_parquet("sales.parquet").sort("item"); '
WRITE = 'result = rows.write_parquet("out/a", executor=mr.Inline())'
DEDUP = 'import mrcore as mr; result = mr.read_jsonl("docs").dedup().write_like("out/a", executor=mr.Inline())'
JOINED = ROWS + 'rows = rows.join(rows.select("id"), on="id"); ' + WRITE
FAULTS = [  # a program, a change that stands for a defect, and an aspect that must show it
    (ROWS + WRITE, 'sort("item")', 'sort("item", "amount")', "content a/part-00000.parquet"),
    (ROWS + WRITE, 'sort("item")', 'sort("item").cast({"id": float})', "arrow schema a/part-00000.parquet"),
    (ROWS + WRITE, 'sort("item")', 'sort("item").limit(299)', "counter records_out"),
    (ROWS + WRITE, 'sort("item")', 'sort("absent")', "error"),
    (ROWS + WRITE, '"out/a"', '"out/a", reducers=2', "files"),
    (JOINED, 'on="id")', 'on="id").with_columns(id=1)', "rows of a"),
    (JOINED, 'on="id")', 'on="id").cast({"item": float})', "columns of a"),
    (DEDUP, "dedup()", 'dedup(keep="max:score")', "content a/_removed.jsonl"),
    (DEDUP, "dedup()", "dedup(normalize=True)", "key a/_report.json .kept.documents"),
]


def test_planted_faults_are_seen(tmp_path):
    programs = [text for program, old, new, _ in FAULTS for text in (program, program.replace(old, new))]
    answers = comparison.Runner(tmp_path).answers(sys.executable, programs)
    for (program, *_, aspect), sound, faulty in zip(FAULTS, answers[::2], answers[1::2], strict=True):
        assert aspect in [difference.aspect for difference in differences(program, sound, faulty)]


def test_a_plan_that_ends_the_interpreter_is_an_answer_and_the_others_still_run(tmp_path):
    programs = ["result = 1", "import os; os._exit(3)", "result = 2"]
    answers = comparison.Runner(tmp_path).answers(sys.executable, programs)
    assert [(answer["error"], answer.get("elements")) for answer in answers] == [(None, 1), ("crash", None), (None, 2)]


PARTS = {"rows of a": "rows"}
BAD_VALUE = {"error": "BadRecordError", "message": "not a value of type int: a.csv, row 2, column n: 'x'"}


@pytest.mark.parametrize(
    ("program", "earlier", "today", "is_different"),
    [
        ("", {"counter records_out": 1}, {"counter records_out": 2}, True),
        ("", {"counter records_skipped": 1}, {}, True),
        ("", {"counter spills": 1}, {"counter spills": 2}, False),
        ("", {"counter reduce_tasks": 1}, {}, False),
        ("", {}, {"counter new": 1}, False),
        ("", {"bytes x [pyarrow 1]": "a"}, {"bytes x [pyarrow 1]": "b"}, True),
        ("", {"bytes x [pyarrow 1]": "a"}, {"bytes x [pyarrow 2]": "b"}, False),
        ("", {"key a/_manifest.json .job.verb": "run"}, {"key a/_manifest.json .job.verb": "aggregate"}, False),
        ("", {"key a/_manifest.json .job.verb": "dedup"}, {"key a/_manifest.json .job.verb": "run"}, True),
        (".group_by(", PARTS, PARTS | {"content a/part-00001": "a"}, True),
        (".join(", PARTS, PARTS | {"content a/part-00001": "a"}, False),
        (".join(", PARTS, {"rows of a": "other rows"}, True),
        (".join(", PARTS | {"order of a": 1}, PARTS | {"order of a": 2}, False),
        (".shift(", PARTS | {"order of a": 1}, PARTS | {"order of a": 2}, True),
        (".join(", PARTS | {"files": ["a/part-0"]}, PARTS | {"files": ["a/part-0", "a/part-1"]}, False),
        (".join( reducers=", PARTS | {"files": ["a/part-0"]}, PARTS | {"files": ["a/part-0", "a/part-1"]}, True),
        (".join(", {"content a": 1}, {"content a": 2}, True),
        ("", BAD_VALUE, {"schema": "k int"}, False),
        ("", BAD_VALUE, {"schema": "k int, n int"}, True),
        ("", {"schema": "k int"}, BAD_VALUE, True),
    ],
)
def test_the_comparison_of_plan_answers_flags_only_real_differences(program, earlier, today, is_different):
    assert bool(differences(program, {"error": None} | earlier, {"error": None} | today)) == is_different


def test_a_deliberate_change_excuses_no_other_plan_or_aspect():
    change = next(change for change in DELIBERATE if change.example == "corrections-0")
    assert change.explains(program_of(change.example), Difference("schema", "a", "b"))
    assert not change.explains(program_of(change.example), Difference("files", ["a"], ABSENT))
    assert not change.explains(program_of("types-2"), Difference("schema", "a", "b"))
