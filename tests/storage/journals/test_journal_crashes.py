"""Every crash of a journal: at each call of the disk, with every set of unsynced blocks that may have reached it.

Somebody else may append in the midst of any call that allows it.
"""

import copy
import errno
import itertools
import os
from pathlib import Path

import pytest
from each import each
from faulty_disk import Content, FaultyDisk, Stop

from mrcore.errors import CorruptionError, DiskFullError, MrcoreError
from mrcore.storage.journals.disk import RealDisk
from mrcore.storage.journals.journal import open_journal
from mrcore.storage.journals.journal_generation import NAME, NEW


class Story:
    """What was appended, how much of it was written, and how much was promised to be durable.

    Args:
        is_busy: whether somebody else appends a record at each call of the disk that does not exclude it.
    """

    def __init__(self, is_busy=False):
        self.appended = []
        self.written = 0
        self.promised = 0
        self._is_busy = is_busy
        self._journal = None

    def play(self, disk):
        """Batches of several sizes, synced or not, two compactions, two openings."""
        with self.open(disk) as journal:
            self.add(journal, 2)
            self.add(journal, 0)
            self.add(journal, 1, size=0)
            self.compact(journal)
            self.add(journal, 1, sync=False)
            self.add(journal, 2, sync=False)
            self.sync(journal)
            self.add(journal, 1, sync=False)
        with self.open(disk) as journal:
            self.add(journal, 1, size=20)
            self.add(journal, 1, sync=False)
            self.compact(journal)
            self.add(journal, 1)

    def open(self, disk):
        self._journal = None
        disk.meanwhile = self._interrupt
        self._journal, _ = open_journal(disk, 7)
        return self._journal

    def _interrupt(self):
        journal = self._journal
        may = self._is_busy and journal and journal._syncing.locked() and not journal._writing.locked()
        if may and len(self.appended) < 20:
            self.add(journal, 1, sync=False)

    def add(self, journal, count, size=3, sync=True):
        first = len(self.appended)
        self.appended += [b"%d" % number + b"x" * size for number in range(first, first + count)]
        assert journal.append(self.appended[first:], sync=sync) == first
        self.written = max(self.written, first + count)  # others may have appended since
        if sync:
            self.promised = first + count

    def sync(self, journal):
        written = self.written
        journal.sync()
        self.promised = written

    def compact(self, journal):
        written = self.written
        position = journal.position
        self.add(journal, 1)  # after the snapshot
        self.add(journal, 1, sync=False)
        last = self.written
        journal.compact(b"|".join(self.appended[:written]), position)
        self.promised = last

    def found(self, recovery):
        """All records, from the snapshot on: what was promised at least, and nothing that was not appended."""
        records = (recovery.snapshot.split(b"|") if recovery.snapshot else []) + recovery.records
        assert self.promised <= len(records)
        assert records == self.appended[: len(records)]
        return records

    def go_on(self, disk):
        """Opens the journal, appends to it, and loses power: nothing may be lost any more."""
        journal, recovery = open_journal(disk, 8)
        records = self.found(recovery)
        (left,) = disk.after_power_loss()
        again = open_journal(left, 8)[1]
        assert self.found(again) == records and again.dropped_bytes == 0
        journal.append([b"more"])
        (left,) = disk.after_power_loss()
        assert open_journal(left, 8)[1].records == [*recovery.records, b"more"]


def calls_of_the_story(is_busy):
    disk = FaultyDisk()
    Story(is_busy).play(disk)
    return disk.calls


CALLS = [(is_busy, at) for is_busy in (False, True) for at in range(calls_of_the_story(is_busy))]


def stopped(is_busy, at, fault=None):
    """A disk on which the story broke off at a call, and the story."""
    disk = FaultyDisk().breaking(at, fault or Stop())
    story = Story(is_busy)
    with pytest.raises((Stop, MrcoreError)):
        story.play(disk)
    return disk.sound(), story


