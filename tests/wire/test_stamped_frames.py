"""Frames with stamps: both ends of a connection, and bytes that have none."""

import pytest

from mrcore.errors import ProtocolError
from mrcore.net.process_clock import ProcessClock
from mrcore.wire.driver_messages import TO_DRIVER, WorkerSaid
from mrcore.wire.frames import encode_frame
from mrcore.wire.stamped_frames import StampedFrames

MS = 1_000_000


def test_an_event_after_a_message_has_a_larger_stamp_even_if_the_clock_lags():
    asks = ProcessClock(lambda: 5_300 * MS)
    answers = ProcessClock(lambda: 5_000 * MS)
    ask = StampedFrames(asks).encode(b"question")
    assert [bytes(one) for one in StampedFrames(answers).feed(ask)] == [b"question"]
    assert answers.stamp() > int.from_bytes(ask[4:12], "little") == 5_300 << 16


def test_a_message_may_come_in_pieces_and_be_as_large_as_the_limit():
    frames = StampedFrames(ProcessClock(), 5)
    data = frames.encode(b"abcde") + frames.encode(b"")
    assert [bytes(one) for byte in data for one in frames.feed(bytes([byte]))] == [b"abcde", b""]
    with pytest.raises(ProtocolError, match="14 bytes is too large: the limit is 13"):
        list(frames.feed(frames.encode(b"abcdef")))


def test_a_frame_without_a_stamp_is_refused():
    with pytest.raises(ProtocolError, match="7 bytes is too short"):
        list(StampedFrames(ProcessClock()).feed(encode_frame(bytes(7))))


def test_a_message_to_a_driver_can_carry_the_largest_stamp():
    said = WorkerSaid("w", b"", (1 << 64) - 1)
    assert TO_DRIVER.decode(TO_DRIVER.encode(said)) == said
