"""What clients can do to one coordinator, and what they hear of it."""

import pytest

from mrcore.cluster.pbft.messages import encode, make_request
from mrcore.distributed.pbft.client_sessions import ASKED_BYTES_MAX, ClientSessions
from mrcore.distributed.pbft.clients import name_of_client, subscription_statement
from mrcore.distributed.pbft.step_loop import StepLoop
from mrcore.net.greeting import AuthenticatedConnection
from mrcore.net.process_clock import process_clock
from mrcore.net.signatures import SignatureVerifier, SigningKey
from mrcore.net.tcp import End
from mrcore.wire.blob_messages import AskPiece, BlobPiece
from mrcore.wire.greetings import SUPPORTED_VERSIONS, Role
from mrcore.wire.handshake import Peer
from mrcore.wire.ordered_messages import FROM_CLIENT, TO_CLIENT, Identify, Listen, Order, Said
from mrcore.wire.peer_messages import OfferBlobs, OfferedBlob
from mrcore.wire.stamped_frames import StampedFrames

BINDING = b"b" * 32
BLOB = "a" * 64


class Owner:
    def __init__(self):
        self.met = []
        self.files = []
        self.lost = []
        self.notes = []
        self.on_client_connected = self.met.append
        self.note = self.notes.append

    def take_blobs(self, client, message):
        self.files.append(message)

    def on_client_lost(self, client, connection, *, is_broken):
        self.lost.append((client, connection, is_broken))


class FakeConnection:
    """A connection of a client, with what it has heard."""

    def __init__(self, sessions, role=Role.WORKER):
        self.fd = id(self)
        self.end = None
        self.waiting = 0
        self.heard = []
        self._sessions = sessions
        self._frames = StampedFrames(process_clock())
        self._said = StampedFrames(process_clock())
        self._unread = [b""]
        sessions.admit(AuthenticatedConnection(self, Peer(role, "w", SUPPORTED_VERSIONS.newest, is_newer=False), b""))

    def send(self, data):
        self.heard += [TO_CLIENT.decode(one) for one in self._frames.feed(data)]

    def receive(self):
        return self._unread.pop() if self._unread else None

    def abort(self):
        self.end = self.end or End.OURS

    def say(self, message):
        self._unread = [self._said.encode(FROM_CLIENT.encode(message))]
        self._sessions._loop.signal_readable(self.fd)


@pytest.fixture
def sessions():
    return ClientSessions(StepLoop(), BINDING, SignatureVerifier(), Identify(b"me"), Owner())


def listen(key, connection, number=0):
    return Listen(name_of_client(key.public), connection, number, key.sign(subscription_statement(BINDING)))


def test_a_client_that_listens_late_receives_all_messages(sessions):
    """The cluster has heard it by others, and this coordinator knows of its new connection before it says so."""
    key = SigningKey()
    connection = FakeConnection(sessions)
    name = name_of_client(key.public)
    connection.say(listen(key, 1, 5))
    sessions.send_output(name, first := Said(2, 1, b"a"))
    sessions.expire_clients({name: 2})
    sessions.send_output(name, second := Said(2, 2, b"b"))
    connection.say(listen(key, 2))
    assert connection.heard == [Identify(b"me"), first, second]


def test_a_new_connection_gets_messages_before_the_state_machine_knows_it(sessions):
    """While nobody agrees on anything, a coordinator looks at its clients all the same."""
    key = SigningKey()
    connection = FakeConnection(sessions)
    connection.say(listen(key, 2))
    sessions.expire_clients({name_of_client(key.public): 1})
    sessions.send_output(name_of_client(key.public), piece := Said(2, 1, b"registered"))
    assert connection.heard[-1] == piece


def test_a_client_that_comes_back_is_asked_again_for_its_files(sessions):
    key = SigningKey()
    for count in (1, 2):
        connection = FakeConnection(sessions)
        connection.say(listen(key, 1))
        connection.say(listen(key, 1, 1))
        assert sessions._owner.met == [name_of_client(key.public)] * count


def test_files_come_from_drivers_alone(sessions):
    offer = OfferBlobs("j-p0", (OfferedBlob(BLOB, 1),))
    piece = BlobPiece(BLOB, 0, b"x")
    for role, taken in ((Role.WORKER, []), (Role.DRIVER, [offer, piece])):
        connection = FakeConnection(sessions, role)
        for message in (listen(SigningKey(), 1), offer, piece):
            connection.say(message)
        assert sessions._owner.files == taken


def test_a_client_that_stops_reading_gets_no_more_files(sessions):
    connection = FakeConnection(sessions)
    connection.say(listen(SigningKey(), 1))
    connection.say(ask := AskPiece(BLOB, 0))
    connection.waiting = ASKED_BYTES_MAX
    connection.say(ask)
    assert sessions._owner.files == [ask]


def test_a_connection_has_one_client(sessions):
    connection = FakeConnection(sessions)
    connection.say(listen(SigningKey(), 1))
    connection.say(listen(SigningKey(), 1))
    assert connection.end is End.OURS and len(sessions._clients) == 1


def test_a_client_cut_off_for_not_reading_counts_as_gone(sessions):
    key = SigningKey()
    connection = FakeConnection(sessions)
    connection.say(listen(key, 1))
    connection.end = End.SILENT
    sessions.expire_clients({})
    assert sessions._clients[name_of_client(key.public)].link is None


def test_a_client_cannot_impersonate_another(sessions):
    """With ever new names, it could have any number of requests at a time."""
    key = SigningKey()
    asked = []
    sessions._owner.take_request = asked.append
    connection = FakeConnection(sessions)
    connection.say(listen(key, 1))
    for client in (key, SigningKey()):
        request = make_request(name_of_client(client.public), 1, b"x", client.sign)
        connection.say(Order(encode(request)))
    assert len(asked) == 1 and connection.end is End.OURS
