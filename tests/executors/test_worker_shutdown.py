"""Dead children of a worker do not fill the system's table of processes, and few are taken from who waits for them."""

import os

from mrcore.executors import worker_shutdown


def in_a_process_without_children(scenario):
    """Whether it holds, in a fork: the one that runs the tests may have children of its own."""
    pid = os.fork()
    if not pid:
        status = 2
        try:
            status = 0 if scenario() else 1
        finally:
            os._exit(status)
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 0


def test_the_oldest_zombie_children_are_reaped_beyond_a_limit(monkeypatch):
    monkeypatch.setattr(worker_shutdown, "CHILDREN_MAX", 6)

    def scenario():
        pids = []
        for _ in range(12):
            pid = os.fork()
            if not pid:
                os._exit(7)
            os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
            pids.append(pid)
        worker_shutdown.reap_old_zombies()
        left = worker_shutdown.resources.children(os.getpid())
        ends = [os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) for pid in left]
        worker_shutdown.reap_old_zombies()
        return left == pids[-3:] and ends == [7, 7, 7]

    assert in_a_process_without_children(scenario)
