"""No output file loses a JSON key or a nested field that first appears after the sample."""

import csv
import json
import subprocess
import sys

import pytest

import mrcore as mr
from mrcore import col

arrow_dataset = pytest.importorskip("pyarrow.dataset")
COUNT = 1100  # rows of 1 kB, more than the sample
LATE = {"n": 5, "id": -1, "ts": "2026-01-01T00:00:07Z", "day": 1, "user": {"age": 4, "plan": "gold"}, "trace": "boom"}


def row_of(number):
    time = f"2026-01-01T00:{number * 7 % 60:02}:00Z"
    return {"n": number % 9, "id": number, "ts": time, "day": number % 2, "user": {"age": number % 5}, "tags": [1]}


@pytest.fixture(scope="module")
def log(tmp_path_factory):
    """A log whose padding is white space, so that its outputs are small."""
    path = tmp_path_factory.mktemp("late") / "log.jsonl"
    rows = [*map(row_of, range(COUNT)), LATE | {"tags": [2]}, row_of(COUNT)]
    path.write_text("".join([json.dumps(row)[:-1] + " " * 900 + "}\n" for row in rows]))
    return path


def days():
    return mr.from_dicts([{"day": 0, "name": "even"}, {"day": 1, "name": "odd"}])


def days_file(rows):
    """Returns rows with known columns that come from a file, so that a join may broadcast its other side."""
    return rows.select("day", other=col("id")).where(col("other") == 1)


def timed(rows):
    return rows.with_time("ts")


STEPS = {
    "sort_by a time": lambda rows: rows.sort_by("ts"),
    "sort with nulls last": lambda rows: rows.sort("id", nulls_last=True),
    "sort by an expression": lambda rows: rows.sort(col("id") * -1),
    "sort by a field": lambda rows: rows.drop("tags").sort("user.age", "id"),
    "sort and drop": lambda rows: rows.with_columns(x=col("id") + 1).sort("ts").drop("x", "n"),
    "top_k": lambda rows: rows.bottom_k(3, by="id"),
    "top by a time": lambda rows: rows.group_by("id").top(1, "ts"),
    "group head": lambda rows: rows.group_by("id").head(1),
    "group first": lambda rows: rows.group_by("id", "day").first(),
    "aggregate all": lambda rows: rows.group_by("id").agg(mr.all().last()),
    "unique": lambda rows: rows.unique(),
    "unique in order": lambda rows: rows.unique(maintain_order=True),
    "unique last": lambda rows: rows.unique("id", keep="last"),
    "unique none": lambda rows: rows.drop("user", "tags").unique(keep="none"),
    "unique none by key": lambda rows: rows.unique("id", keep="none"),
    "drop and distinct": lambda rows: rows.drop("user", "tags").distinct(),
    "distinct within": lambda rows: timed(rows).distinct("id", within="2h"),
    "sort and unique": lambda rows: rows.sort("ts").unique("id"),
    "union and distinct within": lambda rows: timed(rows.union(rows)).distinct("id", within="2h"),
    "drop": lambda rows: rows.drop("n"),
    "drop a pattern": lambda rows: rows.drop("^n.*$"),
    "rename": lambda rows: rows.rename({"n": "m"}).drop("m"),
    "rename by a function": lambda rows: rows.rename(lambda name: name.replace("trace", "stack")),
    "select all": lambda rows: rows.select(mr.all(), x=rows["id"] + 1),
    "exclude": lambda rows: rows.select(mr.exclude("n")),
    "select a pattern": lambda rows: rows.select("day", "^t.*$"),
    "cast all": lambda rows: rows.drop("user", "tags").select(mr.all().cast(str)),
    "row index": lambda rows: rows.with_row_index().drop("n"),
    "slice": lambda rows: rows.slice(COUNT - 1, 2),
    "tail": lambda rows: rows.sort("id", descending=True).tail(2),
    "reverse": lambda rows: rows.reverse().limit(2),
    "gather_every": lambda rows: rows.gather_every(2),
    "sample": lambda rows: rows.sample(n=COUNT + 2),
    "sample after a drop": lambda rows: rows.drop("n").sample(1.0),
    "window": lambda rows: rows.with_columns(x=col("id").cum_sum(), y=col("id").shift().over("n", order_by="ts")),
    "window aggregate": lambda rows: rows.filter(col("id") < col("id").mean().over("day")),
    "explode": lambda rows: rows.drop("n").explode("tags").drop("ts"),
    "unpivot": lambda rows: rows.drop("user", "tags").unpivot(index="day"),
    "pivot": lambda rows: rows.drop("user", "tags").pivot("n", values="id", aggregate_function="sum"),
    "union": lambda rows: rows.drop("n").union(rows.where(col("id") == 0).drop("n")),
    "reordered union": lambda rows: rows.limit(1).select("id", mr.exclude("id", "n")).union(rows.drop("n")),
    "diagonal": lambda rows: mr.concat([days(), rows], how="diagonal"),
    "cache": lambda rows: rows.drop("n").cache(),
    "checkpoint": lambda rows: rows.drop("n").checkpoint().drop("ts"),
    "join": lambda rows: rows.drop("n").join(days(), on="day").drop("ts"),
    "join as right side": lambda rows: days().join(rows.drop("n"), on="day", maintain_order="left"),
    "join with a small right side": lambda rows: days_file(rows).join(rows.drop("n", "ts", "user", "tags"), on="day"),
    "join with nulls equal": lambda rows: days().join(rows, on="day", nulls_equal=True),
    "join on a field": lambda rows: rows.drop("n").join(days(), left_on="user.age", right_on="day", how="left"),
    "full join": lambda rows: rows.join(days(), on="day", how="full"),
    "semi join": lambda rows: rows.sort("ts").join(days(), on="day", how="semi").drop("n"),
    "shuffle": lambda rows: rows.drop("n").sort("id").shuffle(),
    "cross join": lambda rows: rows.join(days(), how="cross"),
    "as-of join": lambda rows: rows.join_asof(days(), on="day"),
    "as-of join as right side": lambda rows: days().join_asof(rows.where(col("id") < 0), on="day"),
    "as-of join by time": lambda rows: timed(rows).join_asof(timed(rows.select("ts", "id")), on="ts", by="id"),
    "as-of join and aggregate": lambda rows: (
        days().join_asof(rows.where(col("id") < 0), on="day").select(mr.all().last())
    ),
    "distinct and cross join": lambda rows: rows.drop("user", "tags").distinct().join(days(), how="cross"),
    "interval join": lambda rows: timed(rows).join(timed(rows.select("ts", "id")), on="id", before="1s", after="1s"),
}
FIELD_STEPS = {
    "unnest": lambda rows: rows.unnest("user"),
    "unnest all": lambda rows: rows.unnest(),
    "select and unnest": lambda rows: rows.select("id", "day", "user").unnest("user").sort("id").drop("age"),
    "sort and unnest": lambda rows: rows.sort("ts").unnest("user").tail(COUNT + 2),
    "unnest and distinct": lambda rows: rows.select("day", "user").unnest("user").distinct(),
}
SINKS = {
    "jsonl": lambda rows, path, **options: rows.write_jsonl(path, **options),
    "csv": lambda rows, path, **options: rows.write_csv(path, **options),
    "parquet": lambda rows, path, **options: rows.write_parquet(path, **options),
    "tsv": lambda rows, path, **options: rows.write_tsv(path, **options),
    "arrow": lambda rows, path, **options: rows.write_ipc(path, **options),
}


