"""Streams whose state is in a store of the user's, and standbys, all in this process."""

import json
import os
import shutil
import threading

import pytest
import xxhash
from failover_streams import Chain, Log, clicks, counts, expected_counts, found_counts, submit
from watched_streams import until

import mrcore as mr
from mrcore.errors import CorruptionError
from mrcore.storage.inputs.attachments import STORES_VARIABLE
from mrcore.storage.job_history.stream_records import forget_record
from mrcore.storage.stores import access, lease
from mrcore.streaming.failover import disk_probe, holder, store_folder
from mrcore.streaming.failover.entries import decode_entry, encode_entry
from mrcore.streaming.failover.journal import StoreJournal
from mrcore.streaming.failover.read_only import read_contents
from mrcore.streaming.runner import standby as standby_module
from mrcore.streaming.runner.handle import StreamHandle
from tests.stores.folder_store import FolderStore

URL = "mine://bucket/clicks/"


@pytest.fixture(autouse=True)
def objects(tmp_path, monkeypatch):
    """The folder that has the objects of ``URL``. No stream and no cache is left behind."""
    (tmp_path / "tmp").mkdir()
    monkeypatch.setenv("TMPDIR", os.fspath(tmp_path / "tmp"))
    monkeypatch.setenv(STORES_VARIABLE, "")
    monkeypatch.setattr(lease, "PERMANENT_RENEW_S", 0.05)
    monkeypatch.setattr(lease, "PERMANENT_EXPIRY_S", 600)
    monkeypatch.setattr(holder, "LEASE_POLL_S", 0.01)
    mr.register_store("mine", FolderStore)
    mr.configure_store("mine://", options={"top": os.fspath(tmp_path / "store")})
    access.refresh()
    started = []
    start = StreamHandle.start
    monkeypatch.setattr(StreamHandle, "start", lambda stream: started.append(stream) or start(stream))
    yield tmp_path / "store" / "bucket" / "clicks"
    for stream in started:
        stream.cancel()
        stream._done.wait()
    assert not list((tmp_path / "tmp").glob("mrcore-*/state"))


@pytest.fixture(params=["store", "local"])
def state(request, tmp_path):
    return URL if request.param == "store" else tmp_path / "state"


def has_read(stream, rows):
    until(lambda: stream.begun_state() and sum([one.rows for one in stream.stream.partitions]) >= rows)
    return stream


def crash(stream, monkeypatch):
    """Ends a stream behind an epoch, without a checkpoint."""

    def fail(*_):
        raise mr.MrcoreError("crashed")

    with monkeypatch.context() as patch, pytest.raises(mr.MrcoreError, match="crashed"):
        patch.setattr(store_folder.StoreFolder, "poll_background_work", fail)
        stream.wait()


@pytest.mark.parametrize("workers", [1, 2])
def test_open_windows_resume_after_a_stop_and_after_a_crash(tmp_path, monkeypatch, workers):
    log = Log(tmp_path)
    log.send_clicks(250)
    has_read(submit(tmp_path, state=URL, workers=workers), 250).stop()
    log.send_clicks(300)
    crash(has_read(submit(tmp_path, state=URL.rstrip("/"), snapshot="1h"), 550), monkeypatch)
    log.send_clicks(30)
    assert submit(tmp_path, state=URL, workers=workers).drain().is_drained
    assert found_counts(tmp_path) == expected_counts(tmp_path)


def test_epochs_last_a_second_and_are_durable(tmp_path):
    stream = clicks(tmp_path).submit(Chain(tmp_path), state=URL)
    assert (stream._plan.options.epoch_us, stream._plan.sync) == (1_000_000, "epoch")


