"""Durations keep their unit through every operator, and mix as they do in Polars."""

from datetime import date, datetime, timedelta

import pytest

import mrcore as mr
from mrcore import col
from mrcore.engine.expr.expressions import is_native

pl = pytest.importorskip("polars")
pa = pytest.importorskip("pyarrow")
parquet = pytest.importorskip("pyarrow.parquet")

HERE = mr.Inline()
START = datetime(2026, 1, 3, 8)
TRIPS = {
    "n": [1, 2, 3, 4, 5],
    "k": ["a", "a", "b", "b", "b"],
    "ordered": [date(2026, 1, 1)] * 5,
    "shipped": [date(2026, 1, 3), date(2026, 1, 2), None, date(2026, 1, 8), date(2026, 1, 2)],
    "left": [START] * 5,
    "arrived": [START + timedelta(hours=hours) for hours in (3, 30, 5.5, -1, 24)],
    "rest": [timedelta(minutes=90), None, timedelta(days=2), timedelta(seconds=-5), timedelta(days=1)],
}
DURATIONS = ("days", "seconds", "rest")


@pytest.fixture(scope="module")
def path(tmp_path_factory):
    path = tmp_path_factory.mktemp("durations") / "trips.parquet"
    pl.DataFrame(TRIPS).write_parquet(path)
    return path


def trips(lib, path):
    """The same rows in mrcore or Polars, with a duration of each unit."""
    days = lib.col("shipped") - lib.col("ordered")
    return lib.read_parquet(path).with_columns(days=days, seconds=lib.col("arrived") - lib.col("left"))


def same_as_polars(path, query):
    rows = query(mr, trips(mr, path)).collect(HERE)
    expected = query(pl, trips(pl, path)).to_dicts()
    assert rows == [pytest.approx(row) if float in map(type, row.values()) else row for row in expected]


def minutes(duration):
    return duration.dt.total_minutes()


@pytest.mark.parametrize("left", DURATIONS)
def test_operations_on_two_durations_agree_with_polars(path, left):
    def query(lib, rows):
        a = lib.col(left)
        results = {}
        for name, b in {**{name: lib.col(name) for name in DURATIONS}, "literal": timedelta(hours=24)}.items():
            results |= {
                f"plus {name}": minutes(a + b),
                f"minus {name}": minutes(b - a),
                f"less {name}": a < b,
                f"equal {name}": a == b,
                f"fill {name}": minutes(a.fill_null(b)),
                f"ratio {name}": a / b > 1.5,
                f"when {name}": minutes(lib.when(lib.col("n") > 2).then(a).otherwise(b)),
                f"coalesce {name}": minutes(lib.coalesce(a, b)),
                f"max {name}": minutes(lib.max_horizontal(a, b)),
                f"scaled {name}": minutes(a * 2 + b),
                f"half {name}": minutes(-a / 2 + b),
            }
        return rows.select(**results, is_in=a.is_in([timedelta(1), timedelta(hours=3)]), size=minutes(a.abs()))

    same_as_polars(path, query)


@pytest.mark.parametrize("name", DURATIONS)
def test_times_move_by_durations(path, name):
    def query(lib, rows):
        duration = lib.col(name)
        time = lib.col("left")
        return rows.select(a=time + duration, b=duration + time, c=time - duration, d=lib.col("ordered") + duration)

    same_as_polars(path, query)


