"""Jobs that write to a store in a folder, and run with a new temporary directory each time."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

PROGRAM = """
import os, sys, mrcore as mr
from folder_store import FolderStore
from mrcore.runtime.sinks.store import StoreSink
from mrcore.storage.stores import lease

lease.EXPIRY_S = 0
if sys.argv[1] == "killed":
    StoreSink.commit = lambda *_: os.killpg(0, 9)
mr.register_store("folder", FolderStore)
mr.configure_store("folder://bucket", options={"top": os.path.abspath("store")})
counts = mr.from_items(["to", "be", "to"]).count()
print(sorted(counts.write_tsv("folder://bucket/out/", reducers=2, resume=True, executor=mr.Local(workers=1)).read()))
"""
THREE_PARTS = """
import os, sys, mrcore as mr
from folder_store import FolderStore
from mrcore.runtime.sinks.store_journal import StoreJournal
from mrcore.storage.stores import lease

def append_and_die(journal, changes, append=StoreJournal.append):
    append(journal, changes)
    if any(task.receipt and task.result.task == 1 for task in changes.tasks):
        journal.flush()
        os.killpg(0, 9)

def noted(pair):
    with open("reduced", "a") as file:
        print(pair[0], file=file)
    return pair

lease.EXPIRY_S = 0
if sys.argv[1] == "killed":
    StoreJournal.append = append_and_die
mr.register_store("folder", FolderStore)
mr.configure_store("folder://bucket", options={"top": os.path.abspath("store")})
counts = mr.from_items(list("abcdefghijkl") * 2).count().map(noted)
print(sorted(counts.write_tsv("folder://bucket/out/", reducers=3, resume=True, executor=mr.Local(workers=1)).read()))
"""
"""Its reduce tasks list their keys in the file ``reduced``. It is killed when the journal has the second task."""


def run(folder, fate, program=PROGRAM):
    with tempfile.TemporaryDirectory() as tmp:
        variables = os.environ | {"TMPDIR": tmp, "PYTHONPATH": str(Path(__file__).parents[1] / "stores")}
        words = sys.executable, "-P", "-c", program, fate
        return subprocess.run(
            words, cwd=folder, env=variables, capture_output=True, text=True, start_new_session=True, check=False
        )
