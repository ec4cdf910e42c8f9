"""A coordinator in a room of its own: peers that are a few lines and speak the real protocol, on a simulated disk."""

from __future__ import annotations

import random

import pytest

from mrcore.executors.coordinator.coordinator import Coordinator
from mrcore.executors.coordinator.file_log import FileLog
from mrcore.executors.coordinator.observer import Observer
from mrcore.executors.coordinator.settings import Settings
from mrcore.net.process_clock import ProcessClock
from mrcore.scheduler.config import SchedulerConfig
from mrcore.scheduler.spec import JobOptions, StageSpec
from mrcore.testing.world.coverage import Coverage
from mrcore.testing.world.disk import SimulatedDisk
from mrcore.wire import cluster_messages as wire
from mrcore.wire.cluster_messages import FROM_COORDINATOR, FROM_WORKER
from mrcore.wire.greetings import Role
from mrcore.wire.handshake import TIMEOUT_NS, Handshake
from mrcore.wire.stamped_frames import StampedFrames

S = 1_000_000_000
TOKEN = b"a token that both have"
CHECK = bytes(8)
ONE = (StageSpec(1),)


class Line:
    """A connection as the coordinator sees it."""

    def __init__(self) -> None:
        self.sent = bytearray()
        self.closed = False
        self.is_broken = False

    def send(self, data):
        if self.is_broken:
            raise BrokenPipeError
        self.sent += data

    def close(self):
        self.closed = True


class Peer:
    """A worker that says what a test wants it to."""

    def __init__(self, room: Room, name: str, token: bytes = TOKEN) -> None:
        self.room = room
        self.name = name
        self.line = Line()
        self.session = room.coordinator.accept(self.line, room.now_ns)
        self.frames = StampedFrames(ProcessClock())
        handshake = Handshake(Role.WORKER, name, token, room.rng.randbytes(32), room.now_ns + TIMEOUT_NS)
        self.give(handshake.handle_start(room.now_ns).send)
        while True:
            data = bytes(self.line.sent)
            self.line.sent = bytearray()
            step = handshake.handle_bytes(data, room.now_ns) if data else None
            if step is None or step.peer is not None or step.error is not None:
                return
            self.give(step.send)

    def give(self, data: bytes) -> None:
        self.room.coordinator.receive(self.session, data, self.room.now_ns)

    def say(self, *messages) -> None:
        self.give(b"".join(self.frames.encode(FROM_WORKER.encode(message)) for message in messages))

    def hear(self) -> list:
        data = bytes(self.line.sent)
        self.line.sent = bytearray()
        return [FROM_COORDINATOR.decode(payload) for payload in self.frames.feed(data)]

    def register(self, slots: int = 1, addresses: tuple[str, ...] = (), host: str = "host") -> list:
        self.say(wire.Register(self.name, 0, slots, 1 << 30, host, addresses))
        self.room.flush()
        first, *others = self.hear()
        self.generation = first.generation
        return others

    def finish(self, start, generation: int | None = None) -> None:
        name = f"{start.attempt.job}.{start.attempt.stage}.{start.attempt.task}.{start.attempt.attempt}"
        counters = {"records": 5}
        self.say(wire.AttemptFinished(start.attempt, generation or start.generation, name, 9, CHECK, counters))
        self.room.flush()


class Room(Observer):
    """A coordinator, its disk, and what it says."""

    def __init__(self) -> None:
        self.rng = random.Random(1)
        self.now_ns = 5 * S
        self.compact_bytes = 1 << 20
        self.disk = SimulatedDisk(self.rng, Coverage())
        self.log: list = []
        self.errors: list[tuple[str, str]] = []
        self.spec_bytes = 10
        self.secret = b""
        self.start()

    def start(self) -> None:
        settings = Settings(
            TOKEN,
            lambda: self.rng.randbytes(32),
            ProcessClock(),
            SchedulerConfig(),
            compact_bytes=self.compact_bytes,
            unauthenticated_max=3,
            secret=self.secret,
        )
        self.directory = self.disk.directory(b"/journal")
        self.coordinator = Coordinator(FileLog(self.directory, 7), settings, self, self.now_ns, self)

    def fall(self) -> None:
        """Power fails, and it starts again."""
        self.disk.crash()
        self.start()

    def peer(self, name: str, token: bytes = TOKEN) -> Peer:
        """Somebody who connects, and proves what can be proved with a token."""
        return Peer(self, name, token)

    def unauthenticated_peer(self) -> Line:
        """Somebody who connects, and says nothing."""
        line = Line()
        self.coordinator.accept(line, self.now_ns)
        return line

    def flush(self) -> None:
        self.coordinator.flush(self.now_ns)

    def submit(self, job: str = "j", stages=ONE, **options) -> None:
        self.coordinator.submit(job, stages, JobOptions(**options), b"payload", self.now_ns)
        self.flush()

    def pass_time(self, seconds: int) -> None:
        for _ in range(4 * seconds):
            self.now_ns += S // 4
            self.coordinator.tick(self.now_ns)
            self.flush()

    def heard(self, *kinds: type) -> list:
        return [each for each in self.log if isinstance(each, kinds)]

    def on_record_durable(self, record):
        self.log.append(record)

    def on_action(self, action, now_ns):
        self.log.append(action)

    def on_compacted(self, snapshot):
        self.log.append(snapshot)

    def on_peer_error(self, worker, error):
        self.errors.append((worker, str(error)))

    def spec(self, job, stage, task):
        return bytes(self.spec_bytes)

    def publish_output(self, attempt):
        self.log.append(("publish", str(attempt)))

    def discard_output(self, attempt):
        self.log.append(("discard", str(attempt)))

    def end_job(self, job, outcome, error, attempt):
        self.log.append(("end", job, outcome, error))


@pytest.fixture
def room():
    return Room()
