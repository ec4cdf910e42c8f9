"""The operations of ``dt`` in native code, by batch and by value, against :mod:`datetime` and :mod:`zoneinfo`."""

import calendar
import random
import zoneinfo
from datetime import UTC, date, datetime, timedelta

import pytest

import mrcore as mr
from mrcore.dataflow.expr.time_functions import from_epoch
from mrcore.engine.expr.expressions import function_of
from mrcore.engine.functions.row_functions import json_line
from mrcore.engine.operators.row_spec import Select
from mrcore.engine.operators.row_steps import RowProgram
from mrcore.formats.row_form import Column
from mrcore.kernels.base import cpu
from mrcore.kernels.formats.json import JsonReader
from mrcore.kernels.values.columns import Columns
from mrcore.plan.coercion import fit_expression

EPOCH = datetime(1970, 1, 1)
US = timedelta(microseconds=1)
x = mr.col("x")


def times(count, first=datetime(20, 1, 1), last=datetime(9980, 1, 1)):
    rng = random.Random(1)
    edges = [datetime(year, *day) for year in (1900, 1969, 1970, 2000, 2024) for day in ((1, 1), (3, 1), (12, 31))]
    drawn = [first + rng.randrange((last - first) // US) * US for _ in range(count)]
    return [None, *edges, *[one - US for one in edges], *drawn]


def native(expression, kind, values):
    program = RowProgram((Column("x", kind),), (Select((("y", expression.made),)),))
    found = []
    columns = Columns([kind])
    text = b"".join([json_line({"x": one}) for one in values]) + b"\n" * 500
    reader = JsonReader(columns, [(b"x",)], [True])
    reader.begin(text)
    while reader.read(len(text), len(text), True):
        found += program.run(columns).values(0)
    return found


def check(expression, kind, values, reference):
    wanted = [None if one is None else reference(one) for one in values]
    expression = mr.Expr(fit_expression(mr.from_items([]).named(x=kind).plan, expression.made))  # which applies zones
    for level in cpu.available():
        with cpu.forced(level):
            assert native(expression, kind, values) == wanted
    assert list(map(function_of(expression.made, lambda row, _: row), values)) == wanted


def days_in_month(at):
    return calendar.monthrange(at.year, at.month)[1]


def months_later(at, count):
    year, month = divmod(at.year * 12 + at.month - 1 + count, 12)
    first = at.replace(year, month + 1, 1)
    return first.replace(day=min(at.day, days_in_month(first)))


def first_of_months(at, count):
    return months_later(datetime(at.year, at.month, 1), -(((at.year - 1970) * 12 + at.month - 1) % count))


OF_TIMES = {
    "weekday": (x.dt.weekday(), datetime.isoweekday),
    "week": (x.dt.week(), lambda at: at.isocalendar().week),
    "iso_year": (x.dt.iso_year(), lambda at: at.isocalendar().year),
    "quarter": (x.dt.quarter(), lambda at: (at.month + 2) // 3),
    "ordinal_day": (x.dt.ordinal_day(), lambda at: at.timetuple().tm_yday),
    "days_in_month": (x.dt.days_in_month(), days_in_month),
    "is_leap_year": (x.dt.is_leap_year(), lambda at: calendar.isleap(at.year)),
    "millisecond": (x.dt.millisecond(), lambda at: at.microsecond // 1000),
    "nanosecond": (x.dt.nanosecond(), lambda at: at.microsecond * 1000),
    "1us": (x.dt.truncate("1us"), lambda at: at),
    "4097us": (x.dt.truncate("4097us"), lambda at: at - (at - EPOCH) % (4097 * US)),
    "7m": (x.dt.truncate("7m"), lambda at: at - (at - EPOCH) % timedelta(minutes=7)),
    "2w": (x.dt.truncate("2w"), lambda at: at - (at - datetime(1970, 1, 5)) % timedelta(14)),
    "1mo": (x.dt.truncate("1mo"), lambda at: first_of_months(at, 1)),
    "7mo": (x.dt.truncate("7mo"), lambda at: first_of_months(at, 7)),
    "round": (x.dt.round("1d"), lambda at: datetime.fromordinal((at + timedelta(hours=12)).toordinal())),
    "later": (x.dt.offset_by("1y1mo36h"), lambda at: months_later(at, 13) + timedelta(hours=36)),
    "earlier": (x.dt.offset_by("-1q1us"), lambda at: months_later(at, -3) - US),
    "month_start": (x.dt.month_start(), lambda at: at.replace(day=1)),
    "month_end": (x.dt.month_end(), lambda at: at.replace(day=days_in_month(at))),
    "epoch": (x.dt.epoch("s"), lambda at: (at - EPOCH) // timedelta(seconds=1)),
    "from_epoch": (from_epoch(x.dt.epoch("ms"), "ms"), lambda at: at - at.microsecond % 1000 * US),
    "iso": (x.dt.to_string(), lambda at: at.isoformat(" ", "microseconds")),
    "names": (
        x.dt.to_string("é%A %a %B %b %j %U %W %V %I%p %w%%"),
        lambda at: f"{at:é%A %a %B %b %j %U %W %V %I%p %w%%}",
    ),
    "there and back": (x.dt.to_string("%v %r%.f").str.to_datetime("%v %r%.f"), lambda at: at),
}


@pytest.mark.parametrize("name", OF_TIMES)
def test_timestamp_functions_match_the_reference(name):
    expression, reference = OF_TIMES[name]
    check(expression, "timestamp", times(1100), reference)


@pytest.mark.parametrize("name", [name for name in OF_TIMES if name != "iso"])
def test_dates_are_their_midnights(name):
    expression, reference = OF_TIMES[name]

    def of_date(day):
        found = reference(datetime.fromordinal(day.toordinal()))
        return found.date() if type(found) is datetime and name not in ("from_epoch", "there and back") else found

    check(expression, "date", [one and one.date() for one in times(100)], of_date)


def test_totals_drop_their_fraction_towards_zero():
    check(x.dt.total_minutes(), "float", [None, 59.999999, 60.0, -119.5, 3e11], lambda seconds: int(seconds / 60))
    check(x.dt.total_microseconds(), "float", [0.000001, -8e9 - 0.25], lambda seconds: round(seconds * 1e6))
    check(x.dt.total_hours(fractional=True), "int", [None, -3, 3_652_058], lambda days: days * 24.0)


@pytest.mark.parametrize("name", ["Europe/Berlin", "America/Sao_Paulo", "Australia/Lord_Howe", "Pacific/Apia"])
def test_time_zone_conversions_match_zoneinfo(name):
    zone = zoneinfo.ZoneInfo(name)
    starts = datetime(2011, 3, 26), datetime(2011, 4, 2), datetime(2011, 10, 15), datetime(2011, 10, 29)
    values = [one + timedelta(minutes=30 * n) for one in (*starts, datetime(2011, 12, 29)) for n in range(120)]
    values += times(300)

    def shown(at):
        return at.replace(tzinfo=UTC).astimezone(zone).replace(tzinfo=None)

    def moments(at):
        found = {at.replace(tzinfo=zone, fold=fold).astimezone(UTC).replace(tzinfo=None) for fold in (0, 1)}
        return [one for one in found if shown(one) == at]

    check(x.dt.convert_time_zone(name).dt.replace_time_zone(None), "timestamp", values, shown)
    for choice, choose in (("earliest", min), ("latest", max)):
        made = x.dt.replace_time_zone(name, ambiguous=choice, non_existent="null").dt.convert_time_zone("UTC")
        check(made, "timestamp", values, lambda at, choose=choose: choose(moments(at), default=None))


@pytest.mark.parametrize(
    ("expression", "kind", "good", "bad", "message"),
    [
        (x.dt.offset_by("1d"), "date", date.min, date.max, "9999-12-31 is out of range"),
        (x.dt.offset_by("-35000y"), "timestamp", None, datetime.min, "0001-01-01 00:00:00 is out of range"),
        (x.dt.truncate("3y"), "timestamp", datetime.max, datetime.min, "0001-01-01 00:00:00 is out of range"),
        (x.dt.epoch("ns"), "timestamp", EPOCH, datetime(2263, 1, 1), "2263-01-01 00:00:00 is out of range"),
        (from_epoch(x), "int", 0, 1 << 62, "4611686018427387904 is out of range"),
        (from_epoch(x), "float", 0.5, 1e300, r"1e\+300 is out of range"),
        (x.dt.total_days(), "float", 0.5, 1e13, "is out of range"),
        (x.str.to_date("%F"), "string", "2024-02-29", "2023-02-29", "'2023-02-29' is not a date .* strict=False"),
        (x.str.to_datetime(), "string", "2024-02-29", "", "'' is not a timestamp .* give its format"),
        (
            x.dt.replace_time_zone("Europe/Berlin").dt.epoch(),
            "timestamp",
            EPOCH,
            datetime(2026, 10, 25, 2, 30),
            "2026-10-25 02:30:00 is a time that clocks in Europe/Berlin show twice or never",
        ),
    ],
)
def test_an_error_names_the_first_value_that_fails(expression, kind, good, bad, message):
    native(expression, kind, [good, None])
    with pytest.raises(OverflowError, match=message) as of_batch:
        native(expression, kind, [good, None, bad, good])
    with pytest.raises(OverflowError) as of_value:
        function_of(expression.made, lambda row, _: row)(bad)
    assert str(of_batch.value) == str(of_value.value)


def test_a_text_like_the_one_before_has_its_own_result():
    texts = ["2026-01-31", "2026-01-31", "x", "x", "2026-01-31", None, "2026-01-31", "2026-01-30", "", ""]
    check(x.str.to_date("%F", strict=False), "string", texts, lambda one: date.fromisoformat(one) if one[1:] else None)


def test_long_texts_get_room():
    check(x.dt.to_string("%c" * 120), "timestamp", times(1100, datetime(1000, 1, 1)), lambda at: at.ctime() * 120)
