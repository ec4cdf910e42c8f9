"""Members of a cluster on the data port: each side proves that it has the key of the members, and no other will do."""

from __future__ import annotations

import msgspec
import pytest
from each import each

from mrcore.errors import AuthenticationError, ProtocolError
from mrcore.wire.fetch_messages import BODY_BYTES_MAX, CODEC, Kind, MemberMessage, ReaderEnd, ServerEnd, Tell
from mrcore.wire.member_messages import MemberSender, key_of_members, name_of
from mrcore.wire.payloads import Codec

KEY = key_of_members(b"secret", b"mrcore-join-a")
NAME = name_of(KEY)
DEADLINE_NS = 100


def meet(keys, bindings=(bytes(32), bytes(32))):
    """Returns both ends after what they say to begin with, and the last step of the one that dials."""
    speaker = MemberSender(KEY, b"d" * 32, bindings[0], DEADLINE_NS)
    listener = ServerEnd(b"l" * 32, keys.get, bindings[1])
    assert list(listener.feed(speaker.handle_start(0).send)) == []
    (told,) = listener.feed(speaker.handle_bytes(listener.greeting, 1).send)
    assert told.body == b""
    return speaker, listener, speaker.handle_bytes(listener.answer(told, 0, Kind.HEARD), 2)


def test_messages_arrive_once_and_in_order():
    speaker, listener, step = meet({NAME: KEY})
    assert (step.error, step.peer.identity) == (None, "member")
    said = speaker.tell(b"one") + speaker.tell(b"two" * 1000)
    assert [told.body for told in listener.feed(said)] == [b"one", b"two" * 1000]
    with pytest.raises(AuthenticationError, match="not authenticated"):
        list(listener.feed(said[: len(speaker.tell(b"one"))]))
    with pytest.raises(ProtocolError):
        speaker.tell(bytes(BODY_BYTES_MAX + 1))


def test_members_with_and_without_stamps_understand_each_other():
    class Unstamped(msgspec.Struct, frozen=True, array_like=True, tag="tell"):
        job: str
        body: bytes

    older = Codec(Unstamped, 1000)
    assert older.decode(CODEC.encode(Tell(NAME, b"news", 7))) == Unstamped(NAME, b"news")
    assert CODEC.decode(older.encode(Unstamped(NAME, b"news"))) == Tell(NAME, b"news", 0)


@each("keys", [{}, {NAME: b"k" * 32}, {name_of(key_of_members(b"secret", b"mrcore-join-b")): KEY}])
def test_a_listener_refuses_a_peer_with_another_key(keys):
    with pytest.raises(AuthenticationError, match="not authenticated"):
        meet(keys)


def test_a_listener_has_to_prove_itself_too():
    with pytest.raises(AuthenticationError):  # somebody in between, whose certificate is another one
        meet({NAME: KEY}, (bytes(32), b"b" * 32))
    speaker = MemberSender(KEY, b"d" * 32, bytes(32), DEADLINE_NS)
    greeting = ServerEnd(b"l" * 32, {}.get).greeting
    assert speaker.handle_bytes(greeting[:9], 1).send == b""
    assert speaker.handle_bytes(greeting[9:], 1).send
    assert isinstance(speaker.handle_bytes(bytes(41), 1).error, AuthenticationError)
    assert isinstance(MemberSender(KEY, b"d" * 32, bytes(32), 9).handle_bytes(b"S" * 40, 1).error, ProtocolError)
    for step in (speaker.handle_time(DEADLINE_NS), speaker.handle_end()):
        assert isinstance(step.error, AuthenticationError)
    assert speaker.handle_time(DEADLINE_NS - 1).error is None


def test_a_file_reader_refuses_a_member_acknowledgement():
    reader = ReaderEnd("means", KEY, b"r" * 32)
    server = ServerEnd(b"s" * 32, {"means": KEY}.get)
    list(server.feed(reader.greeting))
    reader.greet(server.greeting)
    (request,) = server.feed(reader.ask(3, ["7"], 0, 9))
    with pytest.raises(ProtocolError, match="kind 6"):
        reader.answer(server.answer(request, 0, Kind.HEARD))
    assert not isinstance(request, MemberMessage)
