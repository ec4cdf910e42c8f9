"""Each test that is skipped for a missing library runs with ``--last-skipped`` once the library is there."""

import os
from pathlib import Path

import pytest

pytest_plugins = ["pytester"]

SOME_TESTS = """
import importlib.util

import pytest

PEERS = ["peer"] if importlib.util.find_spec("peer") else []

@pytest.fixture
def peer():
    return pytest.importorskip("peer")

def test_alone():
    pass

@pytest.mark.xfail
def test_expected_failure():
    assert False

def test_in_body():
    pytest.importorskip("peer")

def test_in_fixture(peer):
    pass

@pytest.mark.parametrize("name", PEERS)
def test_in_parameters(name):
    pass
"""
WHOLE_FILE = "import pytest\npytest.importorskip('peer')\ndef test_in_module(): pass"


@pytest.fixture
def project(pytester, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", os.fspath(Path(__file__).parent))
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")  # they take most of the time
    pytester.makeini("[pytest]\naddopts = -p last_skipped -p xdist.plugin\n")
    pytester.makepyfile(test_some=SOME_TESTS, test_whole=WHOLE_FILE, test_other="def test_other(): pass")
    return pytester


def test_tests_skipped_by_the_workers_of_one_run_are_selected_in_the_next(project):
    project.runpytest_subprocess("-n", "1").assert_outcomes(passed=2, skipped=4, xfailed=1)
    project.makepyfile(peer="")
    result = project.runpytest_subprocess("-n", "1", "--last-skipped", "-rp")
    passed = [line.partition("::test_")[2] for line in result.outlines if line.startswith("PASSED")]
    assert sorted(passed) == ["in_body", "in_fixture", "in_module", "in_parameters[peer]"]
    result.assert_outcomes(passed=4)


def test_a_skip_is_remembered_until_its_test_runs_again(project):
    project.runpytest("test_some.py", "-k", "in_body or in_fixture").assert_outcomes(skipped=2)
    project.runpytest("test_whole.py").assert_outcomes(skipped=1)
    project.makepyfile(peer="")
    project.syspathinsert()
    project.runpytest("test_some.py", "-k", "in_body").assert_outcomes(passed=1)
    calls = project.inline_run("--last-skipped").getcalls("pytest_runtest_setup")
    assert [call.item.name for call in calls] == ["test_in_fixture", "test_in_module"]


def test_the_option_is_refused_without_an_earlier_run(project):
    assert project.runpytest_subprocess("--last-skipped").ret == pytest.ExitCode.USAGE_ERROR
