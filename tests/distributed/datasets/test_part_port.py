"""A data port takes parts in their order, and gives only what is sound. There is no coordinator."""

import contextlib
import os
import socket
import types

import pytest

from mrcore.distributed.datasets import part_agent, part_sender
from mrcore.distributed.datasets.part_agent import PartAgent
from mrcore.distributed.datasets.part_port import PartPort
from mrcore.distributed.datasets.part_sender import send_part
from mrcore.distributed.datasets.part_store import PartStore
from mrcore.errors import DiskFullError, InputError, MrcoreError
from mrcore.storage.inputs.remote_files import RemoteFile, find_remote
from mrcore.storage.intermediate.budget import DiskBudget
from mrcore.transfer import part_reader
from mrcore.transfer.part_reader import PartReader
from mrcore.transfer.remote_reader import CONNECTION_ERRORS, DataConnection
from mrcore.transfer.segment_server import SegmentServer
from mrcore.wire.dataset_messages import CopyPart, Holder, PartGone, list_name
from mrcore.wire.fetch_messages import Kind
from tests.distributed.small_cluster import wait_for

ID = "0a" * 16
KEY = bytes(range(32))
LIST = list_name(ID)


class Machine:
    """A store with its data port."""

    def __init__(self, folder, name, limit=None):
        self.folder = folder / name
        self.told = []
        self.gone = []
        self.notes = []
        self.folder.mkdir()
        self.disk = DiskBudget.create(bytes(self.folder / "disk"), limit, is_machines=True)
        self.start()
        listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"plain:127.0.0.1:{listener.getsockname()[1]}"
        self.server = SegmentServer(listener)
        self.port = PartPort(self.store, self.server)
        self.store.keep_key(ID, KEY)
        self.port.serve(ID, KEY)
        self.port.open(ID)

    def start(self):
        """Starts the worker, perhaps again."""
        self.store = PartStore(
            bytes(self.folder / "datasets"),
            self.disk,
            self.told.append,
            lambda *what: self.gone.append(what),
            self.notes.append,
        )

    def parts(self):
        """Returns what the coordinator hears of the parts that are here."""
        found = []
        self.store.with_all_parts(found.extend)
        return found

    @property
    def holder(self):
        return Holder(self.folder.name, self.folder.name, (self.address,))


@pytest.fixture
def machines(tmp_path, monkeypatch):
    monkeypatch.setattr(part_sender, "UPLOAD_RETRY_S", 0.0)
    monkeypatch.setattr(part_reader, "RETRY_TIMEOUT_S", 0.0)
    found = [Machine(tmp_path, "small", 2 << 20), Machine(tmp_path, "large")]
    yield found
    for machine in found:
        machine.server.close()


def reader(machines, size, number=0):
    addresses = tuple([machine.address for machine in machines])
    file = RemoteFile("cluster", b"d/p", addresses, list_name(ID), KEY, number, size, 0, ("h",))
    return PartReader(file, b"cluster:d/p")


def test_a_part_goes_to_a_worker_with_room(machines, tmp_path):
    small, large = machines
    data = os.urandom(5_000_000)
    (tmp_path / "file").write_bytes(data)
    with pytest.raises(DiskFullError, match="no space left"):
        send_part([small.holder], ID, KEY, 0, bytes(tmp_path / "file"))
    assert small.disk.held == 0
    sent = send_part([small.holder, large.holder], ID, KEY, 0, bytes(tmp_path / "file"))
    assert (sent.size, large.disk.held) == (len(data), len(data))
    # the first one does not have it
    found = reader(machines, len(data))
    view = memoryview(bytearray(len(data)))
    assert found.read(view, 0) == len(data) and view == data
    assert found.count(10, 5, 4_000_000) == data.count(10, 5, 4_000_000)
    found.close()
    large.store.drop(ID)
    assert large.disk.held == 0
    with pytest.raises(InputError, match="no worker serves it"):
        reader(machines, len(data)).read(view, 0)


