"""A benchmark's report replaces no other without ``overwrite``."""

from types import SimpleNamespace

import pytest

import mrcore as mr
from mrcore.bench.report_files import ReportFiles


def test_a_report_that_appears_during_the_first_run_is_kept(tmp_path):
    files = ReportFiles(str(tmp_path), overwrite=False, baseline=None)
    (tmp_path / "bench.html").write_text("another report")
    with pytest.raises(mr.OutputExistsError, match="a report exists"):
        files.save(SimpleNamespace(has_started=lambda: True))
    assert (tmp_path / "bench.html").read_text() == "another report"
