"""How datasets of rows show themselves: columns, first rows, and no job for it."""

import gzip
import html
import sys

import pytest

import mrcore as mr
from mrcore.dataflow import starting
from mrcore.dataflow.display import preview

PARENT = "<Dataset read_csv('x.csv')"


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    """A folder in which no job can run."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "x.csv").write_text("k,t,v\n" + "".join(f"{n},<b>{n % 2}\\n,{n / 8}\n" for n in range(90)))
    mr.read_csv("x.csv").write_parquet("parquet", executor=mr.Inline())

    def fail(*arguments):
        raise AssertionError("a job has run")

    monkeypatch.setattr(starting, "run_now", fail)
    return tmp_path


def test_a_preview_shows_the_first_rows_of_files(folder):
    assert repr(mr.read_csv("x.csv").limit(2)).splitlines() == [
        f"{PARENT}.limit(2)>",
        "k    t       v",
        "int  string  float",
        "0    <b>0\\n  0.0",
        "1    <b>1\\n  0.125",
    ]
    (folder / "x.csv.gz").write_bytes(gzip.compress((folder / "x.csv").read_bytes()))
    shown = [
        repr(rows).splitlines()[1:]
        for rows in (
            mr.read_csv("x.csv"),
            mr.read_csv("x.csv.gz"),
            mr.read_parquet("parquet"),
            mr.read_csv(["x.csv", "x.csv.gz"]),
        )
    ]
    assert shown[0][-1] == "..." and len(shown[0]) == 2 + 5 + 1
    assert shown == shown[:1] * 4


def test_a_preview_applies_built_in_steps():
    rows = mr.read_csv("x.csv").where(mr.col("k") > 70).select("k", w=mr.col("v") * 8)
    assert repr(rows).splitlines()[3:5] == ["71   71.0", "72   72.0"]
    assert repr(rows.where(mr.col("k") > 900)).splitlines()[-1] == "no row in the first 64 KiB"
    lines = mr.read_text("x.csv").extract(r"(?P<a>\d+),(?P<b>.{4})", types={"a": int})
    assert repr(lines).splitlines()[1:4] == ["a    b", "int  string", "0    <b>0"]
    some = mr.read_csv("x.csv").sample(0.2)
    assert preview.first_rows(some.plan, 99) == [
        row for row in preview.first_rows(mr.read_csv("x.csv").plan, 99) if row in preview.first_rows(some.plan, 99)
    ]


@pytest.mark.parametrize(
    "make",
    [
        lambda rows: rows.group_by("t").agg(n=mr.count()),
        lambda rows: rows.sort_by("k"),
        lambda rows: rows.distinct(),
        lambda rows: rows.filter(lambda row: 1 / 0),
        lambda rows: rows.map(len).named(n=int),
        lambda rows: rows.union(rows),
        lambda rows: rows.join(rows, on="k"),
        lambda rows: rows.cache(),
    ],
)
def test_a_preview_that_needs_a_job_shows_only_columns(make):
    lines = repr(make(mr.read_csv("x.csv"))).splitlines()
    assert len(lines) == 4 and lines[-1] == "no job has run: take(5) gives the first rows"


def test_a_preview_does_not_raise_for_bad_or_missing_input(folder):
    rows = mr.read_csv("x.csv")
    (folder / "x.csv").write_text("k,t,v\nx,1,2\n")
    assert repr(rows).endswith("take(5) gives the first rows")
    (folder / "x.csv").unlink()
    assert repr(rows).endswith("take(5) gives the first rows")


def test_a_preview_truncates_long_values_and_extra_columns(folder):
    (folder / "y.csv").write_text(",".join(f"c{n}" for n in range(30)) + "\n" + ",".join(["x" * 99] * 30) + "\n")
    lines = repr(mr.read_csv("y.csv")).splitlines()
    assert lines[-1] == "and 18 more columns" and lines[3].split() == ["x" * 29 + "…"] * 12


def test_an_html_preview_shows_types_and_escapes_values():
    shown = mr.read_csv("x.csv")._repr_html_()
    assert "<th>k<br><small>int</small></th>" in shown and "<td>&lt;b&gt;0\\n</td>" in shown
    assert html.escape("read_csv('x.csv')") in shown
    assert repr(mr.read_text("x.csv")) == "<Dataset read_text('x.csv')>"


def test_polars_is_an_extra(monkeypatch):
    monkeypatch.setitem(sys.modules, "polars", None)
    with pytest.raises(mr.UsageError, match=r"Polars is not installed: .*pip install .*polars"):
        mr.read_csv("x.csv").to_polars()
