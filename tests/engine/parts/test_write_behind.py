"""Text that is written behind arrives whole and in order, errors reach the caller, and no thread stays."""

import threading

import pytest

from mrcore.engine.parts.write_behind import write_behind
from mrcore.errors import DiskFullError


def has_writer():
    return any(thread.name == "mrcore-write" for thread in threading.enumerate())


def test_pieces_arrive_in_order_although_their_buffer_is_reused():
    written = []
    buffer = bytearray(300_000)
    with write_behind(written.append) as write:
        for value in range(20):
            buffer[:] = bytes([value]) * len(buffer)
            write(memoryview(buffer))
    assert b"".join(written) == b"".join([bytes([value]) * len(buffer) for value in range(20)])
    assert not has_writer()


@pytest.mark.parametrize("pieces", [1, 100])
def test_an_error_of_the_writer_is_raised_even_after_the_last_piece(pieces):
    def fail(piece):
        raise DiskFullError("no space left")

    with pytest.raises(DiskFullError), write_behind(fail) as write:
        write(bytes(pieces << 18))
    assert not has_writer()


def test_an_error_of_the_caller_ends_the_thread():
    with pytest.raises(KeyboardInterrupt), write_behind(len) as write:
        write(b"text")
        raise KeyboardInterrupt
    assert not has_writer()
