"""Lets other processes ask a running stream how far it is, and end it.

The stream listens on a Unix socket in the folder of its state, for processes of the same user. A connection brings one
request, and gets one answer, each a line of JSON::

    {"ask": "status"}    {"state": "running", "epoch": 12, ...}
    {"ask": "stop"}      {"outcome": "stopped", "error": ""}      when the stream has ended, and its state is free
    {"ask": "drain"}     {"outcome": "drained", "error": ""}      the same
    {"ask": "view", "view": "words", "request": {...}}
                         {"answer": {"epoch": 12, ...}}           see mrcore/streaming/view/view.py
    {"ask": "cut"}       {"data": "..."}                          ends an epoch; the cut, encoded
    {"ask": "plan", "view": "words"}
                         {"data": "..."}                          the pickle of the plan that makes the view's rows
    anything else        {"error": "..."}

:class:`mrcore.streaming.runner.status.StreamStatus` says what a status has.

A thread answers. The loop of the stream could do it where it waits for input, but while there is some it never waits,
and a slow client must not delay an epoch.
"""

from __future__ import annotations

import contextlib
import errno
import os
import socket
import threading
import time
from typing import Literal, TypeVar

import msgspec

from mrcore.engine.udf.interpreter_settings import with_decimal_context
from mrcore.errors import MrcoreError, ProtocolError, UsageError, plain_text, shown
from mrcore.net.unix_socket import SOCKET, connect, is_ours, listen
from mrcore.runtime.handle import outcome_of
from mrcore.storage.job_history.stream_records import begin_record, end_record, is_stream_running
from mrcore.streaming.runner.publisher import Publisher
from mrcore.streaming.runner.status import StreamStatus, status_of_loop
from mrcore.streaming.view.view import ViewAnswer, ViewRequest, view_of
from mrcore.windowing.times import TIME_MAX

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping
    from types import TracebackType

    from mrcore.streaming.runner.loop import StreamLoop
    from mrcore.streaming.sinks.served_end import ServedSink

T = TypeVar("T")
REQUEST_BYTES_MAX = 4096
ANSWER_BYTES_MAX = 4 << 20
PATIENCE_S = 1.0
"""How long a client may take to send its request, and to read the answer."""
WAITING_MAX = 100
"""How many clients may wait for the end of the stream. One more, and the first of them is let go."""
ANSWER_S = 10.0
"""How long a client waits for a status, and for a stream that has just been started and does not listen yet."""
_AGAIN_S = 0.05


class Request(msgspec.Struct, frozen=True):
    """What a client wants.

    Attributes:
        view: name of the view that is to answer ``request``; empty: the only one.
    """

    ask: Literal["status", "stop", "drain", "view", "cut", "plan"]
    view: str = ""
    request: ViewRequest = ViewRequest()


class ViewAnswered(msgspec.Struct, frozen=True, omit_defaults=True):
    """What a view says. Without answer and error, it is not whole yet."""

    answer: ViewAnswer | None = None
    error: str = ""


class Given(msgspec.Struct, frozen=True, omit_defaults=True):
    """What a batch job needs of a stream, or why it does not get that."""

    data: bytes = b""
    error: str = ""


class Ended(msgspec.Struct, frozen=True):
    """How a stream has ended; see :class:`mrcore.storage.job_history.stream_records.StreamRecord`."""

    outcome: str
    error: str = ""


