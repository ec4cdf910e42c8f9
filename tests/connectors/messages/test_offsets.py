"""A stream of messages reads each offset once: through pending reads, outages, crashes, and logs that change."""

import collections
import json
import time

import pytest
from log_source import LogReader, LogSource, crash, offsets_of, run_to, wait_for

import mrcore as mr
from mrcore.connectors import outages
from mrcore.connectors.messages import enumerator


def numbers(logs):
    return mr.read_source(logs, schema={"n": int}, follow=True)


def rows(*bounds):
    return [{"n": number} for number in range(*bounds)]


def counts(logs, **clock):
    timed = numbers(logs).with_time("n", unit="s", disorder="0s", **clock)
    return timed.window(mr.Tumbling("10s")).agg(count=mr.count())


@pytest.mark.parametrize("workers", [1, 2])
def test_a_drain_waits_for_pending_messages_and_passes_trailing_gaps(logs, got, state, workers):
    logs.pending_reads = 30
    logs.append([*rows(250), ...], "0")
    logs.append([..., *rows(250, 300), None], "1")
    got.start(numbers(logs), state, executor=mr.Local(workers=workers)).drain()
    assert sorted(got.column("n")) == list(range(300))
    assert json.loads((logs.folder / "checkpointed").read_text()) == {"0": 251, "1": 52}


def test_a_backlog_in_one_partition_does_not_starve_the_others(logs, got, state, monkeypatch):
    order = []
    read = LogReader.read
    monkeypatch.setattr(LogReader, "read", lambda self, partition: order.append(partition) or read(self, partition))
    logs.pending_reads = 0
    logs.append(rows(1000), "0")
    logs.append(rows(1000, 1100), "1")
    got.start(numbers(logs), state).drain()
    assert order[:3] == ["0", "1", "0"]


def test_a_drain_ends_although_messages_keep_coming(logs, state):
    logs.append(rows(5))
    seen = []

    def echo(epoch, found):
        seen.extend(found)
        logs.append(rows(150))

    stream = numbers(logs).submit(mr.ForEachEpoch(echo), state=state, epoch="1ms")
    wait_for(stream, lambda: len(seen) > 5)
    assert stream.drain().is_drained
    assert len(seen) == json.loads((logs.folder / "checkpointed").read_text())["0"]


@pytest.mark.parametrize("workers", [1, 2])
def test_a_replay_waits_for_its_messages_and_takes_no_later_ones(logs, got, state, workers):
    logs.append([*rows(25), ..., None], "0")
    logs.append([b"bad", *rows(25)], "1")
    crash(run_to(got, counts(logs), state, [27, 26], skip_bad=1), logs)
    logs.append(rows(25, 40), "0")
    result = got.start(counts(logs), state, executor=mr.Local(workers=workers)).drain()
    assert sorted(got.column("count")) == [10, 15, 20, 20]
    assert result.counters == {"records_skipped": 1, "tombstones_skipped": 1}


def test_a_late_start_is_journaled_before_any_message_and_applies_only_once(logs, got, state):
    logs.start = "latest"
    logs.append(rows(5))
    crash(run_to(got, numbers(logs), state, [5]), logs)
    logs.append(rows(5, 8))
    logs.append(rows(8, 10), "added while down")
    stream = run_to(got, numbers(logs), state, [8, 2])
    logs.append(rows(10, 12), "added while up")
    wait_for(stream, lambda: len(got.rows) == 7)
    stream.drain()
    assert sorted(got.column("n")) == list(range(5, 12))


def expire(logs):
    logs.append(rows(5, 10))
    logs.expire(8)


def recreate(logs):
    logs.create()
    logs.append(rows(100, 107))


def truncate(logs):
    logs.change(lambda entries: entries[:3])


GAPS = [
    (expire, "expired: source://logs/0: the next offset to read is 5, but the partition has offsets 8 to 9", [8, 9]),
    (recreate, "created again.* offset 5 of the log with ID .*, but its ID is .* 0 to 6", list(range(100, 107))),
    (truncate, "truncated or restored: .* is 5, but the partition has offsets 0 to 2", []),
]


@pytest.mark.parametrize(("change", "complaint", "later"), GAPS)
def test_messages_that_are_gone_fail_the_stream_unless_it_may_skip(logs, got, state, change, complaint, later):
    logs.append(rows(5))
    run_to(got, numbers(logs), state, [5]).stop()
    change(logs)
    with pytest.raises(mr.InputError, match=f"{complaint}.*on_gap='skip'"):
        got.start(numbers(logs), state).drain()
    result = got.start(numbers(logs), state, on_gap="skip").drain()
    assert got.column("n") == [0, 1, 2, 3, 4, *later]
    assert result.counters == {"gaps_skipped": 1}


