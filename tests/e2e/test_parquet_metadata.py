"""What only the metadata of a file tells: pandas' index, Spark's calendar, and intervals; and times out of range."""

import datetime
import json

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import mrcore as mr
from mrcore.formats.parquet.spark_calendar import rebased_day

HERE = mr.Inline()
col = mr.col
DAY_US = 86_400_000_000
EPOCH = datetime.date(1970, 1, 1)
READERS = pytest.mark.parametrize("is_native", [True, False], ids=["native", "pyarrow"])


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write(columns, metadata=None, *, is_native=True, name="a.parquet", **options):
    """Writes a file. The native scan cannot read Brotli."""
    compression = "snappy" if is_native else "brotli"
    pq.write_table(pa.table(columns, metadata=metadata), name, compression=compression, **options)


def values(rows, name):
    return [row[name] for row in rows.select(name).collect(HERE)]


# ---- pandas' index ------------------------------------------------------------------------------


def index_of(name, numbers):
    described = {"kind": "range", "name": name, "start": numbers.start, "stop": numbers.stop, "step": numbers.step}
    return {"pandas": json.dumps({"index_columns": [described], "columns": []})}


@READERS
@pytest.mark.parametrize("start", [0, 2020])
def test_an_index_without_a_name_gets_a_note_unless_it_counts_from_zero(is_native, start, capsys):
    write({"v": [5, 6]}, index_of(None, range(start, start + 2)), is_native=is_native)
    assert mr.read_parquet("a.parquet").collect(HERE) == [{"v": 5}, {"v": 6}]
    assert ("range(2020, 2022, 1) in a.parquet" in capsys.readouterr().err) == bool(start)


def test_periods_of_pandas_get_a_note(capsys):
    write({"month": [600]}, {"pandas": json.dumps({"index_columns": [], "columns": [{"numpy_type": "period[M]"}]})})
    assert values(mr.read_parquet("a.parquet"), "month") == [600]
    assert "pandas periods" in capsys.readouterr().err


@READERS
def test_a_range_index_is_a_column_in_each_file_and_row_group(is_native):
    first = range(5000, -1000, -2)
    second = range(1 << 62, (1 << 62) + 3)
    write({"v": first}, index_of("year", first), is_native=is_native, row_group_size=1100)
    write({"v": second}, index_of("year", second), is_native=is_native, name="b.parquet")
    rows = mr.read_parquet("*.parquet")
    assert rows.collect(HERE) == [{"v": number, "year": number} for number in (*first, *second)]
    assert values(rows, "year") == [*first, *second]
    assert values(rows.filter(col("year") < -995), "v") == [-996, -998]
    assert values(rows.filter(col("v") == 10), "year") == [10]
    result = rows.filter(col("year") == 0).write_csv("out", split=4096, executor=HERE)
    assert list(result.read()) == [{"v": 0, "year": 0}]
    assert "pyarrow" not in rows.select("year").explain()


@pytest.mark.parametrize("new_writer", [pa.ipc.new_file, pa.ipc.new_stream])
def test_a_range_index_of_an_arrow_file_is_a_column(new_writer):
    table = pa.table({"v": range(10, 15)}, metadata=index_of("id", range(10, 15)))
    with new_writer("a.arrow", table.schema) as writer:
        writer.write_table(table, max_chunksize=2)
    assert mr.read_ipc("a.arrow").collect(HERE) == [{"v": number, "id": number} for number in range(10, 15)]
    assert values(mr.read_ipc("a.arrow"), "id") == list(range(10, 15))
    assert mr.read_ipc("a.arrow", pandas_index=False).take(1, HERE) == [{"v": 10}]


@pytest.mark.parametrize(
    ("metadata", "options", "row"),
    [
        (index_of("id", range(3, 5)), {"pandas_index": False}, {"v": 7}),
        (index_of(None, range(3, 5)), {}, {"v": 7}),
        (index_of("id", range(9)), {}, {"v": 7}),  # of a table from which these rows were taken
        (index_of("v", range(3, 5)), {}, {"v": 7, "__index_level_0__": 3}),
        ({"pandas": '"range'}, {}, {"v": 7}),
    ],
)
def test_other_pandas_indexes_add_no_column_of_their_name(metadata, options, row):
    write({"v": [7, 8]}, metadata)
    assert mr.read_parquet("a.parquet", **options).take(1, HERE) == [row]


def test_a_corpus_job_keeps_the_index_of_the_rows_that_it_keeps():
    pandas = pytest.importorskip("pandas")
    years = pandas.RangeIndex(2020, 2023, name="year")
    pandas.DataFrame({"text": ["a", "a", "b"]}, index=years).to_parquet("a.parquet")
    mr.read_parquet("a.parquet").dedup("text").write_like("out.parquet", single=True, executor=HERE)
    copy = pandas.read_parquet("out.parquet")
    assert (copy.index.name, copy["text"].to_dict()) == ("year", {2020: "a", 2022: "b"})