AGGREGATES = ("sum", "mean", "median", "min", "max", "first", "last")
STEPS = {
    "rename": lambda lib, rows: rows.rename({"d": "e"}).select("n", "seconds", d=lib.col("e")),
    "join": lambda lib, rows: rows.drop("d").join(rows.select("n", "d"), on="n", how="left"),
    "suffix": lambda lib, rows: rows.join(rows, on="n").with_columns(d=lib.col("d_right")),
    "key": lambda lib, rows: rows.group_by("d").agg(lib.col("n").min(), lib.col("seconds").max()),
    "sort": lambda lib, rows: rows.sort("d", descending=True).head(3),
    "unique": lambda lib, rows: rows.unique("d", keep="first"),
    "index": lambda lib, rows: rows.with_row_index().tail(3),
    "concat": lambda lib, rows: lib.concat([rows, rows.with_columns(n=lib.col("n") + 5, d=lib.col("seconds"))]),
    "diagonal": lambda lib, rows: lib.concat([rows.drop("d").with_columns(n=-lib.col("n")), rows], how="diagonal"),
    "explode": lambda lib, rows: rows.group_by("k").agg("n", "d", lib.col("seconds").max()).explode("n", "d"),
    "element": lambda lib, rows: (
        rows.group_by("n").agg("d", lib.col("seconds").max()).with_columns(lib.col("d").list.first())
    ),
    "shift": lambda lib, rows: rows.with_columns(lib.col("d").shift().over("k")),
    "cum_sum": lambda lib, rows: rows.with_columns(lib.col("d").cum_sum()),
    "diff": lambda lib, rows: rows.with_columns(lib.col("d").forward_fill()).with_columns(lib.col("d").diff()),
    "over": lambda lib, rows: rows.with_columns(lib.col("d").mean().over("k")),
    "over key": lambda lib, rows: rows.with_columns(lib.col("seconds").max().over("d")),
    "all rows": lambda lib, rows: rows.select(lib.col("n", "d", "seconds").sum()),
    **{
        name: lambda lib, rows, name=name: rows.group_by("k").agg(
            lib.col("n", "seconds").min(), getattr(lib.col("d"), name)()
        )
        for name in AGGREGATES
    },
}


@pytest.mark.sampled(5)
@pytest.mark.parametrize("name", ["days", "rest"])
@pytest.mark.parametrize("step", STEPS)
def test_a_duration_keeps_its_unit_through_a_step(path, step, name):
    def query(lib, rows):
        rows = STEPS[step](lib, rows.select("n", "k", "seconds", d=lib.col(name))).sort("n")
        return rows.select("n", total=(lib.col("d") + lib.col("seconds")).dt.total_seconds())

    same_as_polars(path, query)


@pytest.mark.parametrize(("left", "right"), [("days", "seconds"), ("seconds", "rest"), ("rest", "rest")])
def test_join_keys_are_compared_as_durations(path, left, right):
    def query(lib, rows):
        other = rows.select(m=lib.col("n"), key=lib.col(right))
        return rows.join(other, left_on=left, right_on="key").select("n", "m").sort("n", "m")

    same_as_polars(path, query)


def test_a_unit_passes_caches_functions_and_event_time(path):
    def twice(row) -> int:
        return 2 * row["n"]

    rows = trips(mr, path).cache().filter(bool).with_columns(twice=twice, d=col("shipped") - col("ordered"))
    rows = rows.map_batches(lambda batch: batch.filter(pa.array([True] * len(batch), pa.bool_())))
    means = rows.with_time("left").window(mr.Tumbling("1h")).agg(col("d").mean(), col("seconds", "rest").max())
    hours = means.select(hours=(col("d") + col("seconds") + col("rest")).dt.total_hours())
    assert hours.collect(HERE) == [{"hours": 66 + 30 + 48}]


def test_conversions_by_the_program_keep_their_meaning(path):
    days = col("days")
    seconds = col("seconds")
    rows = (
        trips(mr, path)
        .head(1)
        .select(
            hours=days * 24 + seconds / 3600,
            seconds=days * 86_400 + seconds,
            longer=seconds / 60 / 60 / 24 > days,
            work=days * 8 + seconds // 3600,
            plain=days.dt.total_days() + seconds.dt.total_seconds(),
            week=days + timedelta(7),
            next=days + 1,
        )
    )
    expected = {"hours": 51, "seconds": 183_600, "longer": False, "work": 19, "plain": 10_802, "week": 9, "next": 3}
    assert rows.collect(HERE) == [expected]


def test_a_factor_that_converts_to_no_common_unit_only_scales(path):
    def results(lib):
        days, seconds, rest = map(lib.col, DURATIONS)
        totals = {"days": days * 24 + seconds, "seconds": seconds / 60 + days, "rest": days * 48 - rest}
        minutes = {name: total.dt.total_minutes() for name, total in totals.items()}
        return trips(lib, path).select(longer=days * 24 > seconds, later=lib.col("left") + days * 24, **minutes)

    assert results(mr).collect(HERE) == results(pl).to_dicts()


