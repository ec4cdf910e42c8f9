"""Counters that processes share: added to and raised in one step. Most system calls are tested where they are used."""

import mmap
import os
import select
import signal
import struct
import subprocess
import threading

import pytest
from each import each

from mrcore.kernels.system.process import atomic_add, atomic_add_below, atomic_max, memfd_create, pidfd_open, signal_if

INT64_MIN = -(2**63)
INT64_MAX = 2**63 - 1


def counters(shared: mmap.mmap | bytearray, count: int) -> list[int]:
    return list(struct.unpack_from(f"={count}q", shared))


def test_a_counter_has_its_eight_bytes_and_no_others() -> None:
    shared = bytearray(24)
    assert [atomic_add(shared, 1, delta) for delta in (5, -7, 0, INT64_MAX)] == [5, -2, -2, INT64_MAX - 2]
    assert counters(shared, 3) == [0, INT64_MAX - 2, 0]
    for value, expected in ((-5, 0), (3, 3), (2, 3), (INT64_MIN, 3), (INT64_MAX, INT64_MAX)):
        atomic_max(shared, 2, value)
        assert counters(shared, 3) == [0, INT64_MAX - 2, expected]


def test_an_atomic_add_succeeds_only_within_its_limit() -> None:
    shared = bytearray(16)
    added = ((5, 9, 5), (4, 9, 9), (1, 9, -1), (0, 9, 9), (0, 8, -1), (INT64_MAX, INT64_MAX, -1), (1, INT64_MAX, 10))
    for delta, limit, expected in added:
        assert atomic_add_below(shared, 1, delta, limit) == expected
    assert counters(shared, 2) == [0, 10]
    for delta, limit in ((-1, 5), (5, -1)):
        with pytest.raises(ValueError, match="below 0, got -1"):
            atomic_add_below(shared, 1, delta, limit)


@each(("size", "index"), [(0, 0), (7, 0), (8, 1), (15, 1), (4096, 512), (8, 2**40)])
def test_a_counter_outside_of_the_memory_is_refused(size: int, index: int) -> None:
    for call in (atomic_add, atomic_max):
        with pytest.raises(IndexError, match=f"counter {index} is outside the shared buffer of {size} bytes"):
            call(bytearray(size), index, 1)
        with pytest.raises(OverflowError):
            call(bytearray(size), -1, 1)


def test_processes_and_threads_lose_no_addition() -> None:
    shared = mmap.mmap(-1, 4096)

    def add() -> None:
        for value in range(10_000):
            atomic_add(shared, 0, 1)
            atomic_max(shared, 1, value)

    children = []
    for _ in range(3):
        child = os.fork()
        if not child:
            add()
            os._exit(0)
        children.append(child)
    threads = [threading.Thread(target=add) for _ in range(2)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert [os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) for child in children] == [0, 0, 0]
    assert counters(shared, 2) == [50_000, 9_999]


def test_memory_that_cannot_be_written_is_refused() -> None:
    with pytest.raises(BufferError):
        atomic_add(b"12345678", 0, 1)  # type: ignore[arg-type]


def test_a_file_in_memory_keeps_its_bytes_and_is_not_inherited():
    with open(memfd_create("text"), "w+b", buffering=0) as file:
        file.write(b"abc")
        assert (os.pread(file.fileno(), 9, 1), os.get_inheritable(file.fileno())) == (b"bc", False)


def test_a_process_descriptor_signals_only_its_process_and_reports_its_exit():
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as child, open(pidfd_open(child.pid), "rb") as watch:
        signal_if(child.pid, signal.SIGKILL, lambda: False)
        signal_if(child.pid, signal.SIGTERM, lambda: True)
        assert select.select([watch], [], [], 20)[0]
        assert child.wait() == -signal.SIGTERM
    assert pidfd_open(child.pid) == -1
    signal_if(child.pid, 0, lambda: True)  # it has ended: no error
