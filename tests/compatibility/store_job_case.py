"""A job that writes to a store in a folder, and runs with a new temporary directory each time."""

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


def run(folder, fate):
    with tempfile.TemporaryDirectory() as tmp:
        variables = os.environ | {"TMPDIR": tmp, "PYTHONPATH": str(Path(__file__).parents[1] / "stores")}
        words = sys.executable, "-P", "-c", PROGRAM, fate
        return subprocess.run(
            words, cwd=folder, env=variables, capture_output=True, text=True, start_new_session=True, check=False
        )
