"""Reads a stream state in an object store without taking its lease."""

from __future__ import annotations

from mrcore.connectors.outages import Outages
from mrcore.storage.stores import access
from mrcore.streaming.failover.entries import Contents
from mrcore.streaming.failover.journal import read_journal
from mrcore.streaming.failover.objects import StateObjects


def read_contents(url: str) -> Contents:
    """Returns a state as of some moment during the call; an empty one if no stream has begun there.

    Raises:
        MrcoreError: the store is unavailable, or the state is corrupt or has an unknown format.
    """
    access.refresh()
    objects = StateObjects(url, Outages(0))
    return read_journal(objects)[1] if objects.has_state() else Contents()
