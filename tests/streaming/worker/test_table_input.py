"""Streams of Parquet and Arrow files have the rows of a batch job."""

import json
import os
import signal
import subprocess
import sys
import time
from types import SimpleNamespace

import pytest
from each import thinned
from killed_streams import ACTIONS, die_at, lines_of, stop_on_the_way

import mrcore as mr
from mrcore.engine.spec import RowSource
from mrcore.formats.arrow.arrow_ipc import is_complete
from mrcore.formats.row_form import Column, Parquet
from mrcore.streaming.worker.followed_tables import FollowedTables

arrow = pytest.importorskip("pyarrow")
parquet = pytest.importorskip("pyarrow.parquet")
FORMS = ["parquet", "arrow", "arrows"]  # the last ones are streams


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "in").mkdir()
    return tmp_path / "in"


def read_at_once(monkeypatch, rows):
    """Has all readers take so many rows at a time."""
    monkeypatch.setattr("mrcore.formats.arrow.arrow_ipc.BATCH_ROWS", rows)
    monkeypatch.setattr("mrcore.formats.parquet.pyarrow_reader.BATCH_ROWS", rows)
    monkeypatch.setattr("mrcore.formats.parquet.parquet_footer.RECORD_BATCH_ROWS", rows)
    monkeypatch.setattr("mrcore.engine.scan.parquet_rows.BATCH", rows)


