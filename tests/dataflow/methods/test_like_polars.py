"""The methods on rows that have Polars' names give Polars' results: each line is run by both, on the same files."""

import datetime
import math
import random

import pytest

import mrcore as mr

polars = pytest.importorskip("polars")
WORDS = ["a", "b", "B", "é", "日本", "", " a", "😀"]

IN_ORDER = """
df.filter(c("i") > 0)
df.filter(c("i") > 0, c("s").is_not_null(), k="a")
df.filter([c("b"), c("f").is_between(-1, 2, closed="left")])
df.filter(c("i") > c("i").mean())
df.filter(c("i") == c("i").max().over("k"))
df.filter(pl.len().over("k", "b") > 12)
df.head()
df.head(0)
df.tail(7)
df.slice(5, 3)
df.slice(190)
df.slice(-7, 2)
df.sort("i", maintain_order=True)
df.sort("s", "n", descending=True)
df.sort(["k", "f", "n"], descending=[True, False, True], nulls_last=[False, True, False])
df.sort(by=c("i") % 3, descending=True, nulls_last=True, maintain_order=True)
df.sort("d", "n", descending=True).head(9)
df.top_k(4, by="n").sort("n")
df.bottom_k(4, by=["i", "n"]).sort("n")
df.unique("k", keep="first", maintain_order=True)
df.unique(["k", "b"], keep="last", maintain_order=True)
df.unique(["s", "i"], keep="none", maintain_order=True)
df.select("k", "b").unique(maintain_order=True)
df.rename({"i": "s", "s": "i"})
df.rename(str.upper)
df.drop("i", "s")
df.drop(["i", "nothing"], strict=False)
df.drop_nulls()
df.drop_nulls(["i", "s"])
df.fill_null(0)
df.fill_null("none")
df.null_count()
df.with_row_index().filter(c("index") % 50 == 0)
df.lazy().pipe(lambda rows, name: rows.select(name), "k")
df.select(["k", c("i") + 1, (c("f") > 0).alias("up"), 1 - c("n")])
df.select(c("i", "n") * 2, pl.exclude("i", "n", "f"))
df.select(c("^[ik]$").name.suffix("_x"), pl.all().is_null().name.prefix("no "))
df.with_columns(c("i").fill_null(c("n")), c("s").fill_null("?"), z=c("f").fill_null(strategy="zero"))
df.with_columns(c("i").fill_null(strategy="max"))
df.with_columns(pl.when(c("i") > 0, k="a").then(c("f")), w=pl.when(c("b")).then(1).when(c("i") < 0).then(2) + 1)
df.with_columns(c("k").replace({"a": "b", "b": "a"}))
df.with_columns(share=c("i") / c("n").sum(), of_k=c("i").sum().over("k"), of_d=c("n").min().over("d"))
df.select("n", c("i").mean())
df.select(pl.len(), c("i").sum(), c("f").max(), one=pl.lit(1))
df.select(pl.all().n_unique())
df.select(pl.sum("n"), pl.mean("i").alias("m"), r=pl.max("n") / pl.count("i"))
df.filter(c("n") < 0).select(pl.len(), c("i").sum(), c("f").mean(), c("s").n_unique(), c("b").all())
df.group_by("k", maintain_order=True).agg(c("i").sum())
df.select(c("i").shift(), a=c("s").shift(-2), b=c("d").shift().over("k"), c=c("n").diff().over("k", "b"))
df.select(c("i").cum_sum(), a=c("b").cum_sum(reverse=True), b=c("i").cum_min().over("k"), c=c("s").cum_count())
df.select(c("f").cum_max(), c("s").fill_null(strategy="forward"), c("i").backward_fill().over("k"))
df.select(c("i").rolling_sum(3), c("n").rolling_mean(4), a=c("i").rolling_max(3, min_samples=1).over("k"))
df.select(c("i").rank(), c("s").rank("dense", descending=True).over("k"), c("f").rank("min"), a=c("i").rank("max"))
df.select(c("i").rank("ordinal", descending=True), c("n").shift().cum_max().over("k"), c("s").is_duplicated())
df.select(c("n").diff().abs().mean(), m=(c("n") - c("n").mean()).max())
df.select(c("k").unique().sort(descending=True).head(3))
df.select(c("i").filter(c("b")))
df.select(c(pl.Float64, pl.Int64).mean(), pl.all().exclude(pl.Float64, pl.Int64).count())
df.filter(pl.any_horizontal(pl.all().is_null()), pl.all_horizontal(c("i", "n") > 0))
df.select(pl.sum_horizontal(c(pl.Int64)), both=pl.concat_str(c(pl.String), separator="/"))
df.filter(df["i"] > df["i"].mean())[["k", "i"]][3:9]
df.with_columns(m=df["i"].abs() + df["n"])
df.drop("f").sum()
df.select("s", "i", "b").mean()
df.max()
df.reverse()
df.unpivot(["i", "f"], index="k")
df.unpivot(["i", "s"], variable_name="name")
df.pivot("k", index="d", values="i", aggregate_function="sum")
df.pivot("b", index="k", values=["i", "n"], aggregate_function="mean")
df.head(9).pivot("k", index="n", values="i")
pl.concat([df.head(2), df.head(1)])
pl.concat([df.select("k", "i").head(2), df.select("s", "k").head(2)], how="diagonal")
"""
IN_ANY_ORDER = """
df.select("k", "b").unique()
df.unique("k", keep="first")
df.unique(subset="s", keep="last")
df.group_by("k").len()
df.group_by(c("n") % 3).agg(a=c("n").max(), b=pl.min("n"))
df.group_by(n=c("n") % 3).agg(a=c("n").max())
df.group_by(["k", "b"]).len("rows")
df.group_by(c("i") % 2, up=c("f") > 0).agg(pl.len())
df.group_by("k", "s").agg([c("i").sum(), c("f").mean(), c("b").sum()], n=c("i").count(), rows=c("i").len())
df.group_by("k", "s").agg(pl.all().first())
df.group_by("k", "s").agg(pl.all().last())
df.group_by("k", "s").agg(pl.all().min())
df.group_by("k", "s").agg(pl.all().max())
df.group_by("k", "s").agg(pl.all().n_unique(), pl.all().null_count().name.prefix("no "))
df.group_by("k", "s").agg(c("i").first(ignore_nulls=True), c("f").drop_nulls().last())
df.group_by("k", "s").agg(c("b").any(), every=c("b").all(), share=c("b").mean())
df.group_by("k", "s").agg(c("i").std(), c("n").var(), a=c("i").std(ddof=0), b=c("i").var(ddof=2))
df.group_by("k", "s").agg(c("i").median(), a=c("i").quantile(0.5), b=c("n").quantile(0.9, "linear"))
df.group_by("k").agg((c("i") * c("n")).sum() / c("n").sum(), spread=c("i").max() - c("i").min())
df.group_by("k").agg(c("i").filter(c("b")).sum(), a=c("s").filter(c("b")).n_unique(), b=c("i").filter(c("b")).len())
df.group_by("k").agg(c("s").filter(c("i") > 3).first(), c("n").mean().round(1))
df.select("k", "i", "n", "b").group_by("k").sum()
df.select("k", "i", "b").group_by("k").mean()
df.group_by("k").first()
df.group_by("k").agg(c("n").diff().max(), m=(c("i") - c("i").min()).sum())
df.drop_nulls("d").sort("d").group_by_dynamic("d", every="1w", group_by="b").agg(c("i").sum())
df["k"].value_counts()
df.group_by("k").agg("i", c("s").str.to_uppercase(), c("n").filter(c("b")), c("b").implode())
df.group_by("s").head(2)
df.head(9).join(df.tail(9).select("k", "i"), on="k", how="full")
df.head(9).join(df.tail(9).select("k", "i"), on=c("k"), how="full", coalesce=True)
df.head(3).join(df.tail(2).select("k"), how="cross")
"""
CASES = [(line, lines is IN_ORDER) for lines in (IN_ORDER, IN_ANY_ORDER) for line in lines.strip().split("\n")]


