"""``--dry-run`` says what limits the writing of a large result."""

import pytest

GROUPS = "aggregate", "--by", "k", "--agg", "sum:n", "in.csv", "-j", "4", "--dry-run"


@pytest.mark.parametrize(
    ("words", "hint"),
    [
        (("--to", "parquet", "-R", "2", "-o", "out/"), b"2 of 4 slots can write: -R 4"),
        (("--to", "parquet", "-R", "4", "-o", "out/"), None),
        (("-R", "2", "-o", "out/"), None),
        (("-o", "s3://bucket/one.csv"), b"passes through the driver"),
        (("-o", "s3://bucket/parts/"), None),
    ],
)
def test_a_dry_run_prints_a_hint_only_where_it_applies(shell, words, hint):
    if "parquet" in words:
        pytest.importorskip("pyarrow")
    shell.write("in.csv", b"k,n\na,1\n")
    done = shell.run(*GROUPS, *words)
    assert done.status == 0, done
    assert hint in done.out if hint else b"\nhint" not in done.out