@pytest.mark.parametrize("factor", [24, 100, 120, 3600, 86_400])
def test_beside_a_time_any_factor_only_scales(path, factor):
    def query(lib, rows):
        time, part, day = map(lib.col, ("left", "part", "ordered"))
        seconds = lib.col("seconds") * 9  # whose parts are whole microseconds
        return rows.with_columns(part=seconds / factor).select(
            direct=time + seconds / factor,
            stored=part + time,
            earlier=time - part.max(),
            of_date=day + part,
            of_days=time + lib.col("days") * factor,
            with_literal=time + (part + timedelta(hours=1)),
            is_shorter=part < lib.col("rest"),
        )

    same_as_polars(path, query)


def test_a_date_takes_an_int_of_converted_seconds_for_days(path):
    rows = trips(mr, path).select(day=col("ordered") + (col("seconds") / 86_400).cast(int))
    assert rows.collect(HERE)[1] == {"day": date(2026, 1, 2)}


def test_a_time_plus_a_sum_of_converted_units_gets_a_note(path, capsys):
    rows = trips(mr, path).with_columns(hours=col("days") * 24 + col("seconds") / 3600).head(1)
    moved = rows.select(a=col("left") + col("hours") / 24, b=col("left") + col("days") * 24 + col("seconds") / 3600)
    assert moved.collect(HERE) == [{"a": START + timedelta(hours=51), "b": START + timedelta(48, 3)}]
    assert not capsys.readouterr().err
    rows.select(col("left") + col("hours"))
    assert "add each duration to the time" in capsys.readouterr().err


def test_numbers_in_text_do_not_hide_a_unit(tmp_path):
    (tmp_path / "a.csv").write_text("a,b,n\n2026-01-01,2026-01-03,2\n2026-01-01,2026-01-03,NA\n")
    rows = mr.read_csv(tmp_path / "a.csv")
    total = (col("b").date() - col("a").date()) * col("n") + (col("b").timestamp() - col("a").timestamp())
    assert rows.select(days=total.dt.total_days()).collect(HERE) == [{"days": 6}, {"days": None}]


def test_mixed_numbers_stay_native(path):
    rows = trips(mr, path).select(total=col("days") + col("seconds") + timedelta(hours=1), at=col("left") + col("days"))
    assert all(is_native(expression) for _, expression in rows.plan.columns)


def test_results_of_timedeltas_are_durations_in_parquet(path, tmp_path):
    totals = trips(mr, path).group_by("k").agg(col("rest").sum(), mean=mr.mean("rest"), all=mr.collect("rest"))
    totals.with_columns(twice=col("rest") * 2).write_parquet(tmp_path / "out.parquet", executor=HERE)
    table = parquet.read_table(tmp_path / "out.parquet")
    duration = pa.duration("us")
    assert table.schema.types[1:] == [duration, duration, pa.list_(duration), duration]
    rest = timedelta(minutes=90)
    assert table.to_pylist()[0] == {"k": "a", "rest": rest, "mean": rest, "all": [rest], "twice": 2 * rest}
    assert totals.select("rest").head(0).to_arrow(HERE).schema.types == [duration]


def test_durations_inside_lists_and_structs_keep_their_unit(tmp_path):
    hour = timedelta(hours=1)
    parquet.write_table(pa.table({"all": [[hour, hour]], "user": [{"idle": hour}]}), tmp_path / "a.parquet")
    rows = mr.read_parquet(tmp_path / "a.parquet").explode("all")
    assert rows.select(total=(col("all") + col("user.idle")).sum()).collect(HERE) == [{"total": 4 * hour}]


@pytest.mark.parametrize(
    ("make", "message"),
    [
        (lambda rows: rows.select(col("rest") + 1), "write a datetime.timedelta"),
        (lambda rows: rows.select(col("rest") * col("rest")), "scaled by a number"),
        (lambda rows: rows.select(col("rest").var()), r"dt.total_seconds\(\) first"),
        (lambda rows: rows.join(rows, left_on="rest", right_on="n"), "only one is a duration"),
    ],
)
def test_mistakes_say_what_to_write(path, make, message):
    with pytest.raises(mr.UsageError, match=message):
        make(trips(mr, path))
