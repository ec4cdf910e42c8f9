"""Measures a question's processor time in a started process, for the scripts that ask it.

The first two answers, which are not timed, load the engine's modules and start its threads or workers. Every later one
is planned and computed anew from the files. The engines take turns, so that a change of the machine's speed hits all.
"""

import functools
import os
import resource
import sys
import time
from collections.abc import Callable
from pathlib import Path

REPEATS = "STARTED_REPEATS"  # a variable of the environment
PROCESS_CLOCK = 2  # CPUCLOCK_SCHED of Linux, in the low bits of the id of a process's clock


def answer_as_asked(answer: Callable[[str], None], output: str) -> None:
    """Calls a function that writes the answer to a path.

    If the environment asks for it, it does so again for each line of standard input, and prints the processor time.
    """
    answer(output)
    if REPEATS not in os.environ:
        return
    path = Path(output)
    for run, _ in enumerate(sys.stdin):
        target = str(path.with_name(f"{run}-{path.name}"))
        print(cpu_s_of(functools.partial(answer, target)), flush=True)


def cpu_s_of(work: Callable[[], object]) -> float:
    """Returns the processor time of a call, without the millisecond that it takes to find the descendants."""
    before = descendants_cpu_s() + time.process_time()
    work()
    return time.process_time() + descendants_cpu_s() - before


def descendants_cpu_s() -> float:
    """Returns the processor time so far of the descendants of this process, including those that have ended."""
    family = [os.getpid()]
    seconds = 0.0
    for pid in family:  # which grows
        try:
            for children in Path(f"/proc/{pid}/task").glob("*/children"):
                family += map(int, children.read_text().split())
            if pid != os.getpid():
                seconds += time.clock_gettime(~pid << 3 | PROCESS_CLOCK) + _ended_children_cpu_s(pid)
        except OSError:  # it has just ended
            continue
    ended = resource.getrusage(resource.RUSAGE_CHILDREN)
    return seconds + ended.ru_utime + ended.ru_stime


def _ended_children_cpu_s(pid: int) -> float:
    """Without this, a worker that ends during a call would take its whole time out of the sum."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    user_ticks, system_ticks = map(int, fields[13:15])
    return (user_ticks + system_ticks) / os.sysconf("SC_CLK_TCK")
