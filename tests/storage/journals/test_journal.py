"""The journal on a real disk: what is appended comes back; compaction, threads, limits, a full disk, two processes."""

import errno
import os
import re
import resource
import signal
import subprocess
import sys
import threading
from pathlib import Path

import pytest
from descriptors import none_left_open
from hypothesis import given
from hypothesis import strategies as st
from journal_bytes import FIRST_END, content, opened, recover

from mrcore.errors import (
    BudgetError,
    CorruptionError,
    DiskFullError,
    InputError,
    MrcoreError,
    OutputExistsError,
    UsageError,
)
from mrcore.storage.journals import journal as journal_module
from mrcore.storage.journals.disk import LOCK
from mrcore.storage.journals.journal import Recovery
from mrcore.storage.journals.journal_generation import NAME, NEW


@pytest.fixture
def path(tmp_path):
    return os.fsencode(tmp_path)


def test_appended_records_are_recovered_in_order(path):
    with opened(path)[0] as journal:
        assert journal.append([b"a", b"", b"c\0"]) == 0
        assert journal.append([]) == 3
        assert journal.append([b"d"], sync=False) == 3
    journal, recovery = opened(path)
    assert recovery == Recovery(1, None, [b"a", b"", b"c\0", b"d"], 0)
    with journal:
        assert journal.append([b"e"]) == 4
    assert recover(path).records == [b"a", b"", b"c\0", b"d", b"e"]


def test_a_new_journal_is_empty_and_private(path):
    with opened(path)[0] as journal:
        assert (journal.size, journal.generation) == (FIRST_END, 1)
    assert recover(path) == Recovery(1, None, [], 0)
    assert sorted(os.listdir(path)) == [NAME.encode(), LOCK.encode()]
    for name in os.listdir(path):
        assert os.stat(os.path.join(path, name)).st_mode & 0o777 == 0o600


@pytest.mark.parametrize("size", [0, 1, (1 << 20) - 65, 1 << 20, (1 << 20) + 1, 3 << 20])
def test_records_around_the_read_size_are_recovered(path, size):
    records = [b"before", bytes(range(256)) * (size // 256) + b"x" * (size % 256), b"after"]
    with opened(path)[0] as journal:
        for record in records:
            journal.append([record])
    assert recover(path).records == records


@given(batches=st.lists(st.lists(st.binary(max_size=40), max_size=4), max_size=5), compact_at=st.integers(0, 5))
def test_random_batches_are_recovered_after_a_compaction_at_any_point(tmp_path_factory, batches, compact_at):
    path = os.fsencode(tmp_path_factory.mktemp("journal"))
    snapshot = None
    records = []
    with opened(path)[0] as journal:
        for index, batch in enumerate(batches):
            if index == compact_at:
                snapshot = b"\0".join(records)
                journal.compact(snapshot)
                records = []
            journal.append(batch, sync=index % 2 == 0)
            records += batch
    found = recover(path)
    assert (found.snapshot, found.records, found.dropped_bytes) == (snapshot, records, 0)


def test_compaction_replaces_all_that_was_appended(path):
    with opened(path)[0] as journal:
        for index in range(100):
            journal.append([b"%d" % index], sync=False)
        journal.compact(b"hundred")
        assert (journal.generation, journal.size) == (2, FIRST_END + 4 + 7)
        assert journal.size == len(content(path))
        assert journal.append([b"next"]) == 100, "a snapshot has no number"
        assert sorted(os.listdir(path)) == [NAME.encode(), LOCK.encode()]
    assert recover(path) == Recovery(2, b"hundred", [b"next"], 0)
    with opened(path)[0] as journal:
        journal.compact(b"")
    assert recover(path) == Recovery(3, b"", [], 0), "an empty snapshot is one"


def test_what_was_appended_after_a_snapshot_was_taken_is_kept(path):
    with opened(path)[0] as journal:
        journal.append([b"a", b"b"])
        position = journal.position
        journal.append([b"c"])
        journal.append([b"d", b"e"], sync=False)
        journal.compact(b"a and b", position)
        assert journal.append([b"f"]) == 5
        with pytest.raises(UsageError, match=r"journal was compacted in the meantime: .*: get its position again"):
            journal.compact(b"", position)
    assert recover(path) == Recovery(2, b"a and b", [b"c", b"d", b"e", b"f"], 0)


def test_sync_and_compaction_may_run_concurrently_with_appends(path):
    journal, _ = opened(path)
    done = threading.Event()
    failed = []

    def disturb():
        try:
            while journal.generation == 1 or not done.is_set():
                journal.sync()
                position = journal.position
                journal.compact(b"%d" % position.sequence, position)
        except BaseException as error:
            failed.append(error)

    thread = threading.Thread(target=disturb)
    thread.start()
    try:
        for number in range(3000):
            assert journal.append([b"%d" % number], sync=number % 500 == 0) == number
    finally:
        done.set()
        thread.join()
    assert failed == []
    journal.abandon()
    found = recover(path)
    assert found.records == [b"%d" % number for number in range(int(found.snapshot), 3000)]


def test_a_compaction_that_a_crash_cut_short_leaves_nothing(path):
    with opened(path)[0] as journal:
        journal.append([b"a"])
    Path(os.fsdecode(path), NEW).write_bytes(b"mrcjnl half")
    assert recover(path) == Recovery(1, None, [b"a"], 0)
    assert NEW.encode() not in os.listdir(path)


def test_more_than_a_batch_may_hold_is_refused_and_nothing_is_lost(path, monkeypatch):
    monkeypatch.setattr(journal_module, "BATCH_BYTES_MAX", 100)
    with opened(path)[0] as journal:
        with pytest.raises(BudgetError, match=r"journal batch too large: .*: 101 bytes, the limit is 100"):
            journal.append([b"x" * 50, b"y" * 43])
        journal.append([b"x" * 50, b"y" * 42])
        journal.append([b"z" * 96])
        with pytest.raises(BudgetError):
            journal.compact(b"s" * 97)
        journal.append([b"last"])
    assert [len(record) for record in recover(path).records] == [50, 42, 96, 4]


@none_left_open()
def test_a_full_disk_is_reported_and_the_journal_recovers(path):
    journal, _ = opened(path)
    journal.append([b"kept"])
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (10_000, limits[1]))
    try:
        with pytest.raises(DiskFullError, match=r"file too large: .*/journal"):
            journal.append([b"x" * 20_000], sync=False)
        with pytest.raises(MrcoreError, match="reopen it to recover it"):
            journal.append([b"y"])
        journal.close()
        journal, recovery = opened(path)
        assert recovery.records == [b"kept"] and recovery.dropped_bytes > 9_000
        with pytest.raises(DiskFullError):
            journal.compact(b"x" * 20_000)
        journal.close()
        assert recover(path).records == [b"kept"]
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)