def test_a_standby_takes_over_at_a_stop_and_ends_after_a_drain(tmp_path, state):
    log = Log(tmp_path)
    log.send_clicks(150)
    first = has_read(submit(tmp_path, state=state, standby=True), 150)
    with pytest.raises(mr.OutputExistsError, match="the stream is already running"):
        submit(tmp_path, state=state).wait()
    stopped, *others = [submit(tmp_path, state=state, standby=True) for _ in range(3)]
    assert stopped.is_standby and not first.is_standby and stopped.describe() is None
    assert stopped.stop() == ((), {}, 0, 0, False)
    with pytest.raises(mr.UsageError, match="still a standby"):
        stopped.cut()

    first.stop()
    log.send_clicks(100)
    until(lambda: not all(one.is_standby for one in others))
    second, third = sorted(others, key=lambda one: one.is_standby)
    assert third.is_standby and second.drain().is_drained
    assert (third.wait().is_drained, third.wait().epochs) == (True, 0)
    assert found_counts(tmp_path) == expected_counts(tmp_path)


def test_a_standby_ends_if_another_process_drains_the_stream_just_before_its_turn(tmp_path, monkeypatch):
    Log(tmp_path).send_clicks(50)
    state = tmp_path / "state"
    has_read(submit(tmp_path, state=state), 50).stop()
    run_stream = standby_module.run_stream

    def run_after_another_process(plan, began):
        if plan.settings.standby:
            assert submit(tmp_path, state=state).drain().is_drained
        return run_stream(plan, began)

    monkeypatch.setattr(standby_module, "run_stream", run_after_another_process)
    result = submit(tmp_path, state=state, standby=True).wait()
    assert (result.is_drained, result.epochs) == (True, 0)
    assert found_counts(tmp_path) == expected_counts(tmp_path)


def test_a_standby_ends_after_a_drain_that_the_history_does_not_record(tmp_path):
    Log(tmp_path).send_clicks(50)
    submit(tmp_path, state=tmp_path / "state").drain()
    forget_record(os.fsencode(tmp_path / "state"))
    assert submit(tmp_path, state=tmp_path / "state", standby=True).wait().is_drained


def test_a_standby_publishes_the_last_epoch_of_a_holder_that_has_failed_in_its_drain(tmp_path, state, monkeypatch):
    def fail(*_):
        raise mr.MrcoreError("crashed")

    Log(tmp_path).send_clicks(50)
    with monkeypatch.context() as patch, pytest.raises(mr.MrcoreError, match="crashed"):
        patch.setattr(Chain, "commit", fail)
        submit(tmp_path, state=state).drain()
    assert submit(tmp_path, state=state, standby=True).wait().is_drained
    assert found_counts(tmp_path) == expected_counts(tmp_path)


def test_a_standby_of_files_ends_after_a_drain(tmp_path):
    (tmp_path / "in.csv").write_text("a\n1\n")
    sinks = [mr.read_csv(tmp_path / "in.csv", follow=True).write_csv(tmp_path / "out", run=False)]
    holding = mr.submit(sinks, state=tmp_path / "state")
    holding.begun_state()
    standby = mr.submit(sinks, state=tmp_path / "state", standby=True)
    assert holding.drain().outputs == standby.wait().outputs and standby.wait().is_drained


def test_a_standby_with_another_program_fails_before_it_is_needed(tmp_path, state):
    submit(tmp_path, state=state).begun_state()
    with pytest.raises(mr.UsageError, match=f"state belongs to a different stream: {state}: its transformations"):
        submit(tmp_path, state=state, standby=True, factor=2).wait()


def test_a_standby_plans_again_for_what_its_holder_has_stored_meanwhile(tmp_path, state, monkeypatch):
    """The order of the sources in a program does not count, but a new state numbers them in that order."""
    logs = []
    for name in ("a", "b"):
        (tmp_path / name).mkdir()
        logs.append(Log(tmp_path / name))
        logs[-1].name = name
        logs[-1].send_clicks(2)
    a, b = [mr.read_source(log, schema={"ts": int}, follow=True) for log in logs]
    with monkeypatch.context() as patch:
        patch.setattr(StreamHandle, "start", lambda stream: stream)
        standby = b.union(a).submit(Chain(tmp_path), state=state, standby=True, upgrade=True, epoch="20ms")
    has_read(a.union(b).submit(Chain(tmp_path), state=state, epoch="20ms"), 4).stop()
    logs[0].send_clicks(1)
    standby.start().drain()
    assert sorted([row["ts"] for row in Chain(tmp_path).rows()]) == [0, 0, 1, 1, 2]


