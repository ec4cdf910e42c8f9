"""Questions to idle workers about files that pyarrow reads: the program answers them itself if nobody else does."""

import subprocess
import sys

import pytest

from mrcore.engine.operators.row_spec import Grouping, RowAggregate
from mrcore.engine.rows import row_sampling
from mrcore.engine.rows.row_sampling import RowKeys
from mrcore.engine.spec import RowSource
from mrcore.executors.local import file_inspection
from mrcore.formats.row_form import Column, Parquet

COLUMNS = (Column("k", "float"),)
PROGRAM = """
import sys
import mrcore as mr
from mrcore.executors.local import file_inspection
from mrcore.plan.physical import partitions

if __name__ == "__main__":
    file_inspection.SMALL_INPUT = 0
    partitions.RANGE_BYTES = 1000
    groups = mr.read_parquet(sys.argv[1]).group_by("k").agg(n=mr.count())
    assert "by key range" in groups.explain()
    assert groups.collect(mr.Local(2)) == [{"k": key, "n": 1} for key in range(2000)]
    assert "pyarrow" not in sys.modules
"""


@pytest.fixture
def path(tmp_path):
    arrow = pytest.importorskip("pyarrow")
    parquet = pytest.importorskip("pyarrow.parquet")
    keys = arrow.array(range(2000), arrow.int16()).cast(arrow.float32()).cast(arrow.float16())  # which needs pyarrow
    parquet.write_table(arrow.table({"k": keys}), tmp_path / "a.parquet", row_group_size=200)
    return tmp_path / "a.parquet"


def test_a_program_gets_groups_of_parquet_without_pyarrow(path, tmp_path):
    (tmp_path / "program.py").write_text(PROGRAM)
    subprocess.run([sys.executable, "-P", tmp_path / "program.py", path], check=True)


@pytest.mark.parametrize("limit", [0, file_inspection.QUESTION_BYTES], ids=["too long", "no idle worker"])
def test_the_driver_samples_splitters_itself_if_no_worker_does(path, monkeypatch, limit):
    rows = RowSource((), Parquet(), COLUMNS)
    grouping = Grouping(COLUMNS, ("k",), (RowAggregate("n", "count"),))
    wanted = RowKeys(((bytes(path), path.stat().st_size, False, None, ""),), 4, rows, grouping)
    expected = row_sampling.plan_row_splitters(wanted)
    monkeypatch.setattr(file_inspection, "_should_delegate", lambda: True)
    monkeypatch.setattr(file_inspection, "QUESTION_BYTES", limit)
    assert len(expected) == 3 and file_inspection.find_splitters(wanted) == expected
