"""Markers among numbers are null for tests of null and in typed outputs, and stay text everywhere else."""

import io
import json

import pytest

import mrcore as mr

arrow = pytest.importorskip("pyarrow")
parquet = pytest.importorskip("pyarrow.parquet")

TRIPS = "trip,delay,phone\n1,9,+49\n2,NA,NA\n3,100,+1\n4,,+33\n5,25,+44\n"
DELAYS = [9, None, 100, None, 25]


@pytest.fixture
def trips(tmp_path):
    path = tmp_path / "trips.csv"
    path.write_text(TRIPS)
    return path


def values(rows, name):
    return [row[name] for row in rows.collect(mr.Inline())]


def test_a_marker_is_null_in_every_test_for_null(trips):
    rows = mr.read_csv(trips)
    assert values(rows.filter(mr.col("delay").is_null()), "trip") == [2, 4]
    assert values(rows.filter(mr.col("phone").is_null()), "trip") == [2]
    assert values(rows.drop_nulls("delay"), "trip") == [1, 3, 5]
    assert values(rows.select(mr.col("delay").fill_null("none")), "delay") == ["9", "none", "100", "none", "25"]
    assert values(rows.null_count(), "delay") == [2]


def test_functions_keys_and_comparisons_with_text_see_the_marker(trips):
    rows = mr.read_csv(trips)
    assert values(rows.filter(mr.col("delay") == "NA"), "trip") == [2]
    assert rows.map(lambda row: row["delay"]).collect(mr.Inline()) == ["9", "NA", "100", None, "25"]
    assert set(values(rows.group_by("delay").len(), "delay")) == {"9", "NA", "100", None, "25"}
    twice = mr.read_csv(io.StringIO(TRIPS + "6,NA,+7\n"))
    assert sorted(values(twice.unique("delay", keep="none"), "trip")) == [1, 3, 4, 5]
    cells = rows.with_columns(all=mr.lit(0)).pivot("delay", index="all", values="trip", aggregate_function="sum")
    assert cells.select("NA", "null").collect(mr.Inline()) == [{"NA": 2, "null": 4}]


def test_a_declared_string_keeps_its_markers(trips):
    rows = mr.read_csv(trips, types={"delay": str})
    assert values(rows.filter(mr.col("delay").is_null()), "trip") == [4]
    assert rows.to_arrow()["delay"].to_pylist() == ["9", "NA", "100", None, "25"]


def test_typed_outputs_get_numbers_and_nulls(trips, tmp_path, capfd):
    rows = mr.read_csv(trips)
    rows.write_parquet(tmp_path / "trips.parquet")
    assert "--type delay=string" in capfd.readouterr().err
    tables = [parquet.read_table(tmp_path / "trips.parquet"), rows.to_arrow(), arrow.table(rows)]
    tables.append(rows.to_arrow(plain_types=True))
    for table in tables:
        assert table["delay"].to_pylist() == DELAYS
        assert table["phone"].to_pylist() == ["+49", "NA", "+1", "+33", "+44"]


def test_json_has_markers_too_and_a_table_that_is_built_of_objects_gets_numbers():
    lines = [json.dumps({"delay": delay, "tags": [tag]}) for delay, tag in [(9, 1), ("NA", 2), (2.5, 3)]]
    rows = mr.read_jsonl(io.StringIO("\n".join(lines)))
    assert rows.to_arrow(plain_types=True)["delay"].to_pylist() == [9.0, None, 2.5]
    assert rows.to_arrow()["delay"].to_pylist() == [9.0, None, 2.5]
    assert values(rows.filter(mr.col("delay").is_null()), "tags") == [[2]]


def test_folders_keep_their_markers_and_their_rows_stay_sorted(trips, tmp_path):
    rows = mr.read_csv(trips).with_columns(copy=mr.col("delay")).sort_by("trip", descending=True)
    rows.write_parquet(tmp_path / "out", partition_by="delay")
    (part,) = (tmp_path / "out" / "delay=NA").glob("*.parquet")
    assert parquet.read_table(part, partitioning=None)["copy"].to_pylist() == [None]


def test_a_union_is_converted_only_if_all_its_files_have_numbers(trips):
    rows = mr.read_csv(trips).select("delay")
    fractions = mr.read_csv(io.StringIO("delay\n0.5\nNA\n"))
    words = mr.read_csv(io.StringIO("delay\nlong\nshort\n"))
    assert rows.union(fractions).to_arrow()["delay"].to_pylist() == [*DELAYS, 0.5, None]
    assert rows.union(words).to_arrow()["delay"].to_pylist() == ["9", "NA", "100", None, "25", "long", "short"]


def test_leading_zeros_after_the_sample_are_never_lost(shell):
    text = b"zip\nNA\n" + b"12345\n" * 200_000 + b"01234\n"
    done = shell.run("convert", "--to", "arrow", stdin_bytes=text)
    assert arrow.ipc.open_file(done.out).read_all()["zip"][-1].as_py() == "01234"


