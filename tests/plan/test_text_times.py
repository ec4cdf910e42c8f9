"""Times in text: their formats, the order of day and month, and what the user is told when they cannot be read."""

import ast
import datetime
import gzip
import json
import re

import pytest
from each import some
from watched_streams import cut_behind

import mrcore as mr
from mrcore import col
from mrcore.formats.schemas.schema import read_schema
from mrcore.plan import text_samples

HERE = mr.Inline()
CHRISTMAS = datetime.date(2025, 12, 25)
FEBRUARY = datetime.date(2026, 2, 3)


@pytest.fixture(params=["a.csv.gz", "a.jsonl"])
def read(request, tmp_path):
    """Writes values as the column ``day`` of a file, and reads it."""

    def read(values, **options):
        is_json = "json" in request.param
        lines = [json.dumps({"n": n, "day": one}) if is_json else f'{n},"{one}"' for n, one in enumerate(values)]
        text = (("n,day\n" if not is_json else "") + "\n".join(lines) + "\n").encode()
        (tmp_path / request.param).write_bytes(gzip.compress(text) if "gz" in request.param else text)
        return (mr.read_jsonl if is_json else mr.read_csv)(tmp_path / request.param, **options)

    return read


@pytest.fixture(params=["native", "python"])
def tier(request):
    return lambda rows: rows.where(anything) if request.param == "python" else rows


def anything(row):
    return True


def column(rows, name="day"):
    return [row[name] for row in rows.collect(HERE)]


def by_day(rows, **options):
    days = rows.with_time("day", **options).window(mr.Tumbling("1d")).agg(n=mr.count()).collect(HERE)
    return {row["window_start"].date(): row["n"] for row in days}


def advised(error, name, index=0):
    """Returns the value that a message proposes for an argument."""
    return ast.literal_eval(re.findall(rf"\b{name}=('[^']*'|{{.*?}})", str(error.value))[index])


def test_a_type_has_a_format_that_other_stages_do_not_apply_again(read, tmp_path):
    rows = read(["12|25|25 at 10", "02|03|26 at 11"], types={"day": "timestamp(%m|%d|%y at %H)"})
    wanted = [datetime.datetime(2026, 2, 3, 11), datetime.datetime(2025, 12, 25, 10)]
    assert column(rows.sort_by("day", descending=True).cache()) == wanted
    assert [row["day"] for row in rows.write_csv(tmp_path / "out", executor=HERE).read()] == wanted[::-1]


@pytest.mark.parametrize(
    "values",
    some(
        [
            ["25/12/2025", "03/02/2026"],
            ["12-25-2025", "2-3-2026"],
            ["25.12.2025", "2026-02-03"],
            ["12/25/25", "2/3/26"],
        ],
        0,
        1,
        rest="slow",
    ),
)
def test_the_values_decide_the_order_once(read, tier, capsys, values):
    assert column(read(values, types={"day": "date"})) == [CHRISTMAS, FEBRUARY]
    assert capsys.readouterr().err.count(f"first ({'DMY' if values[0] > '2' else 'MDY'}), as {values[0]!r} shows") == 1
    rows = tier(read(values))
    made = rows.select(day=col("day").date(), month=col("day").month()).collect(HERE)
    assert made == [{"day": CHRISTMAS, "month": 12}, {"day": FEBRUARY, "month": 2}]
    assert by_day(rows) == {CHRISTMAS: 1, FEBRUARY: 1}
    assert capsys.readouterr().err.count("\n") == 1


def test_a_format_reads_one_spelling_alone(read):
    assert column(read(["2026-02-03", "25/12/2025"]).select(day=col("day").date(format="%F"))) == [FEBRUARY, None]


def test_the_date_order_is_inferred_from_values_after_the_sample(read, monkeypatch):
    monkeypatch.setattr(text_samples, "SAMPLE_BYTES", 1000)
    assert by_day(read(["03/02/2026 10:00"] * 9000 + ["25/12/2025 10:00"])) == {CHRISTMAS: 1, FEBRUARY: 9000}