@pytest.mark.parametrize("is_planned_first", [False, True])
def test_a_successor_reads_with_the_columns_that_the_holder_has_inferred(tmp_path, monkeypatch, is_planned_first):
    def plan(sampled):
        (tmp_path / "log").write_text(sampled + "\n")
        with monkeypatch.context() as patch:
            patch.setattr(StreamHandle, "start", lambda stream: stream)
            rows = mr.read_source(Log(tmp_path), follow=True).select("a")
            return rows.submit(Chain(tmp_path), state=URL, epoch="20ms")

    successor = plan('{"a": 1, "c": 1}') if is_planned_first else None
    has_read(plan('{"a": 1.5, "b": "x"}').start(), 1).stop()
    successor = successor or plan('{"a": 1, "c": 1}')
    Log(tmp_path).send('{"a": 2, "b": "y", "c": 3}')
    successor.start().drain()
    assert repr(Chain(tmp_path).rows()) == repr([{"a": 1.5}, {"a": 2.0}])


@pytest.mark.parametrize("is_standby", [False, True])
def test_a_holder_that_has_lost_its_lease_publishes_nothing(tmp_path, objects, is_standby):
    log = Log(tmp_path)
    log.send_clicks(1)
    stream = submit(tmp_path, state=URL, factor=1, standby=is_standby)
    until(Chain(tmp_path).rows)
    access.put(f"{URL}leases/lease-2", b"{}")
    log.send_clicks(1)
    if not is_standby:
        with pytest.raises(mr.OutputExistsError, match=f"another process has taken over the stream.*: {URL}: "):
            stream.wait()
    until(lambda: stream.is_standby == is_standby)
    assert len(Chain(tmp_path).rows()) == 1
    if is_standby:
        access.put(f"{URL}leases/lease-2", b'{"is_free": true}')
        stream.drain()
        assert [row["ts"] for row in Chain(tmp_path).rows()] == [0, 1]


@pytest.mark.parametrize("wakes_first", [False, True])
def test_a_holder_that_wakes_with_an_epoch_in_flight_publishes_nothing_that_its_successor_lacks(tmp_path, wakes_first):
    is_suspended = threading.Event()
    wakes = threading.Event()
    offered = []

    class Suspended(Chain):
        def commit(self, epoch, previous, rows):
            offered.append((epoch, rows.checksum))
            is_suspended.set()
            wakes.wait(60)
            super().commit(epoch, previous, rows)

    def wake():
        wakes.set()
        with pytest.raises(mr.OutputExistsError, match="another process has taken over"):
            first.wait(60)

    log = Log(tmp_path)
    log.send_clicks(1)
    first = clicks(tmp_path).submit(Suspended(tmp_path), state=URL, epoch="5ms", snapshot="1ms")
    until(is_suspended.is_set)
    log.send_clicks(1)
    until(lambda: first._loop.ledger.is_queued)
    log.send_clicks(1)
    access.put(f"{URL}leases/lease-2", b'{"is_free": true}')
    if wakes_first:
        wake()
    successor = clicks(tmp_path).submit(Chain(tmp_path), state=URL, epoch="5ms")
    until(lambda: len(Chain(tmp_path).rows()) == 3)
    wake()
    successor.drain()
    assert [row["ts"] for row in Chain(tmp_path).rows()] == [0, 1, 2]
    assert offered == [(epoch["epoch"], epoch["checksum"]) for epoch in Chain(tmp_path).epochs()[:1]]