def test_text_of_other_programs_keeps_sorting_as_text(tmp_path):
    parquet.write_table(arrow.table({"code": ["9", "NA", "100"]}), tmp_path / "codes.parquet")
    rows = mr.read_parquet(tmp_path / "codes.parquet")
    assert values(rows.sort("code"), "code") == ["100", "9", "NA"]
    assert rows.filter(mr.col("code").is_null()).size() == 0


@pytest.mark.parametrize("stored", [b"[", b'{"code": {"numbers": "date"}}', b"\xff"])
def test_damaged_metadata_leaves_plain_text(tmp_path, stored):
    table = arrow.table({"code": ["9", "100"]}, metadata={b"mrcore.text_numbers": stored})
    parquet.write_table(table, tmp_path / "codes.parquet")
    assert values(mr.read_parquet(tmp_path / "codes.parquet").sort("code"), "code") == ["100", "9"]


def test_numbers_that_begin_after_the_sample_are_numbers_in_csv_and_in_parquet(tmp_path):
    filler = f"{'x' * 1000},,NA,NA\n" * 1100
    (tmp_path / "a.csv").write_text(f"key,empty,marked,code\n{filler}a,9,9,9\nb,100,100,DE\nc,,NA,NA\n")
    mr.read_csv(tmp_path / "a.csv").write_parquet(tmp_path / "a.parquet")
    for rows in mr.read_csv(tmp_path / "a.csv"), mr.read_parquet(tmp_path / "a.parquet"):
        totals = rows.agg(empty=mr.max("empty"), marked=mr.max("marked"), count=mr.count("marked"), code=mr.max("code"))
        assert totals.collect() == [{"empty": 100, "marked": 100, "count": 2, "code": "NA"}]
        assert values(rows.filter(mr.col("marked").is_not_null()), "key") == ["a", "b"]
        assert values(rows.sort("empty", descending=True, nulls_last=True).head(2), "key") == ["b", "a"]
        assert values(rows.sort("marked", descending=True, nulls_last=True).head(2), "key") == ["b", "a"]
        assert values(rows.select(mr.col("marked").max()), "marked") == [100]


def test_files_that_were_converted_apart_are_read_together(tmp_path):
    for name, text in {"a": "id,v\n1,NA\n2,NA\n", "b": "id,v\n3,9\n4,NA\n", "c": "id,v\n5,100\n"}.items():
        mr.read_csv(io.StringIO(text)).write_parquet(tmp_path / f"{name}.parquet")
    rows = mr.read_parquet(tmp_path / "*.parquet")
    assert values(rows, "v") == [None, None, 9, None, 100]
    assert values(rows.filter(mr.col("v").is_null()), "id") == [1, 2, 4]
    assert values(rows.map_batches(lambda batch: batch), "v") == [None, None, 9, None, 100]
    mr.read_csv(io.StringIO("id,v\n6,NA\n7,DE\n")).write_parquet(tmp_path / "d.parquet")
    with pytest.raises(mr.InputError, match="files have different columns"):
        mr.read_parquet(tmp_path / "*.parquet")


def test_when_gives_numbers_for_a_column_with_markers(trips):
    delay = mr.col("delay")
    choices = [mr.when(mr.col("trip") > 0).then(delay), mr.when(delay == "NA").then(None).otherwise(delay)]
    for choice in choices:
        assert values(mr.read_csv(trips).agg(most=choice.max()), "most") == [100]


@pytest.mark.parametrize("form", ["parquet", "csv"])
def test_a_partition_column_keeps_its_numbers_and_markers(trips, tmp_path, form):
    getattr(mr.read_csv(trips), f"write_{form}")(f"{tmp_path}/out/", partition_by="delay", executor=mr.Inline())
    rows = getattr(mr, f"read_{form}")(tmp_path / "out")
    assert values(rows.select(mr.col("delay").max()), "delay") == [100]
    assert sorted(values(rows.filter(mr.col("delay").is_null()), "trip")) == [2, 4]
    assert values(rows.filter(mr.col("delay") == "NA"), "trip") == [2]


def test_a_choice_among_codes_is_compared_as_numbers_and_keeps_its_text(trips):
    rows = mr.read_csv(trips).select(code=mr.when(mr.col("trip") > 0).then(mr.col("phone")))
    assert values(rows.select(mr.col("code").max()), "code") == ["+49"]
    assert values(rows.select(mr.col("code").cast(float).max()), "code") == [49]


def test_the_remedy_for_a_sum_of_text_in_parquet_is_not_a_refused_option(shell):
    parquet.write_table(arrow.table({"code": ["007", "12"]}), shell.folder / "a.parquet")
    done = shell.run("aggregate", "--agg", "sum:code", "a.parquet")
    assert done.failed(2, "cast(float)") and b"--type" not in done.err


def test_running_extremes_of_numbers_with_markers_go_by_number(trips):
    assert values(mr.read_csv(trips).select(mr.col("delay").cum_max()), "delay") == [9, None, 100, None, 100]


@pytest.mark.parametrize("name", ["price", "co2_release"])
def test_numbers_with_a_decimal_comma_are_no_versions(name):
    rows = mr.read_csv(io.StringIO(f"{name};n\n1,9;1\n3,25;1\n1,10;1\n"))
    assert values(rows, name) == [1.9, 3.25, 1.1]
