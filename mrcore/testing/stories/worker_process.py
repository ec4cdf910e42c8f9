"""One process of a simulated worker, from its start to its death.

A process connects, authenticates, registers, sends heartbeats, and runs attempts (:mod:`attempt`). When its connection
breaks, it registers on a new one and resumes its attempts. When its lease expires, it aborts them. A *zombie* keeps
running some of them and sends heartbeats under the old generation. A stalled process pauses completely, and then
handles everything that became due.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from mrcore.base.ids import AttemptId, FailureClass, LossReason
from mrcore.testing.stories.attempt import SimulatedAttempt
from mrcore.testing.stories.context import COORDINATOR, TOKEN
from mrcore.testing.stories.held_files import HeldFiles
from mrcore.testing.stories.ports import addresses_of
from mrcore.testing.stories.scenario import without_faults
from mrcore.wire import cluster_fields as fields
from mrcore.wire import cluster_messages as wire
from mrcore.wire.cluster_messages import FROM_COORDINATOR, FROM_COORDINATOR_BYTES_MAX, FROM_WORKER
from mrcore.wire.greetings import Role
from mrcore.wire.handshake import TIMEOUT_NS, Handshake
from mrcore.wire.stamped_frames import StampedFrames
from mrcore.wire.worker_lease import WorkerLease

if TYPE_CHECKING:
    import random
    from collections.abc import Callable
    from typing import Any

    from mrcore.testing.stories.scenario import WorkerPlan
    from mrcore.testing.stories.worker_node import WorkerNode
    from mrcore.testing.world.clock import Timer
    from mrcore.testing.world.connection import End

S = 1_000_000_000
_RESULT_MESSAGES = (wire.AttemptFinished, wire.AttemptFailed)


class WorkerProcess:
    """A simulated worker process, which talks to the coordinator, runs attempts and serves their outputs.

    Attributes:
        runs: the attempts that run under the current lease, excluding zombie attempts.
        generation: the generation of the current lease, or 0 without a lease.
        woke_ns: the end of the latest stall.
    """

    def __init__(self, node: WorkerNode) -> None:
        self._node = node
        self.host = node.host
        self.context = node.context
        self.world = node.context.world
        self.rng: random.Random = node.rng
        self.plan: WorkerPlan = node.plan if not self.world.is_calm else without_faults(node.plan)
        self.name = node.plan.name
        self.addresses = addresses_of(self.name, node.start_count)
        self.files = HeldFiles(self.host, self.name, self.context.outputs, keeps=self.plan.keeps_outputs)
        self.alive = True
        self.is_stalled = False
        self.runs: dict[AttemptId, SimulatedAttempt] = {}
        self.generation = 0
        self.woke_ns = 0
        self._lease = WorkerLease()
        self._heartbeat_ns = 0
        self._is_registered = False  # on the current connection
        self._is_draining = False
        self._zombies: list[SimulatedAttempt] = []
        self.count("start")
        if self.plan.slowness > 1:
            self.count("slow")
        self.context.outputs.holders[self.name] = self
        self._schedule_faults()
        self._connect()

    def terminate(self) -> None:
        """Kills the process and its attempts, so that none of its scheduled callbacks runs."""
        self.alive = False
        del self.context.outputs.holders[self.name]
        for run in [*self.runs.values(), *self._zombies]:
            run.stop()

    def count(self, kind: str) -> None:
        """Increments the coverage counter ``worker.KIND``."""
        self.world.coverage.add(f"worker.{kind}")

    def after(self, delay_ns: int, callback: Callable[..., object], *args: Any) -> Timer:
        """Schedules a callback after a delay on the host's clock. It is dropped if the process has died by then."""
        return self.host.clock.after(delay_ns, self._run_callback, callback, args)

    def _run_callback(self, callback: Callable[..., object], args: tuple[Any, ...]) -> None:
        """Runs a callback now, defers it while the process is stalled, or drops it if the process is dead."""
        if not self.alive:
            return
        if self.is_stalled:
            self.world.clock.at(self.woke_ns, self._run_callback, callback, args)
            return
        callback(*args)

    # Called by attempts

    def send(self, message: wire.FromWorker, end: End | None = None) -> None:
        """Sends a message on the connection ``end``, or on the current one if that is closed. Without one, drops it.

        An attempt's result is also kept for resending until the coordinator acknowledges it.
        """
        if not isinstance(message, wire.Register) and getattr(message, "generation", 0) == self.generation:
            if isinstance(message, _RESULT_MESSAGES):
                self._lease.keep(message)
            if not self._is_registered:
                return
        end = end if end is not None and end.open else self._end
        if end.open and (end is not self._end or self._is_authenticated):
            end.send(self._frames.encode(FROM_WORKER.encode(message)))

    def remembers(self, attempt: AttemptId) -> bool:
        """Returns whether an attempt is still running here, or has a result that will be resent."""
        return attempt in self.runs or attempt in self._lease.unacknowledged()

    def finished(self, run: SimulatedAttempt) -> None:
        """Removes an attempt that has ended, and notifies the observers."""
        run.stop()
        if self.runs.get(run.attempt) is run:
            del self.runs[run.attempt]
        elif run in self._zombies:
            self._zombies.remove(run)
            self.count("zombie_finish")
        self.context.notify_observers("on_attempt_ended", self, run)

    def bad_record(self) -> bytes:
        """Returns the name of the record that may have killed this process, or empty bytes if that is ambiguous."""
        runs = list(self.runs.values())
        return runs[0].bad_record() if len(runs) == 1 else b""

    def report_false_loss(self, name: str, generation: int) -> None:
        """Reports a valid input as corrupt, as an injected fault."""
        self.count("false_loss")
        self.send(wire.OutputLost(generation, name, LossReason.CORRUPT, None))

    # The connection

    def _connect(self) -> None:
        """Opens a new connection to the coordinator, and starts the handshake timeout."""
        world = self.world
        now_ns = world.clock.now_ns
        self._handshake = Handshake(Role.WORKER, self.name, TOKEN, self.rng.randbytes(32), now_ns + TIMEOUT_NS)
        self._frames = StampedFrames(self.context.clock_of(self.host.name), FROM_COORDINATOR_BYTES_MAX)
        self._is_authenticated = False
        self._end = world.network.connect(self.name, COORDINATOR, self)
        self._resumes = 0  # the generation whose attempts the last registration listed
        self._handshake_timer = self.after(TIMEOUT_NS + 1, self._on_handshake_timeout, self._end)

    def _on_handshake_timeout(self, end: End) -> None:
        if end is self._end and not self._is_authenticated and end.open:
            end.abort()
            self._lose_connection("refused")

    def on_connected(self, end: End) -> None:
        """Begins the handshake."""
        self._run_callback(self._start_handshake, (end,))

    def on_bytes(self, end: End, data: bytes) -> None:
        """Handles bytes received from the coordinator."""
        self._run_callback(self._receive, (end, data))

    def on_closed(self, end: End, why: str) -> None:
        """Schedules a reconnect after the connection has ended."""
        self._run_callback(self._closed, (end,))

    def _start_handshake(self, end: End) -> None:
        if end is self._end and end.open:
            end.send(self._handshake.handle_start(self.world.clock.now_ns).send)

    def _closed(self, end: End) -> None:
        if end is self._end:
            self._lose_connection("disconnected" if self._is_authenticated else "refused")

    def _receive(self, end: End, data: bytes) -> None:
        """Feeds received bytes to the handshake, registers once it succeeds, and then handles each message."""
        if end is not self._end or not end.open:
            return  # an abandoned connection
        if not self._is_authenticated:
            step = self._handshake.handle_bytes(data, self.world.clock.now_ns)
            if step.send:
                end.send(step.send)
            if step.error is not None:
                end.abort()
                self._lose_connection("refused")
                return
            if step.peer is None:
                return
            self._is_authenticated = True
            data = step.rest
            self._handshake_timer.cancel()
            if self._zombies and not self.generation and self.rng.random() < 0.8:
                self.count("register_late")
                self._beat_as_zombie(self._zombies[-1].generation, end)
                self.after(self.rng.randint(1, 3 * S), self._register_again, end)
            else:
                self._register()
        for payload in self._frames.feed(data):
            self._handle_message(FROM_COORDINATOR.decode(payload))
            if not self.alive or end is not self._end:
                return

    def _lose_connection(self, kind: str) -> None:
        """Marks the connection as lost, counts that as ``kind``, and schedules a reconnect."""
        self.count(kind)
        self._handshake_timer.cancel()
        if self.plan.is_zombie and self.rng.random() < 0.5:
            self._give_up_attempts()
        pause_ns = self.rng.randint(0, 2 * S) if not self.world.is_calm else S // 10
        self._is_authenticated = False
        self._is_registered = False
        self.after(pause_ns, self._reconnect, self._end)

    def _reconnect(self, end: End) -> None:
        if end is self._end:
            self.count("reconnect")
            self._connect()

    def _register(self) -> None:
        """Requests a lease, listing the running attempts and unacknowledged results so that they can be resumed."""
        plan = self.plan
        lease = self._lease
        addresses = self.addresses if plan.keeps_outputs else ()
        running = self._running()
        running += tuple([fields.RunningAttempt(name, 0) for name in lease.unacknowledged() if name not in self.runs])
        if running:
            self.count("resume")
        lease.register(self.host.clock.now_ns)
        self._resumes = self.generation
        capacity = (plan.slots, plan.memory_bytes)
        self.send(wire.Register(self.name, lease.generation, *capacity, plan.host, addresses, running, plan.build))

    def _running(self) -> tuple[fields.RunningAttempt, ...]:
        """Returns the running attempts with their progress, for a heartbeat or a registration."""
        now_ns = self.world.clock.now_ns
        return tuple([fields.RunningAttempt(name, run.progress_bytes(now_ns)) for name, run in self.runs.items()])

    # The lease

    def _handle_message(self, message: object) -> None:
        """Handles a message from the coordinator, ignoring commands for a stale generation."""
        match message:
            case wire.Registered():
                self._on_registered(message)
            case wire.Heard():
                self._lease.acknowledge(message)
            case wire.LeaseLost(generation) if generation == self.generation:
                self.count("lease_lost")
                self._lose_lease()
            case wire.StartAttempt() if message.generation == self.generation:
                self._start(message)
            case wire.AddInputs() if message.attempt in self.runs:
                self.runs[message.attempt].add_inputs(message.inputs)
            case wire.CancelAttempt() if message.generation == self.generation:
                self._cancel(message)
            case wire.HeldKeys():
                self.count("held_keys")
                self.files.take_keys(message.keys)
            case wire.ForgetJob():
                self.count("forget_job")
                self.files.forget(message.job)

    def _on_registered(self, message: wire.Registered) -> None:
        """Adopts a newly granted lease, resends unacknowledged results, and starts the heartbeats."""
        lease = self._lease
        assert message.generation > lease.generation, (
            "the coordinator granted a generation that is not above the previous one"
        )
        results = lease.grant(message)
        if self._resumes != self.generation:  # the old lease expired meanwhile, so the listed attempts were aborted
            lease.give_up()
            self._register()
            return
        self.generation = message.generation
        self._heartbeat_ns = message.heartbeat_ns
        self._is_registered = True
        self.files.mark_all_unreported()
        self.world.say(self.name, "generation", message.generation)
        for run in self.runs.values():
            run.generation = message.generation
            run.end = self._end
        for result in results:
            self.count("say_again")
            self.send(result)
        if self._is_draining:
            self.send(wire.Drain(message.generation, 10 * S))
        self.after(message.heartbeat_ns, self._send_heartbeat, message.generation)
        self._watch_lease(message.generation)

    def _send_heartbeat(self, generation: int) -> None:
        """Sends a heartbeat and schedules the next, or shuts down if a drain has finished."""
        if generation != self.generation or not self._is_registered or self._expire_lease_if_due():
            return
        if self._is_draining and not self.runs:
            self._leave()
            return
        sequence = self._lease.beat(self.host.clock.now_ns)
        free_bytes = self.plan.memory_bytes
        self.send(wire.Heartbeat(generation, sequence, self._running(), free_bytes, self.files.take_unreported()))
        self.after(self._heartbeat_ns, self._send_heartbeat, generation)

    def _watch_lease(self, generation: int) -> None:
        """Polls the lease and aborts the attempts when it expires, even while disconnected."""
        if generation == self.generation and not self._expire_lease_if_due():
            self.after(max(0, self._lease.ends_ns - self.host.clock.now_ns) or S, self._watch_lease, generation)

    def _expire_lease_if_due(self) -> bool:
        """Aborts the attempts if the lease has expired, and returns whether it did.

        A zombie, which is a worker with an injected fault that ignores its lease, may miss the expiry.
        """
        if self.host.clock.now_ns < self._lease.ends_ns or (self.plan.is_zombie and self.rng.random() < 0.7):
            return False
        self.count("lease_over")
        if self._is_registered:
            self._lose_lease()
        else:
            self._give_up_attempts()
        return True

    def _lose_lease(self) -> None:
        """Aborts the attempts and registers again, on this connection or a new one. The old one may stay open."""
        self._give_up_attempts()
        self._is_registered = False
        end = self._end
        roll = self.rng.random()
        if roll < 0.6 or self.world.is_calm:
            self.count("register_again")
            self.after(self.rng.randint(0, S), self._register_again, end)
            return
        if roll < 0.8:
            end.close()
        self._lose_connection("disconnected")

    def _register_again(self, end: End) -> None:
        if end is self._end and end.open and self._is_authenticated and not self.generation:
            self._register()

    def _give_up_attempts(self) -> None:
        """Drops the lease and stops all attempts. A faulty ("zombie") worker keeps some of them running."""
        generation = self.generation
        self.generation = 0
        self._lease.give_up()
        for run in list(self.runs.values()):
            if self.plan.is_zombie and self.rng.random() < 0.7:
                self.count("zombie_attempt")
                self._zombies.append(run)
            else:
                run.stop()
        self.runs.clear()
        if self._zombies and generation:
            self.after(self.rng.randint(1, 2 * S), self._beat_as_zombie, generation, self._end)

    def _beat_as_zombie(self, generation: int, end: End) -> None:
        """Keeps sending heartbeats under an expired lease while any of its attempts runs, as an injected fault."""
        runs = [run for run in self._zombies if run.generation == generation]
        running = tuple([fields.RunningAttempt(run.attempt, 0) for run in runs])
        if running:
            self.count("zombie_heartbeat")
            self.send(wire.Heartbeat(generation, 1 << 20, running, 0), end)
            self.after(self.rng.randint(1, 2 * S), self._beat_as_zombie, generation, end)

    # Attempts

    def _start(self, message: wire.StartAttempt) -> None:
        """Starts an attempt, unless it is already running."""
        if message.attempt in self.runs:
            return
        self.files.take_keys(message.keys)
        name = str(message.attempt)
        run = SimulatedAttempt(self, message, name, self._end)
        self.runs[message.attempt] = run
        self.context.notify_observers("on_attempt_started", self, run)

    def _cancel(self, message: wire.CancelAttempt) -> None:
        """Stops an attempt, removes its output, and confirms the cancellation unless a fault suppresses that."""
        run = self.runs.get(message.attempt)
        self._lease.drop(message.attempt)
        self.files.remove(str(message.attempt))
        if run is None:
            self.count("cancelled_unknown")
            return
        self.count("cancelled")
        self.finished(run)
        if self.rng.random() < self.plan.forgets:
            self.count("forget")
            return
        failure = FailureClass.CANCELLED
        self.send(wire.AttemptFailed(message.attempt, message.generation, failure, "", message.reason.value))

    # Injected faults

    def _schedule_faults(self) -> None:
        """Schedules the death, stalls, re-registrations and drain that the worker's plan enables."""
        if self.plan.dies_ns:
            self._after_about(self.plan.dies_ns, self._die)
        if self.plan.stalls_ns:
            self._after_about(self.plan.stalls_ns, self._stall_repeatedly)
        if self.plan.reregisters_ns:
            self._after_about(self.plan.reregisters_ns, self._reregister_repeatedly)
        if self.plan.drains:
            self._after_about(6 * S, self.drain)

    def _after_about(self, mean_ns: int, fault: Callable[[], None]) -> None:
        """Schedules a fault after a random delay with the given mean."""
        self.after(self.rng.randint(1, 2 * mean_ns), fault)

    def _die(self) -> None:
        """Kills the process or its machine, or arranges a power failure during an upcoming disk operation."""
        if not self.plan.dies_with_machine or self.rng.random() < 0.5:
            self._node.die("die_process", self.rng.randint(0, 10 * S))
        elif self.rng.random() < 0.5:
            self.host.lose_power("die_machine")
        else:
            self.host.disk.cut_power_after(self.rng.randrange(6))

    def _stall_repeatedly(self) -> None:
        self.count("stall")
        self.stall(self.rng.randint(1, 20 * S))
        self._after_about(self.plan.stalls_ns, self._stall_repeatedly)

    def _reregister_repeatedly(self) -> None:
        self._after_about(self.plan.reregisters_ns, self._reregister_repeatedly)
        self.reregister()

    def stall(self, stall_ns: int) -> None:
        """Pauses the process for ``stall_ns``. Callbacks that become due meanwhile run afterwards."""
        self.is_stalled = True
        self.woke_ns = self.world.clock.now_ns + stall_ns
        self.world.clock.at(self.woke_ns, self._wake)

    def _wake(self) -> None:
        self.is_stalled = False

    def reregister(self) -> None:
        """Aborts all attempts and registers again on the same connection.

        A faulty worker that keeps attempts running without a lease (a zombie) may open a new connection instead.
        """
        if self._is_registered and self._end.open:
            self.count("reregister")
            self._give_up_attempts()
            self._is_registered = False
            if self._zombies and self.rng.random() < 0.2:
                self._end.close()
                self._lose_connection("disconnected")
            else:
                self._register()

    def drain(self) -> None:
        """Asks the coordinator for no more work. The process exits once its attempts have ended."""
        if self._is_registered and not self._is_draining:
            self.count("drain")
            self._is_draining = True
            self.send(wire.Drain(self.generation, 10 * S))

    def _leave(self) -> None:
        """Says goodbye to the coordinator and exits, after a drain."""
        self.count("goodbye")
        self.send(wire.Goodbye(self.generation, "drained"))
        self._end.close()
        self._node.die("die_process", self.rng.randint(0, 5 * S))