class StreamControl:
    """The door of a stream for others; a context manager around the time in which the stream has its state open.

    Args:
        state: path of its folder.
        output: where its rows go, as text.
    """

    def __init__(self, state: bytes, output: str) -> None:
        self._state = state
        self._output = output
        self._ended = Ended("failed")
        self._waiting: list[socket.socket] = []
        self._publisher: Publisher | None = None

    def __enter__(self) -> StreamControl:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        """Tells those who wait that the stream has ended. By now another process may go on with the state."""
        if error is not None:
            self._ended = _ended_by(error)
        if self._publisher is not None:  # only now is the last snapshot on the disk
            self._publisher.publish()
        for peer in self._waiting:
            with contextlib.suppress(OSError):  # it has left
                _send(peer, self._ended)
            peer.close()

    @contextlib.contextmanager
    def attend(self, loop: StreamLoop, views: Mapping[str, ServedSink]) -> Iterator[None]:
        """Answers requests while the body runs the stream, and keeps its record."""
        self._views = views
        record = begin_record(self._state, self._output)
        publisher = Publisher(loop)
        self._publisher = publisher
        listener = self._listen(loop)
        try:
            yield
            self._ended = Ended("drained" if loop.progress.watermark == TIME_MAX else "stopped")
        except BaseException as error:
            self._ended = _ended_by(error)
            raise
        finally:
            publisher.stop()
            if listener is not None:
                with contextlib.suppress(OSError):  # somebody has removed the folder
                    os.unlink(os.path.join(self._state, SOCKET))
                listener.shutdown(socket.SHUT_RDWR)  # wakes the thread
                self._thread.join()
                listener.close()
            end_record(record, self._ended.outcome, self._ended.error)

    def _listen(self, loop: StreamLoop) -> socket.socket | None:
        try:
            listener = listen(self._state)
        except (OSError, MrcoreError):  # some file systems have no sockets: signals end the stream all the same
            return None
        listener.setblocking(True)
        serve = with_decimal_context(self._serve)  # it pickles the plans of views
        self._thread = threading.Thread(target=serve, args=(listener, loop), name="mrcore-control", daemon=True)
        self._thread.start()
        return listener

    def _serve(self, listener: socket.socket, loop: StreamLoop) -> None:
        while True:
            try:
                peer, _ = listener.accept()
            except OSError as error:
                if error.errno == errno.EINVAL:  # it was shut down
                    return
                time.sleep(_AGAIN_S)  # no descriptor is free just now
                continue
            is_to_wait = False
            with contextlib.suppress(OSError):  # the client has left, or takes too long
                peer.settimeout(PATIENCE_S)
                is_to_wait = is_ours(peer) and self._is_to_wait(peer, loop)
            if is_to_wait:
                self._waiting.append(peer)
            if not is_to_wait or len(self._waiting) > WAITING_MAX:
                (self._waiting.pop(0) if is_to_wait else peer).close()

    def _is_to_wait(self, peer: socket.socket, loop: StreamLoop) -> bool:
        """Answers a request, unless the end of the stream is the answer."""
        line = peer.recv(REQUEST_BYTES_MAX)  # so small a message comes in one piece
        try:
            request = msgspec.json.decode(line, type=Request)
        except msgspec.MsgspecError as error:
            _send(peer, {"error": f"invalid request: {error}"})
            return False
        if request.ask in ("status", "view"):
            _send(peer, status_of_loop(loop) if request.ask == "status" else self._answer(request))
            return False
        if request.ask in ("cut", "plan"):
            _send(peer, self._give(request, loop))
            return False
        loop.stop(drains=request.ask == "drain")
        return True

    def _give(self, request: Request, loop: StreamLoop) -> Given:
        from mrcore.engine.udf.pickling import dump_program

        try:
            if request.ask == "plan":
                return Given(dump_program(view_of(self._views, request.view).end.plan))
            return Given(loop.cut().result(ANSWER_S / 2).encode())
        except TimeoutError:  # others wait for this thread
            return Given(error=f"the stream is too busy to end an epoch: {shown(self._state)}: try again later")
        except MrcoreError as error:
            return Given(error=plain_text(str(error)))

    def _answer(self, request: Request) -> ViewAnswered:
        try:
            found = view_of(self._views, request.view)
        except UsageError as error:
            return ViewAnswered(error=str(error))
        if (view := found.memory) is None:
            return ViewAnswered(error=f"the view is in a folder: {shown(found.end.at)}: read it with mr.serve()")
        if not view.is_whole:
            return ViewAnswered()
        answer = view.ask(request.request)
        size = sum([len(key) + len(row) for key, row in answer.rows])
        if 2 * size > ANSWER_BYTES_MAX:
            return ViewAnswered(error=f"response of {size:,} bytes is too large: request fewer rows with limit=")
        return ViewAnswered(answer)


def ask_status(state: bytes) -> StreamStatus | None:
    """Returns how far a running stream is; None: it does not run.

    Args:
        state: path of the folder of its state.

    Raises:
        MrcoreError: it does not answer.
    """
    answer = _ask(state, Request("status"), ANSWER_S)
    return _decode(answer, StreamStatus) if answer else None