@pytest.mark.parametrize("workers", [1, 2])
def test_a_running_stream_notices_a_new_log(logs, got, state, workers):
    logs.append(rows(5))
    stream = run_to(got, numbers(logs), state, [5], executor=mr.Local(workers=workers))
    logs._write("0", "another", 0, logs.load("0")[2])
    with pytest.raises(mr.InputError, match="its ID is another"):
        stream.wait()


def test_recovery_after_a_gap_needs_no_earlier_messages(logs, got, state):
    logs.append(rows(5))
    run_to(got, numbers(logs), state, [5]).stop()
    expire(logs)
    crash(run_to(got, numbers(logs), state, [10], on_gap="skip"), logs)
    logs.append(rows(10, 11))
    got.start(numbers(logs), state).drain()
    assert got.column("n") == [0, 1, 2, 3, 4, 8, 9, 10]


def test_expired_journaled_messages_fail_recovery_unless_gaps_are_skipped(logs, got, state, capfd):
    logs.append(rows(15))
    crash(run_to(got, counts(logs), state, [15]), logs)
    logs.append(rows(15, 30))
    logs.expire(12)
    with pytest.raises(mr.InputError, match="is 0, but the partition has offsets 12 to 29"):
        got.start(counts(logs), state).drain()
    got.start(counts(logs), state, on_gap="skip").drain()
    assert got.column("count") == [10, 8, 10]
    assert "has removed 12 of the messages of source://logs/0" in capfd.readouterr().err


def test_recovery_can_skip_journaled_messages_of_a_recreated_log(logs, got, state, capfd):
    logs.append(rows(15))
    crash(run_to(got, counts(logs), state, [15]), logs)
    logs.create()
    logs.append(rows(15, 30))
    got.start(counts(logs), state, on_gap="skip").drain()
    assert got.column("count") == [10, 5, 10]
    assert "source://logs/0 is missing: open windows and totals lack its rows" in capfd.readouterr().err


def compact(logs, *offsets):
    logs.change(lambda entries: [b"" if offset in offsets else entry for offset, entry in enumerate(entries)])


@pytest.mark.parametrize("workers", [1, pytest.param(2, marks=pytest.mark.slow)])
def test_replays_continue_after_compaction(logs, got, state, capfd, monkeypatch, workers):
    monkeypatch.setattr("mrcore.streaming.epochs.ledger.HASTE_US", 1 << 40)
    options = {"snapshot": "1h", "executor": mr.Local(workers=workers)}

    def crash_after(windows):
        stream = got.start(counts(logs), state, **options)
        wait_for(stream, lambda: len(got.rows) == windows)
        crash(stream, logs)

    logs.append(rows(15))
    crash_after(1)
    compact(logs, 0, 14)
    logs.append(rows(15, 25))
    crash_after(2)
    compact(logs, 11, 21, 22)
    capfd.readouterr()
    got.start(counts(logs), state, **options).drain()
    assert got.column("count") == [10, 9, 3]
    (note,) = capfd.readouterr().err.splitlines()
    assert "removed 5 of the messages of source://logs/0" in note and "state lack the missing messages" in note


@pytest.mark.parametrize("step", ["map", "flat_map"])
def test_compaction_does_not_move_the_rows_that_were_skipped(logs, got, state, step):
    def checked(row):
        assert row["n"] not in (12, 14)
        return row if step == "map" else [row]

    timed = getattr(numbers(logs), step)(checked).with_time("n", unit="s", disorder="0s")
    sums = timed.window(mr.Tumbling("10s")).agg(total=mr.sum("n"))
    logs.append([*rows(18), b"{"])
    crash(run_to(got, sums, state, [19], skip_bad=3, snapshot="1h"), logs)
    compact(logs, 0, 12, 18)
    assert got.start(sums, state).drain().counters == {"records_skipped": 3}
    assert got.column("total") == [45, 10 + 11 + 13 + 15 + 16 + 17]


def test_a_partition_that_has_disappeared_is_an_error(logs, got, state):
    logs.append(rows(5), "0")
    logs.append(rows(5), "1")
    run_to(got, numbers(logs), state, [5, 5]).stop()
    (logs.folder / "1.log").unlink()
    with pytest.raises(mr.InputError, match="has read source://logs/1"):
        got.start(numbers(logs), state).drain()


@pytest.mark.parametrize("workers", [1, 2])
def test_an_outage_makes_no_partition_idle(logs, got, state, workers, monkeypatch):
    """Each read is pending until the outage begins, so that no silence can precede it."""
    logs.append(rows(5), "0")
    logs.append(rows(5), "1")

    class Reluctant(LogSource):
        def open_reader(self, memory):
            reader = super().open_reader(memory)
            read = reader.read

            def read_without_end(partition):
                answer = read(partition)
                return reader.PENDING if answer is reader.AT_END and not (self.folder / "ends").exists() else answer

            reader.read = read_without_end
            return reader

    source = Reluctant(logs.folder)
    stream = got.start(counts(source, idle="10ms"), state, executor=mr.Local(workers=workers), snapshot="10ms")
    wait_for(stream, lambda: offsets_of(stream) == [5, 5])
    with logs.outage():
        wait_for(stream, lambda: any("the logs are down" in text for text in stream.describe().outages))
        time.sleep(0.2)
        assert collections.Counter(one.state for one in stream.describe().partitions) == {"active": 2}
        logs.append(rows(5, 12), "0")
    wait_for(stream, lambda: offsets_of(stream) == [12, 5])
    assert not got.rows
    (logs.folder / "ends").touch()
    wait_for(stream, lambda: got.rows)
    assert got.column("count") == [15]
    assert stream.stop().counters == {}


