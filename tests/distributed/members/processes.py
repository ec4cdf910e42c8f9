"""A ring of real processes, which can be killed, and what their journals say about it."""

import os
import signal
import subprocess
import sys
import time

PROGRAM = os.path.join(os.path.dirname(os.path.abspath(__file__)), "member_process.py")


class Member:
    """One process; ``killed_ns`` is when it was killed."""

    def __init__(self, prefix, name, host):
        self.name = name
        self.host = host
        self.killed_ns = None
        with open(f"{prefix}.errors", "a") as errors:
            self.process = subprocess.Popen(
                [sys.executable, "-P", PROGRAM, prefix, name, host],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                text=True,
            )
        self.address = self.process.stdout.readline().strip()

    def tell(self, *words):
        self.process.stdin.write(" ".join(map(str, words)) + "\n")
        self.process.stdin.flush()

    def ask(self, *words):
        self.tell(*words)
        return self.hear()

    def hear(self):
        return self.process.stdout.readline().split()

    def kill(self):
        self.process.send_signal(signal.SIGKILL)
        self.process.wait()
        self.killed_ns = time.monotonic_ns()
        self.process.stdin.close()
        self.process.stdout.close()


class Processes:
    """A coordinator's node, and ``size`` workers on as many hosts; a context manager that ends them all."""

    def __init__(self, folder, size):
        self.prefix = os.path.join(folder, "member")
        self.all = []
        self._number = 0
        self.coordinator = Member(self.prefix, "~coordinator", "c")
        for number in range(size):
            self.start(f"h{number}")
        self.wait(lambda: all(len(one.ask("ring")) > 1 for one in self.alive))

    def start(self, host):
        """Starts a worker on a host, and has the coordinator greet it."""
        self._number += 1
        member = Member(self.prefix, f"w{self._number}", host)
        self.all.append(member)
        self.coordinator.tell("greet", member.address)
        return member

    @property
    def alive(self):
        return [one for one in self.all if one.killed_ns is None]

    def wait(self, is_done, patience_s=30):
        end = time.monotonic() + patience_s
        while not is_done():
            if time.monotonic() > end:
                raise TimeoutError(f"not within {patience_s} s: {[(one.host, one.ask('ring')) for one in self.alive]}")
            time.sleep(0.1)

    def is_one_ring(self):
        """Whether the successors of all lead once around."""
        behind = {}
        for one in self.alive:
            _, *successors = one.ask("ring")
            behind[one.host] = successors[0] if successors else None
        at = next(iter(behind))
        seen = set()
        while at in behind and at not in seen:
            seen.add(at)
            at = behind[at]
        return len(seen) == len(behind) and at in seen

    def lists(self):
        """The lists of successors as the journals have them, in the order of time: (time, name, hosts)."""
        found = []
        for one in self.all:
            with open(f"{self.prefix}.{one.name}.journal") as file:
                for line in file:
                    then, _, *hosts = [*line.split(), ""]
                    found.append((int(then), one.name, [host for host in hosts if host]))
        return sorted(found)

    def __enter__(self):
        return self

    def __exit__(self, *error):
        for one in [self.coordinator, *self.alive]:
            one.kill()
