"""A worker's side of a connection to a coordinator: it registers, runs attempts and reports their outcomes.

Attempts run on the main thread, because signal handlers and user functions expect that. A listener thread sends
heartbeats, receives requests to start and cancel attempts, and interrupts the main thread when its attempt is
cancelled. The coordinator's side kills a process that does not react to the interrupt.

If an attempt leaves state that no later one may see, the worker sends ``Drain`` ahead of the outcome, so that it gets
no further attempt, and exits. Its parent replaces it.

If the coordinator exits while an attempt runs, this process exits too, because the result could not be delivered. The
worker does not time its own lease, and ignores heartbeat acknowledgements (``heard``): a user may suspend the driver
with Ctrl-Z, and its workers and their attempts must still be alive when it resumes.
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
from mrcore.executors.worker_shutdown import exit_worker, reap_old_zombies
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

_RECEIVE_BYTES = 1 << 18  # the maximum bytes read from the socket at a time
# The interval at which the interrupt is repeated until a cancelled attempt stops.
_INTERRUPT_AGAIN_S = 0.05


class WorkerClient:
    """Serves one connection to a coordinator, starting with the handshake.

    Args:
        peer: the connected socket, which the caller closes.
        attach: the worker's name, token and capacity.
        runner: runs the attempts.
        log: captures the printed output of user functions.
    """

    def __init__(self, peer: socket.socket, attach: Attach, runner: Runner, log: TaskLog) -> None:
        self._peer = peer
        self._attach = attach
        self._runner = runner
        self._log = log
        self._pid = os.getpid()
        self._send_lock = threading.Lock()
        self._frames = StampedFrames(process_clock(), FROM_COORDINATOR_BYTES_MAX)
        self._generation = 0
        self._heartbeat_s = 1.0
        self._sequence = 0
        self._starts: queue.SimpleQueue[wire.StartAttempt | None] = queue.SimpleQueue()
        self._waiting: dict[AttemptId, wire.StartAttempt] = {}  # attempts whose inputs are not all known
        # When each attempt was received, until it ends or is cancelled.
        self._active_attempts: dict[AttemptId, int] = {}
        self._current: AttemptId | None = None
        self._interruptible = False
        self._consumed = 0

    # ---- the main thread ---------------------------------------------------------------

    def serve(self) -> None:
        """Registers the worker and runs attempts until the coordinator closes the connection.

        Raises:
            AuthenticationError, ProtocolError: the other side is not the job's coordinator.
            OSError: the connection broke during the handshake.
        """
        leftover = self._shake_hands()
        attach = self._attach
        self._send(wire.Register(attach.name, 0, attach.slots, attach.memory_bytes, "localhost", ()))
        previous_handler = signal.signal(INTERRUPT, self._on_interrupt)
        listener = threading.Thread(target=self._listen_or_exit, args=(leftover,), name="mrcore-listener", daemon=True)
        listener.start()
        try:
            while (start := self._starts.get()) is not None:
                self._run(start)
        finally:
            signal.signal(INTERRUPT, previous_handler)
        listener.join()

    def _run(self, start: wire.StartAttempt) -> None:
        """Runs one attempt on the main thread, unless it was already cancelled, and reports its outcome."""
        attempt = start.attempt
        generation = start.generation
        self._current = attempt
        self._consumed = 0
        received_ns = self._active_attempts.get(attempt, 0)
        log_start = self._log.position()
        started_ns = time.monotonic_ns()
        try:
            try:
                self._interruptible = True
                if attempt not in self._active_attempts:
                    raise Interrupted
                outcome = self._runner.run(start, self._add_progress, self._note)
            finally:
                self._interruptible = False
        except Interrupted:
            outcome = self._runner.stopped(start)
            if attempt in self._active_attempts:  # not cancelled, so a user function raised Interrupted itself
                text = "a function raised the exception that cancels an attempt: raise a different one"
                outcome = Outcome(failure=FailureClass.USER_CODE, error="UserCodeError", text=text)
        self._current = None
        self._active_attempts.pop(attempt, None)
        log_range = (log_start, self._log.position())
        if self._runner.needs_new_worker:
            self._send(wire.Drain(generation, patience_ns=1))
        self._report_outcome(
            outcome, attempt, generation, log_range, self._runner.take_spans(received_ns or started_ns, started_ns)
        )
        if self._runner.needs_new_worker:
            exit_worker(0)

    def _report_outcome(
        self, outcome: Outcome, attempt: AttemptId, generation: int, printed: tuple[int, int], spans: Spans
    ) -> None:
        """Sends the coordinator any lost inputs, followed by the attempt's result or failure."""
        pid = self._pid if self._attach.is_apart else 0  # a local driver already knows the pids of its workers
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

    def _add_progress(self, count: int) -> None:
        """Adds to the input bytes that the current attempt has consumed, which heartbeats report."""
        self._consumed += count

    def _note(self, kind: str, text: str) -> None:
        """Sends a log or status message of the current attempt to the coordinator."""
        if self._current is not None:
            self._send(wire.AttemptNoted(self._current, self._generation, NoteKind(kind), clipped(text, TEXT_MAX)))

    def _on_interrupt(self, number: int, frame: object) -> None:
        """Handles the interrupt signal by raising Interrupted, once, if the current attempt was cancelled."""
        if self._interruptible and self._current not in self._active_attempts:
            self._interruptible = False
            raise Interrupted

    # ---- both --------------------------------------------------------------------------

    def _send(self, message: wire.FromWorker) -> None:
        """Sends a message to the coordinator, from either thread. Exits if that fails while attempts are active."""
        if os.getpid() != self._pid:  # a user function forked, and the child returned into mrcore
            os._exit(1)
        data = self._frames.encode(FROM_WORKER.encode(message))
        try:
            with self._send_lock:
                self._peer.sendall(data)
        except OSError:  # the coordinator is gone
            if self._active_attempts:
                exit_worker(1)  # the results could not be delivered
            with contextlib.suppress(OSError):  # the coordinator may be alive and have a partial message: signal EOF
                self._peer.shutdown(SHUT_RDWR)

    def _shake_hands(self) -> bytes:
        """Authenticates with the coordinator using the job's token. Returns any bytes received after the handshake."""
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

    def _listen_or_exit(self, leftover: bytes) -> None:
        """Runs the listener thread, and exits the process if the listener raises an exception."""
        try:
            self._listen(leftover)
        except BaseException:  # the coordinator would wait forever for a worker that does not listen
            import traceback

            traceback.print_exc()
            exit_worker(1)

    def _listen(self, leftover: bytes) -> None:
        """Receives messages, sends heartbeats and interrupts cancelled attempts until the connection ends.

        ``leftover`` holds bytes that arrived together with the end of the handshake.
        """
        poll = select.poll()
        poll.register(self._peer, select.POLLIN)
        next_heartbeat = time.monotonic()
        data = leftover
        while True:
            for payload in self._frames.feed(data):
                self._handle_message(FROM_COORDINATOR.decode(payload))
            now = time.monotonic()
            # Read pending data before sending a heartbeat, because the connection may have been closed.
            if self._generation and now >= next_heartbeat and not poll.poll(0):
                self._send_heartbeat()
                self._log.check_size()
                if self._runner.has_user_code:
                    reap_old_zombies()
                next_heartbeat = now + self._heartbeat_s
            data = b""
            timeout_s: float | None
            if self._interrupt():
                timeout_s = _INTERRUPT_AGAIN_S
            elif self._generation:
                timeout_s = max(0.0, next_heartbeat - now)
            else:
                timeout_s = None  # no heartbeats until the worker is registered
            if poll.poll(None if timeout_s is None else int(timeout_s * 1000)):
                try:
                    data = self._peer.recv(_RECEIVE_BYTES)
                except OSError:
                    data = b""
                if not data:
                    break
        if self._active_attempts or self._current is not None:  # includes an attempt that ignores its cancellation
            exit_worker(1)
        self._starts.put(None)

    def _interrupt(self) -> bool:
        """Signals the main thread if it is running a cancelled attempt. Returns whether a signal was sent.

        The caller repeats this until the attempt ends. If a signal arrives just before a blocking system call, Python
        handles it only after that call returns, and a user function may sleep for hours.
        """
        current = self._current
        if not self._interruptible or current is None or current in self._active_attempts:
            return False
        signal.pthread_kill(threading.main_thread().ident or 0, INTERRUPT)
        return True

    def _send_heartbeat(self) -> None:
        """Sends a heartbeat that lists the active attempts and the progress of the current one."""
        self._sequence += 1
        current = self._current
        running = tuple(
            [
                RunningAttempt(attempt, self._consumed if attempt == current else 0)
                for attempt in list(self._active_attempts)
            ]
        )
        self._send(wire.Heartbeat(self._generation, self._sequence, running, 0))

    def _handle_message(self, message: object) -> None:
        """Handles one message from the coordinator, on the listener thread."""
        match message:
            case wire.Registered():
                self._generation = message.generation
                self._heartbeat_s = message.heartbeat_ns / 1e9
            case wire.StartAttempt():
                self._active_attempts[message.attempt] = time.monotonic_ns()
                self._waiting[message.attempt] = message
                self._enqueue_if_ready(message.attempt)
            case wire.AddInputs():
                waiting = self._waiting.get(message.attempt)
                if waiting is not None:
                    self._waiting[message.attempt] = _with_added_inputs(waiting, message.inputs)
                    self._enqueue_if_ready(message.attempt)
            case wire.CancelAttempt():
                self._active_attempts.pop(message.attempt, None)
                waiting = self._waiting.pop(message.attempt, None)
                if waiting is not None:
                    self._starts.put(waiting)  # the main thread sees the cancellation and reports it
            case wire.LeaseLost():
                exit_worker(1)  # the tasks have been reassigned, and a new process is cheaper than cleaning up
            case _:
                pass

    def _enqueue_if_ready(self, attempt: AttemptId) -> None:
        """Passes an attempt to the main thread if all its inputs are known."""
        start = self._waiting[attempt]
        if len(start.inputs) >= start.inputs_total:
            del self._waiting[attempt]
            self._starts.put(start)


def _with_added_inputs(start: wire.StartAttempt, inputs: wire.Inputs) -> wire.StartAttempt:
    """Returns ``start`` with ``inputs`` added. A newer input replaces an older one from the same task."""
    import msgspec

    by_task = {parse_attempt(input_file.name).task_name: input_file for input_file in (*start.inputs, *inputs)}
    return msgspec.structs.replace(start, inputs=tuple(by_task.values()))