def test_an_ambiguous_date_order_needs_a_format(read):
    values = ["03/02/2026", "03/02/2026"]
    with pytest.raises(mr.UsageError, match=r"'03/02/2026'.*%d/%m/%Y.*%m/%d/%Y") as error:
        read(values, types={"day": "date"})
    assert column(read(values, types=advised(error, "types"))) == [FEBRUARY] * 2
    with pytest.raises(mr.UsageError, match="order is ambiguous") as error:
        read(values).with_time("day")
    assert by_day(read(values), format=advised(error, "format", 1)) == {datetime.date(2026, 3, 2): 2}
    with pytest.raises(mr.UsageError, match="order is ambiguous") as error:
        read(values).select(year=col("day").year())
    assert column(read(values).select(day=col("day").date(format=advised(error, "format")))) == [FEBRUARY] * 2


def test_contradictory_date_orders_need_a_format(read):
    with pytest.raises(mr.UsageError, match="different orders, such as '25/12/2025' and '12/26/2025'"):
        read(["03/02/2026", "25/12/2025", "12/26/2025"]).with_time("day")


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    "values",
    some(
        [
            ["25/12/2025", "03/02/2026"],
            ["25/Dec/2025:00:00:00 +0000", "03/Feb/2026:00:00:00 +0000"],
            ["Thu, 25 Dec 2025", "Tue, 03 Feb 2026"],
            ["25.12.2025", "03.02.2026 00:00"],
        ],
        0,
        2,
        rest="slow",
    ),
)
def test_text_that_has_times_is_compared_as_times(read, tier, capsys, values):
    early, late = values
    rows = tier(read([late, early]))
    (found,) = rows.agg(least=mr.min("day"), most=mr.max("day")).collect(HERE)
    assert [str(one)[:10] for one in found.values()] == ["2025-12-25", "2026-02-03"]
    assert column(rows.sort_by("day")) == [early, late]
    assert column(rows.where(col("day") > "2026-01-01")) == column(rows.where(col("day") >= FEBRUARY)) == [late]
    assert column(rows.where(col("day") == "2025-12-25")) == [early]
    said = capsys.readouterr().err
    assert "--type day=string (types={'day': 'string'}) compares text" in said
    assert said.count("\n") == (2 if early.endswith("+0000") else 1)  # an offset adds the note about UTC


def test_a_stated_string_is_compared_as_text(read, capsys):
    assert column(read(["25/12/2025", "03/02/2026"], types={"day": "string"}).agg(day=mr.min("day"))) == ["03/02/2026"]
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize("values", [["2025-12-25", "2026-02-03"], ["1.13.10", "1.2.10"], ["03/02/2026", "soon"]])
def test_other_text_stays_text(read, capsys, values):
    assert column(read(values).agg(day=mr.min("day"))) == values[:1]
    assert "--type" not in capsys.readouterr().err


def test_dates_of_ambiguous_order_are_compared_as_text_with_a_note(read, capsys):
    assert column(read(["04/01/2026", "03/02/2026"]).agg(day=mr.min("day"))) == ["03/02/2026"]
    assert re.search(r"compared as text.*--type 'day=date\(DMY\)'", capsys.readouterr().err)


def test_dates_among_other_text_are_compared_as_text_with_a_note(read, capsys):
    values = ["pending", "25/12/2025", "03/02/2026"]
    assert column(read(values).agg(day=mr.min("day"))) == ["03/02/2026"]
    assert "as text: the column also has 'pending': mark that value as missing with --null" in capsys.readouterr().err
    assert column(read(values, nulls=["pending"]).agg(day=mr.min("day"))) == [CHRISTMAS]


def test_times_of_several_offsets_are_in_the_order_of_time_and_keep_their_text(read):
    values = ["2025-10-26T02:30+02:00", "2025-10-26T02:10+01:00"]
    assert column(read(values).sort_by("day")) == values
    assert column(read([*values, "NA"]).agg(day=mr.max("day"))) == values[1:]
    assert column(read(values, types={"day": str}).sort_by("day")) == values[::-1]


def test_a_time_without_an_offset_is_in_utc_and_a_note_says_so(read, capsys):
    assert read(["2026-03-02T00:30:00+01:00"]).where(col("day") >= "2026-03-02").size(HERE) == 0
    assert "has no offset and counts as UTC" in capsys.readouterr().err


