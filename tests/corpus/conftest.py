"""What the tests of corpus jobs share."""

import pytest


@pytest.fixture
def here(shell, monkeypatch):
    """The folder of the shell, which is also the current one."""
    monkeypatch.chdir(shell.folder)
    return shell.folder
