"""One life of a simulated worker.

A process connects, proves who it is, registers, sends heartbeats, and runs attempts (:mod:`attempt`). When its
connection breaks, it registers on another one and goes on with its attempts. When its lease is over, it gives them up.
A zombie goes on with some of them under the old generation, and sends heartbeats under it. A process that stalls does
nothing at all for a while, and then what it would have done.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from mrcore.base.ids import AttemptId, FailureClass, LossReason
from mrcore.testing.stories.attempt import SimulatedAttempt
from mrcore.testing.stories.context import COORDINATOR, TOKEN
from mrcore.testing.stories.held_files import HeldFiles
from mrcore.testing.stories.ports import addresses_of
from mrcore.testing.stories.scenario import honest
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
_ENDS = (wire.AttemptFinished, wire.AttemptFailed)


class WorkerProcess:
    """One life of a worker. A receiver of its connections, and a holder of outputs.

    Attributes:
        runs: the attempts that it runs under its lease; those of a zombie are not among them.
        generation: under which it runs them; 0: it has no lease.
        woke_ns: when it last went on after it had stalled.
    """

    def __init__(self, node: WorkerNode) -> None:
        self._node = node
        self.host = node.host
        self.context = node.context
        self.world = node.context.world
        self.rng: random.Random = node.rng
        self.plan: WorkerPlan = node.plan if not self.world.is_calm else honest(node.plan)
        self.name = node.plan.name
        self.addresses = addresses_of(self.name, node.lives)
        self.files = HeldFiles(self.host, self.name, self.context.outputs, keeps=self.plan.keeps_outputs)
        self.alive = True
        self.is_stalled = False
        self.runs: dict[AttemptId, SimulatedAttempt] = {}
        self.generation = 0
        self.woke_ns = 0
        self._lease = WorkerLease()
        self._heartbeat_ns = 0
        self._is_registered = False  # on the present connection
        self._is_draining = False
        self._zombies: list[SimulatedAttempt] = []
        self.count("start")
        if self.plan.slowness > 1:
            self.count("slow")
        self.context.outputs.holders[self.name] = self
        self._schedule_faults()
        self._connect()

    def end_life(self) -> None:
        """Ends the process and all its attempts: nothing that was to happen in it happens any more."""
        self.alive = False
        del self.context.outputs.holders[self.name]
        for run in [*self.runs.values(), *self._zombies]:
            run.stop()

    def count(self, kind: str) -> None:
        """Counts what happened."""
        self.world.coverage.add(f"worker.{kind}")

    def after(self, delay_ns: int, callback: Callable[..., object], *args: Any) -> Timer:
        """Lets something happen in this process, by its host's clock, unless it is dead by then."""
        return self.host.clock.after(delay_ns, self._do, callback, args)

    def _do(self, callback: Callable[..., object], args: tuple[Any, ...]) -> None:
        if not self.alive:
            return
        if self.is_stalled:
            self.world.clock.at(self.woke_ns, self._do, callback, args)
            return
        callback(*args)

    # What attempts ask

    def say(self, message: wire.FromWorker, end: End | None = None) -> None:
        """Sends a message on a connection, or on the present one if that is over; without any, drops it.

        Keeps the end of an attempt until the coordinator has heard it.
        """
        if not isinstance(message, wire.Register) and getattr(message, "generation", 0) == self.generation:
            if isinstance(message, _ENDS):
                self._lease.keep(message)
            if not self._is_registered:
                return
        end = end if end is not None and end.open else self._end
        if end.open and (end is not self._end or self._is_known):
            end.send(self._frames.encode(FROM_WORKER.encode(message)))

    def remembers(self, attempt: AttemptId) -> bool:
        """Whether it runs an attempt, or will say again how that ended."""
        return attempt in self.runs or attempt in self._lease.unheard()

    def finished(self, run: SimulatedAttempt) -> None:
        """Forgets an attempt that is over."""
        run.stop()
        if self.runs.get(run.attempt) is run:
            del self.runs[run.attempt]
        elif run in self._zombies:
            self._zombies.remove(run)
            self.count("zombie_finish")
        self.context.tell("on_attempt_ended", self, run)

    def bad_record(self) -> bytes:
        """The record of which it may have died, as the scheduler names it; empty, if its parent cannot know."""
        runs = list(self.runs.values())
        return runs[0].bad_record() if len(runs) == 1 else b""

    def report_false_loss(self, name: str, generation: int) -> None:
        """Reports a sound output, which it has read, as damaged."""
        self.count("false_loss")
        self.say(wire.OutputLost(generation, name, LossReason.CORRUPT, None))

    # The connection

    def _connect(self) -> None:
        world = self.world
        now_ns = world.clock.now_ns
        self._handshake = Handshake(Role.WORKER, self.name, TOKEN, self.rng.randbytes(32), now_ns + TIMEOUT_NS)
        self._frames = StampedFrames(self.context.clock_of(self.host.name), FROM_COORDINATOR_BYTES_MAX)
        self._is_known = False
        self._end = world.network.connect(self.name, COORDINATOR, self)
        self._resumes = 0  # the generation that its last registration named attempts of
        self._patience = self.after(TIMEOUT_NS + 1, self._give_up, self._end)

    def _give_up(self, end: End) -> None:
        if end is self._end and not self._is_known and end.open:
            end.abort()
            self._lose_connection("refused")

    def on_connected(self, end: End) -> None:
        """Begins the handshake."""
        self._do(self._greet, (end,))

    def on_bytes(self, end: End, data: bytes) -> None:
        """Takes in bytes of the coordinator."""
        self._do(self._receive, (end, data))

    def on_closed(self, end: End, why: str) -> None:
        """Connects again after a while."""
        self._do(self._closed, (end,))

    def _greet(self, end: End) -> None:
        if end is self._end and end.open:
            end.send(self._handshake.handle_start(self.world.clock.now_ns).send)

    def _closed(self, end: End) -> None:
        if end is self._end:
            self._lose_connection("disconnected" if self._is_known else "refused")

    def _receive(self, end: End, data: bytes) -> None:
        if end is not self._end or not end.open:
            return  # a connection that it left
        if not self._is_known:
            step = self._handshake.handle_bytes(data, self.world.clock.now_ns)
            if step.send:
                end.send(step.send)
            if step.error is not None:
                end.abort()
                self._lose_connection("refused")
                return
            if step.peer is None:
                return
            self._is_known = True
            data = step.rest
            self._patience.cancel()
            if self._zombies and not self.generation and self.rng.random() < 0.8:
                self.count("register_late")
                self._beat_as_zombie(self._zombies[-1].generation, end)
                self.after(self.rng.randint(1, 3 * S), self._register_again, end)
            else:
                self._register()
        for payload in self._frames.feed(data):
            self._hear(FROM_COORDINATOR.decode(payload))
            if not self.alive or end is not self._end:
                return

    def _lose_connection(self, kind: str) -> None:
        self.count(kind)
        self._patience.cancel()
        if self.plan.is_zombie and self.rng.random() < 0.5:
            self._give_up_attempts()
        pause_ns = self.rng.randint(0, 2 * S) if not self.world.is_calm else S // 10
        self._is_known = False
        self._is_registered = False
        self.after(pause_ns, self._reconnect, self._end)

    def _reconnect(self, end: End) -> None:
        if end is self._end:
            self.count("reconnect")
            self._connect()

    def _register(self) -> None:
        """Asks for a lease, and goes on with what it runs, if it still has one."""
        plan = self.plan
        lease = self._lease
        addresses = self.addresses if plan.keeps_outputs else ()
        running = self._running()
        running += tuple([fields.RunningAttempt(name, 0) for name in lease.unheard() if name not in self.runs])
        if running:
            self.count("resume")
        lease.register(self.host.clock.now_ns)
        self._resumes = self.generation
        room = (plan.slots, plan.memory_bytes)
        self.say(wire.Register(self.name, lease.generation, *room, plan.host, addresses, running, plan.build))

    def _running(self) -> tuple[fields.RunningAttempt, ...]:
        now_ns = self.world.clock.now_ns
        return tuple([fields.RunningAttempt(name, run.progress_bytes(now_ns)) for name, run in self.runs.items()])

    # The lease

    def _hear(self, message: object) -> None:
        match message:
            case wire.Registered():
                self._begin(message)
            case wire.Heard():
                self._lease.hear(message)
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

    def _begin(self, message: wire.Registered) -> None:
        lease = self._lease
        assert message.generation > lease.generation, "generations rise"
        ends = lease.grant(message)
        if self._resumes != self.generation:  # its lease ended meanwhile, and it gave up what it had named
            lease.give_up()
            self._register()
            return
        self.generation = message.generation
        self._heartbeat_ns = message.heartbeat_ns
        self._is_registered = True
        self.files.begin_anew()
        self.world.say(self.name, "generation", message.generation)
        for run in self.runs.values():
            run.generation = message.generation
            run.end = self._end
        for end in ends:
            self.count("say_again")
            self.say(end)
        if self._is_draining:
            self.say(wire.Drain(message.generation, 10 * S))
        self.after(message.heartbeat_ns, self._beat, message.generation)
        self._watch_lease(message.generation)

    def _beat(self, generation: int) -> None:
        if generation != self.generation or not self._is_registered or self._is_over():
            return
        if self._is_draining and not self.runs:
            self._leave()
            return
        sequence = self._lease.beat(self.host.clock.now_ns)
        room_bytes = self.plan.memory_bytes
        self.say(wire.Heartbeat(generation, sequence, self._running(), room_bytes, self.files.listed()))
        self.after(self._heartbeat_ns, self._beat, generation)

    def _watch_lease(self, generation: int) -> None:
        """Gives up the attempts when the lease is over, connected or not."""
        if generation == self.generation and not self._is_over():
            self.after(max(0, self._lease.ends_ns - self.host.clock.now_ns) or S, self._watch_lease, generation)

    def _is_over(self) -> bool:
        """Whether the lease was over, and is given up; a zombie may not notice."""
        if self.host.clock.now_ns < self._lease.ends_ns or (self.plan.is_zombie and self.rng.random() < 0.7):
            return False
        self.count("lease_over")
        if self._is_registered:
            self._lose_lease()
        else:
            self._give_up_attempts()
        return True

    def _lose_lease(self) -> None:
        """Gives up, and registers again, here or on another connection; the one that it leaves may stay open."""
        self._give_up_attempts()
        self._is_registered = False
        end = self._end
        drawn = self.rng.random()
        if drawn < 0.6 or self.world.is_calm:
            self.count("register_again")
            self.after(self.rng.randint(0, S), self._register_again, end)
            return
        if drawn < 0.8:
            end.close()
        self._lose_connection("disconnected")

    def _register_again(self, end: End) -> None:
        if end is self._end and end.open and self._is_known and not self.generation:
            self._register()

    def _give_up_attempts(self) -> None:
        """Stops all attempts; a zombie goes on with some."""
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
        runs = [run for run in self._zombies if run.generation == generation]
        running = tuple([fields.RunningAttempt(run.attempt, 0) for run in runs])
        if running:
            self.count("zombie_heartbeat")
            self.say(wire.Heartbeat(generation, 1 << 20, running, 0), end)
            self.after(self.rng.randint(1, 2 * S), self._beat_as_zombie, generation, end)

    # Attempts

    def _start(self, message: wire.StartAttempt) -> None:
        if message.attempt in self.runs:
            return
        self.files.take_keys(message.keys)
        name = str(message.attempt)
        run = SimulatedAttempt(self, message, name, self._end)
        self.runs[message.attempt] = run
        self.context.tell("on_attempt_started", self, run)

    def _cancel(self, message: wire.CancelAttempt) -> None:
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
        self.say(wire.AttemptFailed(message.attempt, message.generation, failure, "", message.reason.value))

    # What its faults do

    def _schedule_faults(self) -> None:
        """Plans when the process dies, stalls, drops what it runs, or wants to leave."""
        if self.plan.dies_ns:
            self._after_about(self.plan.dies_ns, self._die)
        if self.plan.stalls_ns:
            self._after_about(self.plan.stalls_ns, self._stall_repeatedly)
        if self.plan.reregisters_ns:
            self._after_about(self.plan.reregisters_ns, self._begin_anew_repeatedly)
        if self.plan.drains:
            self._after_about(6 * S, self.drain)

    def _after_about(self, mean_ns: int, fault: Callable[[], None]) -> None:
        self.after(self.rng.randint(1, 2 * mean_ns), fault)

    def _die(self) -> None:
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

    def _begin_anew_repeatedly(self) -> None:
        self._after_about(self.plan.reregisters_ns, self._begin_anew_repeatedly)
        self.begin_anew()

    def stall(self, stall_ns: int) -> None:
        """Does nothing for a while, and then what it would have done."""
        self.is_stalled = True
        self.woke_ns = self.world.clock.now_ns + stall_ns
        self.world.clock.at(self.woke_ns, self._wake)

    def _wake(self) -> None:
        self.is_stalled = False

    def begin_anew(self) -> None:
        """Drops all that it runs, and registers on the same connection; a zombie may close that, and take another."""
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
        """Asks for no more work. It leaves when it has ended what it runs."""
        if self._is_registered and not self._is_draining:
            self.count("drain")
            self._is_draining = True
            self.say(wire.Drain(self.generation, 10 * S))

    def _leave(self) -> None:
        self.count("goodbye")
        self.say(wire.Goodbye(self.generation, "drained"))
        self._end.close()
        self._node.die("die_process", self.rng.randint(0, 5 * S))