def put(folder, name, form, first=0, rows=3000, group=700):
    """Writes rows of a partition, some of which are late."""
    numbers = range(first, first + rows)
    table = arrow.table(
        {
            "at": arrow.array(
                [(number // 3 - (40 if number % 50 == 7 else 0)) * 1_000_000 for number in numbers],
                arrow.timestamp("us"),
            ),
            "user": arrow.array([f"u{number % 7}" for number in numbers]).dictionary_encode(),
            "v": arrow.array([number % 100 for number in numbers], arrow.int32()),
        }
    )
    path = folder / f"{name}.{form}"
    if form == "parquet":
        parquet.write_table(table, path, row_group_size=group)
        return path
    make = arrow.ipc.new_file if form == "arrow" else arrow.ipc.new_stream
    with make(str(path), table.schema) as file:
        file.write_table(table, max_chunksize=group)
    return path


def read(folder, form, **how):
    return (mr.read_parquet if form == "parquet" else mr.read_ipc)(folder, **how)


def counts(rows):
    timed = rows.where(mr.col("v") > 2).with_time("at", disorder="5s").window(mr.Tumbling("1m"))
    return timed.group_by("user").agg(n=mr.count(), s=mr.sum("v"))


def stream(folder, form, program=counts, **how):
    sink = program(read(folder, form, follow=True)).write_csv(folder.parent / "out", run=False)
    return mr.submit([sink], state=folder.parent / "state", epoch="0s", **how)


@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    ("form", "program"), thinned(FORMS, [counts, lambda rows: counts(rows.filter(lambda row: row["v"] % 3))])
)
def test_the_rows_are_those_of_a_batch_job(folder, monkeypatch, form, program):
    read_at_once(monkeypatch, 100)
    for partition in range(3):
        put(folder, partition, form, first=partition * 500)
    (folder / f"new.{form}.tmp").write_bytes(b"PAR1")
    stop_on_the_way(stream(folder, form, program))
    put(folder, "late", form, first=9000)
    assert stream(folder, form, program, executor=mr.Local(workers=2)).drain().is_drained
    (folder / f"new.{form}.tmp").unlink()
    program(read(folder, form)).write_csv(folder.parent / "batch", executor=mr.Inline())
    assert lines_of(folder.parent / "out") == lines_of(folder.parent / "batch") != []


@pytest.mark.slow
@pytest.mark.parametrize(("action", "form"), thinned([one for one in ACTIONS if one != "End"], FORMS[:2]))
def test_a_stream_killed_within_a_row_group_resumes(folder, monkeypatch, action, form):
    read_at_once(monkeypatch, 100)
    put(folder, "a", form)
    put(folder, "b", form, first=100)
    pid = os.fork()
    if not pid:
        try:
            die_at(action, "behind", 2)
            stream(folder, form, snapshot="1ms").drain()
        finally:
            os._exit(1)
    assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == -signal.SIGKILL
    read_at_once(monkeypatch, 130)
    stream(folder, form).drain()
    counts(read(folder, form)).write_csv(folder.parent / "batch", executor=mr.Inline())
    assert lines_of(folder.parent / "out") == lines_of(folder.parent / "batch") != []


@pytest.mark.slow
def test_a_file_counts_when_it_is_complete_and_a_damaged_one_is_named(folder):
    put(folder, "a", "parquet")
    data = put(folder, "b", "parquet").read_bytes()
    (folder / "b.parquet").write_bytes(data[:-9])
    running = stream(folder / "*.parquet", "parquet")  # which names files that somebody still writes
    while (now := running.describe()) is None or now.partition_count < 2:
        time.sleep(0.01)
    (folder / "b.parquet").write_bytes(data)
    running.drain()
    assert sum(int(line.split(",")[3]) for line in lines_of(folder / "out")) > 5000
    (folder / "new" / "in").mkdir(parents=True)
    put(folder / "new" / "in", "a", "parquet")
    (folder / "new" / "in" / "b.parquet").write_bytes(data[:-9])
    with pytest.raises(mr.InputError, match=r"not Parquet, or damaged: .*in/b\.parquet"):
        stream(folder / "new" / "in", "parquet").drain()


WITHOUT_PYARROW = """
import sys
sys.modules["pyarrow"] = None
import mrcore as mr
rows = mr.read_parquet("in", follow=True).with_time("at", disorder="5s").window(mr.Tumbling("1m"))
sink = rows.group_by("user").agg(n=mr.count()).write_csv("out", run=False)
mr.submit([sink], state="state", executor=mr.Inline()).drain()
"""


def test_common_parquet_needs_no_pyarrow(folder):
    put(folder, "a", "parquet")
    done = subprocess.run([sys.executable, "-P", "-c", WITHOUT_PYARROW], cwd=folder.parent, capture_output=True)
    assert done.returncode == 0, done.stderr.decode()
    assert sum(int(line.split(",")[3]) for line in lines_of(folder.parent / "out")) > 2900


@pytest.mark.parametrize("compression", ["snappy", "brotli"])  # only pyarrow reads the latter
def test_interleaved_files_skip_exactly_the_rows_with_bad_text(folder, monkeypatch, compression):
    read_at_once(monkeypatch, 100)
    bad_left = {0, 150, 151, 699, 700, 1499}
    bad_right = {140, 151, 1100}
    for first in (0, 1500):
        table = {"n": range(first, first + 1500)}
        for name, bad in (("left", bad_left), ("right", bad_right)):
            texts = [b"\xff" if row in bad else b"t%d" % (first + row) for row in range(1500)]
            table[name] = arrow.array(texts).view(arrow.string())
        parquet.write_table(arrow.table(table), folder / f"{first}.parquet", 700, compression=compression)
    result = stream(folder, "parquet", lambda rows: rows, skip_bad=100, executor=mr.Inline()).drain()
    sound = [row for row in range(3000) if row % 1500 not in bad_left | bad_right]
    assert lines_of(folder.parent / "out") == sorted(f"{row},t{row},t{row}" for row in sound)
    assert result.counters["records_skipped"] == 3000 - len(sound)


@pytest.mark.parametrize("compression", ["snappy", "brotli"])
def test_the_dead_letter_of_a_failed_row_has_its_values(folder, compression):
    parquet.write_table(arrow.table({"n": range(5000)}), folder / "a.parquet", 3000, compression=compression)
    letters = folder.parent / "letters.jsonl"
    how = {"skip_bad": 1, "skipped": letters, "executor": mr.Inline()}
    stream(folder, "parquet", lambda rows: rows.filter(lambda row: 1 / (row["n"] - 4321)), **how).drain()
    assert '{"n":4321}' in json.loads(letters.read_text()).values()


@pytest.mark.parametrize("compression", ["snappy", "brotli"])
@pytest.mark.parametrize(("start", "stop"), [(1, 2), (333, 1500), (1500, 2999), (1499, 1501), (2000, 3000)])
def test_a_replay_reads_exactly_the_rows_between_two_positions(folder, compression, start, stop):
    path = folder / "a.parquet"
    parquet.write_table(arrow.table({"n": range(3000)}), path, 1500, compression=compression)
    source = RowSource((), Parquet(), (Column("n", "int"),))
    with path.open("rb") as opened:
        lineage = SimpleNamespace(
            fd=opened.fileno(),
            path=os.fsencode(path),
            open=lambda position: path.stat().st_size,
            offset_of=lambda position: position.inner,
        )
        file = FollowedTables(lineage, source, 64 << 20, SimpleNamespace(inner=start))
        until = SimpleNamespace(inner=stop, passed=None)
        numbers = [number for _ in range(5) for columns in file.read(0, until) for number in columns.values(0)]
    assert numbers == list(range(start, stop))
    assert not file.is_costly_to_leave


def test_columns_are_checked_as_in_a_batch_job(folder):
    put(folder, "a", "parquet")
    running = stream(folder, "parquet")
    parquet.write_table(arrow.table({"at": ["x"], "user": ["y"], "v": [1]}), folder / "b.parquet")
    with pytest.raises(mr.InputError, match=r"column type mismatch: .*b\.parquet: 'at' is string, not timestamp"):
        running.drain()


def test_values_that_resemble_the_arrow_end_marker_do_not_complete_a_file(folder):
    true = arrow.record_batch({"v": arrow.array([True] * 32)})
    with open(folder / "a.arrows", "w+b") as file:
        with arrow.ipc.new_stream(file, true.schema) as writer:
            for _ in range(3):
                writer.write_batch(true)
                file.flush()
                assert (folder / "a.arrows").read_bytes().endswith(b"\xff\xff\xff\xff\0\0\0\0")
                assert not is_complete(file.fileno())
        file.flush()
        assert is_complete(file.fileno())
