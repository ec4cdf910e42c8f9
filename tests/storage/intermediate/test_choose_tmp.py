"""Where intermediate files go: small input finds a place by itself, and an error names the option that changes it."""

import os

import pytest
from native_verbs import MemorySink, counts, run_verb

from mrcore.errors import BudgetError, OutputExistsError
from mrcore.plan.options import Options
from mrcore.runtime import job_scope as execution
from mrcore.storage.intermediate import workdir
from mrcore.storage.intermediate.workdir import choose_tmp


@pytest.fixture
def places(tmp_path, monkeypatch):
    """A place that cannot be written, which TMPDIR names, and one in memory that can."""
    (tmp_path / "no").mkdir()
    (tmp_path / "memory").mkdir()
    closed = os.fsencode(tmp_path / "no")
    real = os.access
    monkeypatch.setattr(os, "access", lambda path, mode: os.fsencode(path) != closed and real(path, mode))
    monkeypatch.setattr(workdir, "MEMORY", os.fsencode(tmp_path / "memory"))
    monkeypatch.setenv("TMPDIR", os.fsdecode(closed))
    return closed, workdir.MEMORY


def test_a_writable_directory_is_chosen(places, tmp_path):
    assert choose_tmp(os.fsencode(tmp_path), small=True, option="--tmp") == (os.fsencode(tmp_path), False)


def test_only_small_input_falls_back_to_a_directory_in_memory(places):
    closed, memory = places
    assert choose_tmp(None, small=True, option="--tmp") == (memory, True)
    for asked, small in ((None, False), (closed, True)):
        with pytest.raises(OutputExistsError, match=r"cannot write: .*no: permission denied: choose .* with tmp="):
            choose_tmp(asked, small=small, option="tmp=")


@pytest.mark.parametrize("kind", ["missing", "file"])
def test_a_variable_that_names_no_directory_is_named(tmp_path, monkeypatch, kind):
    (tmp_path / "file").touch()
    monkeypatch.setenv("TMPDIR", os.fspath(tmp_path / kind))
    with pytest.raises(OutputExistsError, match=r"TMPDIR is not a directory: .*: (no such file|not a dir).*: set TMP"):
        choose_tmp(None, small=True, option="--tmp")


def test_a_job_runs_in_the_memory_fallback_and_advises_tmp_if_it_outgrows_it(places, tmp_path, monkeypatch):
    (tmp_path / "in").write_bytes(b"a b a")
    sink = MemorySink()
    run_verb(counts((os.fsencode(tmp_path / "in"),)), Options(0), sink)
    assert sink.parts == [b"a\t2\nb\t1\n"] and os.listdir(places[1]) == []
    monkeypatch.setattr(execution, "MEMORY_BYTES_MAX", 10)
    with pytest.raises(BudgetError, match=r"no is not writable: choose another location with --tmp"):
        run_verb(counts((os.fsencode(tmp_path / "in"),)), Options(0), MemorySink())
    assert os.listdir(places[1]) == []
