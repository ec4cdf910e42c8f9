"""A window inside ``over()`` or ``agg()`` is computed within the outer group, as in Polars."""

import random

import pytest

import mrcore as mr

polars = pytest.importorskip("polars")

LINES = """
df.group_by("year").agg(c("v").sum().over("shop").max())
df.group_by("year").agg(c("v").is_duplicated().sum())
df.group_by("year").agg(c("v").filter(c("v").is_duplicated()).sum())
df.group_by("year").agg(c("v").filter(c("v") == c("v").max().over("shop")).sum())
df.group_by("year").agg(c("v").diff().over("shop").max(), n=pl.len().over("shop").min())
df.group_by("year").agg(c("v").rank("dense").over("shop").sum())
df.select(c("v").is_duplicated().over("year"))
df.select(c("v").sum().over("shop").over("year"), a=c("v").cum_sum().over("shop").over("year"))
df.select((c("v") - c("v").min().over("shop")).max().over("year"))
df.select(c("v").shift().over("shop").cum_max().over("year"))
df.filter(c("v").is_duplicated().over("year", "shop"))
""".strip().splitlines()


@pytest.fixture(scope="module")
def path(tmp_path_factory):
    rng = random.Random(57)
    path = tmp_path_factory.mktemp("rows") / "rows.parquet"
    choices = {"year": [1, 2, 3, None], "shop": ["a", "b", None], "v": [*range(25), None]}
    polars.DataFrame({name: rng.choices(values, k=80) for name, values in choices.items()}).write_parquet(path)
    return path


@pytest.mark.parametrize("line", LINES)
def test_an_inner_window_stays_within_the_outer_group(path, line):
    found = eval(line, {"pl": mr, "c": mr.col, "df": mr.read_parquet(path)}).collect(mr.Inline())
    wanted = eval(line, {"pl": polars, "c": polars.col, "df": polars.read_parquet(path)})
    assert found == (wanted.sort("year") if "group_by" in line else wanted).to_dicts()


@pytest.mark.parametrize("method", ["sort", "unique", "head"])
def test_over_refuses_a_method_that_it_cannot_apply_to_each_group(method):
    with pytest.raises(mr.UsageError, match=rf"v.{method}\(\) does not work within groups"):
        getattr(mr.col("v"), method)().over("year")