def values_in(path, form):
    """Returns the values in each row of an output, as text and without nulls, in a canonical order."""
    files = sorted(file for file in path.rglob("*") if file.is_file() and file.name[0] not in "_.")
    rows = []
    for file in files if path.is_dir() else [path]:
        if form == "jsonl":
            rows += map(json.loads, file.read_text().splitlines())
        elif form in ("csv", "tsv"):
            rows += csv.DictReader(file.read_text().splitlines(), delimiter="," if form == "csv" else "\t")
        else:
            rows += arrow_dataset.dataset(file, format=form).to_table().to_pylist()
    return sorted(sorted((key, str(value)) for key, value in row.items() if value not in (None, "")) for row in rows)


def check(step, log, folder, form, executor, **options):
    """Checks that a step writes the late value, and the same rows as with a schema from all rows."""
    outputs = []
    for name, length in (("sampled", {}), ("complete", {"infer_schema_length": None})):
        SINKS[form](step(mr.read_jsonl(log, **length)), folder / name, executor=executor, **options)
        outputs.append(values_in(folder / name, form))
    assert outputs[0] == outputs[1]
    return str(outputs[0])


@pytest.mark.sampled(5)
@pytest.mark.parametrize("form", ["jsonl", "csv", "parquet"])
@pytest.mark.parametrize("name", [*STEPS, *FIELD_STEPS])
def test_every_step_writes_a_late_key(log, tmp_path, capfd, name, form):
    text = check((STEPS | FIELD_STEPS)[name], log, tmp_path, form, mr.Inline())
    assert "'boom'" in text if name in STEPS else "('plan', 'gold')" in text
    assert "key was dropped" not in capfd.readouterr().err


