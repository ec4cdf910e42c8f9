"""A row that a sink refuses follows skip_bad, and is one dead letter, whatever fails."""

import json
import os
import random
import threading

import pytest
from failover_streams import Log
from sqlite_sink import SCHEMA, SqliteSink, add_input, stored_ids, wait_for

import mrcore as mr
from mrcore.connectors import epoch_rows
from mrcore.storage.epochs.dead_letters import DeadLetters
from mrcore.storage.stores import access
from mrcore.streaming.runner.state_folder import StateFolder
from mrcore.streaming.runner.stored import StoredStream
from mrcore.streaming.sinks.refused_rows import StreamRefusals
from tests.streaming.failover.test_state_in_store import URL, objects, state  # noqa: F401 - fixtures
from tests.streaming.sinks.test_external_sink import failing

GOOD = [0, 2, 3, 5, 6, 8]
BAD = [1, 4, 7]


class Strict(SqliteSink):
    """Refuses the rows whose id is in ``bad``."""

    bad = BAD

    def commit(self, epoch, previous, rows):
        self.rows = rows
        self.index = 0
        super().commit(epoch, previous, rows)

    def add_rows(self, epoch, rows):
        for index, row in enumerate(rows, self.index):
            if row["id"] in self.bad:
                self.rows.refuse(index, f"id {row['id']} is taken")
        self.index += len(rows)
        super().add_rows(epoch, [row for row in rows if row["id"] not in self.bad])


class Case:
    def __init__(self, folder, place, store):
        self.folder = folder
        self.state = place
        self.letter_folder = store / "skipped" if place == URL else place
        self.send(range(9))

    def send(self, numbers):
        Log(self.folder).send(*[json.dumps({"id": number}) for number in numbers])

    def sink(self, *hook, name="db", **attributes):
        return Strict(self.folder / name, *hook, name=name, **attributes)

    def start(self, *sinks, **options):
        rows = mr.read_source(Log(self.folder), schema=SCHEMA, follow=True)
        ends = [rows.submit(sink, run=False) for sink in sinks or [self.sink()]]
        return mr.submit(ends, state=self.state, epoch="1ms", executor=mr.Local(1), **options)

    def refused(self, sink="db"):
        lines = [line for path in sorted(self.letter_folder.glob("*.jsonl")) for line in path.read_text().splitlines()]
        return [json.loads(letter["text"])["id"] for letter in map(json.loads, lines) if letter.get("sink") == sink]

    def assert_exact(self, stream, skipped=3):
        assert stream.drain().counters["records_skipped"] == skipped
        assert (stored_ids(self.folder / "db"), self.refused()) == (GOOD, BAD)
        assert not list(self.folder.rglob("refused-*"))


@pytest.fixture
def case(tmp_path, state, objects):  # noqa: F811
    return Case(tmp_path, state, objects)


def test_the_error_names_the_row_and_a_restart_continues(case):
    with pytest.raises(mr.MrcoreError, match=r'id 1 is taken. db has refused row 2 of epoch .: {"id":1,.*skip_bad=100'):
        case.start().drain()
    with pytest.raises(mr.MrcoreError, match=r"id 7 is taken.*bad row 3 .* more than skip_bad=2"):
        case.start(skip_bad=2).drain()
    case.assert_exact(case.start(skip_bad=3))
    assert case.start(standby=True).wait().counters["records_skipped"] == 3
    assert case.state == URL or StoredStream(os.fsencode(case.state)).progress.counters["records_skipped"] == 3


@pytest.mark.slow
@pytest.mark.parametrize("event", [("rows", 1), ("committed", 1), ("rows", 3), ("committed", 3)])
@pytest.mark.parametrize("error", [mr.Unavailable, mr.MrcoreError])
def test_a_failure_in_a_partly_committed_epoch_neither_loses_nor_repeats_rows(case, event, error):
    sink = case.sink(failing(error("failed"), event), part_rows=3)
    if error is mr.MrcoreError:
        with pytest.raises(error, match="failed"):
            case.start(sink, skip_bad=3).drain()
    case.assert_exact(case.start(sink, skip_bad=3))


@pytest.mark.parametrize(
    ("owner", "step"),
    [(DeadLetters, "append_refused"), (StreamRefusals, "_write_totals"), (StateFolder, "remove_refusal_log")],
)
def test_a_crash_while_dead_letters_are_published_neither_loses_nor_repeats_them(case, monkeypatch, owner, step):
    def crash(*_):
        raise mr.MrcoreError("crashed")

    with monkeypatch.context() as patch, pytest.raises(mr.MrcoreError, match="crashed"):
        patch.setattr(owner, step, crash)
        case.start(skip_bad=3).drain()
    case.assert_exact(case.start())


def test_a_row_that_a_later_attempt_stores_is_no_dead_letter(case):
    with pytest.raises(mr.MrcoreError, match="skip_bad=5"):
        case.start(case.sink(bad=range(9)), skip_bad=5).drain()
    case.assert_exact(case.start(skip_bad=5))


