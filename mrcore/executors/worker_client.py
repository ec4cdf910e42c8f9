"""A worker's side of one connection to a coordinator: it registers, runs the attempts that it is given, and reports.

The main thread runs attempts, because signals and users' functions expect that thread. A second one listens: it sends
heartbeats, takes requests to start and to stop attempts, and interrupts the main thread when its attempt is no longer
wanted. The coordinator's side kills a process that does not react to the interrupt.

If the coordinator ends while an attempt runs, this process ends too, because nobody would take the result. It does not
count its lease, and takes no notice of answers to its heartbeats (``heard``): somebody may stop a driver with Ctrl-Z,
and when the driver goes on, it must find its processes and their attempts alive.
"""

from __future__ import annotations

import contextlib
import os
import queue
import select
import signal
import threading
import time
from socket import SHUT_RDWR

from mrcore.base.ids import AttemptId, FailureClass, parse_attempt
from mrcore.engine.interruption import INTERRUPT, Interrupted
from mrcore.executors.attempt_runner import Outcome, Runner
from mrcore.executors.worker_shutdown import depart, let_dead_go
from mrcore.net.process_clock import process_clock
from mrcore.wire import cluster_messages as wire
from mrcore.wire.cluster_fields import TEXT_MAX, NoteKind, RunningAttempt, clipped
from mrcore.wire.cluster_messages import FROM_COORDINATOR, FROM_COORDINATOR_BYTES_MAX, FROM_WORKER
from mrcore.wire.greetings import NONCE_BYTES, Role
from mrcore.wire.handshake import TIMEOUT_NS, Handshake
from mrcore.wire.stamped_frames import StampedFrames

TYPE_CHECKING = False
if TYPE_CHECKING:
    import socket

    from mrcore.executors.attach import Attach
    from mrcore.executors.task_log import TaskLog
    from mrcore.wire.cluster_fields import Spans

_RECEIVE_BYTES = 1 << 18
_INTERRUPT_AGAIN_S = 0.05


