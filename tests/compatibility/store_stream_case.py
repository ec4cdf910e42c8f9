"""A stream of messages whose state is in a store, and whose sink keeps a cursor. All three are in one folder."""

import os

import mrcore as mr
from tests.stores.folder_store import FolderStore
from tests.support.failover_streams import Chain, Log, submit

CLICKS = 150  # which close one window


def start(folder):
    """Sends further clicks, and starts the stream."""
    mr.register_store("mine", FolderStore)
    mr.configure_store("mine://", options={"top": os.fspath(folder / "store")})
    Log(folder).send_clicks(CLICKS)
    return submit(folder, state="mine://bucket/clicks/")


def has_rows(folder):
    return bool(Chain(folder).rows())
