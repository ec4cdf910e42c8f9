"""What the one-liners and the advice run in."""

import one_liners
import pytest

import mrcore as mr
from mrcore.dataflow import executors


@pytest.fixture(autouse=True)
def in_this_process(monkeypatch, tmp_path):
    """Makes ``Inline`` the default executor, and gives the code its files."""
    local_of = executors.local_of
    monkeypatch.setattr(executors, "local_of", lambda executor: local_of(executor or mr.Inline()))
    monkeypatch.chdir(tmp_path)
    one_liners.write_files(tmp_path)