def test_a_holder_recovers_if_another_process_has_written_its_next_entry(tmp_path, monkeypatch):
    append = StoreJournal.append

    def after_another(journal, added, *more):
        monkeypatch.setattr(StoreJournal, "append", append)
        with monkeypatch.context() as patch:
            patch.setattr(journal, "_token", "another")
            append(journal, added, *more)
        journal._last -= 1
        append(journal, added, *more)

    monkeypatch.setattr(StoreJournal, "append", after_another)
    Log(tmp_path).send_clicks(250)
    submit(tmp_path, state=URL).drain()
    assert StoreJournal.append is append and found_counts(tmp_path) == expected_counts(tmp_path)


def test_join_tables_reach_the_successor_even_after_a_refresh(tmp_path, monkeypatch, objects):
    def name_users(name):
        (tmp_path / "new.csv").write_text("user,name\n" + "".join([f"{user},{name}\n" for user in range(50)]))
        (tmp_path / "new.csv").replace(tmp_path / "users.csv")

    def start(refresh):
        rows = clicks(tmp_path).join(mr.read_csv(tmp_path / "users.csv"), on="user", refresh=refresh)
        return rows.submit(Chain(tmp_path), state=URL, epoch="20ms", snapshot="1h")

    def names():
        return [row["name"] for row in Chain(tmp_path).rows()]

    log = Log(tmp_path)
    name_users("old")
    log.send_clicks(1)
    stream = start("50ms")
    until(names)
    name_users("new")
    until(lambda: log.send_clicks(1) or "new" in names())
    crash(has_read(stream, len(log.lines())), monkeypatch)
    before = names()
    shutil.rmtree(tmp_path / "chain")  # so that all epochs come again
    name_users("newest")
    start("50ms").stop()
    assert names() == before and len(list((objects / "files").iterdir())) == 2  # a table, and the sink's cursor


def test_a_view_and_a_function_resume_from_a_stored_state(tmp_path, monkeypatch):
    monkeypatch.setattr(store_folder, "NOTES_S", 0)
    seen = []

    def start():
        rows = clicks(tmp_path)
        sinks = [
            rows.group_by("user").agg(n=mr.count()).changes(every="10ms").submit(mr.View("users"), run=False),
            rows.submit(mr.ForEachEpoch(lambda _, rows: seen.extend([row["ts"] for row in rows])), run=False),
        ]
        return mr.submit(sinks, state=URL, epoch="20ms", snapshot="1h")

    log = Log(tmp_path)
    log.send_clicks(50)
    has_read(start(), 50).stop()
    notes = read_contents(URL).notes
    log.send_clicks(50)
    stream = has_read(start(), 100)
    until(lambda: read_contents(URL).notes != notes)
    crash(stream, monkeypatch)
    stream = start()
    stream.drain()
    assert seen == list(range(100)) and stream.view.get(0)["n"] == 10


def test_dead_letters_are_in_the_store_once(tmp_path, monkeypatch, capsys):
    log = Log(tmp_path)
    log.send("first bad")
    stream = submit(tmp_path, state=URL, skip_bad=5, snapshot="1h")
    until(lambda: stream.begun_state() and stream.stream.counters.get("records_skipped"))
    crash(stream, monkeypatch)
    log.send("second bad")
    assert submit(tmp_path, state=URL, skip_bad=5).drain().counters["records_skipped"] == 2
    letters = json.dumps(mr.read_jsonl(f"{URL}skipped/").collect(mr.Inline()))
    assert letters.count("first bad") == letters.count("second bad") == 1
    assert f"{URL}skipped/" in capsys.readouterr().err


@pytest.mark.parametrize("failing_write", [None, 1, 2, 3, 4, 5])
def test_an_upgrade_after_a_crash_is_atomic(tmp_path, monkeypatch, failing_write):
    log = Log(tmp_path)
    log.send_clicks(3)
    crash(has_read(submit(tmp_path, state=URL, factor=2, snapshot="1h"), 3), monkeypatch)
    shutil.rmtree(tmp_path / "chain")  # so that the stored function has to make the rows again
    write = StoreJournal._write
    writes = []

    def failing(*arguments, **more):
        writes.append(None)
        if len(writes) == failing_write:
            raise mr.MrcoreError("crashed")
        write(*arguments, **more)

    monkeypatch.setattr(StoreJournal, "_write", failing)
    if failing_write is not None:
        with pytest.raises(mr.MrcoreError, match="crashed"):
            submit(tmp_path, state=URL, factor=3, upgrade=True).drain()
    stream = submit(tmp_path, state=URL, factor=3, upgrade=True)
    stream.begun_state()
    log.send_clicks(2)
    stream.drain()
    assert [row["product"] for row in Chain(tmp_path).rows()] == [0, 2, 4, 9, 12]


