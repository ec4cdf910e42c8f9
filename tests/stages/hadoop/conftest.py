"""The two ways in which tests run ``mrcore streaming``."""

import pytest

from tests.stages.hadoop.streaming import InProcess, Streaming


@pytest.fixture
def streaming(shell):
    """Runs jobs in the shell's folder. No program may outlive the test."""
    runner = Streaming(shell)
    yield runner
    assert runner.end_programs() == []


@pytest.fixture
def in_process(shell, monkeypatch, capfdbinary):
    """Runs jobs in a third of the time, but their programs have no folder for notes."""
    monkeypatch.chdir(shell.folder)
    return InProcess(shell, capfdbinary)
