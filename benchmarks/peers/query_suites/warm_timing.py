"""Times the answers of several started processes in turns; see warm_process.py."""

import contextlib
import os
import statistics
import subprocess
from collections.abc import Mapping, Sequence
from subprocess import PIPE

from benchmarks.peers.query_suites.warm_process import REPEATS


def time_in_turns(commands: Mapping[str, Sequence[str]], rounds: int) -> dict[str, float]:
    """Starts a script for each engine, and returns the median processor time of the answers that they give in turns."""
    with contextlib.ExitStack() as cleanup:
        environment = {**os.environ, REPEATS: "1"}
        scripts = {}
        for name, command in commands.items():
            script = subprocess.Popen(command, bufsize=0, stdin=PIPE, stdout=PIPE, env=environment)
            scripts[name] = cleanup.enter_context(script)
            _ask(script)  # returns when it has started, so that no start overlaps with a timed answer
        turns = [{name: _ask(script) for name, script in scripts.items()} for _ in range(rounds)]
    return {name: statistics.median(turn[name] for turn in turns) for name in commands}


def _ask(script: subprocess.Popen[bytes]) -> float:
    assert script.stdin is not None and script.stdout is not None
    script.stdin.write(b"\n")
    return float(script.stdout.readline())
