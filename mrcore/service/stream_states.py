"""Finds a stream's record by its ID. For state in an object store, the record is keyed by the local cache path."""

from __future__ import annotations

import os

from mrcore.base.urls import is_url
from mrcore.storage.job_history.stream_caches import url_of_cache
from mrcore.storage.job_history.stream_records import RUNNING, StreamRecord, list_records, record_by_id, stream_id


def state_of(record: StreamRecord) -> str:
    """Returns the path or URL of a stream's state, from which the stream's ID is hashed."""
    return url_of_cache(os.fsencode(record.state)) or record.state


def record_of(identity: str, state: str = "") -> StreamRecord | None:
    """Returns a stream's record, or None. An ended stream with its state in an object store has no record.

    Args:
        state: the path or URL of its state, if known. Unless it is a path, all records may be scanned.
    """
    if (record := record_by_id(identity)) is not None:
        return record if state_of(record) == record.state else None
    if state and not is_url(state):
        return None
    matches = [candidate for candidate in list_records() if stream_id(os.fsencode(state_of(candidate))) == identity]
    # Prefer the running one: a killed lease holder leaves a stale record.
    return max(reversed(matches), key=lambda candidate: candidate.status == RUNNING, default=None)