def test_a_comparison_parses_values_after_the_sample(read, tier):
    rows = tier(read(["2026-03-02T08:00:00"] * 60_000 + ["2026-03-02 15:00", "NA", "soon"]))
    assert column(rows.where(col("day") > "2026-03-02T12:00:00")) == ["2026-03-02 15:00"]
    assert column(rows.where(col("day") != "2026-03-02 08:00")) == ["2026-03-02 15:00", "NA", "soon"]


def test_sorts_and_extremes_parse_values_after_the_sample(read):
    rows = read(["2026-03-02T08:00:00"] * 60_000 + ["2026-03-02 15:00", "NA"])
    assert column(rows.agg(day=mr.max("day"))) == ["2026-03-02 15:00"]
    assert column(rows.sort_by("day", descending=True).head(2)) == ["NA", "2026-03-02 15:00"]


@pytest.mark.parametrize("windows", [mr.Tumbling("1d"), mr.Sessions("1d")])
def test_the_extremes_of_a_window_go_by_time_and_keep_their_text(read, windows):
    values = ["2026-03-02T08:00:00", "2026-03-02 15:00"]
    latest = read(values).with_time("day").window(windows).group_by(all=mr.lit(1)).agg(day=mr.max("day"))
    assert column(latest) == values[1:]
    assert column(latest.window(mr.Tumbling("7d")).agg(day=col("day").min())) == values[1:]


def test_a_view_merges_the_latest_time_of_a_history_with_that_of_its_stream(tmp_path):
    (tmp_path / "old.csv").write_text("user,day\nann,2026-03-02T08:00:00\nbob,2026-03-02T09:00:00\n")
    (tmp_path / "new.csv").write_text("user,day\nann,2026-03-03T08:00:00\n")
    today = mr.read_csv(tmp_path / "new.csv", follow=True)
    changes = today.group_by("user").agg(day=mr.max("day")).changes()
    stream = changes.submit(mr.View("latest"), state=tmp_path / "state", executor=HERE)
    try:
        history = mr.read_csv(tmp_path / "old.csv").union(today.upto(cut_behind(stream, 1)))
        history.group_by("user").agg(day=mr.max("day")).write_view(tmp_path / "view", executor=HERE)
        view = mr.serve(tmp_path / "view", stream)
        assert [view.get(user)["day"] for user in ("ann", "bob")] == ["2026-03-03T08:00:00", "2026-03-02T09:00:00"]
    finally:
        stream.stop()


def test_times_in_text_keep_nanosecond_precision(read):
    values = ["2026-01-15T10:00:00.123456789Z", "2026-01-15T10:00:00.123456001Z"]
    assert column(read(values).where(col("day") == values[0])) == values[:1]
    assert column(read(values).sort_by("day")) == values[::-1]
    assert column(read(values).agg(day=mr.min("day"))) == values[1:]


def test_a_choice_among_columns_of_times_is_compared_as_times(tmp_path):
    (tmp_path / "a.csv").write_text("n,a,b\n0,2026-01-15T09:00:00,\n1,,2026-01-15T13:00:00\n")
    rows = mr.read_csv(tmp_path / "a.csv")
    for choice in mr.coalesce(col("b"), col("a")), col("b").fill_null("2020-01-01"):
        assert column(rows.where(choice >= "2026-01-15 12:00"), "n") == [1]


def test_a_note_names_times_that_cannot_be_parsed(read, capsys):
    read(["2026-01-15 09:00:00 CEST"]).where(col("day") >= "2026-01-15T08:00")
    assert "'2026-01-15 09:00:00 CEST' is not a time in a known spelling" in capsys.readouterr().err


def test_texts_that_only_resemble_times_are_compared_as_text(read):
    seasons = ["2005-06", "2011-12", "2012-13"]
    assert column(read(seasons).where(col("day") > "2005-06")) == seasons[1:]
    assert column(read(["a", "2026-03-02 08:00", "b"]).where(col("day") > "2026-03-02T07:00")) == ["a", "b"]


def test_two_columns_are_compared_as_times(tmp_path):
    (tmp_path / "a.csv").write_text("n,a,b\n0,2026-03-02T08:00,2026-03-02 09:00\n1,2026-03-02T09:00,2026-03-02 09:00\n")
    rows = mr.read_csv(tmp_path / "a.csv")
    assert column(rows.where(col("a") < col("b")), "n") == [0]
    assert column(rows.where(col("a") == col("b")), "n") == [1]


