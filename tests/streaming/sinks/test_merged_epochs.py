"""Files of old epochs become larger ones, and readers see each row once, at any moment and whatever dies."""

import functools
import itertools
import os
import random
import signal
import time

import pytest
from each import some
from killed_streams import GrowingInputs, clicks, die_in, ended, make_inputs, start

import mrcore as mr
from mrcore.formats.discovery.epoch_folders import Current, read_current
from mrcore.formats.discovery.inputs import check_unchanged, find_inputs
from mrcore.storage.inputs.mapped import open_bytes
from mrcore.streaming.program import Output
from mrcore.streaming.sinks import merged_epochs
from mrcore.streaming.sinks.merged_epochs import EpochMerger, choose_merge_range

COMPACT = {"compact": "1MiB"}
TYPES = {"user": str, "window_start": "timestamp", "window_end": "timestamp"}


@pytest.fixture(autouse=True)
def _few_folders(monkeypatch):
    monkeypatch.setattr(merged_epochs, "FOLDERS_MIN", 3)


def key(row):
    return row["window_start"], row["user"]


def rows_in(out, pattern=""):
    """The rows by window and user, each of which comes once."""
    rows = mr.read_csv(out / pattern if pattern else out, types=TYPES).collect(mr.Inline())
    found = {key(row): row for row in rows}
    assert len(found) == len(rows), "a row comes twice"
    return found


@pytest.fixture
def reader(tmp_path):
    """Reads the output again and again, in a process of its own, until there is a file ``over``. This is its id."""
    pid = read_on(tmp_path)
    yield pid
    (tmp_path / "over").touch()


def read_on(folder):
    pid = os.fork()
    if pid:
        return pid
    status = 1
    before = {}
    patterns = ("", "epoch-*/part-*", "*")
    try:
        while not (folder / "over").exists():
            if next((folder / "out").glob("epoch-*"), None) is not None:  # a glob of files fails when folders move
                patterns = (*patterns[1:], patterns[0])
                now = rows_in(folder / "out", patterns[0])
                assert before.items() <= now.items(), "a row has gone"
                before = now
        status = 0
    except BaseException as error:
        os.write(2, f"{type(error).__name__}: {error}\n".encode())
    finally:
        os._exit(status)


def await_merges(out, count=1):
    end = time.monotonic() + 60
    while len((read_current(os.fsencode(out)) or Current()).ranges) < count:
        assert time.monotonic() < end
        time.sleep(0.005)


def check(folder):
    """Ends the stream, and compares its rows with those of a batch job."""
    assert ended(start(folder, drains=True, **COMPACT)) == 0
    wanted = clicks(folder).collect(mr.Inline())
    assert rows_in(folder / "out") == {key(row): row for row in wanted} != {}


STEPS = ["_write", "_rename_merged", "_write_current", "_retire"]


@pytest.mark.slow
@pytest.mark.parametrize(("where", "step"), some(itertools.product(["before", "behind"], STEPS), 0, 4, 5, 6, 7))
def test_a_merge_recovers_from_a_crash_at_any_step(tmp_path, reader, step, where):
    make_inputs(tmp_path, 300)
    writer = GrowingInputs(tmp_path)
    writer.start()
    kill = functools.partial(die_in, EpochMerger, step, where, 2)
    assert ended(start(tmp_path, kill=kill, **COMPACT)) == -signal.SIGKILL
    writer.finish()
    check(tmp_path)
    (tmp_path / "over").touch()
    assert ended(reader) == 0


@pytest.mark.soak
def test_merged_output_survives_random_kills(tmp_path, reader):
    make_inputs(tmp_path, 300)
    writer = GrowingInputs(tmp_path)
    draw = random.Random(30)
    writer.start()
    for _ in range(12):
        pid = start(tmp_path, **COMPACT)
        time.sleep(draw.uniform(0.1, 0.6))
        os.kill(pid, signal.SIGKILL)
        assert ended(pid) == -signal.SIGKILL
    writer.finish()
    check(tmp_path)
    await_merges(tmp_path / "out")
    (tmp_path / "over").touch()
    assert ended(reader) == 0


WRITERS = {
    "csv": lambda rows, out: rows.write_csv(out, run=False),
    "jsonl": lambda rows, out: rows.write_jsonl(out, run=False),
    "tsv": lambda rows, out: rows.write_tsv(out, run=False),
    "parquet": lambda rows, out: rows.write_parquet(out, run=False),
    "arrow": lambda rows, out: rows.write_ipc(out, run=False),
}
READERS = {
    "csv": mr.read_csv,
    "jsonl": mr.read_jsonl,
    "tsv": mr.read_csv,
    "parquet": mr.read_parquet,
    "arrow": mr.read_ipc,
}