def test_a_first_start_that_fails_leaves_the_prefix_to_another_program(tmp_path):
    class Broken(Chain):
        def open(self, stream_id):
            raise ValueError("no such table")

    with pytest.raises(mr.UserCodeError, match="no such table"):
        clicks(tmp_path).submit(Broken(tmp_path), state=URL).wait()
    submit(tmp_path, state=URL).stop()


def test_the_user_answers_an_error_of_a_sink_in_the_store(tmp_path, objects):
    def start(destination_id):
        sink = Chain(tmp_path)
        sink.destination_id = destination_id
        return clicks(tmp_path).submit(sink, state=URL)

    start("one").stop()
    with pytest.raises(mr.UsageError, match=f"write the new ID into {URL}destination-0$"):
        start("two").wait()
    (objects / "destination-0").write_text("two\n")
    start("two").stop()
    assert not (objects / "destination-0").exists()
    start("two").stop()


def test_a_checkpoint_cannot_name_a_file_outside_the_state(tmp_path, objects):
    Log(tmp_path).send_clicks(3)
    has_read(submit(tmp_path, state=URL), 3).stop()
    (path,) = (objects / "journal").iterdir()
    entry = decode_entry(URL, int(path.name), path.read_bytes())
    name = next(file.name for file in entry.contents.files if file.name.endswith(".run")).removeprefix("runs/").encode()
    data = encode_entry(entry).replace(name, b"../" + name[3:], 1)
    path.write_bytes(xxhash.xxh3_64_digest(data[8:]) + data[8:])
    with pytest.raises(CorruptionError, match=r"needs the file 'runs/\.\./"):
        submit(tmp_path, state=URL).wait()


def test_a_store_that_ignores_conditions_is_refused(tmp_path, objects):
    class Careless(FolderStore):
        def put_new(self, key, data):
            import io

            self.put(key, io.BytesIO(data))
            return True

    mr.register_store("mine", Careless)
    mr.configure_store(URL, only_writer=True, options={"top": os.fspath(tmp_path / "store")})
    with pytest.raises(mr.OutputExistsError, match=r"ignores conditional writes.*use another store, or a local state"):
        submit(tmp_path, state=URL).wait()
    assert not list(objects.iterdir())


@pytest.mark.parametrize(
    ("start", "message"),
    [
        (
            lambda at: mr.read_text(at / "log", follow=True).submit(Chain(at), state=URL),
            "a local input .*log and mine:",
        ),
        (
            lambda at: mr.listen(f"unix:{at}/in", spool=at / "sp", format="text").submit(Chain(at), state=URL),
            r"listen\(",
        ),
        (lambda at: clicks(at).write_csv(at / "out", state=URL), "a local output .*out and .*or use a local state"),
        (lambda at: counts(clicks(at)).submit(mr.View("v", at=at / "view"), state=URL), "a local output .*view and"),
        (lambda at: submit(at, state=URL, skipped=at / "bad"), f"skipped= .*{URL}skipped/"),
        (lambda at: submit(at, state="s3://me:secret@bucket/x"), r"invalid state URL: s3://\.\.\.@bucket/x"),
        (lambda at: submit(at, state="file:///state"), "use the plain path"),
    ],
)
def test_resources_that_another_machine_lacks_are_refused(tmp_path, objects, start, message):
    Log(tmp_path).send_clicks(1)
    with pytest.raises(mr.UsageError, match=message):
        start(tmp_path)
    assert not objects.exists()


