"""The pool of request threads, with the time-out of an idle thread under the control of the test."""

import queue
import threading
import types

import pytest

from mrcore.storage.stores import request_threads

PATIENCE_S = 20


def run_in(pool):
    """Submits a call, and returns a queue that gets the thread which makes it."""
    threads = queue.SimpleQueue()
    pool.submit(lambda: threads.put(threading.current_thread()))
    return threads


def test_a_request_that_arrives_as_an_idle_thread_times_out_loses_no_later_one(monkeypatch):
    is_idle = threading.Event()
    may_time_out = threading.Event()

    class TimesOutOnce(queue.SimpleQueue):
        def get(self, block=True, timeout=None):
            if timeout is not None and not is_idle.is_set():
                is_idle.set()
                may_time_out.wait(PATIENCE_S)
                raise queue.Empty
            return super().get(block, timeout)

    monkeypatch.setattr(request_threads, "queue", types.SimpleNamespace(SimpleQueue=TimesOutOnce, Empty=queue.Empty))
    monkeypatch.setattr(request_threads, "_IDLE_S", 0)
    pool = request_threads._Pool()
    thread = run_in(pool).get(timeout=PATIENCE_S)
    assert is_idle.wait(PATIENCE_S)
    racing = run_in(pool)
    may_time_out.set()
    assert racing.get(timeout=PATIENCE_S) is thread
    thread.join(PATIENCE_S)
    assert not thread.is_alive()
    assert run_in(pool).get(timeout=PATIENCE_S) is not thread


def test_a_call_that_got_no_thread_does_not_run_later(monkeypatch):
    def refuse(work):
        raise RuntimeError("can't start new thread")

    pool = request_threads._Pool()
    calls = []
    with monkeypatch.context() as patch, pytest.raises(MemoryError):
        patch.setattr(request_threads, "start_thread", refuse)
        pool.submit(lambda: calls.append("refused"))
    run_in(pool).get(timeout=PATIENCE_S)
    assert not calls
