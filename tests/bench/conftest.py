"""Each test runs in an empty directory, and must leave no temporary file."""

import os
import tempfile

import pytest


@pytest.fixture(autouse=True)
def scratch(tmp_path, monkeypatch):
    (tmp := tmp_path / "tmp").mkdir()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("TMPDIR", str(tmp))
    monkeypatch.setattr(tempfile, "tempdir", str(tmp))
    monkeypatch.setattr(os, "sync", lambda: None)  # it would wait for the writes of all other tests
    yield
    assert os.listdir(tmp) == []