def thinned_out(found, count):
    """About so many of them, from the first to the last."""
    found = list(found)
    return found[:: max(1, len(found) // count)]


@each(("is_busy", "at"), CALLS)
def test_a_journal_recovers_from_power_loss_at_any_call_with_any_surviving_blocks(is_busy, at):
    disk, story = stopped(is_busy, at)
    for left in thinned_out(disk.after_power_loss(), 12):
        story.go_on(left)


@pytest.mark.slow
@each(("is_busy", "at"), CALLS[::4])
def test_a_journal_recovers_from_a_second_power_loss_during_recovery(is_busy, at):
    disk, story = stopped(is_busy, at)
    for outcome in thinned_out(disk.after_power_loss(), 4):
        for again in itertools.count():
            second = copy.deepcopy(outcome).breaking(again, Stop())
            try:
                open_journal(second, 8)[0].abandon()
            except Stop:
                for left in thinned_out(second.sound().after_power_loss(), 4):
                    story.go_on(left)
            else:
                break


@each(("is_busy", "at"), CALLS)
def test_the_process_is_killed_at_any_call_and_keeps_all_that_was_written(is_busy, at):
    disk, story = stopped(is_busy, at)
    story.promised = story.written
    story.go_on(disk)


@each(("is_busy", "at"), CALLS)
def test_a_journal_recovers_from_any_failed_call_even_if_a_sync_leaves_clean_pages(is_busy, at):
    code = (errno.EIO, errno.ENOSPC)[at % 2]
    disk, story = stopped(is_busy, at, OSError(code, os.strerror(code)))
    for left in thinned_out(disk.after_power_loss(), 5):
        story.go_on(left)
    story.go_on(disk)


def test_an_old_journal_is_the_same_wherever_its_first_opening_breaks_off():
    data = Path(__file__).with_name("journal-version-1").read_bytes()
    for at in itertools.count():
        disk = FaultyDisk({NAME: Content(data)}).breaking(at, Stop())
        try:
            open_journal(disk, 8)
        except Stop:
            for left in (*disk.sound().after_power_loss(), disk):
                assert open_journal(left, 9)[1] == (2, b"snapshot", [b"run", b"", b"more"], 0)
        else:
            break
    assert at > 5


@each("broken", ["write", "sync"])
def test_a_journal_that_failed_takes_nothing_more_until_it_is_opened_again(broken):
    disk = FaultyDisk()
    journal, _ = open_journal(disk, 7)
    journal.append([b"kept"])
    disk.breaking(["write", "sync"].index(broken), OSError(errno.ENOSPC, "full"))
    with pytest.raises(DiskFullError, match="no space left: disk/journal"):
        journal.append([b"lost"])
    for call in (lambda: journal.append([b"more"], sync=False), journal.sync, lambda: journal.compact(b"")):
        with pytest.raises(MrcoreError, match="journal failed or was closed: disk/journal: reopen it"):
            call()
    calls = disk.calls
    journal.close()
    assert disk.calls == calls, "a failed sync is not tried again, nor anything written behind it"
    assert open_journal(disk, 7)[1].records[0] == b"kept"


def test_a_torn_batch_of_many_records_whose_first_block_is_lost_is_a_torn_tail():
    disk = FaultyDisk()
    story = Story()
    journal, _ = open_journal(disk, 7)
    story.add(journal, 3)
    whole = journal.size
    disk.breaking(1, Stop())  # at the sync
    with pytest.raises(Stop):
        story.add(journal, 4, size=40)
    content = disk.files[NAME]
    blocks = sorted(content.dirty)
    torn = content.mixed(blocks[3:], len(content.live), bytes(len(content.live)))
    assert torn[-40:] == story.appended[-1][-40:], "the last record is there"
    _, recovery = open_journal(FaultyDisk({NAME: Content(torn)}), 7)
    assert recovery.records == story.appended[:3]
    assert recovery.dropped_bytes == len(content.live) - whole


def test_blocks_of_an_older_generation_or_another_journal_are_garbage():
    """They hold sound batches, at the very bytes where they would stand here."""

    def journal_of(salt, generations, batches):
        disk = FaultyDisk()
        story = Story()
        journal, _ = open_journal(disk, salt)
        for _ in range(generations - 1):
            journal.compact(b"")
        for _ in range(batches):
            story.add(journal, 1)
        return bytes(disk.files[NAME].live), story

    for other in (journal_of(7, 2, 4)[0], journal_of(8, 3, 4)[0]):
        data, story = journal_of(7, 3, 2)
        assert len(data) < len(other)
        disk = FaultyDisk({NAME: Content(data + other[len(data) :])})
        _, recovery = open_journal(disk, 7)
        assert story.found(recovery) == story.appended
        assert recovery.dropped_bytes == len(other) - len(data)


@each(("first", "again"), [(b"one", b"one"), (b"one" + b"x" * 64, b"two")])
def test_batches_that_a_loss_of_power_took_do_not_come_back(first, again):
    """The old second batch lies right behind the new first one, which may be the same as the old first one."""
    disk = FaultyDisk()
    journal, _ = open_journal(disk, 7)
    journal.append([b"synced"])
    for record in (first, b"second", b"third"):
        journal.append([record], sync=False)
    content = disk.files[NAME]
    disk = FaultyDisk({NAME: Content(content.durable, content.live)})
    journal, recovery = open_journal(disk, 7)
    assert recovery.records == [b"synced"]
    appended = [b"synced", again, b"x" * 300]
    for record in appended[1:]:
        journal.append([record], sync=False)
    content = disk.files[NAME]
    size = len(content.live)
    blocks = sorted(content.dirty)
    for count in range(len(blocks) + 1):
        left = content.mixed(blocks[:count], size, content.remains.ljust(size, b"\0"))
        found = open_journal(FaultyDisk({NAME: Content(left)}), 7)[1].records
        assert found == appended[: len(found)]


@each("damage", ["flip", "zeros", "hole"])
def test_damage_before_the_last_batch_is_never_dropped(damage):
    disk = FaultyDisk()
    story = Story()
    ends = []
    journal, _ = open_journal(disk, 7)
    for count in (1, 3, 2, 1):
        ends.append(journal.size)
        story.add(journal, count)
    data = bytes(disk.files[NAME].live)
    for at in range(ends[-1]):
        size = {"flip": 1, "zeros": 1, "hole": 60}[damage]
        bad = bytes([data[at] ^ 64]) if damage == "flip" else bytes(min(size, ends[-1] - at))
        broken = data[:at] + bad + data[at + len(bad) :]
        if broken == data:
            continue
        disk = FaultyDisk({NAME: Content(broken), NEW: Content(b"garbage")})
        with pytest.raises(CorruptionError, match=r"corrupt journal: disk/journal, byte \d+: "):
            open_journal(disk, 7)
        assert bytes(disk.files[NAME].live) == broken and not disk.locked


@pytest.fixture(params=["real", "faulty"])
def disk(request, tmp_path):
    disk = RealDisk(os.fsencode(tmp_path)) if request.param == "real" else FaultyDisk()
    yield disk
    disk.close()


def test_both_disks_keep_the_contract_of_calls(disk):
    """What can be seen of it without a loss of power."""
    disk.lock()
    file = disk.open("a")
    file.write(0, b"abcdef")
    file.write(2, b"CDEFGH")
    assert (file.size(), file.read(0, 100), file.read(6, 1), file.read(8, 9)) == (8, b"abCDEFGH", b"G", b"")
    file.truncate(3)
    file.sync()
    assert disk.open("a").read(0, 9) == b"abC"
    disk.open("b").write(0, b"new")
    disk.rename("b", "a")
    disk.sync_directory()
    assert file.read(0, 9) == b"abC", "an open file outlives its name"
    assert disk.open("a").read(0, 9) == b"new"
    assert [name for name in disk.names() if not name.endswith(".lock")] == ["a"]
    disk.unlink("a")
    assert "a" not in disk.names()
    with pytest.raises(BlockingIOError):
        (FaultyDisk.lock if isinstance(disk, FaultyDisk) else lambda d: RealDisk(d.path).lock())(disk)
    file.close()