def test_times_in_the_text_of_parquet_still_skip_row_groups(tmp_path):
    arrow = pytest.importorskip("pyarrow")
    parquet = pytest.importorskip("pyarrow.parquet")
    days = [f"2026-{month:02}-{day:02}T10:00:00" for month in range(1, 13) for day in (10, 20)]
    days[11] = "2026-06-15 is unknown"
    parquet.write_table(arrow.table({"day": days}), tmp_path / "a.parquet", row_group_size=2)
    rows = mr.read_parquet(tmp_path / "a.parquet").where(col("day").is_between("2026-05-10 11:00", "2026-07-10 11:00"))
    (result,) = mr.run([rows.collect(run=False)], executor=HERE)
    assert [row["day"] for row in result.elements] == [days[9], days[10], days[12]]
    assert result.counters["row_groups_skipped"] == 9
    stated = mr.read_parquet(tmp_path / "a.parquet", schema="day string")
    assert stated.where(col("day") < "2026-01-10 11:00").size(HERE) == 0


def test_a_stream_compares_times_also_after_a_start_without_rows(tmp_path):
    log = tmp_path / "logs" / "a.csv"
    log.parent.mkdir()

    def start():
        rows = mr.read_csv(log.parent, follow=True).where(col("day") >= "2026-03-02 12:00")
        sink = rows.write_csv(tmp_path / "out", run=False)
        return mr.submit([sink], state=tmp_path / "state", executor=HERE, on_gap="skip")

    log.write_text("n,day\n0,2026-03-02T08:00:00\n1,2026-03-02T15:00:00\n")
    stream = start()
    cut_behind(stream, 2)
    stream.stop()
    log.rename(tmp_path / "archived.csv")
    (log.parent / "b.csv").write_text("n,day\n")
    stream = start()
    (log.parent / "c.csv").write_text("n,day\n2,2026-03-02T09:00:00\n3,2026-03-02T16:00:00\n")
    stream.drain()
    assert column(mr.read_csv(tmp_path / "out"), "n") == [1, 3]


def test_a_stream_reads_the_order_of_day_and_month(tmp_path, capsys):
    (tmp_path / "a.csv").write_text("day\n25/12/2025 10:00\n03/02/2026 10:00\n")
    rows = mr.read_csv(tmp_path / "a.csv", follow=True)
    later = rows.where(col("day") > "31/12/2025").write_csv(tmp_path / "later", run=False)
    mr.submit([later], state=tmp_path / "later.state", executor=HERE).drain()
    assert (next((tmp_path / "later").glob("*/part-*"))).read_text() == "day\n03/02/2026 10:00\n"
    rows.group_by(all=mr.lit(1)).agg(day=mr.max("day"))
    assert "compared as text: --type day=timestamp" in capsys.readouterr().err
    days = rows.with_time("day").window(mr.Tumbling("1d")).agg(n=mr.count())
    mr.submit([days.write_csv(tmp_path / "out", run=False)], state=tmp_path / "state", executor=HERE).drain()
    starts = column(mr.read_csv(tmp_path / "out"), "window_start")
    assert [start[:10] for start in starts] == ["2025-12-25", "2026-02-03"]


@pytest.mark.parametrize(
    ("made", "counter", "what"),
    [
        (col("day").cast(int), "values_not_converted", "are not ints"),
        (col("day").cast(float), "values_not_converted", "are not numbers"),
        (col("day").timestamp(), "values_not_converted", "are not dates or times"),
        (
            mr.coalesce(col("day").year() + col("day").date().month(), 0),
            "values_not_converted",
            "are not dates or times",
        ),
        (col("day").date(format="%Y%m%d"), "values_not_converted", "are not dates or times in the format '%Y%m%d'"),
        (col("day").extract("[0-9]"), "values_not_matched", "do not match '[0-9]'"),
    ],
)
def test_a_conversion_says_how_many_values_failed_and_shows_the_first(tmp_path, tier, capsys, made, counter, what):
    (tmp_path / "a.csv").write_text("n,day\n" + "1,20260203\n1,\n" * 700 + "1,soon\n" + "1,later\n1,20260203\n" * 700)
    rows = tier(mr.read_csv(tmp_path / "a.csv")).select("n", made=made)
    result = rows.write_csv(tmp_path / "out", split=5000, executor=HERE)
    assert result.counters[counter] == 701 and result.counters["records_out"] == 2801
    (said,) = capsys.readouterr().err.splitlines()
    assert said.startswith(f"mrcore: note: values of day that {what} became null: 701, the first is 'soon' in /")


