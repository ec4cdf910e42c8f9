"""The background writer: group commit, and its two error policies."""

import threading
from types import SimpleNamespace

import pytest

from mrcore.net.write_thread import WriteThread


@pytest.mark.parametrize(("stop_on_error", "expected"), [(False, [[1], [2, 3]]), (True, [[1]])])
def test_items_queued_during_a_failing_write_are_written_together_or_never(stop_on_error, expected):
    began = threading.Event()
    may_end = threading.Event()
    full = OSError("full")
    written = []
    reported = []
    calls = []

    def write(items):
        written.append(items)
        began.set()
        may_end.wait()
        if items == [1]:
            raise full

    loop = SimpleNamespace(soon=calls.append)
    writer = WriteThread(loop, write, lambda *result: reported.append(result), name="test", stop_on_error=stop_on_error)
    writer.write(1)
    began.wait()
    writer.write(2)
    writer.write(3)
    may_end.set()
    writer.close()
    assert (written, writer.is_writing) == (expected, stop_on_error)
    assert reported == [(1, full), (3, None)][: len(expected)]
    for call in calls:
        call()
    assert len(reported) == len(expected), "each write is reported once"
