"""Lists of input files on a worker's disk."""

import os
import queue
import threading

import msgspec
import pytest

from mrcore.distributed.worker import input_lists
from mrcore.distributed.worker.input_lists import KEPT_S, InputLists
from mrcore.transfer.listed_inputs import InputList
from mrcore.wire.input_messages import FindInputs


class Port:
    """A data port that only notes what it is to serve."""

    def __init__(self):
        self.lists = {}

    def serve_inputs(self, name, key, files):
        self.lists[name] = key, [file.path for file in files]


def lists_in(tmp_path):
    port = Port()
    said = queue.SimpleQueue()
    lists = InputLists(os.fsencode(tmp_path / "inputs"), ("here:1",), port, said.put)

    def find(path):
        lists.find(FindInputs(5, "h", os.fsencode(path), False))
        answer = said.get(timeout=30)
        assert answer.number == 5
        return answer.error or msgspec.msgpack.decode(answer.list, type=InputList)

    return port, find


def test_a_list_is_the_same_for_the_same_files_and_outlives_the_worker(tmp_path):
    (tmp_path / "disk").mkdir()
    for name in "ba":
        (tmp_path / "disk" / name).write_text(name)
    port, find = lists_in(tmp_path)
    first = find(tmp_path / "disk")
    assert [os.path.basename(file.path) for file in first.files] == [b"a", b"b"] and first.addresses == ("here:1",)
    assert find(tmp_path / "disk/*") == first and list(port.lists) == [first.name]
    later, find = lists_in(tmp_path)
    assert later.lists == port.lists
    (tmp_path / "disk/a").write_text("other")
    assert find(tmp_path / "disk").name != first.name
    for path in (tmp_path / "inputs").iterdir():
        os.utime(path, (0, path.stat().st_mtime - KEPT_S))
    assert lists_in(tmp_path)[0].lists == {}


@pytest.mark.parametrize("path, why", [("/no/such", "No such file"), ("a/b", "absolute"), ("/dev/zero", "as a file")])
def test_an_unreadable_path_is_reported_with_the_reason(tmp_path, path, why):
    _, find = lists_in(tmp_path)
    assert why.lower() in find(path).lower()


def test_an_overloaded_worker_refuses_a_request_at_once(tmp_path, monkeypatch):
    monkeypatch.setattr(input_lists, "WAITING_MAX", 0)
    _, find = lists_in(tmp_path)
    assert "too many file" in find("/")


def test_a_worker_without_a_thread_for_a_question_says_so(tmp_path, monkeypatch):
    def fail(*_):
        raise RuntimeError("can't start new thread")

    _, find = lists_in(tmp_path)
    monkeypatch.setattr(threading.Thread, "start", fail)
    assert ["too many file" in find("/") for _ in range(2)] == [True, True]