def test_a_sync_that_failed_is_not_tried_again(path, monkeypatch):
    journal, _ = opened(path)
    calls = []

    def failing(fd):
        calls.append(fd)
        raise OSError(errno.EIO, "Input/output error")

    monkeypatch.setattr(os, "fdatasync", failing)
    with pytest.raises(OutputExistsError, match=r"cannot write: .*/journal: input/output error"):
        journal.append([b"a"])
    with pytest.raises(MrcoreError, match="journal failed or was closed"):
        journal.sync()
    journal.close()
    assert len(calls) == 1


def test_a_disk_that_cannot_be_read_says_so(path, monkeypatch):
    opened(path)[0].close()

    def failing(*arguments):
        raise OSError(errno.EIO, "Input/output error")

    monkeypatch.setattr(os, "pread", failing)
    with pytest.raises(InputError, match=r"cannot read: .*/journal: input/output error"):
        opened(path)


HOLD = """
import os, sys, time
from mrcore.storage.journals.disk import RealDisk
from mrcore.storage.journals.journal import open_journal
journal, _ = open_journal(RealDisk(os.fsencode(sys.argv[1])), 1)
journal.append([b"synced"])
journal.append([b"not synced"], sync=False)
print("ready", flush=True)
time.sleep(100)
"""


def test_the_journal_lock_is_exclusive_and_is_released_by_a_kill(path):
    command = [sys.executable, "-P", "-c", HOLD, os.fsdecode(path)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as holder:
        try:
            assert holder.stdout.readline() == "ready\n"
            with pytest.raises(OutputExistsError, match=r"locked by another process: .*/journal: wait until it exits"):
                opened(path)
            before = content(path)
        finally:
            holder.send_signal(signal.SIGKILL)
    assert content(path) == before
    assert recover(path).records == [b"synced", b"not synced"]


def test_an_error_in_the_body_leaves_the_journal_as_it_is(path):
    with pytest.raises(ZeroDivisionError), opened(path)[0] as journal:
        journal.append([b"a"], sync=False)
        size = journal.size
        raise ZeroDivisionError
    assert len(content(path)) == size
    assert recover(path).records == [b"a"]


def test_the_worked_example_of_the_page_is_what_a_journal_writes(path):
    page = (Path(__file__).parents[3] / "docs/reference/formats/journal.md").read_text()
    dump = "".join(re.findall(r"^[0-9a-f]{8}: ((?:[0-9a-f]{2} ){1,16})", page, re.MULTILINE))
    with opened(path)[0] as journal:
        journal.append([b"run", b""])
    assert content(path) == bytes.fromhex(dump)


def test_a_journal_leaks_no_descriptors(path):
    with none_left_open():
        journal, _ = opened(path)
        journal.append([b"a"])
        journal.compact(b"s")
        with pytest.raises(OutputExistsError):
            opened(path)
        journal.close()
        journal.close()
        with pytest.raises(CorruptionError):
            recover(path, b"garbage")
