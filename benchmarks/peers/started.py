"""Measures a question's processor time in a started process, for the scripts that ask it.

A first answer, which is not timed, loads the engine's modules and starts its threads or workers. Every later one is
planned and computed anew from the files.
"""

import functools
import json
import os
import resource
import time
from collections.abc import Callable
from pathlib import Path

RUNS, REPORT = "STARTED_RUNS", "STARTED_REPORT"  # variables of the environment
PROCESS_CLOCK = 2  # CPUCLOCK_SCHED of Linux, in the low bits of the id of a process's clock


def answer_as_asked(answer: Callable[[str], None], output: str) -> None:
    """Calls a function that writes the answer to a path.

    If the environment names a report, it calls it several times more, and writes their processor times there as JSON.
    """
    answer(output)
    if REPORT not in os.environ:
        return
    path = Path(output)
    seconds = []
    for run in range(int(os.environ[RUNS])):
        target = str(path.with_name(f"{run}-{path.name}"))
        seconds.append(cpu_s_of(functools.partial(answer, target)))
    Path(os.environ[REPORT]).write_text(json.dumps(seconds))


def cpu_s_of(work: Callable[[], object]) -> float:
    """Returns the processor time of a call, without the millisecond that it takes to find the descendants."""
    before = descendants_cpu_s() + time.process_time()
    work()
    return time.process_time() + descendants_cpu_s() - before


def descendants_cpu_s() -> float:
    """Returns the processor time so far of the living descendants of this process, and of children that have ended."""
    family = [os.getpid()]
    seconds = 0.0
    for pid in family:  # which grows
        try:
            for children in Path(f"/proc/{pid}/task").glob("*/children"):
                family += map(int, children.read_text().split())
            if pid != os.getpid():
                seconds += time.clock_gettime(~pid << 3 | PROCESS_CLOCK)
        except OSError:  # it has just ended
            continue
    ended = resource.getrusage(resource.RUSAGE_CHILDREN)
    return seconds + ended.ru_utime + ended.ru_stime
