"""Finds the record of a stream by its ID. That of a state in a store is filed under the folder that caches it."""

from __future__ import annotations

import os

from mrcore.base.urls import is_url
from mrcore.storage.job_history.stream_caches import url_of_cache
from mrcore.storage.job_history.stream_records import RUNNING, StreamRecord, list_records, record_by_id, stream_id


def state_of(record: StreamRecord) -> str:
    """Returns the path or the URL of a stream's state. Its ID is a hash of that."""
    return url_of_cache(os.fsencode(record.state)) or record.state


def record_of(identity: str, state: str = "") -> StreamRecord | None:
    """Returns the record of a stream; None if it has none, as after the end of one whose state is in a store.

    Args:
        state: its path or URL, if that is known. Without a path, all records may be read.
    """
    if (record := record_by_id(identity)) is not None:
        return record if state_of(record) == record.state else None
    if state and not is_url(state):
        return None
    found = [one for one in list_records() if stream_id(os.fsencode(state_of(one))) == identity]
    return max(reversed(found), key=lambda one: one.status == RUNNING, default=None)  # a killed holder leaves its own
