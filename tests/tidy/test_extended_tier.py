"""The extended tier runs whenever tests are selected, and its list fits today's tests."""

import re

import extended_tier
import pytest

from tests.tidy import choose_extended
from tests.tidy.choose_extended import WHOLE_JOBS, defined_tests, kept_tests

pytest_plugins = ["pytester"]

GROWTH_MAX = 1.1
"""New tests begin in the default tier. With a tenth more tests of average length, it takes about half as long again."""
TESTS = """
import pytest

def test_quick(): pass

@pytest.mark.sampled(2)
@pytest.mark.parametrize("path", ["a/b", "c/d"])
def test_listed(path): pass
"""


def is_defined(name, defined):
    return "::".join(name.split("::")[:2]) in defined  # a class may inherit its tests


def test_each_listed_test_exists():
    defined = defined_tests()
    missing = sorted(name for name in {*extended_tier.listed_tests(), *kept_tests()} if not is_defined(name, defined))
    assert missing == [], "correct these names in extended_tests.txt or in WHOLE_JOBS"


def test_the_killers_of_mutants_and_the_whole_jobs_are_in_the_default_tier():
    assert extended_tier.listed_tests() & kept_tests() == set(), "delete these lines of extended_tests.txt"


def test_no_whole_job_has_the_marker_of_another_tier():
    for name in WHOLE_JOBS.values():
        file_name, function = name.split("::")
        for path in choose_extended.TESTS.rglob(file_name):
            blocks = [block for block in path.read_text().split("\n\n\n") if f"def {function}(" in block]
            markers = [block.partition("def ")[0] for block in blocks]
            markers += re.findall("^pytestmark.*", path.read_text(), re.MULTILINE) if blocks else []
            assert not re.search(r"mark\.(slow|soak|stores|outside)", "".join(markers)), name


def test_each_kind_of_stage_has_a_whole_job():
    drivers = (choose_extended.TESTS.parent / "mrcore/stages").glob("*/driver.py")
    kinds = {path.parent.name for path in drivers}
    assert kinds and kinds <= WHOLE_JOBS.keys()


def test_most_tests_have_been_measured():
    measured_count = int(re.search(r"among (\d+) tests", extended_tier.LIST.read_text())[1])
    assert len(defined_tests()) <= GROWTH_MAX * measured_count, "write the list again: see choose_extended.py"


def test_the_slowest_tests_of_a_report_are_chosen_unless_they_are_kept(tmp_path, monkeypatch):
    cases = [
        ("tests.a.test_x", "test_kept", 30),
        ("tests.a.test_x", "test_cases[a/b]", 10),
        ("tests.a.test_x", "test_cases[c.d]", 10),
        ("tests.a.test_x.TestClass", "test_method", 35),
        ("tests.a.test_x", "test_quick", 15),
        ("", "tests.a.test_skipped_file", 0),
    ]
    elements = [f'<testcase classname="{place}" name="{name}" time="{time}"/>' for place, name, time in cases]
    (tmp_path / "times.xml").write_text(f"<testsuites>{''.join(elements)}</testsuites>")
    monkeypatch.setattr(choose_extended, "QUICK_SHARE", 0.5)
    chosen = choose_extended.choose(choose_extended.read_seconds(tmp_path / "times.xml"), {"test_x.py::test_kept"})
    assert chosen == {"test_x.py::TestClass::test_method", "test_x.py::test_cases"}


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("", "quick"),
        ("--extended", "quick listed[a/b]"),
        ("-m extended", "listed[a/b]"),
        ("-m slow", "listed[c/d]"),
        ("--slow", "quick listed[a/b] listed[c/d]"),
        ("-k listed", "listed[a/b]"),
        ("--last-failed", "quick listed[a/b]"),
        ("folder", "quick listed[a/b]"),
        ("folder/test_it.py::test_listed", "listed[a/b]"),
    ],
)
def test_only_a_run_that_selects_nothing_leaves_the_tier_out(pytester, monkeypatch, words, expected):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")  # they take most of the time
    monkeypatch.setattr(extended_tier, "listed_tests", lambda: {"test_it.py::test_listed"})
    options = "addopts = -p soak_counts -p extended_tier"
    pytester.makeini(f"[pytest]\ntestpaths = folder\nmarkers = extended\n slow\n sampled\n{options}\n")
    pytester.makepyfile(**{"folder/test_it": TESTS})
    calls = pytester.inline_run(*words.split()).getcalls("pytest_runtest_setup")
    assert [call.item.name.removeprefix("test_") for call in calls] == expected.split()