def test_extract_takes_formats_and_reports_unmatched_lines_and_bad_values(tmp_path, capsys):
    (tmp_path / "a.log").write_text("[25/Dec/2025:10:00:00 +0100] 03.02.26 -\nnoise\nmore noise\n")
    types = {"ts": "timestamp", "day": "date(%d.%m.%y)", "size": int}
    rows = mr.read_text(tmp_path / "a.log").extract(r"(?P<ts>\[.*\]) (?P<day>\S+) (?P<size>\S+)", types)
    assert rows.collect(HERE) == [{"ts": datetime.datetime(2025, 12, 25, 9), "day": FEBRUARY, "size": None}]
    lines, values = capsys.readouterr().err.splitlines()
    assert "are dropped: 2, the first is 'noise' in " in lines
    assert "type int became null: 1, which is '-' in " in values


@pytest.mark.parametrize(
    ("value", "option"), [("1770112800", "unit"), ("1770112800000", "unit"), ("03/02/2026", "format")]
)
def test_a_column_without_valid_times_is_an_error_whose_advice_works(tmp_path, value, option):
    (tmp_path / "a.log").write_text(f"at {value}\n")
    rows = mr.read_text(tmp_path / "a.log").extract(r"at (?P<day>.*)")
    with pytest.raises(mr.InputError, match=rf"with_time\('day'\) found no valid time.*'{value}' in ") as error:
        by_day(rows)
    assert by_day(rows, **{option: advised(error, option)}) == {FEBRUARY: 1}


def test_a_column_without_valid_times_fails_in_both_tiers_and_publishes_nothing(read, tier, tmp_path):
    rows = tier(read(["day 3 of 2/2026"]))
    with pytest.raises(mr.InputError, match=r"'day 3 of 2/2026'.*format='%d"):
        rows.with_time("day").window(mr.Sessions("1d")).agg(n=mr.count()).write_csv(tmp_path / "out", executor=HERE)
    assert not (tmp_path / "out" / "_SUCCESS").exists()
    assert by_day(rows, format="day %d of %m/%Y") == {FEBRUARY: 1}
    assert by_day(rows.where(~col("day").timestamp().is_null())) == {}


def test_a_unit_reads_digits_in_rows_of_unknown_types():
    assert by_day(mr.from_items(["1770112800"]).map(lambda text: {"day": text}), unit="s") == {FEBRUARY: 1}


def test_numbers_in_another_unit_are_no_times(tmp_path, tier):
    (tmp_path / "a.csv").write_text("day,date\n1770112800000,20260203\n")
    rows = tier(mr.read_csv(tmp_path / "a.csv"))
    with pytest.raises(mr.InputError, match="the first value is 1770112800000 in ") as error:
        by_day(rows, unit="s")
    assert by_day(rows, unit=advised(error, "unit")) == {FEBRUARY: 1}
    with pytest.raises(mr.UsageError, match="needs a unit for the numeric column") as error:
        by_day(rows.select(day=col("date")))
    assert by_day(rows.select(day=col("date")), format=advised(error, "format")) == {FEBRUARY: 1}


def test_rows_without_a_time_are_reported(read, tier, capsys):
    assert by_day(tier(read(["2026-02-03", "soon", "2026-02-03"]))) == {FEBRUARY: 2}
    values, rows = capsys.readouterr().err.splitlines()
    assert "1, which is 'soon' in " in values and rows.endswith("not a time: 1")


@pytest.mark.parametrize(
    ("kind", "late"),
    [
        ("date", "03/02/2026"),
        ("date", "2026-02-03 10:00"),
        ("date", "03/02/2026 10:00"),
        ("timestamp(%Y%m%d)", "2026-02-03"),
    ],
)
def test_the_advice_for_a_value_that_a_type_refuses_works(read, kind, late):
    values = ["20251225", "20251225", late]
    with pytest.raises(mr.BadRecordError, match=re.escape(late)) as error:
        read(values, types={"day": kind}).collect(HERE)
    assert str(column(read(values, types=advised(error, "types")))[2]).startswith("2026-02-03")


