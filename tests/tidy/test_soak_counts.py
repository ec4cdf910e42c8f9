"""What takes long runs when it is asked for, and only then; what it counted is written down."""

from __future__ import annotations

import pytest

pytest_plugins = ["pytester"]

TESTS = """
import pytest

def test_short():
    pass

@pytest.mark.slow
def test_slow():
    pass

@pytest.mark.slow
@pytest.mark.soak
def test_long(record_property):
    record_property("soak", "10,000 seeds")
"""


@pytest.fixture
def here(pytester: pytest.Pytester) -> pytest.Pytester:
    pytester.makeini("[pytest]\nmarkers = soak\n slow\n sampled\naddopts = -p soak_counts -p no:cacheprovider\n")
    pytester.makepyfile(test_it=TESTS)
    return pytester


@pytest.mark.parametrize(
    ("words", "run"),
    [
        ([], "short"),
        (["-m", "not other"], "short"),
        (["-k", "test_"], "short"),
        (["-m", "soak"], "long"),
        (["--slow"], "short slow"),
        (["-m", "slow"], "slow"),
    ],
)
def test_slow_and_soak_tests_run_only_when_requested(here, words, run):
    done = here.inline_run(*words)
    assert done.ret == 0
    assert [call.item.name[5:] for call in done.getcalls("pytest_runtest_setup")] == run.split()


@pytest.mark.parametrize(("words", "run"), [([], [0, 3]), (["-m", "slow"], [1, 2, 4]), (["--slow"], [0, 1, 2, 3, 4])])
def test_the_other_cases_of_a_sampled_test_are_slow(here, words, run):
    marks = "@pytest.mark.sampled(3)\n@pytest.mark.parametrize('n', range(5))"
    here.makepyfile(test_it=f"import pytest\n{marks}\ndef test_n(n): pass")
    assert [call.item.callspec.params["n"] for call in here.inline_run(*words).getcalls("pytest_runtest_setup")] == run


@pytest.mark.parametrize(("mark", "run"), [("slow", [0]), ("sampled(3)", [0, 3])])
def test_of_slow_cases_only_the_first_may_run(here, mark, run):
    marks = f"@pytest.mark.{mark}\n@pytest.mark.parametrize('n', range(5))"
    here.makepyfile(test_it=f"import pytest\n{marks}\ndef test_n(n): pass")
    calls = here.inline_run("--slow", "--first-cases").getcalls("pytest_runtest_setup")
    assert [call.item.callspec.params["n"] for call in calls] == run


def test_counts_are_written_when_all_passed(here: pytest.Pytester) -> None:
    page = here.path / "soak.md"
    here.inline_run("-m", "soak", f"--soak-counts={page}")
    assert page.read_text().endswith("|---|---|---|\n| `test_it.py::test_long` | 0 | 10,000 seeds |\n")
    page.unlink()
    here.makepyfile(test_it=TESTS + "    assert False\n")
    here.inline_run("-m", "soak", f"--soak-counts={page}")
    assert not page.exists()