@pytest.fixture
def connect():
    """Connects to the data port of a machine."""
    with contextlib.ExitStack() as stack:
        yield lambda machine, name=LIST: stack.enter_context(
            contextlib.closing(DataConnection(machine.address, name, KEY))
        )


def test_a_task_reads_the_copy_on_its_own_disk_as_long_as_it_is_sound(machines, tmp_path):
    own, other = machines
    data = os.urandom(1_000_000)
    (tmp_path / "file").write_bytes(data)
    for machine in machines:
        send_part([machine.holder], ID, KEY, 0, bytes(tmp_path / "file"))
    agent = PartAgent(bytes(tmp_path / "agent"), (own.address,), own.server, own.disk, lambda news: None, print)
    there = reader([other, own], len(data)).file
    assert agent.prefer_local_replica(there.reference()) == there.reference()  # it has none yet
    agent._store = own.store
    file = find_remote(agent.prefer_local_replica(there.reference()))
    assert file.addresses == (own.address, other.address)
    for machine in machines:
        machine.server.forget(LIST)
    view = memoryview(bytearray(len(data)))
    with contextlib.closing(PartReader(file, b"cluster:d/p")) as found:
        assert found.read(view, 0) == len(data) and view == data  # without any data port
    with open(file.stored, "r+b") as damaged:
        damaged.write(bytes(100))
    for machine in machines:
        machine.port.serve(ID, KEY)
    with contextlib.closing(PartReader(file, b"cluster:d/p")) as found:
        assert found.read(view, 0) == len(data) and view == data
    assert own.told[-1].is_damaged and not other.told[-1].is_damaged and not own.gone
    agent.close()


def test_pieces_that_do_not_follow_each_other_are_refused(machines, connect):
    small = machines[0]
    line = connect(small)
    line.give(0, "mine", 0, b"abc")
    assert line.answer().kind is Kind.STORED
    line.give(0, "mine", 5, b"def")
    with pytest.raises(CONNECTION_ERRORS):
        line.answer()
    line = connect(small)
    line.give(0, "other", 0, b"abc")
    line.give(0, "other", 3, b"", bytes(8))
    assert [line.answer().kind for _ in range(2)] == [Kind.STORED, Kind.DAMAGED]
    line.give(1 << 16, "mine", 0, b"abc")  # no dataset has so many parts
    with pytest.raises(CONNECTION_ERRORS):
        line.answer()
    assert small.disk.held == 0 and not small.parts()


def test_an_abandoned_upload_is_removed(machines, connect):
    small = machines[0]
    line = connect(small)
    line.give(0, "mine", 0, b"abc")
    assert line.answer().kind is Kind.STORED
    small.port.discard_idle_uploads()
    assert len(os.listdir(small.folder / "datasets" / ID)) == 2
    small.port.discard_idle_uploads(0.0)
    assert os.listdir(small.folder / "datasets") == []


def test_outputs_of_jobs_take_no_parts(machines, connect, tmp_path):
    small = machines[0]
    small.server.serve("job", KEY, bytes(tmp_path))
    line = connect(small, "job")
    line.give(0, "mine", 0, b"abc")
    with pytest.raises(CONNECTION_ERRORS):
        line.answer()
    assert not small.parts()


def test_copies_damaged_at_different_offsets_are_read_whole_and_kept(machines, tmp_path):
    data = os.urandom(1_500_000)
    (tmp_path / "file").write_bytes(data)
    for machine, place in zip(machines, (300_000, 900_000), strict=True):
        send_part([machine.holder], ID, KEY, 0, bytes(tmp_path / "file"))
        with open(machine.store.path(ID, 0), "r+b") as damaged:
            damaged.seek(place)
            damaged.write(bytes(100))
    view = memoryview(bytearray(len(data)))
    with contextlib.closing(reader(machines, len(data))) as found:
        assert found.read(view, 0) == len(data) and view == data
    for machine in machines:
        assert [part.is_damaged for part in machine.parts()] == [True] and machine.gone == []


