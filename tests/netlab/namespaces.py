"""Lets a thread work in the namespaces of another process; ``os`` of Python 3.11 cannot.

All of it concerns the calling thread alone. A socket stays in the network in which it was made, so one process can hold
connections of several machines.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
from collections.abc import Iterator

# of <linux/sched.h>
_NEWPID = 0x20000000
_NEWNET = 0x40000000
_libc = ctypes.CDLL(None, use_errno=True)


@contextlib.contextmanager
def network_of(pid: int) -> Iterator[None]:
    """Sockets that this thread makes, and programs that it starts, are in the network of a process."""
    with _opened("thread-self/ns/net") as home, _opened(f"{pid}/ns/net") as there:
        _check(_libc.setns(there, _NEWNET))
        try:
            yield
        finally:
            _check(_libc.setns(home, _NEWNET))


@contextlib.contextmanager
def new_processes() -> Iterator[None]:
    """The one program that this thread starts is the first process of a new pid namespace: all in it die with it."""
    with _opened("self/ns/pid") as home:
        _check(_libc.unshare(_NEWPID))
        try:
            yield
        finally:
            _check(_libc.setns(home, _NEWPID))


@contextlib.contextmanager
def processes_of(pid: int) -> Iterator[None]:
    """Programs that this thread starts are in the pid namespace of a process."""
    with _opened("self/ns/pid") as home, _opened(f"{pid}/ns/pid") as there:
        _check(_libc.setns(there, _NEWPID))
        try:
            yield
        finally:
            _check(_libc.setns(home, _NEWPID))


@contextlib.contextmanager
def _opened(name: str) -> Iterator[int]:
    fd = os.open(f"/proc/{name}", os.O_RDONLY | os.O_CLOEXEC)
    try:
        yield fd
    finally:
        os.close(fd)


def _check(result: int) -> None:
    if result:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