class WorkerClient:
    """The connection, from its handshake on.

    Args:
        peer: connected; closed by the caller.
        attach: the worker's name, its token, and what it registers with.
        runner: runs attempts.
        log: where users' functions print.
    """

    def __init__(self, peer: socket.socket, attach: Attach, runner: Runner, log: TaskLog) -> None:
        self._peer = peer
        self._attach = attach
        self._runner = runner
        self._log = log
        self._pid = os.getpid()
        self._sending = threading.Lock()
        self._frames = StampedFrames(process_clock(), FROM_COORDINATOR_BYTES_MAX)
        self._generation = 0
        self._heartbeat_s = 1.0
        self._sequence = 0
        self._starts: queue.SimpleQueue[wire.StartAttempt | None] = queue.SimpleQueue()
        self._waiting: dict[AttemptId, wire.StartAttempt] = {}  # attempts whose inputs are not all known
        self._wanted: dict[AttemptId, int] = {}  # attempts that were started and not told to stop, and since when
        self._current: AttemptId | None = None
        self._interruptible = False
        self._consumed = 0

    # ---- the main thread ---------------------------------------------------------------

    def serve(self) -> None:
        """Works until the coordinator closes the connection.

        Raises:
            AuthenticationError, ProtocolError: the other side is not the job's coordinator.
            OSError: the connection broke during the handshake.
        """
        rest = self._shake_hands()
        attach = self._attach
        self._send(wire.Register(attach.name, 0, attach.slots, attach.memory_bytes, "localhost", ()))
        before = signal.signal(INTERRUPT, self._on_interrupt)
        listener = threading.Thread(target=self._mind, args=(rest,), name="mrcore-listener", daemon=True)
        listener.start()
        try:
            while (start := self._starts.get()) is not None:
                self._run(start)
        finally:
            signal.signal(INTERRUPT, before)
        listener.join()

    def _run(self, start: wire.StartAttempt) -> None:
        attempt = start.attempt
        generation = start.generation
        self._current = attempt
        self._consumed = 0
        told_ns = self._wanted.get(attempt, 0)
        began = self._log.position()
        began_ns = time.monotonic_ns()
        try:
            try:
                self._interruptible = True
                if attempt not in self._wanted:
                    raise Interrupted
                outcome = self._runner.run(start, self._count, self._note)
            finally:
                self._interruptible = False
        except Interrupted:
            outcome = self._runner.stopped(start)
            if attempt in self._wanted:  # nobody had asked it to stop: a function raised this
                text = "a function raised the exception that cancels an attempt: raise a different one"
                outcome = Outcome(failure=FailureClass.USER_CODE, error="UserCodeError", text=text)
        self._current = None
        self._wanted.pop(attempt, None)
        printed = (began, self._log.position())
        self._say(outcome, attempt, generation, printed, self._runner.take_spans(told_ns or began_ns, began_ns))

    def _say(
        self, outcome: Outcome, attempt: AttemptId, generation: int, printed: tuple[int, int], spans: Spans
    ) -> None:
        pid = self._pid if self._attach.is_apart else 0  # a driver knows its own processes
        for name, reason in outcome.lost_inputs:
            self._send(wire.OutputLost(generation, name, reason))
        if outcome.failure is None:
            self._send(
                wire.AttemptFinished(
                    attempt,
                    generation,
                    outcome.output,
                    outcome.output_bytes,
                    outcome.output_check,
                    dict(outcome.counters),
                    outcome.result,
                    printed,
                    outcome.output_digest,
                    spans,
                    (),
                    pid,
                )
            )
        else:
            self._send(
                wire.AttemptFailed(
                    attempt,
                    generation,
                    outcome.failure,
                    outcome.error,
                    outcome.text,
                    outcome.user_traceback,
                    outcome.traceback,
                    outcome.record,
                    printed,
                    spans,
                    (),
                    pid,
                    is_local_fault=outcome.is_local_fault,
                )
            )

    def _count(self, count: int) -> None:
        self._consumed += count

    def _note(self, kind: str, text: str) -> None:
        if self._current is not None:
            self._send(wire.AttemptNoted(self._current, self._generation, NoteKind(kind), clipped(text, TEXT_MAX)))

    def _on_interrupt(self, number: int, frame: object) -> None:
        if self._interruptible and self._current not in self._wanted:
            self._interruptible = False
            raise Interrupted

    # ---- both --------------------------------------------------------------------------

    def _send(self, message: wire.FromWorker) -> None:
        if os.getpid() != self._pid:  # a user's function forked, and its child returned from it
            os._exit(1)
        data = self._frames.encode(FROM_WORKER.encode(message))
        try:
            with self._sending:
                self._peer.sendall(data)
        except OSError:  # the coordinator is gone
            if self._wanted:
                depart(1)  # nobody would take the results
            with contextlib.suppress(OSError):  # it may live and have half a message: it is to see the end
                self._peer.shutdown(SHUT_RDWR)

    def _shake_hands(self) -> bytes:
        """Waits until the other side has proved that it holds our token; returns the bytes that came after that."""
        nonce = os.urandom(NONCE_BYTES)
        deadline_ns = time.monotonic_ns() + TIMEOUT_NS
        handshake = Handshake(Role.WORKER, self._attach.name, self._attach.token, nonce, deadline_ns)
        self._peer.settimeout(TIMEOUT_NS / 1e9)
        step = handshake.handle_start(time.monotonic_ns())
        while step.peer is None:
            self._peer.sendall(step.send)
            if step.error is not None:
                raise step.error
            data = self._peer.recv(_RECEIVE_BYTES)
            step = handshake.handle_bytes(data, time.monotonic_ns()) if data else handshake.handle_end()
        self._peer.sendall(step.send)
        self._peer.settimeout(None)
        return step.rest

    # ---- the listening thread ----------------------------------------------------------

    def _mind(self, rest: bytes) -> None:
        try:
            self._listen(rest)
        except BaseException:  # the coordinator would wait forever for a worker that does not listen
            import traceback

            traceback.print_exc()
            depart(1)

    def _listen(self, rest: bytes) -> None:
        poll = select.poll()
        poll.register(self._peer, select.POLLIN)
        due = time.monotonic()
        data = rest
        while True:
            for payload in self._frames.feed(data):
                self._take(FROM_COORDINATOR.decode(payload))
            now = time.monotonic()
            if self._generation and now >= due and not poll.poll(0):  # what has come is read first: it may be the end
                self._beat()
                self._log.check_size()
                if self._runner.has_user_code:
                    let_dead_go()
                due = now + self._heartbeat_s
            data = b""
            timeout_s = _INTERRUPT_AGAIN_S if self._interrupt() else max(0.0, due - now) if self._generation else None
            if poll.poll(None if timeout_s is None else int(timeout_s * 1000)):
                try:
                    data = self._peer.recv(_RECEIVE_BYTES)
                except OSError:
                    data = b""
                if not data:
                    break
        if self._wanted or self._current is not None:  # also an attempt that takes no notice of being stopped
            depart(1)
        self._starts.put(None)

    def _interrupt(self) -> bool:
        """Interrupts the main thread if it runs an attempt that is no longer wanted; returns whether it did.

        The caller repeats this until the attempt has ended. Python handles a signal that comes just before a blocking
        system call only when that call has returned, and a function may sleep for hours.
        """
        current = self._current
        if not self._interruptible or current is None or current in self._wanted:
            return False
        signal.pthread_kill(threading.main_thread().ident or 0, INTERRUPT)
        return True

    def _beat(self) -> None:
        self._sequence += 1
        current = self._current
        running = tuple(
            [RunningAttempt(attempt, self._consumed if attempt == current else 0) for attempt in list(self._wanted)]
        )
        self._send(wire.Heartbeat(self._generation, self._sequence, running, 0))

    def _take(self, message: object) -> None:
        match message:
            case wire.Registered():
                self._generation = message.generation
                self._heartbeat_s = message.heartbeat_ns / 1e9
            case wire.StartAttempt():
                self._wanted[message.attempt] = time.monotonic_ns()
                self._waiting[message.attempt] = message
                self._release(message.attempt)
            case wire.AddInputs():
                waiting = self._waiting.get(message.attempt)
                if waiting is not None:
                    self._waiting[message.attempt] = _with(waiting, message.inputs)
                    self._release(message.attempt)
            case wire.CancelAttempt():
                self._wanted.pop(message.attempt, None)
                waiting = self._waiting.pop(message.attempt, None)
                if waiting is not None:
                    self._starts.put(waiting)  # the main thread sees that it is not wanted, and reports that
            case wire.LeaseLost():
                depart(1)  # others run these attempts by now; a new process is cheaper than cleaning up
            case _:
                pass

    def _release(self, attempt: AttemptId) -> None:
        start = self._waiting[attempt]
        if len(start.inputs) >= start.inputs_total:
            del self._waiting[attempt]
            self._starts.put(start)


def _with(start: wire.StartAttempt, inputs: wire.Inputs) -> wire.StartAttempt:
    """Returns the message with more inputs; of several inputs from one task, the last counts."""
    import msgspec

    by_task = {parse_attempt(one.name).task_name: one for one in (*start.inputs, *inputs)}
    return msgspec.structs.replace(start, inputs=tuple(by_task.values()))