def test_a_first_start_gives_up_and_a_later_one_waits(logs, got, state, monkeypatch):
    monkeypatch.setattr(enumerator, "FIRST_CONTACT_S", 0.0)
    logs.append(rows(5))
    with logs.outage(), pytest.raises(mr.Unavailable, match="the logs are down"):
        got.start(numbers(logs), state).wait()
    assert not state.exists()
    run_to(got, numbers(logs), state, [5]).stop()
    logs.append(rows(5, 7))
    with logs.outage():
        stream = got.start(numbers(logs), state)
        wait_for(stream, lambda: stream._plan.outages.current)
    stream.drain()
    assert got.column("n") == list(range(7))


@pytest.mark.parametrize("workers", [1, 2])
def test_a_stop_ends_a_replay_that_waits(logs, got, state, workers, monkeypatch):
    monkeypatch.setattr(outages, "STOPPING_S", 0.0)
    logs.append(rows(15))
    crash(run_to(got, counts(logs), state, [15]), logs)
    logs.pending_reads = 1 << 60
    stream = got.start(counts(logs), state, executor=mr.Local(workers=workers))
    stream.begun_state()
    with logs.outage(), pytest.raises(mr.Unavailable, match="the logs are down"):
        stream.stop()
    logs.pending_reads = 0
    got.start(counts(logs), state).drain()
    assert got.column("count") == [10, 5]


def test_the_status_has_the_lag_of_each_partition(logs, got, state):
    logs.pending_reads = 1 << 60
    logs.append(rows(5), "0")
    logs.append(rows(7), "1")
    stream = run_to(got, numbers(logs), state, [0, 0])
    stream.cut()  # before the first epoch, the offsets are 0 too, and there is no lag yet
    status = stream.describe()
    stream.stop()
    assert {one.name: one.lag_messages for one in status.partitions} == {"source://logs/0": 5, "source://logs/1": 7}
    assert (status.lag_messages, status.lag_bytes) == (12, None)


def test_an_empty_partition_that_holds_the_watermark_is_reported(logs, got, state, capfd, monkeypatch):
    monkeypatch.setattr("mrcore.streaming.runner.reports.SILENCE_US", 0)
    logs.append(rows(50), "0")
    logs.create("1")
    stream = got.start(counts(logs), state, snapshot="10ms")
    wait_for(stream, lambda: "source://logs/1 has had no messages, and holds back" in capfd.readouterr().err)
    stream.stop()
    assert not got.rows


def test_one_stream_reads_both_messages_and_files(logs, got, state, tmp_path):
    logs.append(rows(20))
    (tmp_path / "more.csv").write_text("n\n" + "".join(f"{number}\n" for number in range(10, 30)))
    timed = [one.with_time("n", unit="s") for one in (mr.read_csv(tmp_path / "more.csv", follow=True), numbers(logs))]
    dataset = timed[0].union(timed[1]).window(mr.Tumbling("10s")).agg(count=mr.count())
    got.start(dataset, state, executor=mr.Local(workers=2)).drain()
    assert got.column("count") == [10, 20, 10]


def test_another_source_needs_an_upgrade(logs, got, state, tmp_path):
    logs.append(rows(5))
    run_to(got, numbers(logs), state, [5]).stop()
    other = LogSource(tmp_path / "others")
    other.name = "others"
    other.append(rows(5, 7))
    with pytest.raises(mr.UsageError, match="its inputs: source://logs -> source://others"):
        got.start(numbers(other), state).drain()
    got.start(numbers(other), state, upgrade=True).drain()
    assert got.column("n") == list(range(7))


@pytest.mark.parametrize(
    ("answer", "complaint"),
    [
        (None, "returned NoneType"),
        (mr.Messages([b"{}"], [5], 5), r"returned 1 values, the offsets \[5\]"),
        (mr.Messages([{}], [0], 1), "a value of type dict: return bytes"),
        (KeyError("x"), r"KeyError: 'x': in LogReader.read\(\)"),
    ],
)
def test_a_reader_that_breaks_its_contract_is_named(logs, got, state, answer, complaint, monkeypatch):
    def read(self, partition):
        if isinstance(answer, Exception):
            raise answer
        return answer

    monkeypatch.setattr("log_source.LogReader.read", read)
    logs.append(rows(5))
    with pytest.raises(mr.MrcoreError, match=complaint):
        got.start(numbers(logs), state).wait()
