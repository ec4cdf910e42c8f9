"""Fetches over real sockets: files come whole, go on after a break, and leave nothing behind."""

import contextlib
import os
import random
import socket
import threading

import pytest
from apart import copy_slice
from data_ports import JOB, KEY, DataPort, relay
from descriptors import none_left_open
from xxhash import xxh3_64_digest

from mrcore.base.ids import LossReason
from mrcore.errors import BudgetError
from mrcore.net.certificates import own_certificate
from mrcore.storage.intermediate.budget import DiskBudget
from mrcore.transfer import arriving_file, fetch_scheduler
from mrcore.transfer.fetch_events import ReportLost
from mrcore.transfer.fetch_hedges import NEVER, Hedges
from mrcore.transfer.fetcher import Fetched
from mrcore.wire.fetch_messages import GREETING_BYTES, WHOLE


@pytest.fixture(params=["plain", "tls"])
def port(request, tmp_path):
    certificate = own_certificate(os.fsencode(tmp_path)) if request.param == "tls" else None
    with none_left_open(), DataPort(tmp_path, certificate) as port:
        yield port


@pytest.fixture
def plain(tmp_path):
    with none_left_open(), DataPort(tmp_path) as port:
        yield port


@pytest.fixture
def soon(monkeypatch):
    """Tries follow each other at once."""
    monkeypatch.setattr(fetch_scheduler, "PAUSES_NS", (1, 1, 1))


def known(path):
    """Size and checksum of a whole file, as the coordinator tells them."""
    data = path.read_bytes()
    return {"size": len(data), "check": xxh3_64_digest(data)}


@pytest.mark.sampled(2)
def test_many_slices_and_whole_files_arrive_unchanged(port, tmp_path):
    names = [f"p0.0.{number}.1" for number in range(150)]
    for name in names:
        port.write_run(name)
    large = port.write_run("p0.0.900.3", 900_000)
    empty = port.source / "p0.0.901.0.part-7"
    empty.touch()
    whole = [port.wanted(path.name, WHOLE, **known(path)) for path in (large, empty)]
    with contextlib.closing(DiskBudget.create(os.fsencode(tmp_path / "disk"), None)) as disk:
        with port.fetcher(disk=disk) as fetcher:
            fetcher.add([port.wanted(name, 2) for name in [*names, large.name]])
            fetcher.add(whole)
            told = port.told(len(names) + 3)
            assert {type(one) for one in told} == {Fetched}
            for name in [*names, large.name]:
                copy_slice(os.fsencode(port.source / name), 2, os.fsencode(tmp_path / "copy"))
                assert (port.target / f"{name}@2").read_bytes() == (tmp_path / "copy").read_bytes()
            assert all((port.target / path.name).read_bytes() == path.read_bytes() for path in (large, empty))
            assert len(list(port.target.iterdir())) == len(told)
        assert disk.held == sum(one.size for one in told) == sum(path.stat().st_size for path in port.target.iterdir())


