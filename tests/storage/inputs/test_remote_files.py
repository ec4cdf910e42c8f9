"""Input files on other machines: read as if they were here, or not at all."""

import os
import random

import pytest
from data_ports import DataPort, relay

from mrcore.engine.scan.text_feed import _align
from mrcore.engine.shuffle.sampling import KeyCollector
from mrcore.engine.spec import KeyExtraction
from mrcore.engine.text.keys import KeyFeed
from mrcore.errors import InputError
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.storage.inputs.mapped import open_input, state_of
from mrcore.storage.inputs.remote_files import (
    RemoteFile,
    check_remote,
    count_byte,
    read_at,
    read_into,
    set_reader,
    split_host_path,
)
from mrcore.transfer import remote_reader
from mrcore.transfer.listed_inputs import ListedFile
from mrcore.wire.cluster_fields import PLAIN

KEY = bytes(range(1, 33))


@pytest.fixture
def text():
    """Words, some of which are longer than what is read at a time."""
    rng = random.Random(1)
    words = [rng.randbytes(1).hex() * rng.choice((1, 3, 90_000)) for _ in range(40)]
    return "".join(word + rng.choice(" \n\t") for word in words).encode()


@pytest.fixture
def port(tmp_path, text):
    set_reader(remote_reader.PortReader)
    with DataPort(tmp_path) as port:
        (tmp_path / "text").write_bytes(text)
        state = state_of(os.stat(tmp_path / "text"))
        port.server.serve_inputs("input-1", KEY, [ListedFile(os.fsencode(tmp_path / "text"), state, "")])
        yield port


def remote(port, **other):
    size = os.path.getsize(port.source.parent / "text")
    known = {"addresses": (f"{PLAIN}127.0.0.1:{port}",)} if isinstance(port, int) else {}
    file = RemoteFile("w1", b"/text", (f"{PLAIN}127.0.0.1:{port.port}",), "input-1", KEY, 0, size, 0)
    return file._replace(**known | other)


def test_a_remote_file_has_the_same_bytes(port, text):
    with open_input(remote(port).reference()) as fd:
        assert read_at(fd, len(text) + 9, 0) == text and read_at(fd, 9, len(text)) == b""
        view = bytearray(50)
        assert read_into(fd, memoryview(view), len(text) - 20) == 20 and view[:20] == text[-20:]
        assert count_byte(fd, b"a", 100, 200_000) == text.count(b"a", 100, 200_000)
        with pytest.raises(OSError, match="Bad file descriptor"):
            os.pread(fd, 10, 0)


@pytest.mark.parametrize("tokenizer", ["whitespace", "lines", "ascii"])
def test_a_split_of_a_remote_text_ends_where_it_would_end_here(port, text, tokenizer):
    keys = KeyExtraction(tokenizer)
    feed = KeyFeed(keys, KeyCollector(keys))
    with open_input(remote(port).reference()) as fd:
        for place in (0, 1, *random.Random(2).sample(range(len(text)), 30), len(text) - 1, len(text)):
            assert _align(feed, fd, place, len(text)) == feed.align(text, place), place


def test_a_connection_that_breaks_is_replaced(port, text, monkeypatch):
    monkeypatch.setattr(remote_reader, "_PAUSE_S", 0.01)
    with relay(port.port, 5000, 90_000) as (way, carried):
        file = remote(port, addresses=(f"{PLAIN}127.0.0.1:{way}",))
        with open_input(file.reference()) as fd:
            assert read_at(fd, len(text), 0) == text
        assert len(carried) == 3


@pytest.mark.parametrize("wrong", [{"key": bytes(32)}, {"list": "input-2"}, {"number": 1}, {"addresses": ()}])
def test_a_forbidden_remote_file_gives_a_clear_error(port, monkeypatch, wrong):
    monkeypatch.setattr(remote_reader, "RETRY_TIMEOUT_S", 0)
    with open_input(remote(port, **wrong).reference()) as fd, pytest.raises(InputError, match="does not answer"):
        read_at(fd, 10, 0)


def test_a_file_that_has_changed_is_not_read(port):
    file = remote(port)
    check_remote(b"w1:/text", file)
    with (port.source.parent / "text").open("ab") as more:
        more.write(b"more")
    with open_input(file.reference()) as fd, pytest.raises(InputError, match="while it was read: w1:/text"):
        read_at(fd, 10, 0)
    with pytest.raises(InputError, match="input changed"):
        check_remote(b"w1:/text", file)


def test_an_existing_local_path_takes_precedence_over_a_remote_one(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "a:").mkdir()
    (tmp_path / "a:/b").write_text("here")
    (tmp_path / "c:d").write_text("here")
    assert [source.path for source in find_inputs(["a:/b", "c:d"])] == [b"a:/b", b"c:d"]
    assert split_host_path(b"a:/c") == ("a", b"/c") and split_host_path(b"./a:/c") is None