@pytest.mark.sampled(3)
@pytest.mark.parametrize("form", SINKS)
@pytest.mark.parametrize("options", [{"single": True}, {"partition_by": "day"}], ids=["single", "partitioned"])
@pytest.mark.parametrize("name", ["sort_by a time", "unique in order", "join", "window", "unnest"])
def test_every_sink_of_several_tasks_gets_a_late_key(log, tmp_path, name, options, form):
    executor = mr.Local(2) if form == "jsonl" else mr.Inline()
    assert "'boom'" in check((STEPS | FIELD_STEPS)[name], log, tmp_path, form, executor, split="300KiB", **options)


@pytest.mark.parametrize(
    "name",
    ["sort_by a time", "sort with nulls last", "top_k", "unique in order", "exclude", "window", "tail", "unnest"],
)
def test_functions_and_collected_rows_get_a_late_key(log, capfd, name):
    rows = (STEPS | FIELD_STEPS)[name](mr.read_jsonl(log))
    assert rows.filter(lambda row: "trace" in row).size(mr.Inline()) == 1
    assert [row["trace"] for row in rows.collect(mr.Inline()) if "trace" in row] == ["boom"]
    assert capfd.readouterr().err == ""


@pytest.mark.parametrize("name", ["sort_by a time", "unique in order", "drop", "row index", "window", "cache"])
@pytest.mark.parametrize("has_function", [False, True])
def test_a_frame_drops_a_late_key_with_a_note(log, capfd, name, has_function):
    rows = STEPS[name](mr.read_jsonl(log))
    table = (rows.filter(lambda row: True) if has_function else rows).to_arrow(mr.Inline())
    assert table.column_names == rows.columns
    assert "a JSON key was dropped" in capfd.readouterr().err


def test_a_frame_drops_a_late_field_with_a_note(log, capfd):
    assert mr.read_jsonl(log).select("user").unnest("user").to_arrow(mr.Inline()).column_names == ["age"]
    assert "'plan'" in capfd.readouterr().err


@pytest.mark.parametrize(
    "step",
    [
        lambda rows: rows.drop("trace", strict=False),
        lambda rows: rows.drop("^tr.*$"),
        lambda rows: rows.drop(mr.exclude("id")),
        lambda rows: rows.select(mr.exclude("trace")),
        lambda rows: rows.select("id", "ts"),
        lambda rows: rows.select("^i.*$"),
        lambda rows: rows.with_columns(trace=1).sort("ts").drop("trace"),
        lambda rows: rows.sort("ts").with_columns(trace=1),
    ],
)
def test_a_late_key_that_the_program_removes_stays_out(log, tmp_path, capfd, step):
    assert "boom" not in check(step, log, tmp_path, "jsonl", mr.Inline())
    assert capfd.readouterr().err == ""


def test_a_job_that_cannot_restart_is_not_refused_for_a_key_that_it_does_not_write(log, tmp_path):
    rows = mr.read_jsonl(log).filter(lambda row: True).rename(str.upper)
    assert list(rows.group_by("DAY").len().write_csv(tmp_path / "groups").read()) != []
    rows.map(lambda row: str(row["ID"])).write_text(tmp_path / "ids")
    mr.read_jsonl(log).filter(lambda row: True).drop("n").where(col("id") >= 0).write_csv(tmp_path / "early")
    with pytest.raises(mr.MrcoreError, match=r"'trace'.*infer"):
        rows.write_jsonl(tmp_path / "rows")


def test_rows_that_differ_in_a_late_key_are_unique(log):
    rows = mr.read_jsonl(log).drop("n", "id", "ts", "user", "tags")
    expected = [{"day": 0}, {"day": 1}, {"day": 1, "trace": "boom"}]
    for unique in (rows.unique(), rows.unique(maintain_order=True)):
        assert unique.collect(mr.Inline()) == expected
        assert unique.size(mr.Inline()) == 3


def test_a_join_keeps_a_late_left_key_that_has_the_name_of_a_right_column(log):
    joined = mr.read_jsonl(log).where(col("id") < 0).join(days().rename({"name": "trace"}), on="day")
    (row,) = joined.collect(mr.Inline())
    assert (row["trace"], row["trace_left"]) == ("odd", "boom")


def test_a_join_with_a_small_file_keeps_a_key_after_a_short_sample(tmp_path):
    (tmp_path / "left.csv").write_text("k\n2\n")
    (tmp_path / "right.jsonl").write_text('{"k": 1}\n{"k": 2, "late": 5}\n')
    right = mr.read_jsonl(tmp_path / "right.jsonl", infer_schema_length=1)
    mr.read_csv(tmp_path / "left.csv").join(right, on="k").write_jsonl(tmp_path / "out")
    assert values_in(tmp_path / "out", "jsonl") == [[("k", "2"), ("late", "5")]]


