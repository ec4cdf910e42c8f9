"""What users give to streams by mistake: one clear error, and nothing that hangs."""

import os
import resource

import pytest
from killed_streams import ended, lines_of, stop_on_the_way

import mrcore as mr


@pytest.fixture
def rows(tmp_path):
    (tmp_path / "a.csv").write_text("ts,user\n1,ann\n2,bob\n")
    return mr.read_csv(tmp_path / "a.csv", follow=True)


def counted(rows):
    return rows.with_time("ts", unit="s").window(mr.Tumbling("10s")).group_by("user").agg(n=mr.count())


@pytest.mark.parametrize(
    ("end", "said"),
    [
        (lambda rows, out: counted(rows).collect(), "is unbounded: write it"),
        (lambda rows, out: counted(rows).write_csv(out), "give a state directory: state='DIR'"),
        (lambda rows, out: rows.group_by("user").agg(n=mr.count()).write_csv(out, state=out), "without a window"),
        (
            lambda rows, out: counted(rows).write_csv(out, state=out / "s", sync="often"),
            "'epoch', 'interval' or 'none'",
        ),
        (lambda rows, out: counted(rows).write_csv(out, state=out / "s", snapshot=10), "is not a duration"),
        (lambda rows, out: counted(rows).write_csv(out, state=out / "s", executor=mr.Inline("1MiB")), "needs 16 MiB"),
        (lambda rows, out: mr.submit(2 * [counted(rows).write_csv(out, run=False)], state=out / "s"), "the same name"),
        (lambda rows, out: mr.run([counted(rows).write_csv(out, run=False)]), "mr.submit"),
    ],
)
def test_unsupported_stream_operations_are_refused_at_once(tmp_path, rows, end, said):
    with pytest.raises((mr.UsageError, TypeError), match=said):
        end(rows, tmp_path / "out")


def test_a_bounded_dataset_has_no_state(tmp_path):
    (tmp_path / "a.csv").write_text("ts,user\n1,ann\n")
    with pytest.raises(mr.UsageError, match="follow=True"):
        counted(mr.read_csv(tmp_path / "a.csv")).write_csv(tmp_path / "out", state=tmp_path / "state")


def run(rows, folder, **how):
    return mr.submit([counted(rows).write_csv(folder / "out", run=False)], state=folder / "state", **how)


def test_a_row_that_cannot_be_read_ends_the_stream_and_names_its_place(tmp_path, rows):
    with (tmp_path / "a.csv").open("a") as file:
        file.write("three,cat\n")
    with pytest.raises(mr.BadRecordError, match=r"a\.csv, row 3, byte 20"):
        run(mr.read_csv(tmp_path / "a.csv", schema={"ts": int, "user": str}, follow=True), tmp_path).drain()


def test_a_different_program_cannot_resume_a_state(tmp_path, rows):
    run(rows, tmp_path).stop()
    with pytest.raises(mr.UsageError, match=r"state belongs to a different stream: .*its transformations"):
        run(rows.where(mr.col("user") != "bob"), tmp_path).drain()


@pytest.mark.parametrize(
    ("read", "time", "window"),
    [
        ({}, {"disorder": None}, {}),
        ({}, {"unit": "ms"}, {}),
        ({}, {}, {"grace": "1m"}),
        ({}, {}, {"early": "1s"}),
        ({"types": {"user": "binary"}}, {}, {}),
        ({"schema": "ts int, user string"}, {}, {}),
        ({"nulls": ["ann"]}, {}, {}),
    ],
    ids=str,
)
def test_other_arguments_are_another_program(tmp_path, rows, read, time, window):
    run(rows, tmp_path).stop()
    timed = mr.read_csv(tmp_path / "a.csv", follow=True, **read).with_time("ts", **{"unit": "s", **time})
    counts = timed.window(mr.Tumbling("10s"), **window).group_by("user").agg(n=mr.count())
    with pytest.raises(mr.UsageError, match=r"state belongs to a different stream: .*its transformations"):
        mr.submit([counts.write_csv(tmp_path / "out", run=False)], state=tmp_path / "state").wait()


@pytest.mark.parametrize(
    ("path", "out", "state"),
    [
        ("in", "in/out", "state"),
        ("in", "out", "in/a/state"),
        ("in/*", "out", "in/state"),
        ("in/**", "in/out", "state"),
    ],
)
def test_a_stream_does_not_read_what_it_writes(tmp_path, monkeypatch, path, out, state):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "in").mkdir()
    (tmp_path / "in" / "a.log").write_text("a b a\n")
    words = mr.read_text(path, follow=True).words().count().changes()
    with pytest.raises(mr.OutputExistsError, match=r"is inside the input: .*: choose a location outside it"):
        mr.submit([words.write_tsv(out, run=False)], state=state).drain()
    assert [one.name for one in (tmp_path / "in").iterdir()] == ["a.log"]
    logs = mr.read_text("in/*.log", follow=True).words().count().changes()
    assert mr.submit([logs.write_tsv(out, run=False)], state=state).drain().rows == 2


