"""What ``explain()`` says about the map tasks of a stage."""

import mrcore as mr


def test_a_dry_run_does_not_claim_that_window_map_tasks_count_rows(tmp_path):
    (tmp_path / "rows.csv").write_text("user,amount\na,1\n")
    mr.read_csv(tmp_path / "rows.csv").write_parquet(tmp_path / "rows.parquet", single=True)
    shifted = mr.read_parquet(tmp_path / "rows.parquet").with_columns(last=mr.col("amount").shift(1).over("user"))
    (line,) = [line for line in shifted.explain().splitlines() if line.startswith("map ")]
    assert line.endswith(": rows of user string, amount int")