def test_many_small_parts_go_over_one_connection(machines, tmp_path, monkeypatch):
    dialled = []

    class Line(DataConnection):
        def __init__(self, *where):
            dialled.append(where)
            super().__init__(*where)

    monkeypatch.setattr(part_sender, "DataConnection", Line)
    (tmp_path / "file").write_bytes(b"small")
    for number in range(5):
        send_part([machines[0].holder], ID, KEY, number, bytes(tmp_path / "file"))
    assert len(dialled) == 1 and len(machines[0].parts()) == 5
    machines[0].server.close()
    with pytest.raises(MrcoreError, match="cannot send"):
        send_part([machines[0].holder], ID, KEY, 5, bytes(tmp_path / "file"))


def test_a_part_that_fails_after_a_long_time_is_sent_again(machines, tmp_path, monkeypatch):
    monkeypatch.setattr(part_sender, "UPLOAD_RETRY_S", 5.0)
    calls = []
    clock = [0.0]

    def _send(*about):
        clock[0] += 100.0
        calls.append(about)
        if len(calls) == 1:
            raise ConnectionResetError("the worker was started again")
        return "sent"

    monkeypatch.setattr(part_sender, "_send", _send)
    monkeypatch.setattr(part_sender, "time", types.SimpleNamespace(monotonic=lambda: clock[0], sleep=lambda s: None))
    assert send_part([machines[0].holder], ID, KEY, 0, bytes(tmp_path / "file")) == "sent"


def test_an_unrepairable_copy_is_kept_and_reported_to_the_coordinator(machines, tmp_path):
    own = machines[0]
    said = []
    (tmp_path / "file").write_bytes(b"a part")
    sent = send_part([own.holder], ID, KEY, 0, bytes(tmp_path / "file"))
    own.store.mark_corrupt(ID, 0, InputError("it cannot be read"))
    agent = PartAgent(bytes(tmp_path / "agent"), (own.address,), own.server, own.disk, said.append, print)
    agent._store = own.store
    with open(own.store.path(ID, 0), "r+b") as damaged:
        damaged.write(b"x")
    own.told.clear()
    agent.handle_order(CopyPart(ID, KEY, 0, sent.size, sent.check, ()))
    wait_for(lambda: own.told)
    agent.close()
    assert [type(one) for one in said] == [PartGone] and own.told[0].is_damaged


def test_a_worker_that_is_stopped_does_not_wait_for_a_copy_that_comes_slowly(machines, tmp_path, monkeypatch):
    own = machines[0]
    said = []
    reads = []
    endless = types.SimpleNamespace(read=lambda piece, at: reads.append(at) or 1, close=lambda: None)
    monkeypatch.setattr(part_agent, "PartReader", lambda file, path: endless)
    agent = PartAgent(bytes(tmp_path / "agent"), (own.address,), own.server, own.disk, said.append, print)
    agent.handle_order(CopyPart(ID, KEY, 0, 1 << 40, bytes(8), (own.address,)))
    wait_for(lambda: reads)
    agent.close()
    assert [one.reason for one in said] == ["the worker was stopped"]
    assert os.listdir(tmp_path / "agent" / "datasets") == []


@pytest.mark.parametrize("is_damaged", [False, True])
def test_an_upload_cannot_replace_a_part_with_other_bytes(machines, tmp_path, is_damaged):
    own = machines[0]
    (tmp_path / "file").write_bytes(b"a part")
    send_part([own.holder], ID, KEY, 0, bytes(tmp_path / "file"))
    send_part([own.holder], ID, KEY, 0, bytes(tmp_path / "file"))  # as after an answer that was lost
    if is_damaged:
        own.store.mark_corrupt(ID, 0, InputError("it cannot be read"))
    (tmp_path / "file").write_bytes(b"forged")
    with pytest.raises(MrcoreError, match="cannot send"):
        send_part([own.holder], ID, KEY, 0, bytes(tmp_path / "file"))
    assert (own.folder / "datasets" / ID / "0").read_bytes() == b"a part" and own.disk.held == 6