@pytest.mark.parametrize("text", ["", "ts,user\n"])
def test_columns_of_a_log_without_rows_need_names(tmp_path, text):
    (tmp_path / "a.csv").write_text(text)
    with pytest.raises(mr.InputError, match=r"no rows yet, .*: give them, as in schema="):
        mr.read_csv(tmp_path / "a.csv", follow=True)
    stream = run(mr.read_csv(tmp_path / "a.csv", schema="ts int, user string", follow=True), tmp_path)
    with (tmp_path / "a.csv").open("a") as file:
        file.write("" if text else "ts,user\n")
        file.write("1,ann\n")
    assert stream.drain().rows == 1


def test_output_of_others_is_left_alone(tmp_path, rows):
    (tmp_path / "out").mkdir()
    (tmp_path / "out" / "mine.txt").write_text("mine")
    with pytest.raises(mr.OutputExistsError, match="output exists"):
        run(rows, tmp_path).drain()
    assert os.listdir(tmp_path / "out") == ["mine.txt"]


def test_a_second_run_on_one_state_is_refused(tmp_path, rows):
    first = run(rows, tmp_path)
    while first.describe() is None:
        pass
    with pytest.raises(mr.OutputExistsError, match=r"locked by another process|already running"):
        run(rows, tmp_path).wait()
    first.stop()


def test_input_deleted_before_it_was_read_is_an_error(tmp_path, rows):
    stream = run(rows, tmp_path)
    while not any(one.offset for one in stream.cut().files):
        pass
    stream.stop()
    (tmp_path / "a.csv").unlink()
    (tmp_path / "a.csv").write_text("ts,user\n31,ann\n")
    with pytest.raises(mr.InputError, match=r"lost: .*a\.csv, byte 20: .*on_gap='skip'"):
        run(rows, tmp_path).wait()
    with pytest.raises(mr.UsageError, match="'fail' or 'skip'"):
        run(rows, tmp_path, on_gap="go on")
    result = run(rows, tmp_path, on_gap="skip").drain()
    assert result.counters == {"files_emptied": 1, "files_lost": 1}
    assert result.rows == 3


def test_a_drained_stream_has_ended(tmp_path, rows):
    assert run(rows, tmp_path).drain().rows == 2
    with pytest.raises(mr.UsageError, match="was drained"):
        run(rows, tmp_path).wait()


def test_a_file_that_cannot_be_decompressed_is_named(tmp_path):
    (tmp_path / "logs").mkdir()
    (tmp_path / "logs" / "a.csv.zip").write_bytes(b"PK\3\4" + bytes(100))
    with pytest.raises(mr.InputError, match=r"zip data, by its first bytes: .*decompress it"):
        run(mr.read_csv(tmp_path / "logs", schema={"ts": int, "user": str}, follow=True), tmp_path).drain()


def test_a_file_whose_name_is_not_utf8_is_read(tmp_path):
    path = os.fsencode(tmp_path) + b"/\xff.csv"
    with open(path, "wb") as file:
        file.write(b"ts,user\n1,ann\n")
    assert run(mr.read_csv(path, follow=True), tmp_path).drain().rows == 1


def test_a_state_of_another_version_is_refused(tmp_path, rows, monkeypatch):
    with monkeypatch.context() as newer:
        newer.setattr("mrcore.streaming.runner.run.VERSION", 99)
        run(rows, tmp_path).stop()
    with pytest.raises(mr.UsageError, match=r"state belongs to a different stream: .*its version"):
        run(rows, tmp_path).drain()


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    ("size", "users", "seconds", "place"),
    [
        (300, 9000, 90, "program.json"),
        (10_000, 9000, 1, "state/runs"),
        (3000, 9, 90, "state/journal"),
        (30_000, 9000, 1, "out/_staged"),
    ],
    ids=["program", "snapshot", "journal", "output"],
)
def test_a_stream_ends_on_a_full_disk_and_resumes_when_there_is_space(
    tmp_path, monkeypatch, size, users, seconds, place
):
    """No file can be larger than a size, which is reached at one place first."""
    if place == "state/journal":  # which needs many epochs
        monkeypatch.setattr("mrcore.streaming.worker.followed_rows.WINDOW", 1024)
    lines = [f"{row * seconds // 9000},{row % users}\n" for row in range(9000)]
    (tmp_path / "b.csv").write_text("ts,user\n" + "".join(lines))
    rows = mr.read_csv(tmp_path / "b.csv", schema={"ts": int, "user": str}, follow=True)
    pid = os.fork()
    if not pid:
        resource.setrlimit(resource.RLIMIT_FSIZE, (size, resource.RLIM_INFINITY))
        try:
            stream = run(rows, tmp_path, snapshot="1h", epoch="0s")
            stop_on_the_way(stream) if place == "state/runs" else stream.drain()
        except mr.DiskFullError as error:
            os._exit(3 if place in str(error) else 4)
        finally:
            os._exit(1)
    assert ended(pid) == 3
    assert run(rows, tmp_path).drain().is_drained
    counted(mr.read_csv(tmp_path / "b.csv", schema={"ts": int, "user": str})).write_csv(
        tmp_path / "batch", executor=mr.Inline()
    )
    assert lines_of(tmp_path / "out") == lines_of(tmp_path / "batch") != []


def test_a_key_larger_than_the_memory_is_a_budget_error(tmp_path, rows):
    with (tmp_path / "a.csv").open("a") as file:
        file.write("3," + "x" * 900_000 + "\n")
    with pytest.raises(mr.BudgetError, match="give the stream more memory"):
        run(rows, tmp_path, executor=mr.Inline(memory="16MiB")).drain()
