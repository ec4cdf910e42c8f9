"""Clients of a cluster that write and read datasets without parts, and write down what they saw, as JSON lines.

``python register_clients.py COORDINATORS TOKEN_FILE SECONDS FILE``. Each client works on one name after the other. Who
gets no answer does not know whether a dataset is there, and goes on under another name.
"""

from __future__ import annotations

import json
import os
import random
import sys
import threading
import time

from mrcore.distributed.driver.cluster_place import cluster_at
from mrcore.distributed.driver.question import ask
from mrcore.errors import MrcoreError
from mrcore.plan.options import ClusterPlace
from mrcore.wire.dataset_messages import CommitDataset, DatasetFound, DatasetProgress, FindDataset

CLIENTS = 4
NAMES = 2
ANSWER_S = 3.0


def work(where: ClusterPlace, number: int, until: float, seen: list[tuple[object, ...]]) -> None:
    """Writes and reads until a time."""
    cluster = cluster_at(where)
    dice = random.Random(number)
    lives = 0
    while time.monotonic() < until:
        client = f"{number}.{lives}"
        key = f"name{dice.randrange(NAMES)}"
        called = time.monotonic_ns()
        value = os.urandom(16).hex() if dice.random() < 0.5 else ""
        try:
            if value:
                wrote = ask(cluster, CommitDataset(key, value, 1, (), replaces=True), DatasetProgress, ANSWER_S)
                if "somebody else writes" in wrote.error:
                    continue
                if not wrote.is_written:
                    raise MrcoreError(wrote.error)
                result = ""
            else:
                result = ask(cluster, FindDataset(key), DatasetFound, ANSWER_S).dataset
            seen.append((client, key, value, called, result, time.monotonic_ns()))
        except MrcoreError:
            seen.append((client, key, value, called, None, None))
            lives += 1


def main() -> None:
    """Runs all clients."""
    coordinators, token, seconds, path = sys.argv[1:]
    where = ClusterPlace(coordinators, os.fsencode(token))
    until = time.monotonic() + float(seconds)
    seen: list[tuple[object, ...]] = []
    threads = [threading.Thread(target=work, args=(where, number, until, seen)) for number in range(CLIENTS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    with open(path, "w", encoding="utf-8") as file:
        file.writelines([json.dumps(one) + "\n" for one in seen])


if __name__ == "__main__":
    main()
