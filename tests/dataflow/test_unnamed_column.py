"""The unnamed first column that pandas and R write gives the same results as a column with a name."""

import io
import subprocess
import sys

import pytest

import mrcore as mr
from mrcore import col

HERE = mr.Inline()
BODIES = {"nulls": "9,a,5\n,a,6\n100,b,7\n25,b,1\n", "markers": "9,a,5\nNA,a,6\n100,b,7\n25,b,1\n"}
STEPS = {
    "len": lambda rows, name: rows.group_by("g").len(),
    "len of all": lambda rows, name: rows.agg(n=mr.count()),
    "len over": lambda rows, name: rows.with_columns(n=mr.len().over("g")),
    "len by it": lambda rows, name: rows.group_by(name).len(),
    "max": lambda rows, name: rows.group_by("g").max(),
    "first": lambda rows, name: rows.group_by("g").first(),
    "sum of all": lambda rows, name: rows.sum(),
    "count": lambda rows, name: rows.group_by("g").agg(col(name).count()),
    "objects": lambda rows, name: rows.group_by("g").agg(n=mr.count(name), total=mr.sum(name)),
    "corr": lambda rows, name: rows.agg(a=mr.corr(name, "v"), b=mr.corr("v", name)),
    "untyped": lambda rows, name: rows.map(dict).group_by("g").agg(n=mr.count(name), last=mr.last(name)),
    "shift": lambda rows, name: rows.with_columns(col(name).shift()),
    "cum_count": lambda rows, name: rows.select(col(name).cum_count(), n=col(name).cum_sum().over("g")),
    "describe": lambda rows, name: rows.describe(),
}


@pytest.mark.sampled(3)
@pytest.mark.parametrize("body", BODIES)
@pytest.mark.parametrize("step", STEPS)
def test_it_is_like_a_named_column(step, body):
    unnamed, named = [
        STEPS[step](mr.read_csv(io.StringIO(f"{name},g,v\n{BODIES[body]}")), name).collect(HERE) for name in ("", "id")
    ]
    assert unnamed == [{name.replace("id", ""): value for name, value in row.items()} for row in named]


def test_it_can_measure_a_rolling_window():
    rows = mr.read_csv(io.StringIO(",v\n1,5\n2,6\n9,7\n"))
    assert rows.select(col("v").rolling_sum_by("", "2i")).rows() == [(5,), (11,), (7,)]


def test_size_skips_its_bad_values():
    rows = mr.read_csv(io.StringIO(",v\n1,5\nx,6\n3,7\n"), types={"": int})
    assert rows.size(mr.Local(workers=0, skip_bad=1)) == 2


def test_without_such_a_column_the_empty_name_counts_rows():
    assert mr.read_csv(io.StringIO("k,v\n,5\n2,6\n")).agg(n=mr.count("")).item() == 2


def test_options_name_it_with_the_empty_string():
    options = ["--type", "=float", "--null", "NA", "--agg", "count,max:,quantile::0.5"]
    command = [sys.executable, "-P", "-m", "mrcore", "aggregate", *options]
    printed = subprocess.run(command, input=",g,v\n" + BODIES["markers"], text=True, capture_output=True, check=True)
    assert printed.stdout.splitlines()[1] == "4,100.0,25.0"
