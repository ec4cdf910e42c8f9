"""The conversation on a data port: both ends agree on what follows, and nobody can change, repeat or forge a word."""

from __future__ import annotations

import contextlib
import random
from pathlib import Path

import pytest
from each import each
from hypothesis import given
from hypothesis import strategies as st

from mrcore.errors import AuthenticationError, ProtocolError
from mrcore.wire.fetch_messages import (
    ANSWER_BYTES,
    GREETING_BYTES,
    NAMES_BYTES_MAX,
    NAMES_MAX,
    REQUEST_BYTES_MAX,
    WHOLE,
    Kind,
    ReaderEnd,
    ServerEnd,
    answer_body_size,
)

KEYS = {"means": b"k" * 32, "sums": b"l" * 32}
REFUSED = (AuthenticationError, ProtocolError)


def ends(job="means", key=KEYS["means"], nonce=b"r" * 32, bindings=(bytes(32), bytes(32))):
    """A reader and a server that have greeted each other."""
    reader = ReaderEnd(job, key, nonce, bindings[0])
    server = ServerEnd(b"s" * 32, KEYS.get, bindings[1])
    assert list(server.feed(reader.greeting)) == []
    reader.greet(server.greeting)
    return reader, server


sizes = st.none() | st.integers(0, 50)  # None: missing


@given(st.lists(st.tuples(st.lists(sizes, min_size=1, max_size=5), st.integers(0, 60), st.integers(1, 100))), st.data())
def test_both_ends_know_which_bytes_follow_which_answer(asked, data):
    reader, server = ends()
    stream = b"".join(
        reader.ask(3, [f"p0.0.{at}.1" for at in range(len(files))], offset, bytes_max)
        for files, offset, bytes_max in asked
    )
    cut = data.draw(st.integers(0, len(stream)))
    requests = [*server.feed(stream[:cut]), *server.feed(stream[cut:])]
    assert [request.number for request in requests] == list(range(len(asked)))
    for request, (files, offset, bytes_max) in zip(requests, asked, strict=True):
        left = request.fetch.bytes_max
        assert (request.fetch.offset, left, request.fetch.partition) == (offset, bytes_max, 3)
        busy_at = data.draw(st.integers(0, 9))
        for place, size in enumerate(files):
            assert reader.is_waiting
            if place == busy_at:
                assert reader.answer(server.answer(request, place, Kind.BUSY, 200)).value == 200
                break
            kind = Kind.MISSING if size is None else Kind.FILE
            answer = reader.answer(server.answer(request, place, kind, size or 0))
            behind = 0 if size is None else answer_body_size(size, 0 if place else offset, left)
            assert answer == (request.number, place, kind, size or 0, behind)
            left -= behind
            if not left:
                break
    assert not reader.is_waiting


def test_the_bytes_match_the_documentation():
    page = (Path(__file__).parents[2] / "docs/reference/formats/fetch.md").read_text()
    reader, server = ends()
    ask = reader.ask(5, ["p0.0.0.1", "p0.0.1.1"], 0, 1 << 20)
    (request,) = server.feed(ask)
    answers = server.answer(request, 0, Kind.FILE, 233), server.answer(request, 1, Kind.MISSING)
    said = [reader.greeting, server.greeting, ask, *answers]
    assert [row.split("`")[1] for row in page.splitlines() if row.endswith("` |") and "| `" in row[8:]] == [
        data.hex(" ") for data in said
    ]


def test_a_request_with_one_byte_changed_is_never_accepted():
    reader, _ = ends()
    first = reader.greeting + reader.ask(WHOLE, ["p0.0.0.1"], 0, 9)
    stream = first + reader.ask(WHOLE, ["p0.0.1.1"], 0, 9)
    for at in range(len(stream)):
        server = ServerEnd(b"s" * 32, KEYS.get)
        believed = []
        with contextlib.suppress(*REFUSED):
            believed.extend(server.feed(stream[:at] + bytes([stream[at] ^ 1 << at % 8]) + stream[at + 1 :]))
        assert len(believed) == (at >= len(first)), at  # the one before the error counts, too


@each("at", range(ANSWER_BYTES))
def test_an_answer_with_one_byte_changed_is_refused(at):
    reader, server = ends()
    (request,) = server.feed(reader.ask(3, ["p0.0.0.1"], 0, 9))
    answer = bytearray(server.answer(request, 0, Kind.FILE, 233))
    answer[at] ^= 1
    with pytest.raises(AuthenticationError):
        reader.answer(bytes(answer))


def test_replayed_or_misplaced_requests_and_answers_are_refused():
    reader, server = ends()
    first = reader.ask(3, ["p0.0.0.1", "p0.0.1.1"], 0, 9)
    second = reader.ask(3, ["p0.0.2.1"], 0, 9)
    (request,) = server.feed(first)
    with pytest.raises(AuthenticationError):
        list(server.feed(first))
    with pytest.raises(AuthenticationError):
        list(ends(nonce=b"q" * 32)[1].feed(second))
    of_second = server.answer(request, 1, Kind.FILE, 5)
    with pytest.raises(AuthenticationError):
        reader.answer(of_second)
    assert reader.answer(server.answer(request, 0, Kind.FILE, 5)).behind == 5
    assert reader.answer(of_second).place == 1


@each(
    "how",
    [{"job": "sums"}, {"key": KEYS["sums"]}, {"job": "nobody", "key": bytes(32)}, {"bindings": (b"m" * 32, b"s" * 32)}],
)
def test_a_peer_without_the_job_key_gets_nothing(how):
    reader, server = ends(**how)
    with pytest.raises(AuthenticationError, match="not authenticated"):
        list(server.feed(reader.ask(3, ["p0.0.0.1"], 0, 9)))


def test_a_request_has_room_for_as_many_names_as_a_reader_puts_in():
    reader, server = ends()
    names = [f"{at:0{NAMES_BYTES_MAX // NAMES_MAX - 3}}" for at in range(NAMES_MAX)]
    (request,) = server.feed(reader.ask(1 << 30, names, 1 << 60, 1 << 60))
    assert request.fetch.names == tuple(names)
    for wrong in ([*names, "a"], [], ["../a"], ["a/b"], [".."], ["a" * 129]):
        with pytest.raises(ProtocolError):
            reader.ask(3, wrong, 0, 9)


def test_an_unauthenticated_peer_is_refused_before_much_is_buffered():
    for sent in (b"GET / HTTP/1.1\r\n", b"mrcwire\x01", b"mrcdata\x01", b"\x16\x03"):
        with pytest.raises(ProtocolError, match="does not use this version"):
            list(ServerEnd(b"s" * 32, KEYS.get).feed(sent))
    _, server = ends()
    with pytest.raises(ProtocolError, match="the limit is"):
        list(server.feed((REQUEST_BYTES_MAX + 1).to_bytes(4, "little")))


@given(st.integers(0, 1 << 30))
def test_garbage_is_refused_or_waited_for(seed):
    rng = random.Random(seed)
    reader, server = ends()
    data = rng.randbytes(rng.randrange(200))
    with contextlib.suppress(*REFUSED):
        assert list(server.feed(len(data).to_bytes(4, "little") + data)) == []
    reader.ask(3, ["p0.0.0.1"], 0, 9)
    with pytest.raises(REFUSED):
        reader.answer(rng.randbytes(ANSWER_BYTES))
    with pytest.raises(ProtocolError):
        reader.greet(rng.randbytes(GREETING_BYTES))
