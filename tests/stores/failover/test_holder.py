"""The lease, the journal and the files of a state in MinIO, with faults between them and their holder."""

import contextlib
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from watched_streams import until

import mrcore as mr
from mrcore.connectors import outages
from mrcore.connectors.outages import Outages
from mrcore.errors import CorruptionError
from mrcore.storage.stores import access, lease
from mrcore.streaming.failover import holder as holders
from mrcore.streaming.failover.entries import Contents, Entry, Letters, StoredFile, encode_entry, entry_name
from mrcore.streaming.failover.holder import StateHolder, WaitEndedError
from mrcore.streaming.failover.read_only import read_contents


@pytest.fixture
def holding(bucket, monkeypatch, tmp_path):
    """Makes holders. Leases are renewed often, and never expire unless a test lowers ``PERMANENT_EXPIRY_S``."""
    monkeypatch.setenv("TMPDIR", os.fspath(tmp_path))
    monkeypatch.setattr(lease, "PERMANENT_RENEW_S", 0.05)
    monkeypatch.setattr(lease, "PERMANENT_EXPIRY_S", 600)
    monkeypatch.setattr(holders, "LEASE_POLL_S", 0.01)
    with contextlib.ExitStack() as stack:

        def make(*, takes_over=True):
            holder = stack.enter_context(StateHolder(f"{bucket.url}/", Outages(), threading.Event()))
            if takes_over:
                holder.wait_for_lease(is_standby=False)
                holder.take_over()
            return holder

        yield make


def epoch(text):
    return Contents(records=(text,))


def end(holder):
    holder.__exit__()


def supersede(holder, holding, bucket):
    """Returns the successor of a holder that was suspended just after it had renewed its lease."""
    holder._lease.stop()
    with holder._lease._lock:
        bucket.put(f"leases/lease-{holder._lease.number}", b'{"is_free": true}')
    return holding()


def with_run(holder, name, data):
    path = Path(os.fsdecode(holder.cache), "runs", name)
    path.parent.mkdir(exist_ok=True)
    path.write_bytes(data)
    return f"runs/{name}"


def checkpoint(holder, *names):
    files = holder.upload(names)
    holder.journal.replace(lambda _: Contents(b"program", (b"snapshot",), files))


def is_entry_put(request):
    return request.method == "PUT" and "/journal/" in request.path


def test_a_successor_gets_the_last_checkpoint_and_what_follows_and_the_rest_is_deleted(holding, bucket, proxy):
    first = holding()
    large = os.urandom(11 << 20)  # which goes up in parts
    names = [with_run(first, "1-0.run", b"old"), with_run(first, "1-1.run", large), with_run(first, "1-2.run", b"")]
    checkpoint(first, *names)
    first.journal.append(epoch(b"before"))
    proxy.reset()
    checkpoint(first, *names[1:], with_run(first, "2-0.run", b"new"))
    assert proxy.totals()["bytes_up"] < 1 << 20
    first.journal.append(epoch(b"after"))
    assert bucket.keys("journal") + bucket.keys("files") == [*map(entry_name, (4, 5)), *[f"files/1-{n}" for n in "234"]]
    end(first)
    assert not os.path.exists(os.path.dirname(first.cache))

    second = holding()
    second.download()
    assert second.journal.contents.records == (b"snapshot", b"after")
    found = {path.name: path.read_bytes() for path in Path(os.fsdecode(second.cache), "runs").iterdir()}
    assert found == {"1-1.run": large, "1-2.run": b"", "2-0.run": b"new"}
    checkpoint(second, "runs/2-0.run")
    assert bucket.keys() == ["files/1-4", entry_name(7), "leases/lease-1", "leases/lease-2", "stream.json"]


def test_a_file_that_no_entry_names_is_deleted_by_the_successor(holding, bucket):
    first = holding()
    first.upload([with_run(first, "1-0.run", b"its checkpoint never came")])
    end(first)
    holding()
    assert bucket.keys("files") == []


@pytest.mark.parametrize("folder", ["stream.json", "leases", "journal"])
def test_a_lost_response_is_no_conflict(holding, bucket, proxy, folder):
    rule = proxy.lose_answer(when=lambda request: request.if_none_match and f"/{folder}" in request.path, times=2)
    holding().journal.append(epoch(b"one"))
    assert rule.hits == 2 and read_contents(f"{bucket.url}/").records == (b"one",)
    assert bucket.keys("leases") == ["leases/lease-1"]


@pytest.mark.parametrize("is_deleted", [False, True])
def test_an_earlier_holder_that_wakes_changes_nothing(holding, bucket, is_deleted):
    first = holding()
    checkpoint(first, with_run(first, "1-0.run", b"state"))
    second = supersede(first, holding, bucket)
    second.download()
    if is_deleted:  # the entry that the first holder writes next, so that it can be created again
        checkpoint(second, "runs/1-0.run")
    before = read_contents(f"{bucket.url}/")
    for write in (lambda: first.journal.replace(lambda _: Contents()), lambda: first.journal.append(epoch(b"stale"))):
        with pytest.raises(mr.OutputExistsError, match="another process has taken over the stream"):
            write()
    assert first.has_lost() and not second.has_lost()
    assert read_contents(f"{bucket.url}/") == before and bucket.get("files/1-1") == b"state"


def test_an_entry_that_an_earlier_holder_writes_during_the_takeover_counts(holding, bucket, proxy):
    end(holding())
    late = encode_entry(Entry(2, 1, "earlier", epoch(b"late")))
    proxy.before(lambda _: bucket.put(entry_name(2), late), when=is_entry_put)
    assert holding().journal.contents.records == (b"late",)