def test_an_epoch_does_not_overwrite_the_newer_progress_of_a_sink(tmp_path, monkeypatch):
    folders = []
    stored_notes = []
    write_epoch = store_folder.StoreFolder._write_epoch
    append = StoreJournal.append

    def store_progress():
        with open(os.path.join(folders[0].path, b"done-9"), "wb") as file:
            file.write(b"newer")
        folders[0]._store_notes()

    def append_after_the_sink(journal, added, *then):
        if added.records and sink.ident is None:
            sink.start()
            sink.join(0.3)  # times out if the sink has to wait for the epoch
        append(journal, added, *then)
        stored_notes.append(added.notes.get("done-9"))

    sink = threading.Thread(target=store_progress)
    monkeypatch.setattr(StoreJournal, "append", append_after_the_sink)
    monkeypatch.setattr(
        store_folder.StoreFolder,
        "_write_epoch",
        lambda folder, epoch: folders.append(folder) or write_epoch(folder, epoch),
    )
    Log(tmp_path).send_clicks(10)
    stream = has_read(submit(tmp_path, state=URL, snapshot="1h"), 10)
    until(lambda: b"newer" in stored_notes)
    sink.join()
    stream.stop()
    assert None not in stored_notes[stored_notes.index(b"newer") :]


class CutOffChain(Chain):
    """A sink that this process cannot reach once ``is_cut_off`` is set."""

    is_cut_off = False

    def _note_call(self):
        if self.is_cut_off:
            raise mr.Unavailable("no route to the server")


def cut_off_holder(tmp_path, objects, monkeypatch, **options):
    """Returns a holder that offers its lease, because it has a row for a sink that it cannot reach, and that sink."""
    monkeypatch.setattr(holder, "OFFER_AFTER_S", 0.1)
    monkeypatch.setattr(disk_probe, "PROBE_EVERY_S", 600)  # a slow sync would offer the lease too
    sink = CutOffChain(tmp_path)
    Log(tmp_path).send_clicks(1)
    stream = clicks(tmp_path).submit(sink, state=URL, epoch="20ms", **options)
    until(sink.rows)
    sink.is_cut_off = True
    Log(tmp_path).send_clicks(1)
    until(lambda: is_offered(objects, 1))
    return stream, sink


def is_offered(objects, number):
    return json.loads((objects / f"leases/lease-{number}").read_text()).get("is_offered", False)


@pytest.mark.parametrize("is_standby", [False, True])
def test_a_holder_that_cannot_reach_its_sink_gives_way_to_a_standby(tmp_path, objects, monkeypatch, capsys, is_standby):
    first, sink = cut_off_holder(tmp_path, objects, monkeypatch, standby=is_standby)
    second = clicks(tmp_path).submit(Chain(tmp_path), state=URL, epoch="20ms", standby=True)
    until(lambda: len(sink.rows()) == 2)
    assert "which cannot reach its sink" in capsys.readouterr().err
    if is_standby:
        until(lambda: first.is_standby)
        assert not first._plan.outages.current, "or it would offer its next lease at once"
        sink.is_cut_off = False
        second.stop()
        Log(tmp_path).send_clicks(1)
        first.drain()
    else:
        with pytest.raises(mr.OutputExistsError, match=r"taken over the stream, because .* could not reach chain"):
            first.wait()
        Log(tmp_path).send_clicks(1)
        second.drain()
    assert [row["ts"] for row in sink.rows()] == [0, 1, 2]


def test_without_a_standby_a_holder_waits_for_its_sink(tmp_path, objects, monkeypatch):
    stream, sink = cut_off_holder(tmp_path, objects, monkeypatch)
    with pytest.raises(mr.OutputExistsError, match="the stream is already running"):
        clicks(tmp_path).submit(Chain(tmp_path), state=URL).wait()
    sink.is_cut_off = False
    until(lambda: not is_offered(objects, 1))
    stream.drain()
    assert [row["ts"] for row in sink.rows()] == [0, 1]