def test_a_schema_has_formats_with_blanks_and_commas():
    columns = read_schema("my id int, at timestamp(%b %d, %Y (%H)), day date(dmy), price decimal(2)")
    assert [(one.name, one.type, one.format) for one in columns] == [
        ("my id", "int", ""),
        ("at", "timestamp", "%b %d, %Y (%H)"),
        ("day", "date", "DMY"),
        ("price", "decimal(2)", ""),
    ]


def test_formats_pass_through_the_command_schema_and_a_pipe(shell):
    text = b"day,at\n25/12/2025,Dec 25 10h\n03/02/2026,Feb 03 11h\n"
    types = ("--type", "day=date", "--type", "at=timestamp(%b %d %Hh)")
    shell.write("a.schema", shell.run("schema", *types, shell.write("a.csv", text)).out)
    done = shell.run("aggregate", "--schema", "a.schema", "--agg", "min:day", "--agg", "min:at", "-", stdin_bytes=text)
    assert (done.out.split()[1], done.err) == (b"2025-12-25,1900-02-03T11:00:00", b"")
    assert shell.run("aggregate", "--agg", "max:day", "-", stdin_bytes=text).out.split()[1] == b"2026-02-03"


SHUFFLED = ["2026-02-03T10:00", "2026-02-05T10:00", "2026-02-05T11:00", "2026-02-03T11:00"]


def test_windows_and_sessions_over_files_count_every_row_unless_there_is_a_disorder(read, tier, capsys):
    rows = tier(read(SHUFFLED))
    assert by_day(rows)[FEBRUARY] == by_day(rows, future="1m")[FEBRUARY] == 2
    assert column(rows.with_time("day").window(mr.Sessions("2h")).agg(n=mr.count()), "n") == [2, 2]
    assert column(rows.with_time("day").window(mr.Tumbling("1d")).late()) == []
    assert capsys.readouterr().err == ""
    assert by_day(rows, disorder="5s")[FEBRUARY] == 1
    assert "rows that arrived too late for their windows: 1: " in capsys.readouterr().err


def test_repeats_in_files_are_left_out_in_any_order_and_no_other_row(tmp_path, tier):
    days = [*SHUFFLED, SHUFFLED[0], "2026-02-09T10:00"]
    (tmp_path / "a.csv").write_text("id,day\n" + "".join(map("{},{}\n".format, "abcdaa", days)))
    once = tier(mr.read_csv(tmp_path / "a.csv")).with_time("day").distinct("id", within="1h")
    assert column(once, "id") == [*"abcda"]
    counts = once.window(mr.Tumbling("1d")).agg(n=mr.count()).write_csv(tmp_path / "out", split=30, executor=HERE)
    assert [row["n"] for row in counts.read()] == [2, 2, 1]
    once = mr.read_csv(tmp_path / "a.csv").with_time("day", disorder="5s").distinct("id", within="1h")
    assert column(once, "id") == [*"abca"]


def test_a_stream_and_a_job_up_to_its_cut_default_to_five_seconds_of_disorder(tmp_path, capsys):
    (tmp_path / "a.csv").write_text("day\n" + "\n".join(SHUFFLED) + "\n")
    rows = mr.read_csv(tmp_path / "a.csv", follow=True)
    days = rows.with_time("day").window(mr.Tumbling("1d")).agg(n=mr.count())
    stream = mr.submit([days.write_csv(tmp_path / "out", run=False)], state=tmp_path / "state", executor=HERE)
    cut = cut_behind(stream, len(SHUFFLED))
    assert stream.drain().counters["rows_late"] == 1
    assert capsys.readouterr().err.count("too late for their windows: 1 in all") == 1
    assert column(days.upto(cut), "n") == [*by_day(rows.upto(cut)).values()] == [1, 2]


@pytest.fixture
def visits(tmp_path):
    """Ann's time has the greatest text, and is the earliest."""
    path = tmp_path / "visits.csv"
    path.write_text(
        "user,ts,other\nann,2026-03-02T16:00:00+08:00,2026-03-02 09:00\nbob,2026-03-02T15:00:00Z,2026-03-02 16:00\n"
    )
    return mr.read_csv(path)


