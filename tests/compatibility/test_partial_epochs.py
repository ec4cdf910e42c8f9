"""An epoch that a release has committed in part goes on in the order that it began in."""

import json
from pathlib import Path

import pytest

from tests.compatibility.archives import SAME_EVERYWHERE, cases_in, same_everywhere, unpack, write_input
from tests.compatibility.partial_epoch_case import PART_ROWS, drain, stored_rows
from tests.support.sqlite_sink import query


@pytest.mark.parametrize("workers", [1, pytest.param(3, marks=pytest.mark.slow)])
@pytest.mark.parametrize(("release", "name"), cases_in("partial_epochs"))
def test_no_row_is_lost_or_repeated(release, name, workers, tmp_path, monkeypatch):
    write_input(tmp_path / "site" / "sitecustomize.py", SAME_EVERYWHERE)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path / "site"))
    with same_everywhere(unpack(release, "partial_epochs", tmp_path, name)):
        expected = json.loads(Path("expected.json").read_text())
        [(epoch, committed)] = query("sink.db", "select epoch, rows from cursors")
        assert committed == 2 * PART_ROWS
        drain(name, workers)
        rows = stored_rows()
    assert [row for row in rows if row[0] <= epoch] == [row for row in expected if row[0] <= epoch]
    if name != "ties":  # which 0.11.0 broke in no defined order
        assert sorted([str(row[1:]) for row in rows]) == sorted([str(row[1:]) for row in expected])