def test_epochs_of_each_format_are_merged(tmp_path):
    make_inputs(tmp_path, 300)
    writer = GrowingInputs(tmp_path)
    writer.start()
    rows = clicks(tmp_path, follow=True)
    ends = [write(rows, tmp_path / form) for form, write in WRITERS.items()]
    stream = mr.submit(ends, state=tmp_path / "state", epoch="0s", snapshot="10ms", sync="none", **COMPACT)
    for form in WRITERS:
        await_merges(tmp_path / form)
    writer.finish()
    stream.drain()
    wanted = {key(row): row for row in clicks(tmp_path).collect(mr.Inline())}
    for form, read in READERS.items():
        assert max(len(list(path.iterdir())) for path in (tmp_path / form).glob("epoch-*-*")) == 1
        how = {} if form in ("parquet", "arrow") else {"types": TYPES}
        found = read(tmp_path / form, **how).collect(mr.Inline())
        assert len(found) == len(wanted)
        assert {key(row): row for row in found} == wanted


def test_a_job_that_began_before_a_merge_continues(tmp_path, monkeypatch):
    make_inputs(tmp_path, 1000)
    out = tmp_path / "out"
    sink = [clicks(tmp_path, follow=True).write_csv(out, run=False)]
    how = {"state": tmp_path / "state", "epoch": "0s", "snapshot": "10ms", "sync": "none"}
    monkeypatch.setattr("mrcore.streaming.worker.followed_rows.WINDOW", 1024)
    stream = mr.submit(sink, **how)
    while len(list(out.glob("epoch-*"))) < 3:
        time.sleep(0.005)
    stream.stop()
    found = find_inputs([os.fsencode(out)])
    texts = [path.read_bytes() for path in sorted(out.glob("epoch-*/part-*"))]
    writer = GrowingInputs(tmp_path)
    writer.start()
    stream = mr.submit(sink, **how, **COMPACT)
    while os.path.exists(found[0].path):
        time.sleep(0.005)
    check_unchanged(found)
    for one, text in zip(found, texts, strict=True):
        with open_bytes(one.path, one.size, state=one.state) as data:
            assert data == text
    monkeypatch.setattr(merged_epochs, "KEPT_S", -1)
    while (out / "_replaced" / found[0].path.decode().split("/")[-2]).exists():
        time.sleep(0.005)
    merged = pytest.raises(mr.InputError, match=r"merged into a larger file .*: run the job again")
    with merged, open_bytes(found[0].path, found[0].size, state=found[0].state):
        pass
    writer.finish()
    stream.stop()
    with pytest.raises(mr.InputError, match="cannot follow compacted epochs"):
        clicks_of_clicks = mr.read_csv(out, types={"n": int}, follow=True)
        clicks_of_clicks.write_csv(tmp_path / "more", state=tmp_path / "other")


def merger_of(folder, settled):
    for epoch in range(1, 12):
        (folder / f"epoch-{epoch:012}").mkdir()
        (folder / f"epoch-{epoch:012}" / "part-00000.csv").write_text(f"n\n{epoch}\n")
    return EpochMerger(os.fsencode(folder), Output((), "csv", b"n\n"), 1 << 20, settled)


def test_a_merge_that_is_given_up_leaves_nothing(tmp_path):
    merger = merger_of(tmp_path, lambda: merger._is_over.set() or 11)  # just before it begins to write
    merger.begin()
    merger.finish()
    merger.close()
    assert len(list(tmp_path.iterdir())) == 12, "the epochs, and the list"


def test_epochs_that_may_be_replayed_are_not_merged(tmp_path):
    merger = merger_of(tmp_path, lambda: 7)
    merger.begin()
    merger.finish()
    merger.close()
    left = [f"epoch-{epoch:012}" for epoch in range(8, 12)]
    assert sorted(path.name for path in tmp_path.glob("epoch-*")) == ["epoch-000000000001-000000000007", *left]
    merged = tmp_path / "epoch-000000000001-000000000007" / "part-00000.csv"
    assert merged.read_text() == "n\n1\n2\n3\n4\n5\n6\n7\n"


def test_merging_bounds_the_number_of_folders(monkeypatch):
    monkeypatch.setattr(merged_epochs, "FOLDERS_MIN", 32)
    sizes = []
    copied = 0
    most = 0
    for epoch in range(20_000):
        sizes.append(1 + epoch * 7919 % 100)
        while (found := choose_merge_range(sizes, 50_000)) is not None:
            merged = sum(sizes[slice(*found)])
            assert merged <= 50_000
            sizes[slice(*found)] = [merged]
            copied += merged
        most = max(most, len(sizes))
    total = sum(sizes)
    assert most < 2 * total / 50_000 + 5 * 32
    assert copied < 8 * total
    assert choose_merge_range([60_000, 10, 60_000], 50_000) is None
    assert choose_merge_range([20_000, 20_000, 20_000], 50_000) == (1, 3)


def test_invalid_uses_of_the_compact_option_are_refused(tmp_path):
    make_inputs(tmp_path, 10)
    rows = clicks(tmp_path, follow=True)
    with pytest.raises(mr.UsageError, match="compact='1k': write a target file size"):
        rows.write_csv(tmp_path / "out", state=tmp_path / "state", compact="1k")
    with pytest.raises(mr.UsageError, match="compact= only applies to file sinks"):
        rows.submit(mr.View("a", key="user"), state=tmp_path / "state", **COMPACT)