STEPS_THAT_PICK_TIMES = {
    "min": lambda rows: rows.group_by("user").agg(at=col("ts").min()),
    "max": lambda rows: rows.group_by("user").agg(at=col("ts").max()),
    "first": lambda rows: rows.group_by("user").agg(at=col("ts").first()),
    "last": lambda rows: rows.group_by("user").agg(at=col("ts").last()),
    "over": lambda rows: rows.with_columns(at=col("ts").max().over("user")),
    "coalesce": lambda rows: rows.with_columns(at=mr.coalesce(col("ts"), col("other"))),
    "fill_null": lambda rows: rows.with_columns(at=col("ts").fill_null("2000-01-01")),
    "when": lambda rows: rows.with_columns(at=mr.when(col("user") != "").then(col("ts"))),
    "min_horizontal": lambda rows: rows.with_columns(at=mr.min_horizontal(col("other"), col("ts"), col("other"))),
}


@pytest.mark.parametrize("step", STEPS_THAT_PICK_TIMES)
def test_times_stay_times_after_a_step_that_picks_among_them(visits, step):
    rows = STEPS_THAT_PICK_TIMES[step](visits)
    assert column(rows.filter(col("at") >= "2026-03-02 12:00"), "user") == ["bob"]
    assert column(rows.sort("at"), "user") == ["ann", "bob"]
    assert column(rows.select(col("at").min()), "at") == ["2026-03-02T16:00:00+08:00"]


def test_the_later_of_two_columns_goes_by_time(visits, tmp_path):
    later = mr.max_horizontal(col("ts"), col("other"))
    assert column(visits.select(at=later), "at") == ["2026-03-02 09:00", "2026-03-02 16:00"]
    (tmp_path / "days.csv").write_text("ts,other\n25/12/2025,13/02/2026\nNA,14/01/2026\n30/01/2026,\n,\n")
    days = mr.read_csv(tmp_path / "days.csv")
    assert column(days.select(at=later), "at") == ["13/02/2026", "14/01/2026", "30/01/2026", None]


def test_a_word_in_place_of_missing_times_makes_plain_text(read):
    day_or_word = mr.when(col("n") > 0).then(col("day")).otherwise(mr.lit("never"))
    rows = read(["2026-03-02", "2026-03-04"]).with_columns(day=day_or_word)
    assert column(rows.select(col("day").max())) == ["never"]


def test_weeks_are_not_lost_because_the_first_ones_look_like_months(read):
    weeks = [f"2025-{week:02}" for week in range(1, 53) for _ in range(200)]
    rows = read(["NA", *weeks])
    assert rows.select(low=col("day").min(), high=col("day").max()).collect(HERE) == [
        {"low": "2025-01", "high": "2025-52"}
    ]
    copied = read(weeks).with_columns(same=col("day"))
    assert copied.filter(col("day") <= col("same")).size(HERE) == len(weeks)
    assert copied.filter(mr.coalesce(col("day"), col("same")) >= "2025-12").size(HERE) == 41 * 200


@pytest.mark.parametrize("padding", ["{} ", " {}", "\t{}  "])
@pytest.mark.parametrize("days", [("2026-03-02", "2026-01-25"), ("02/03/2026", "25/01/2026")])
def test_blanks_around_a_time_do_not_count(read, padding, days):
    rows = read([padding.format(day) for day in days])
    assert column(rows.filter(col("day") >= "2026-02-01"), "n") == [0]
    assert str(*column(rows.select(col("day").max()))).strip() == "2026-03-02"


@pytest.mark.parametrize(("gap", "count"), [("NA", 2000), ("", 70_000)])
def test_times_that_begin_late_are_times_in_parquet_too(tmp_path, gap, count):
    pytest.importorskip("pyarrow")
    (tmp_path / "a.csv").write_text("n,ts\n" + f"0,{gap}\n" * count + "1,2026-03-02T16:00+08:00\n2,2026-03-02T15:00Z\n")
    written = mr.read_csv(tmp_path / "a.csv")
    written.write_parquet(tmp_path / "a.parquet", executor=HERE)
    for rows in written, mr.read_parquet(tmp_path / "a.parquet"):
        assert column(rows.filter(col("ts") >= "2026-03-02 12:00"), "n") == [2]
        assert column(rows.select(col("ts").max()), "ts") == ["2026-03-02T15:00Z"]


