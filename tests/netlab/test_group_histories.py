"""What clients see of a cluster whose coordinators die, hang and are cut off is what a single coordinator could say."""

import json
import os
import random
import sys
import time

import pytest
import register_clients
from each import some
from lab_group import LabGroup
from lab_pbft import LabPbft

from mrcore.testing.linearizability import Operation, check_history

TEN_MINUTES = pytest.param(600, marks=[pytest.mark.soak, pytest.mark.timeout(1200)])


def operation(client, key, value, called, result, returned):
    """An operation on a register, which has nothing at first."""
    action = ("put", value) if value else ("get",)
    return Operation(client, key, action, called, None if value else result or None, returned)


@pytest.mark.slow
@pytest.mark.parametrize("kind", some([LabGroup, LabPbft], 0))
@pytest.mark.parametrize("seconds", [15, TEN_MINUTES])
def test_histories_are_linearizable(lab, kind, seconds, record_property):
    seed = int(os.environ.get("MRCORE_HAVOC_SEED") or random.randrange(1_000_000))
    print(f"again with MRCORE_HAVOC_SEED={seed}")
    cluster = kind(lab, 1)
    dice = random.Random(seed)
    counts = dict.fromkeys(kind.fates, 0)
    command = (sys.executable, "-P", register_clients.__file__, cluster.address, ".config/mrcore/token", str(seconds))
    clients = cluster.centre.start(*command, "seen")
    while clients.poll() is None:
        time.sleep(dice.uniform(0.5, 2))
        fate = dice.choice(cluster.fates)
        counts[fate] += 1
        mend = cluster.strike(dice.choice([cluster.leader(), *cluster.seats]), fate)
        time.sleep(dice.uniform(0.2, 4))
        mend()
    assert clients.returncode == 0, clients.communicate()
    history = [operation(*json.loads(line)) for line in (cluster.centre.disk / "seen").read_text().splitlines()]
    (cluster.centre.disk / "seen").unlink()
    check_history(history)
    answered = sum(one.returned is not None for one in history)
    cluster.stop()
    assert answered > seconds
    fates = ", ".join(f"{count} {fate}" for fate, count in counts.items())
    record_property("soak", f"{answered:,} answers to 4 clients, which one coordinator could have given; {fates}")
