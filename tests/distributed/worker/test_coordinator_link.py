"""What a worker says while it has no connection."""

from types import SimpleNamespace

from mrcore.base.ids import AttemptId
from mrcore.distributed.worker.coordinator_link import CoordinatorLink, Facts
from mrcore.net.greeting import AuthenticatedConnection
from mrcore.net.process_clock import ProcessClock, process_clock
from mrcore.wire import cluster_messages as wire
from mrcore.wire.cluster_fields import NoteKind
from mrcore.wire.stamped_frames import StampedFrames

ATTEMPT = AttemptId("j", 0, 0, 0)


class Line:
    """A connection whose other side a test plays."""

    fd = 0

    def __init__(self):
        self.sent = b""

    def send(self, data):
        self.sent += data


def test_offline_notes_are_sent_before_the_attempt_result_with_their_own_time():
    loop = SimpleNamespace(soon=lambda call: None, watch=lambda *_: None)
    owner = SimpleNamespace(running=tuple, new_files=lambda **_: (), link_changed=lambda *_: None)
    link = CoordinatorLink(loop, Facts("w", 1, 1 << 20, "host", (), ""), owner, lambda *_: None)
    before = process_clock().stamp()
    link.say(wire.AttemptNoted(ATTEMPT, 1, NoteKind.LOG, "half way"))
    link.say(wire.AttemptFinished(ATTEMPT, 1, str(ATTEMPT), 1, bytes(8), {}))
    after = process_clock().stamp()
    line = Line()
    frames = StampedFrames(ProcessClock())
    registered = frames.encode(wire.FROM_COORDINATOR.encode(wire.Registered(3, 10**10, 10**9)))
    link._adopt(AuthenticatedConnection(line, SimpleNamespace(identity="coordinator"), registered))
    heard = [(wire.FROM_WORKER.decode(payload), frames.stamp) for payload in frames.feed(line.sent)]
    assert [type(message) for message, _ in heard] == [wire.Register, wire.AttemptNoted, wire.AttemptFinished]
    assert before < heard[1][1] < after < heard[0][1]