def test_a_fetch_resumes_at_the_byte_where_a_connection_broke(port, soon):
    path = port.write_run("p0.0.0.1", 1 << 20)
    size = path.stat().st_size
    with relay(port.port, 100_000, size // 2) as (between, carried), port.fetcher() as fetcher:
        fetcher.add([port.wanted(path.name, WHOLE, between, **known(path)), port.wanted(path.name, 1, between)])
        assert [type(one) for one in port.told(2)] == [Fetched, Fetched]
    assert (port.target / path.name).read_bytes() == path.read_bytes()
    assert len(carried) > 2 and sum(carried) < 1.25 * size + size // 4 + 200_000  # with what was on its way at each cut


@pytest.mark.parametrize("evict", [False, True])
def test_a_large_synced_file_comes_whole_through_a_break(port, soon, monkeypatch, evict):
    monkeypatch.setattr(arriving_file, "CACHED_BYTES", 1 << 10)  # the break may lose most of what was under way
    advice = []
    advise = os.posix_fadvise
    monkeypatch.setattr(os, "posix_fadvise", lambda *arguments: advice.append(advise(*arguments)))
    path = port.source / "p0.0.0.1"
    path.write_bytes(random.Random(1).randbytes(7_000_001))
    with relay(port.port, 1_500_001) as (between, _), port.fetcher(sync=True, evict=evict) as fetcher:
        fetcher.add([port.wanted(path.name, WHOLE, between, **known(path))])
        assert isinstance(port.told()[0], Fetched)
    assert (port.target / path.name).read_bytes() == path.read_bytes()
    assert bool(advice) == evict


@pytest.mark.parametrize("carried_bytes", [1, 300])
def test_a_connection_that_ends_at_its_start_is_made_again(port, soon, carried_bytes):
    path = port.write_run("p0.0.0.1")
    with relay(port.port, carried_bytes) as (between, _), port.fetcher() as fetcher:
        fetcher.add([port.wanted(path.name, WHOLE, between, **known(path))])
        assert isinstance(port.told()[0], Fetched)


def test_a_stalled_or_absent_holder_does_not_block_the_others(plain, soon):
    path = plain.write_run("p0.0.0.1")
    gone = threading.Event()
    with (
        socket.socket() as closed,
        relay(plain.port, *[60] * 9, then=gone.wait) as (stalls, _),
        plain.fetcher() as fetcher,
    ):
        closed.bind(("127.0.0.1", 0))
        nobody = closed.getsockname()[1]
        fetcher.add([plain.wanted("p0.0.1.1", 1, stalls), plain.wanted("p0.0.2.1", 1, nobody)])
        fetcher.add([plain.wanted(path.name, 1), plain.wanted("p0.0.3.1", 1)])
        told = plain.told(3)
        gone.set()
        told += plain.told()
    assert [one.path for one in told if isinstance(one, Fetched)] == [os.fsencode(plain.target / "p0.0.0.1@1")]
    assert sorted((one.input.name, one.reason, one.holder) for one in told if isinstance(one, ReportLost)) == [
        ("p0.0.1.1", LossReason.UNREACHABLE, f"w{stalls}"),
        ("p0.0.2.1", LossReason.UNREACHABLE, f"w{nobody}"),
        ("p0.0.3.1", LossReason.MISSING, f"w{plain.port}"),
    ]


def test_a_file_comes_from_another_holder_when_the_first_one_is_late(plain, monkeypatch):
    monkeypatch.setattr(Hedges, "connection_late_ns", lambda hedges, now_ns: NEVER)
    path = plain.write_run("p0.0.0.1", 900_000)
    gone = threading.Event()
    with relay(plain.port, GREETING_BYTES, then=gone.wait) as (late, _), plain.fetcher() as fetcher:
        fetcher.add([plain.wanted(path.name, 1, late, plain.port)])
        assert [type(one) for one in plain.told()] == [Fetched]
        assert (fetcher.hedges.sent, fetcher.hedges.won) == (1, 1)
        gone.set()


def test_a_fetch_from_a_silent_holder_times_out(plain, soon, monkeypatch):
    monkeypatch.setattr(fetch_scheduler, "SILENCE_NS", 50_000_000)
    gone = threading.Event()
    with relay(plain.port, *[60] * 9, then=gone.wait) as (stalls, carried), plain.fetcher() as fetcher:
        fetcher.add([plain.wanted("p0.0.1.1", 1, stalls)])
        assert [one.reason for one in plain.told()] == [LossReason.UNREACHABLE]
        assert 0 < len(carried) <= 4
        gone.set()


def test_damage_is_detected_before_a_file_gets_its_final_name(plain):
    footer, other, sound = (plain.write_run(f"p0.0.{number}.1") for number in range(3))
    told = known(other)
    for path, at in ((footer, -100), (other, 100)):
        data = bytearray(path.read_bytes())
        data[at] ^= 1
        path.write_bytes(data)
    with plain.fetcher() as fetcher:
        fetcher.add([plain.wanted(footer.name, 3), plain.wanted(other.name, WHOLE, **told)])
        fetcher.add([plain.wanted(sound.name, WHOLE, size=7)])
        assert [(one.reason, one.input.name) for one in sorted(plain.told(3), key=str)] == [
            (LossReason.CORRUPT, path.name) for path in (footer, other, sound)
        ]
    assert list(plain.target.iterdir()) == []


@pytest.mark.parametrize(("job", "key"), [(JOB, bytes(32)), ("sums", KEY), (JOB, b"s" * 32)])
def test_a_fetch_without_the_job_key_is_refused(plain, soon, job, key):
    path = plain.write_run("p0.0.0.1")
    plain.server.serve("sums", b"s" * 32, os.fsencode(plain.source))
    with plain.fetcher(job, key) as fetcher:
        fetcher.add([plain.wanted(path.name, 1)])
        assert [one.reason for one in plain.told()] == [LossReason.UNREACHABLE]


def test_a_man_in_the_middle_gets_no_data(tmp_path, soon):
    """He has a certificate of his own, and passes on what both sides say."""
    certificate = own_certificate(os.fsencode(tmp_path))._replace(binding=b"the server's own certificate has")
    with DataPort(tmp_path, certificate) as port, port.fetcher() as fetcher:
        fetcher.add([port.wanted(port.write_run("p0.0.0.1").name, 1)])
        assert [one.reason for one in port.told()] == [LossReason.UNREACHABLE]


def test_a_full_disk_ends_all_fetches_and_is_reported_once(plain, tmp_path):
    paths = [plain.write_run(f"p0.0.{number}.1", 1 << 18) for number in range(3)]
    with contextlib.closing(DiskBudget.create(os.fsencode(tmp_path / "disk"), 2 << 20)) as disk:
        with plain.fetcher(disk=disk) as fetcher:
            fetcher.add([plain.wanted(path.name, WHOLE) for path in paths])
            while not isinstance(told := plain.told()[0], BudgetError):
                assert isinstance(told, Fetched)
            fetcher.cancel()
        assert plain.news.empty()
        assert disk.held == 0
    assert list(plain.target.iterdir()) == []


def test_cancel_in_the_middle_leaves_no_file_and_no_thread(port):
    small = port.write_run("p0.0.0.1")
    large = port.write_run("p0.0.1.1", 1 << 20)
    reached = threading.Event()
    gone = threading.Event()
    with relay(port.port, 1 << 20, then=lambda: reached.set() or gone.wait()) as (between, _):
        fetcher = port.fetcher()
        fetcher.add([port.wanted(small.name, 1)])
        port.told()
        fetcher.add([port.wanted(large.name, WHOLE, between, **known(large))])
        reached.wait(30)
        fetcher.cancel()
        left = [*port.target.iterdir(), *[one for one in threading.enumerate() if one.name.startswith("fetch")]]
        gone.set()
    assert left == []


def test_the_clock_ends_if_the_fetcher_is_closed_while_it_waits_for_the_lock(plain):
    class Lock:
        def __enter__(self):
            wanted.set()
            closed.wait(30)
            lock.acquire()

        def __exit__(self, *error):
            lock.release()

    fetcher = plain.fetcher()
    wanted = threading.Event()
    closed = threading.Event()
    lock = fetcher._lock
    clock = fetcher._threads[0]
    with lock:
        fetcher._lock = Lock()
        fetcher._has_deadline.notify()
    assert wanted.wait(30)
    fetcher._lock = lock
    fetcher.close()
    closed.set()
    clock.join(5)
    assert not clock.is_alive()