def two_columns(tmp_path, *lines):
    (tmp_path / "two.csv").write_text("n,a,b\n" + "".join(f"{n},{line}\n" for n, line in enumerate(lines)))
    return mr.read_csv(tmp_path / "two.csv")


def test_equal_markers_in_two_columns_of_times_are_equal(tmp_path):
    rows = two_columns(
        tmp_path, "2026-03-02T09:00+01:00,2026-03-02T08:00Z", "NA,NA", "NA,2026-03-02T08:00Z", ",2026-03-02T08:00Z"
    )
    assert column(rows.select(same=col("a") == col("b")), "same") == [True, True, False, None]


def test_two_columns_of_times_keep_their_nanoseconds(tmp_path):
    early = "2026-03-02T09:00:00.1234561+01:00"
    late = "2026-03-02T09:00:00.1234569+01:00"
    rows = two_columns(tmp_path, f"{early},{late}", f"{late},{early}", f"{late},{late}")
    assert column(rows.filter(col("a") < col("b")), "n") == [0]
    assert column(rows.filter(col("a") == col("b")), "n") == [2]
    assert column(rows.select(a=mr.max_horizontal(col("a"), col("b"))), "a") == [late] * 3


@pytest.mark.parametrize(
    ("values", "bound"),
    [
        (["1958", "1975-11-21", "1994-00-00", "1999-05-01", "2004", "2010-06-01", "2011-06-01"], "1990-01-01"),
        (["2024.01.15", "2024.01.15.1", "2024.02.20"], "2024.01.15"),
        ([f"20260302T{number:06}" for number in range(1, 200)], "20260302T000050"),
    ],
)
def test_partial_dates_versions_and_ids_keep_the_order_of_their_text(read, values, bound):
    rows = read(values[1:] + values[:1])
    assert column(rows.sort("day")) == values
    assert rows.select(low=col("day").min(), high=col("day").max()).collect(HERE) == [
        {"low": values[0], "high": values[-1]}
    ]
    assert rows.filter(col("day") >= bound).size(HERE) == sum(value >= bound for value in values)


@pytest.mark.parametrize("times", [("25/12/2025", "13/01/2026"), ("2026-03-02T13:00+05:00", "2026-03-02T09:00Z")])
def test_running_extremes_go_by_time(read, times):
    early, late = times
    rows = read([early, late, early])
    assert column(rows.select(col("day").cum_max())) == [early, late, late]
    assert column(rows.select(col("day").rolling_min(2))) == [None, early, early]
    assert column(rows.select(col("day").cum_max()).sort("day", descending=True)) == [late, late, early]
    assert column(rows.select(day=mr.max_horizontal(col("day"), mr.lit(late)))) == [late] * 3


@pytest.mark.parametrize("is_json", [False, True])
def test_times_are_looked_for_after_a_sample_without_values(tmp_path, monkeypatch, is_json):
    monkeypatch.setattr(text_samples, "SAMPLE_BYTES", 1000)
    monkeypatch.setattr(text_samples, "FIRST_BYTES", 1000)
    days = [None] * 20_000 + ["25/12/2025", "13/01/2026"]
    lines = [json.dumps({"n": 1, "day": day}) if is_json else f"1,{day or ''}" for day in days]
    (tmp_path / "a").write_text(("n,day\n" if not is_json else "") + "\n".join(lines) + "\n")
    rows = (mr.read_jsonl if is_json else mr.read_csv)(tmp_path / "a")
    assert column(rows.select(col("day").max())) == [datetime.date(2026, 1, 13)]
    assert column(rows.filter(col("day") >= "2026-01-01")) == ["13/01/2026"]


def test_the_plan_of_the_latest_of_many_columns_grows_with_their_number(tmp_path):
    """A plan that repeated the extreme of the earlier columns would never be finished."""
    names = [f"c{number}" for number in range(60)]
    times = [f"{1990 + number}-03-02T08:00Z" for number in range(60)]
    (tmp_path / "a.csv").write_text(f"{','.join(names)}\n{','.join(times)}\n")
    latest = mr.read_csv(tmp_path / "a.csv").select(at=mr.max_horizontal(*map(col, names), mr.lit("2000-01-01")))
    assert column(latest.filter(col("at") == "2049-03-02 08:00"), "at") == times[-1:]