def test_a_living_holder_is_refused_and_a_dead_one_is_waited_for(holding, monkeypatch):
    first = holding()
    with pytest.raises(mr.OutputExistsError, match=rf"already running: .*process {os.getpid()} on .*standby=True"):
        holding()
    first._lease.stop()
    with first._lease._lock:
        monkeypatch.setattr(lease, "PERMANENT_EXPIRY_S", 0.3)
    holding(takes_over=False).wait_for_lease(is_standby=False)
    assert first.has_lost()


def test_a_standby_takes_a_free_lease_at_once_and_can_be_stopped(holding):
    first = holding()
    stopped = holding(takes_over=False)
    patient = holding(takes_over=False)
    with ThreadPoolExecutor() as pool:
        waits = [pool.submit(holder.wait_for_lease, is_standby=True) for holder in (stopped, patient)]
        until(lambda: stopped._lease.seen_owner and patient._lease.seen_owner)
        stopped._stopped.set()
        assert isinstance(waits[0].exception(), WaitEndedError) and not waits[1].done()
        end(first)
        waits[1].result()


def test_a_holder_that_cannot_renew_its_lease_waits(holding, proxy, monkeypatch):
    holder = holding()
    rule = proxy.answer(503, "SlowDown", when=lambda one: one.method == "PUT" and "/leases/" in one.path, times=None)
    monkeypatch.setattr(lease, "PERMANENT_EXPIRY_S", 0.3)
    until(lambda: not holder._lease.is_fresh)
    with ThreadPoolExecutor() as pool:
        check = pool.submit(holder.check_recent)
        until(lambda: holder._outages.current)
        assert not check.done()
        monkeypatch.setattr(lease, "PERMANENT_EXPIRY_S", 600)
        rule.release()
        check.result()
    assert not holder._outages.current


def test_a_stop_ends_the_wait_for_a_silent_store(holding, proxy, monkeypatch):
    holder = holding()
    monkeypatch.setattr(lease, "PERMANENT_EXPIRY_S", 0.3)
    monkeypatch.setattr(outages, "STOPPING_S", 0)
    rule = proxy.stall(times=None)
    holder._outages.give_up_soon()
    with pytest.raises(mr.Unavailable, match="cannot renew the lease"):
        holder.journal.append(epoch(b"one"))
    rule.release()


def test_dead_letters_that_a_holder_has_not_published_are_published_by_its_successor(holding, bucket):
    first = holding()
    Path(os.fsdecode(first.cache), "skipped.jsonl").write_bytes(b"{}\n")
    first.journal.append(Contents(letters=Letters(7, *first.upload(["skipped.jsonl"]))))
    end(first)
    holding()
    assert bucket.get("skipped/000000000007.jsonl") == b"{}\n"


def stored(name="runs/1-0.run", key="1-1"):
    return Contents(files=(StoredFile(name, key, 5, 0),))


@pytest.mark.parametrize(
    ("key", "data", "message"),
    [
        ("files/1-1", None, "runs/1-0.run is missing"),
        ("files/1-1", b"stat", "has 4 bytes, expected 5"),
        ("files/1-1", b"State", "fails its checksum"),
        (entry_name(3), None, "missing, but entry 4 depends on it"),
        (entry_name(3), b"", "fails its checksum"),
        (entry_name(3), encode_entry(Entry(3, 2, "", epoch(b"x")))[:-1], "fails its checksum"),
        (entry_name(3), encode_entry(Entry(9, 2, "", epoch(b"x"))), "found journal entry 9"),
        (entry_name(3), encode_entry(Entry(3, 1, "", epoch(b"x"))), "on entry 1, but .* 4, is based on entry 2"),
        (entry_name(4), encode_entry(Entry(4, 4, "", stored(name="runs/1-/../../../x"))), r"files\[0\].name"),
        (entry_name(4), encode_entry(Entry(4, 4, "", stored(key="../stream.json"))), r"files\[0\].key"),
        (entry_name(4), encode_entry(Entry(4, 4, "", Contents(notes={"../x": b""}))), "notes"),
        ("journal/", None, "empty, although the state contains files/1-1"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_damage_is_an_error(holding, bucket, key, data, message):
    first = holding()
    checkpoint(first, with_run(first, "1-0.run", b"state"))
    first.journal.append(epoch(b"one"))
    first.journal.append(epoch(b"two"))
    end(first)
    for name in bucket.keys(key):
        bucket.delete(name) if data is None else bucket.put(name, data)
    with pytest.raises(CorruptionError, match=f"the stream's state is damaged: {bucket.url}/.*{message}"):
        holding().download()


@pytest.mark.parametrize(
    ("key", "data", "message"),
    [
        ("data.csv", b"", "not a stream state: .* it contains data.csv"),
        ("stream.json", b"[]", "not hold the state of a stream"),
        (
            "stream.json",
            b'{"format": "mrcore-stream-store", "version": 2}',
            "version 2, and this release reads version 1",
        ),
    ],
)
def test_another_prefix_is_refused_and_stays_as_it_is(holding, bucket, key, data, message):
    bucket.put(key, data)
    with pytest.raises(mr.MrcoreError, match=message):
        holding()
    assert bucket.keys() == [key]


def test_a_state_is_fenced_even_with_only_writer(holding, bucket, proxy):
    mr.configure_store(bucket.url, only_writer=True)
    access.refresh()
    first = holding()
    checkpoint(first, with_run(first, "1-a", b"run"))
    end(first)
    holding(takes_over=False).wait_for_lease(is_standby=True)
    assert any(request.if_none_match and request.path.endswith("lease-2") for request in proxy.requests)


def test_a_state_is_not_archived(holding, bucket):
    mr.configure_store(bucket.url, options={"storage_class": "DEEP_ARCHIVE"})
    access.refresh()
    with pytest.raises(mr.UsageError, match="remove storage_class"):
        holding()
