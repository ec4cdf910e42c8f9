"""What clients can do to one coordinator, and what they hear of it."""

import pytest

from mrcore.cluster.pbft.messages import encode, make_request
from mrcore.distributed.pbft.client_sessions import ASKED_BYTES_MAX, ClientDesk
from mrcore.distributed.pbft.clients import listening, name_of_client
from mrcore.distributed.pbft.step_loop import StepLoop
from mrcore.net.greeting import Known
from mrcore.net.process_clock import process_clock
from mrcore.net.signatures import SignatureBook, SigningKey
from mrcore.net.tcp import End
from mrcore.wire.blob_messages import AskPiece, BlobPiece
from mrcore.wire.greetings import SPOKEN, Role
from mrcore.wire.handshake import Peer
from mrcore.wire.ordered_messages import FROM_CLIENT, TO_CLIENT, Identify, Listen, Order, Said
from mrcore.wire.peer_messages import OfferBlobs, OfferedBlob
from mrcore.wire.stamped_frames import StampedFrames

BINDING, BLOB = b"b" * 32, "a" * 64


class Owner:
    def __init__(self):
        self.met, self.files, self.lost, self.notes = [], [], [], []
        self.meet, self.note = self.met.append, self.notes.append

    def take_blobs(self, client, message):
        self.files.append(message)

    def lose(self, client, connection, *, is_broken):
        self.lost.append((client, connection, is_broken))


class Line:
    """A connection of a client, with what it has heard."""

    def __init__(self, desk, role=Role.WORKER):
        self.fd, self.end, self.waiting, self.heard = id(self), None, 0, []
        self._desk, self._frames, self._said = desk, StampedFrames(process_clock()), StampedFrames(process_clock())
        self._unread = [b""]
        desk.admit(Known(self, Peer(role, "w", SPOKEN.newest, is_newer=False), b""))

    def send(self, data):
        self.heard += [TO_CLIENT.decode(one) for one in self._frames.feed(data)]

    def receive(self):
        return self._unread.pop() if self._unread else None

    def abort(self):
        self.end = self.end or End.OURS

    def say(self, message):
        self._unread = [self._said.encode(FROM_CLIENT.encode(message))]
        self._desk._loop.stir(self.fd)


@pytest.fixture
def desk():
    return ClientDesk(StepLoop(), BINDING, SignatureBook(), Identify(b"me"), Owner())


def listen(key, connection, number=0):
    return Listen(name_of_client(key.public), connection, number, key.sign(listening(BINDING)))


def test_a_client_that_listens_late_hears_all(desk):
    """The cluster has heard it by others, and this coordinator knows of its new connection before it says so."""
    key, line = SigningKey(), Line(desk)
    name = name_of_client(key.public)
    line.say(listen(key, 1, 5))
    desk.say(name, first := Said(2, 1, b"a"))
    desk.look({name: 2})
    desk.say(name, second := Said(2, 2, b"b"))
    line.say(listen(key, 2))
    assert line.heard == [Identify(b"me"), first, second]


def test_a_client_hears_its_next_connection_before_the_machine_knows_of_it(desk):
    """While nobody agrees on anything, a coordinator looks at its clients all the same."""
    key, line = SigningKey(), Line(desk)
    line.say(listen(key, 2))
    desk.look({name_of_client(key.public): 1})
    desk.say(name_of_client(key.public), piece := Said(2, 1, b"registered"))
    assert line.heard[-1] == piece


def test_a_client_that_comes_back_is_asked_again_for_its_files(desk):
    key = SigningKey()
    for count in (1, 2):
        line = Line(desk)
        line.say(listen(key, 1))
        line.say(listen(key, 1, 1))
        assert desk._owner.met == [name_of_client(key.public)] * count


def test_files_come_from_drivers_alone(desk):
    offer, piece = OfferBlobs("j-p0", (OfferedBlob(BLOB, 1),)), BlobPiece(BLOB, 0, b"x")
    for role, taken in ((Role.WORKER, []), (Role.DRIVER, [offer, piece])):
        line = Line(desk, role)
        for message in (listen(SigningKey(), 1), offer, piece):
            line.say(message)
        assert desk._owner.files == taken


def test_a_client_that_takes_nothing_gets_no_more_files(desk):
    line = Line(desk)
    line.say(listen(SigningKey(), 1))
    line.say(ask := AskPiece(BLOB, 0))
    line.waiting = ASKED_BYTES_MAX
    line.say(ask)
    assert desk._owner.files == [ask]


def test_a_connection_has_one_client(desk):
    line = Line(desk)
    line.say(listen(SigningKey(), 1))
    line.say(listen(SigningKey(), 1))
    assert line.end is End.OURS and len(desk._clients) == 1


def test_a_client_that_was_cut_off_because_it_takes_nothing_is_gone(desk):
    key, line = SigningKey(), Line(desk)
    line.say(listen(key, 1))
    line.end = End.SILENT
    desk.look({})
    assert desk._clients[name_of_client(key.public)].link is None


def test_a_client_asks_in_no_other_name(desk):
    """With ever new names, it could have any number of requests at a time."""
    key, asked = SigningKey(), []
    desk._owner.take_request = asked.append
    line = Line(desk)
    line.say(listen(key, 1))
    for client in (key, SigningKey()):
        request = make_request(name_of_client(client.public), 1, b"x", client.sign)
        line.say(Order(encode(request)))
    assert len(asked) == 1 and line.end is End.OURS
