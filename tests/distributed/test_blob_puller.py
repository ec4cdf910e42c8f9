"""Blobs come over a connection whole, whatever becomes of it, a few pieces at a time."""

import os
import random

import pytest

from mrcore.distributed.blob_puller import PIECES_IN_FLIGHT_MAX, BlobPuller, piece_of
from mrcore.errors import InputError
from mrcore.storage.inputs.blobs import BlobStore, name_of_bytes
from mrcore.wire.blob_messages import PIECE_BYTES, BlobPiece

BLOBS = [random.Random(5).randbytes(size) for size in (0, 1, PIECE_BYTES, 6 * PIECE_BYTES + 7)]


class Way:
    """Two stores with a connection between them, on which the test lets messages pass."""

    def __init__(self, folder):
        folders = [os.fsencode(folder / name) for name in ("here", "there")]
        for path in folders:
            os.mkdir(path)
        self.here, self.there = (BlobStore(path, 1 << 30) for path in folders)
        self.asked = []
        self.told = {}
        self.puller = BlobPuller(self.here, self.asked.append)

    def want(self, data):
        name = name_of_bytes(data)
        self.puller.request_blob(name, len(data), lambda error: self.told.setdefault(name, []).append(error))
        return name

    def answer(self, count=1 << 30):
        while self.asked and count:
            assert len(self.asked) <= PIECES_IN_FLIGHT_MAX
            self.puller.receive_piece(piece_of(self.there, self.asked.pop(0)))
            count -= 1


@pytest.fixture
def way(tmp_path):
    way = Way(tmp_path)
    for data in BLOBS:
        way.there.put(name_of_bytes(data), data)
    yield way
    way.puller.close()
    assert not [name for name in os.listdir(tmp_path / "here") if ".part" in name]


def test_all_requested_blobs_arrive_and_each_caller_is_notified_once(way):
    names = [way.want(data) for data in (*BLOBS, *BLOBS)]
    way.answer()
    assert way.told == {name: [None, None] for name in names}
    for name, data in zip(names, BLOBS, strict=False):
        with open(way.here.path(name), "rb") as file:
            assert file.read() == data
    way.want(BLOBS[3])
    assert not way.asked, "it is there"


def test_a_blob_stored_concurrently_by_another_source_is_kept(way):
    large = way.want(BLOBS[3])
    small = way.want(BLOBS[1])
    way.here.put(small, BLOBS[1])  # by the driver of another job, which needs it from now on
    way.answer(7)
    assert way.told == {large: [None], small: [None]} and small in way.here
    assert not way.asked


def test_a_transfer_resumes_where_the_connection_broke(way):
    name = way.want(BLOBS[3])
    way.answer(2)
    late = piece_of(way.there, way.asked[0])
    way.asked.clear()
    way.puller.restart()
    assert way.asked[0].offset == 2 * PIECE_BYTES
    way.answer(1)
    way.puller.receive_piece(late)  # it comes twice
    way.answer()
    assert way.told == {name: [None]} and name in way.here


@pytest.mark.parametrize(
    "piece",
    [b"", BLOBS[2][:-1], b"x" * PIECE_BYTES],
    ids=["the peer has lost it", "the peer has less of it", "the peer sends something else"],
)
def test_a_blob_that_cannot_come_is_an_error_and_the_next_one_comes(way, piece):
    bad = way.want(BLOBS[2])
    good = way.want(BLOBS[1])
    way.puller.receive_piece(BlobPiece(bad, way.asked.pop(0).offset, piece))
    way.answer()
    (error,) = way.told[bad]
    assert type(error) is InputError and "has changed" in str(error)
    assert way.told[good] == [None] and bad not in way.here


def test_a_blob_that_the_disk_has_lost_is_an_error(way):
    name = way.want(BLOBS[2])
    os.unlink(way.there.path(name))
    way.answer()
    assert [type(error) for error in way.told[name]] == [InputError]


def test_an_empty_blob_with_the_name_of_another_one_is_an_error_and_the_next_one_comes(way):
    told = []
    way.puller.request_blob("a" * 64, 0, told.append)
    good = way.want(BLOBS[1])
    way.answer()
    assert isinstance(told[0], InputError) and way.told[good] == [None]