def test_sinks_and_sources_share_one_limit(case):
    Log(case.folder).send("malformed")
    sinks = [case.sink(commit_group="a"), case.sink(name="other", bad=[1, 2], commit_group="b")]
    with pytest.raises(mr.MrcoreError, match="bad row 6 "):
        case.start(*sinks, skip_bad=5).drain()
    case.assert_exact(case.start(*sinks, skip_bad=6), skipped=6)
    assert case.refused("other") == [1, 2]


@pytest.mark.slow
def test_a_rate_remembers_the_rows_before_a_restart(case):
    case.send(range(9, 3000))
    stream = case.start(case.sink(bad=()), skip_bad="0.1%")
    wait_for(lambda: len(stored_ids(case.folder / "db")) == 3000, stream)
    stream.stop()
    case.send(range(3000, 3005))
    with pytest.raises(mr.MrcoreError, match="5 of the last 3,005 rows are bad"):
        case.start(case.sink(bad=range(3000, 3005)), skip_bad="0.1%").drain()


@pytest.mark.parametrize("form", ["csv", pytest.param("arrow", marks=pytest.mark.slow)])
def test_a_batch_job_refuses_rows_in_any_order(tmp_path, monkeypatch, form):
    if form == "arrow":
        pytest.importorskip("pyarrow")
    indexes = random.Random(1).sample(range(20_000), 200)
    passes = []
    texts = epoch_rows.EpochRows.letter_texts
    monkeypatch.setattr(epoch_rows.EpochRows, "letter_texts", lambda rows: passes.append(1) or texts(rows))

    class Unordered(SqliteSink):
        def commit(self, epoch, previous, rows):
            with rows.deferred_refusals():
                for index in indexes * 2:
                    rows.refuse(index, "no")

    add_input(tmp_path, range(20_000))
    sink = mr.read_csv(tmp_path / "in").submit(Unordered(tmp_path / "db", format=form), run=False)
    (result,) = mr.run([sink], executor=mr.Local(1, skip_bad="1%"))
    assert [json.loads(letter["text"])["id"] for letter in result.skipped] == sorted(indexes)
    assert (result.counters["records_skipped"], len(passes)) == (200, 2)
    for limit in (0, 199, "0.9%"):
        with pytest.raises(mr.MrcoreError, match=r"sqlite has refused row .* of the result.*skip_bad"):
            mr.run([sink], executor=mr.Local(1, skip_bad=limit))


@pytest.mark.parametrize("wakes_in", ["open", "begin", "committed"])
def test_a_suspended_holder_commits_while_its_successor_starts(tmp_path, objects, wakes_in):  # noqa: F811
    case = Case(tmp_path, URL, objects)
    is_suspended = threading.Event()
    wakes = threading.Event()

    class Suspended(SqliteSink):
        def commit(self, epoch, previous, rows):
            for index in BAD:
                rows.refuse(index, "no")
            is_suspended.set()
            wakes.wait(60)
            super().commit(epoch, previous, rows)

        def add_rows(self, epoch, rows):
            super().add_rows(epoch, [row for row in rows if row["id"] in GOOD])

    def wake(event):
        if event == wakes_in:
            wakes.set()
            with pytest.raises(mr.OutputExistsError, match="another process has taken over"):
                first.wait(60)

    first = case.start(Suspended(tmp_path / "db", name="db"), skip_bad=3)
    wait_for(is_suspended.is_set, first)
    access.put(f"{URL}leases/lease-2", b'{"is_free": true}')
    case.assert_exact(case.start(case.sink(wake), skip_bad=3))


def test_dead_letters_of_a_replay_count_together_with_those_of_sinks(case, monkeypatch):
    monkeypatch.delenv("MRCORE_STRICT_REPLAY")
    case.send([9])
    broken = case.folder / "broken"
    rows = mr.read_source(Log(case.folder), schema=SCHEMA, follow=True)
    rows = rows.filter(lambda row: 1 / (row["id"] < 9 or not broken.exists()))
    with pytest.raises(mr.MrcoreError, match="id 1 is taken"):
        rows.submit(case.sink(), state=case.state).drain()
    broken.touch()
    case.assert_exact(rows.submit(case.sink(), state=case.state, skip_bad=4), skipped=4)
    assert case.refused(None) == [9]


def test_a_changed_log_is_refused_until_it_is_deleted(tmp_path, objects):  # noqa: F811
    case = Case(tmp_path, tmp_path / "state", objects)
    with pytest.raises(mr.MrcoreError, match="more than skip_bad=2"):
        case.start(skip_bad=2).drain()
    (log,) = case.state.glob("refused-*")
    log.write_text(log.read_text().replace('"row":2', '"row":3'))
    with pytest.raises(mr.CorruptionError, match=r"CRC-32.*delete it"):
        case.start(skip_bad=3).drain()
    log.unlink()
    case.assert_exact(case.start(skip_bad=3))