@pytest.fixture(scope="module")
def path(tmp_path_factory):
    rng = random.Random(38)
    made = tmp_path_factory.mktemp("rows") / "rows.parquet"

    def values(choices):
        return [None if rng.random() < 0.2 else rng.choice(choices) for _ in range(200)]

    columns = {
        "k": values(WORDS[:4]),
        "s": values(WORDS),
        "i": values(range(-5, 9)),
        "b": values([True, False]),
        "f": values([-1.0, 0.25, 2.0, 1e9, math.nan]),
        "n": rng.sample(range(1000), 200),
        "d": values([datetime.date(2026, 1, day) for day in (1, 9, 31)]),
    }
    polars.DataFrame(columns).write_parquet(made, row_group_size=64)
    return str(made)


def plain(rows):
    """With the order of the columns, and with floats to 12 digits, so that NaN equals NaN."""
    return [[(name, f"{one + 0.0:.12g}" if type(one) is float else one) for name, one in row.items()] for row in rows]


@pytest.mark.parametrize(("line", "is_ordered"), CASES)
@pytest.mark.parametrize("by_function", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_a_line_gives_what_polars_gives(path, line, is_ordered, by_function):
    rows = mr.read_parquet(path)
    rows = rows.filter(lambda row: True) if by_function else rows  # so that Python computes what follows
    found = plain(eval(line, {"pl": mr, "c": mr.col, "df": rows}).collect(mr.Inline()))
    frame = eval(line, {"pl": polars, "c": polars.col, "df": polars.read_parquet(path)})
    wanted = plain(frame.lazy().collect().to_dicts())
    assert found == wanted if is_ordered else sorted(found, key=repr) == sorted(wanted, key=repr)


@pytest.mark.parametrize(
    "line",
    [
        'df.shape, df.height, df.width, df.is_empty(), df.n_unique("k")',
        'df.select(pl.len()).item(), df.head(2).drop("f").rows()',
        'df["s"].n_unique(), df["i"].sum(), (df["i"] > 0).sum(), df["k"].unique().len(), df.sample(7, seed=1).height',
        'df["k"].str.to_uppercase().to_list(), df.get_column("i").drop_nulls().unique().sort().to_list()',
    ],
)
def test_a_line_has_the_value_that_it_has_in_polars(path, line):
    found, wanted = [eval(line, {"pl": pl, "df": pl.read_parquet(path)}) for pl in (mr, polars)]
    assert found == wanted


@pytest.mark.parametrize("method", ["sum", "mean", "median", "std", "var", "min", "max"])
def test_an_aggregate_of_each_column_refuses_a_name_with_a_remedy_that_works(path, method):
    rows = mr.read_parquet(path)
    with pytest.raises(mr.UsageError, match=rf"^{method}\(\) applies to each column") as raised:
        getattr(rows, method)("i")
    remedy = str(raised.value).partition("write ")[2]
    assert eval(f"rows.{remedy}").item() == pytest.approx(getattr(polars.read_parquet(path)["i"], method)())


def test_a_shorthand_with_wrong_arguments_shows_its_call(path):
    with pytest.raises(TypeError, match=r"get_column\(\) missing .*: the call is get_column\(name\)$"):
        mr.read_parquet(path).get_column()


def test_a_sample_of_rows_depends_on_its_seed_alone(path):
    rows = mr.read_parquet(path).select("n")
    runs = (1, mr.Inline()), (1, mr.Local(2)), (2, mr.Inline())
    first, again, other = [rows.sample(n=50, seed=seed).collect(by) for seed, by in runs]
    assert first == again != other and len({row["n"] for row in first}) == 50


def test_unnest_puts_fields_in_the_place_of_their_object(tmp_path):
    (tmp_path / "a.jsonl").write_text('{"a": 1, "o": {"x": 2, "p": {"y": 3}}, "z": 4}\n')
    assert plain(mr.read_jsonl(tmp_path / "a.jsonl").unnest("o").collect()) == plain(
        polars.read_ndjson(tmp_path / "a.jsonl").unnest("o").to_dicts()
    )


def test_describe_has_the_statistics_of_polars(path):
    found = mr.read_parquet(path).drop("f").describe([0.1, 0.5], executor=mr.Inline()).collect(mr.Inline())
    assert plain(found) == plain(polars.read_parquet(path).drop("f").describe([0.1, 0.5]).to_dicts())


def test_columns_and_schema_are_known_without_a_job(path):
    rows = mr.read_parquet(path).with_columns(mr.col("i") / 2)
    assert rows.columns == polars.read_parquet(path).columns
    assert rows.dtypes == [mr.String, mr.String, mr.Float64, mr.Boolean, mr.Float64, mr.Int64, mr.Date]
    assert rows.schema == dict(zip(rows.columns, rows.dtypes, strict=True))


@pytest.mark.parametrize(
    "line",
    [
        'df.select(c("v").drop_nulls().min(), a=c("v").filter(c("k") == "a").max(), b=c("v").shift().max())',
        'df.select(c("v").cum_max(), a=c("v").rolling_max(2), b=c("v").rank(), c=c("v").shift(-1))',
        'df.select(c("v").count(), a=c("v").null_count(), b=c("v").filter(c("k") == "a").sum(), c=c("v").diff().min())',
        'df.bottom_k(2, by="v").select("k").sort("k")',
        'df.sort("v", nulls_last=True, maintain_order=True).select("k")',
        'df.pivot("k", index="i", values="v", aggregate_function="max")',
        'df.select(c("k").alias("self")).with_columns(n=c("self").count()).null_count()',
    ],
)
def test_numbers_with_markers_are_numbers_with_nulls(tmp_path, line):
    (path := tmp_path / "a.csv").write_text("i,k,v\n1,a,9\n1,b,NA\n1,a,100\n1,c,20\n1,d,\n1,e,9\n1,f,3\n1,a,NA\n")
    found = eval(line, {"c": mr.col, "df": mr.read_csv(path)}).collect(mr.Inline())
    wanted = eval(line, {"c": polars.col, "df": polars.read_csv(path, null_values=["NA", ""])})
    assert plain(found) == plain(wanted.to_dicts())


def test_decimals_stay_numbers(tmp_path):
    (path := tmp_path / "a.csv").write_text("i,d\n9,100.25\n2,\n")
    rows = mr.read_csv(path, types={"d": "decimal(2)"})
    assert [row["d"] for row in rows.fill_null(0).collect(mr.Inline())] == [100.25, 0]
    assert [row["value"] for row in rows.unpivot().collect(mr.Inline())] == [9, 2, 100.25, None]


@pytest.mark.parametrize("form", ["ndjson", "parquet"])
@pytest.mark.parametrize(
    "query",
    [
        "rows.head(-2)",
        "rows.tail(-2)",
        "rows.head(-9)",
        "rows.select(m.col('n').replace(5, 0))",
        "rows.select(m.col('n').replace([5, 6], [6, None]))",
        "rows.select(m.col('key').replace(['a', 'ab'], 'c'))",
        "rows.group_by('key').first().sort('key')",
        "rows.group_by('key', maintain_order=True).first()",
        "rows.group_by('key').last().sort('key')",
        "rows.filter(m.col('n') > 9)",
        "rows.filter(m.col('n').is_null())",
    ],
)
def test_queries_on_list_columns_agree_with_polars(tmp_path, form, query):
    pl = pytest.importorskip("polars")
    frame = pl.DataFrame({"n": [5, 6, None, 7], "key": ["b", "ab", None, "b"], "tags": [None, ["é"], [], ["x", None]]})
    getattr(frame, f"write_{form}")(tmp_path / "rows")
    read = mr.read_jsonl if form == "ndjson" else mr.read_parquet
    found = eval(query, {"m": mr, "rows": read(tmp_path / "rows")}).to_polars(mr.Inline())
    wanted = eval(query, {"m": pl, "rows": frame})
    assert (found.columns, found.rows()) == (wanted.columns, wanted.rows())
    assert found.drop("tags", strict=False).schema == wanted.drop("tags", strict=False).schema
