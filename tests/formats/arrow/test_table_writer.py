"""Writing a table loads no library that it has no use for."""

import subprocess
import sys

import pytest

PROGRAM = """
import sys
import mrcore as mr
mr.read_csv("in.csv").group_by("k").agg(s=mr.col("v").sum()).write_parquet("out.parquet")
print("pandas" in sys.modules)
"""


def test_a_small_job_writes_parquet_without_importing_pandas(tmp_path):
    parquet = pytest.importorskip("pyarrow.parquet")
    (tmp_path / "in.csv").write_text("k,v\na,1\nb,2\na,3\n")
    command = [sys.executable, "-P", "-c", PROGRAM]
    run = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True)
    assert run.stdout == "False\n"
    assert parquet.read_table(tmp_path / "out.parquet").to_pydict() == {"k": ["a", "b"], "s": [4, 2]}
