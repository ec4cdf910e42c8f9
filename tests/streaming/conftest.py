"""What several tests of streams need."""

import sys
from pathlib import Path

import pytest
from killed_streams import Observer

from mrcore.streaming.runner import worker_processes


@pytest.fixture
def observer(tmp_path):
    """Sees what comes out, and what of it changes."""
    made = Observer(tmp_path / "out")
    made.start()
    yield made
    made.finish()


@pytest.fixture
def small_reads(monkeypatch):
    """Workers that are processes read little at a time, and die where a test wants it; see :mod:`dying_worker`."""
    support = next(path for path in sys.path if (Path(path) / "dying_worker.py").exists())
    monkeypatch.setenv("PYTHONPATH", support)
    monkeypatch.setattr(worker_processes, "MODULE", "dying_worker")