# ---- Spark's calendar ---------------------------------------------------------------------------

VERSION = "org.apache.spark.version"
LEGACY = {VERSION: "3.5.3", "org.apache.spark.legacyDateTime": "", "org.apache.spark.legacyINT96": ""}
IN_UTC = {**LEGACY, "org.apache.spark.timeZone": "UTC"}
STORED_DAYS = {
    datetime.date(1, 1, 1): -719_164,
    datetime.date(1000, 2, 28): -354_222,
    datetime.date(1001, 1, 1): -353_914,
    datetime.date(1582, 10, 4): -141_428,
    datetime.date(1582, 10, 15): -141_427,
    datetime.date(2020, 1, 1): 18_262,
}
DATES = list(STORED_DAYS)
NOONS = [datetime.datetime.combine(date, datetime.time(12)) for date in DATES]


def legacy_columns(zone="UTC"):
    days = list(STORED_DAYS.values())
    noons = pa.array([day * DAY_US + DAY_US // 2 for day in days], pa.timestamp("us", zone))
    return {"d": pa.array(days, pa.date32()), "t": noons}


def test_rebasing_follows_the_julian_calendar():
    day = STORED_DAYS[datetime.date(1, 1, 1)]
    for year in range(1, 1582):
        january_1 = day
        march_1 = day + 59 + (year % 4 == 0)
        assert rebased_day(january_1) == (datetime.date(year, 1, 1) - EPOCH).days
        assert rebased_day(march_1) == (datetime.date(year, 3, 1) - EPOCH).days
        day += 365 + (year % 4 == 0)


def test_the_native_scan_rebases_as_the_reference_does():
    days = range(-719_164, -141_000, 59)
    write({"d": pa.array(days, pa.date32())}, LEGACY)
    assert [(date - EPOCH).days for date in values(mr.read_parquet("a.parquet"), "d")] == list(map(rebased_day, days))


@READERS
@pytest.mark.parametrize("options", [{}, {"use_deprecated_int96_timestamps": True}, {"coerce_timestamps": "ms"}])
def test_times_are_those_that_spark_meant(is_native, options):
    write(legacy_columns(), IN_UTC, is_native=is_native, row_group_size=1, store_schema=True, **options)
    rows = mr.read_parquet("a.parquet")
    assert (values(rows, "d"), values(rows, "t")) == (DATES, NOONS)
    assert values(rows.filter(col("d") == DATES[2]), "t") == [NOONS[2]]
    assert values(rows.filter(col("t") < datetime.datetime(1001, 1, 2)), "d") == DATES[:3]


@pytest.mark.parametrize(
    ("metadata", "options", "day"),
    [
        ({VERSION: "2.4.8"}, {}, 1),
        ({VERSION: "3.0.0"}, {}, 7),
        ({VERSION: "10.0.0"}, {}, 7),
        (None, {}, 7),
        (LEGACY, {"rebase_dates": "off"}, 7),
    ],
)
def test_metadata_and_options_decide_whether_dates_are_rebased(metadata, options, day):
    write({"d": [datetime.date(1001, 1, 7)]}, metadata)
    assert values(mr.read_parquet("a.parquet", **options), "d") == [datetime.date(1001, 1, day)]


def test_each_file_has_its_own_calendar():
    write({"d": [datetime.date(1001, 1, 7)]}, LEGACY)
    write({"d": [datetime.date(1001, 1, 7)]}, name="b.parquet")
    assert [date.day for date in values(mr.read_parquet("*.parquet"), "d")] == [1, 7]


@READERS
@pytest.mark.parametrize("metadata", [LEGACY, {**LEGACY, "org.apache.spark.timeZone": "Europe/Paris"}])
def test_old_timestamps_of_other_zones_are_refused_with_a_remedy(is_native, metadata):
    write(legacy_columns(), metadata, is_native=is_native)
    assert values(mr.read_parquet("a.parquet"), "d") == DATES
    with pytest.raises(mr.InputError, match=r"Julian calendar.*a.parquet.*column t.*rebase_dates='utc'"):
        values(mr.read_parquet("a.parquet"), "t")
    assert values(mr.read_parquet("a.parquet", rebase_dates="utc"), "t") == NOONS
    write({"t": pa.array(NOONS[-1:], pa.timestamp("us", "UTC"))}, metadata, is_native=is_native)
    assert values(mr.read_parquet("a.parquet"), "t") == NOONS[-1:]


def test_timestamps_without_a_zone_are_never_rebased():
    write({"t": NOONS}, {**IN_UTC, "org.apache.spark.sql.parquet.row.metadata": '{"type":"timestamp_ntz"}'})
    assert values(mr.read_parquet("a.parquet"), "t") == NOONS


def test_copies_of_nested_dates_are_rebased_once():
    stored = datetime.date(1001, 1, 7)
    write({"text": ["a", "b"], "s": [{"days": [stored, None], "n": 1}, None]}, LEGACY)
    rows = mr.read_parquet("a.parquet")
    rows.write_parquet("copy.parquet", single=True, executor=HERE)
    rows.dedup("text").write_like("corpus.parquet", single=True, executor=HERE)
    for name in "a.parquet", "copy.parquet", "corpus.parquet":
        assert values(mr.read_parquet(name), "s") == [{"days": [DATES[2], None], "n": 1}, None]


# ---- infinity -----------------------------------------------------------------------------------


@pytest.mark.parametrize("reader", ["native", "pyarrow", "arrow"])
def test_the_remedy_for_infinity_keeps_the_column(reader):
    days = [(1 << 31) - 1, 1 - (1 << 31), 0, None]
    times = [(1 << 63) - 1, 1 - (1 << 63), 0, None]
    columns = {"d": pa.array(days, pa.date32()), "t": pa.array(times, pa.timestamp("ms"))}
    if reader == "arrow":
        with pa.ipc.new_file("a.parquet", pa.table(columns).schema) as writer:
            writer.write_table(pa.table(columns))
    else:
        write(columns, is_native=reader == "native", row_group_size=1)
    read = mr.read_ipc if reader == "arrow" else mr.read_parquet
    for name in columns:
        with pytest.raises(mr.InputError, match=rf"years 1 to 9999.*column {name}.*clip_dates=True"):
            values(read("a.parquet"), name)
    rows = read("a.parquet", clip_dates=True)
    assert values(rows, "d") == [datetime.date.max, datetime.date.min, EPOCH, None]
    last = datetime.datetime.max.replace(microsecond=999_000)
    assert values(rows, "t") == [last, datetime.datetime.min, datetime.datetime(1970, 1, 1), None]
    assert rows.filter(col("d") == datetime.date.max).size(HERE) == 1


# ---- intervals ----------------------------------------------------------------------------------


@pytest.fixture
def duckdb():
    library = pytest.importorskip("duckdb")
    library.execute("""
        copy (
            select span::varchar as text, span, [span] as spans, if(span is null, null, {'span': span}) as inside
            from (values (interval '14 months 3 days 4.05 seconds'), (null), (interval 0 day), (interval 100 hours),
                         (interval '2 years 1 month 1 day')) spans(span)
        ) to 'a.parquet' (field_ids {span: 300})
    """)
    return library


def test_intervals_are_the_text_of_duckdb(duckdb):
    rows = mr.read_parquet("a.parquet")
    assert values(rows, "span") == values(rows, "text")
    rows.select("text", "span").write_csv("a.csv", single=True, executor=HERE)
    rows.write_jsonl("a.jsonl", single=True, executor=HERE)
    for name in "a.csv", "a.jsonl":
        copy = mr.read_files(name)
        assert values(copy, "span") == values(rows, "text")
    stored = values(mr.read_parquet("a.parquet", schema="span binary"), "span")
    assert stored == pq.read_table("a.parquet")["span"].to_pylist()


@pytest.mark.parametrize("way", ["native", "function", "arrow"])
def test_copies_have_intervals(duckdb, way):
    rows = mr.read_parquet("a.parquet")
    if way == "arrow":
        rows.write_ipc("a.arrow", single=True, executor=HERE)
        rows = mr.read_ipc("a.arrow")
    (rows.filter(bool) if way == "function" else rows).write_parquet("copy.parquet", single=True, executor=HERE)
    original = duckdb.sql("from 'a.parquet'")
    copy = duckdb.sql("from 'copy.parquet'")
    assert (copy.types, copy.fetchall()) == (original.types, original.fetchall())


def test_a_corpus_job_keeps_intervals(duckdb):
    mr.read_parquet("a.parquet").write_like("copy.parquet", single=True, executor=HERE)
    original = duckdb.sql("from 'a.parquet'")
    copy = duckdb.sql("from 'copy.parquet'")
    assert (copy.types, copy.fetchall()) == (original.types, original.fetchall())


def test_corpus_commands_take_the_options_of_parquet(shell):
    source = str(shell.folder / "a.parquet")
    write({"text": list("abcdef"), **legacy_columns()}, LEGACY, name=source)
    assert b"--rebase-dates utc" in shell.run("dedup", source, "-o", "refused.parquet").err
    assert shell.run("dedup", source, "--rebase-dates", "utc", "-o", "copy.parquet").status == 0
    assert values(mr.read_parquet(shell.folder / "copy.parquet"), "t") == NOONS
