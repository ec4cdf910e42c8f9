"""A coordinator whose books are larger than what the journal takes at once goes on, and so does the next one."""

from mrcore.scheduler.spec import JobOptions, StageSpec
from mrcore.storage.journals import journal


def test_records_that_are_too_many_for_one_batch_are_written_in_several(room, monkeypatch):
    monkeypatch.setattr(journal, "BATCH_BYTES_MAX", 500)
    for number in range(30):
        room.coordinator.submit(f"j{number}", (StageSpec(1),), JobOptions(), bytes(50), room.now_ns)
    room.flush()
    room.fall()
    assert len(room.coordinator.scheduler.ledger.jobs) == 30


def test_a_snapshot_that_is_too_large_leaves_the_records_where_they_are(room, monkeypatch):
    monkeypatch.setattr(journal, "BATCH_BYTES_MAX", 1000)
    room.compact_bytes = 100
    room.fall()
    for number in range(30):
        room.submit(f"j{number}")
    room.fall()
    assert len(room.coordinator.scheduler.ledger.jobs) == 30