def test_tuples_have_only_the_columns(log, capfd):
    rows = mr.read_jsonl(log).sort("id").drop("n", "ts", "user", "tags").limit(2)
    assert rows.rows() == [(-1, 1), (0, 0)]
    assert "a JSON key was dropped" in capfd.readouterr().err
    assert rows.drop("day").limit(1).item() == -1


def test_a_job_that_skips_bad_rows_keeps_the_row_of_a_late_key(log, tmp_path):
    rows = mr.read_jsonl(log).drop("user", "tags")
    rows.select(mr.all().min()).write_jsonl(tmp_path / "least", executor=mr.Local(0, skip_bad=1))
    rows.write_csv(tmp_path / "all", executor=mr.Local(0, skip_bad=1))
    assert "('id', '-1')" in str(values_in(tmp_path / "least", "jsonl"))
    assert len(values_in(tmp_path / "all", "csv")) == COUNT + 2


def test_unnest_gives_only_the_fields_that_a_schema_lists(log, tmp_path):
    mr.read_jsonl(log, schema={"user": "json", "user.age": int}).unnest("user").write_csv(tmp_path / "a.csv")
    assert (tmp_path / "a.csv").read_text().startswith("age\n0\n")


def test_a_slice_in_even_parts_keeps_a_late_key(log, tmp_path):
    assert "'boom'" in check(lambda rows: rows.tail(9).tail(2), log, tmp_path, "parquet", mr.Inline(), reducers=2)


def test_a_late_key_in_a_cache_reaches_a_later_job(log, tmp_path):
    rows = mr.read_jsonl(log).drop("user", "tags").cache()
    assert rows.group_by("day").len().size(mr.Inline()) == 2
    rows.write_jsonl(tmp_path / "out", executor=mr.Inline())
    assert "boom" in str(values_in(tmp_path / "out", "jsonl"))


def test_a_late_field_of_exploded_objects_is_written(tmp_path):
    line = '{"id": 1, "items": [{"sku": "x"}]' + " " * 1000 + "}\n"
    (tmp_path / "a.jsonl").write_text(line * COUNT + '{"id": 2, "items": [{"sku": "y", "size": 9}]}\n')
    for form in ("jsonl", "csv", "parquet"):
        (tmp_path / form).mkdir()
        text = check(
            lambda rows: rows.explode("items").unnest("items"), tmp_path / "a.jsonl", tmp_path / form, form, mr.Inline()
        )
        assert "('size', '9')" in text


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("options", "form"),
    [
        ("--sort ts", "jsonl"),
        ("--sort ts -j 2", "parquet"),
        ("--sort ts:desc", "csv"),
        ("--unique", "jsonl"),
        ("--unique --sort id", "parquet"),
        ("--sample 5000", "jsonl"),
        ("--sample 5000 --sort ts", "tsv"),
        ("--unique --sample 100%", "jsonl"),
    ],
)
def test_convert_writes_a_late_key(tmp_path, options, form):
    rows = [{key: row[key] for key in row if key not in ("user", "tags")} for row in (*map(row_of, range(COUNT)), LATE)]
    text = "".join([json.dumps(row)[:-1] + " " * 1000 + "}\n" for row in rows])
    (tmp_path / "a.jsonl").write_text(text)
    source = ["--format", "jsonl", "-"] if form == "jsonl" else ["a.jsonl"]  # a pipe cannot be read again
    command = [sys.executable, "-P", "-m", "mrcore", "convert", *options.split(), "-o", f"out.{form}", *source]
    done = subprocess.run(command, input=text, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 0 and "key was dropped" not in done.stderr, done.stderr
    assert values_in(tmp_path / f"out.{form}", form) == sorted(
        sorted((key, str(value)) for key, value in row.items()) for row in rows
    )


def test_a_late_key_from_a_pipe_is_an_error_without_a_traceback(tmp_path):
    text = '{"a":1}\n' * 200_000 + '{"a":1,"b":2}\n'
    command = [sys.executable, "-P", "-m", "mrcore", "convert", "--format", "jsonl", "-o", "out.csv", "-"]
    done = subprocess.run(command, input=text, cwd=tmp_path, capture_output=True, text=True, check=False)
    (line,) = done.stderr.splitlines()
    assert done.returncode and "'b'" in line and "--infer-all" in line and "ValueError" not in line