def ask_to_end(state: bytes, *, drains: bool) -> Ended | None:
    """Has a running stream stopped or drained, and waits for its end; None: it does not run, or was killed meanwhile.

    Raises:
        MrcoreError: it does not listen.
    """
    answer = _ask(state, Request("drain" if drains else "stop"), None)
    return _decode(answer, Ended) if answer else None


def ask_for(state: bytes, what: Literal["cut", "plan"], view: str = "") -> bytes:
    """Returns a new cut of a running stream, or the plan of one of its views; see the module.

    Raises:
        MrcoreError: it does not run, does not answer, or says why it cannot.
    """
    answer = _ask(state, Request(what, view), 6 * ANSWER_S)
    given = _decode(answer, Given) if answer else Given(error=f"stream not running: {shown(state)}: start it again")
    if given.error:
        raise MrcoreError(given.error)
    return given.data


def ask_view(state: bytes, view: str, request: ViewRequest) -> ViewAnswer:
    """Returns what a view of a running stream answers.

    Args:
        view: its name; empty: the only one.

    Raises:
        UsageError: there is no such view, the request or its answer is too large, or the stream does not run.
        MrcoreError: it does not answer.
    """
    if len(request.key or b"") + len(request.start or b"") + len(request.stop or b"") > REQUEST_BYTES_MAX // 2:
        raise UsageError(f"key longer than {REQUEST_BYTES_MAX // 4:,} bytes: look it up in the stream's own process")
    until_s = time.monotonic() + ANSWER_S
    while is_stream_running(state):
        found = _exchange(state, Request("view", view, request), ANSWER_S)
        answered = _decode(found, ViewAnswered) if found else ViewAnswered()  # it was killed, and runs again
        if answered.error:
            raise UsageError(answered.error)
        if answered.answer is not None:
            return answered.answer
        if time.monotonic() > until_s:
            raise MrcoreError(f"the stream is still replaying its input: {shown(state)}: try again later")
        time.sleep(_AGAIN_S)
    raise UsageError(f"the stream of this view is not running: {shown(state)}: start it again to resume")


def _ask(state: bytes, request: Request, patience_s: float | None) -> bytes:
    """Returns the answer of a stream; empty: it does not run any more."""
    until_s = None
    while not (answer := _exchange(state, request, patience_s)) and is_stream_running(state):
        if until_s is None:  # it is about to end, or took us for somebody who says nothing
            until_s = time.monotonic() + ANSWER_S
        elif time.monotonic() > until_s:
            raise _silent(state)
        time.sleep(_AGAIN_S)
    return answer


def _exchange(state: bytes, request: Request, patience_s: float | None) -> bytes:
    """Sends a request and returns the answer; empty: the stream has ended meanwhile."""
    answer = b""
    peer = _connect(state)
    if peer is None:
        return answer
    with peer, contextlib.suppress(ConnectionError):
        try:
            peer.settimeout(patience_s)
            _send(peer, request)
            while len(answer) < ANSWER_BYTES_MAX and (piece := peer.recv(ANSWER_BYTES_MAX)):
                answer += piece
        except TimeoutError as error:
            raise _silent(state) from error
    return answer


def _connect(state: bytes) -> socket.socket | None:
    until_s = time.monotonic() + ANSWER_S
    while is_stream_running(state):
        try:
            return connect(state)
        except OSError as error:  # it does not listen yet
            if time.monotonic() > until_s:
                raise _silent(state) from error
            time.sleep(_AGAIN_S)
    return None


def _decode(answer: bytes, kind: type[T]) -> T:
    try:
        return msgspec.json.decode(answer, type=kind)
    except msgspec.MsgspecError as error:
        text = answer[:100].decode(errors="backslashreplace")
        raise ProtocolError(f"invalid response: {shown(text)}: is the stream run by another mrcore release?") from error


def _silent(state: bytes) -> MrcoreError:
    return MrcoreError(
        f"the stream is running but not responding: {shown(state)}: kill its process, which 'mrcore stream list' shows"
    )


def _ended_by(error: BaseException) -> Ended:
    if isinstance(error, BrokenPipeError):  # the reader of its rows has had enough
        return Ended("stopped")
    return Ended(outcome_of(error), plain_text(str(error) if isinstance(error, MrcoreError) else repr(error)))


def _send(peer: socket.socket, message: object) -> None:
    peer.sendall(msgspec.json.encode(message) + b"\n")
