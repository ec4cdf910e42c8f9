"""The thread in which a stream opens its sinks, publishes to them and closes them, so that it can read meanwhile.

All of that happens in one thread and in the order of the sinks, because a user's sinks may hold an object that is bound
to its thread, share a connection, or depend on each other's rows. Only sinks that name different commit groups
(:attr:`mrcore.StreamSink.commit_group`) commit at the same time, in further threads.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import contextvars
import itertools
import sys
import threading

from mrcore.connectors.outages import STOPPING_S
from mrcore.net.thread_pool import ThreadPool

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from concurrent.futures import Future

    from mrcore.connectors.outages import Outages

    Call = Callable[[], object]

SWITCH_INTERVAL_S = 0.00025
"""The interpreter's switch interval during commits.

A sink needs the GIL back after each round trip, and a busy Python function would hold it for 5 ms by default.
"""

_owner = threading.local()


def stream_thread() -> threading.Thread:
    """Returns the thread of the stream for which the current thread publishes, or else the current thread."""
    return getattr(_owner, "thread", None) or threading.current_thread()


@contextlib.contextmanager
def _switching_quickly() -> Iterator[None]:
    """Lowers the interpreter's switch interval during a block, unless another stream or the user has done so."""
    usual_s = sys.getswitchinterval()
    is_lowered = usual_s > 2 * SWITCH_INTERVAL_S
    if is_lowered:
        sys.setswitchinterval(SWITCH_INTERVAL_S)
    try:
        yield
    finally:
        if is_lowered:
            sys.setswitchinterval(usual_s + 1e-7)  # the interpreter rounds down to microseconds


class PublishingThread:
    """Runs sink calls in order on a background thread. The thread that creates it must call :meth:`close`."""

    def __init__(self, outages: Outages) -> None:
        self._outages = outages
        self._stream_thread = threading.current_thread()
        self._context = contextvars.copy_context()  # carries the decimal context and the wording of notes
        self._pool = ThreadPool(1, "mrcore-publish")
        self._last: Future[None] | None = None

    def submit(self, call: Call) -> Future[None]:
        """Queues a call, and returns its future."""
        self._last = self._pool.submit(self._context.run, self._run, [call])
        return self._last

    @_switching_quickly()
    def run_commits(self, commits: Sequence[tuple[str, Call]]) -> None:
        """Runs (commit group, commit) pairs, different groups concurrently. Call it on the publishing thread.

        A commit without a group never overlaps with another commit.
        """
        for _, neighbours in itertools.groupby(commits, key=lambda pair: bool(pair[0])):
            groups: dict[str, list[Call]] = {}
            for group, commit in neighbours:
                groups.setdefault(group, []).append(commit)
            if len(groups) == 1:
                self._run(*groups.values())
            else:
                self._run_concurrently(list(groups.values()))

    def _run_concurrently(self, groups: Sequence[Sequence[Call]]) -> None:
        with ThreadPool(len(groups), "mrcore-commit") as pool:
            futures = [pool.submit(contextvars.copy_context().run, self._run, calls) for calls in groups]
            for future in concurrent.futures.as_completed(futures):
                if (error := future.exception()) is not None:
                    self._wind_down(futures, STOPPING_S)
                    raise error

    def _run(self, calls: Sequence[Call]) -> None:
        _owner.thread = self._stream_thread
        for call in calls:
            call()

    def abandon(self, grace_s: float) -> None:
        """Waits for the running call and ignores its error. After ``grace_s``, it stops retrying its servers."""
        if self._last is not None:
            self._wind_down([self._last], grace_s)

    def _wind_down(self, futures: Sequence[Future[None]], grace_s: float) -> None:
        """Waits for the futures, making them give up on unavailable servers after ``grace_s`` seconds."""
        if concurrent.futures.wait(futures, grace_s).not_done:
            with self._outages.giving_up():
                concurrent.futures.wait(futures)

    def close(self, last_call: Call) -> None:
        """Abandons the running call, runs ``last_call``, and stops the thread."""
        self.abandon(0)
        with self._pool:
            self.submit(last_call).result()
