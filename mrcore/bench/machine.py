"""Describes the machine on which a benchmark runs."""

import os
import platform
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True, slots=True)
class Machine:
    """Hardware, kernel and load."""

    cpu: str
    cores: int  # cores available to this process
    memory_bytes: int
    memory_available_bytes: int
    kernel: str
    load_average: float  # 1-minute average, taken before the first run

    def __str__(self) -> str:
        gib = 1 << 30
        return (
            f"{self.cpu}, {self.cores} cores, {self.memory_bytes / gib:.1f} GiB"
            f" ({self.memory_available_bytes / gib:.1f} available), Linux {self.kernel}, load {self.load_average:.2f}"
        )


def describe() -> Machine:
    """Returns the hardware and current load of this machine."""
    memory = dict(line.split(":", 1) for line in Path("/proc/meminfo").read_text().splitlines())
    return Machine(
        cpu=_cpu_name(),
        cores=len(os.sched_getaffinity(0)),
        memory_bytes=int(memory["MemTotal"].split()[0]) << 10,
        memory_available_bytes=int(memory["MemAvailable"].split()[0]) << 10,
        kernel=platform.release(),
        load_average=os.getloadavg()[0],
    )


def _cpu_name() -> str:
    for line in Path("/proc/cpuinfo").read_text().splitlines():
        key, _, value = line.partition(":")
        if key.strip() == "model name":
            return value.strip()
    return platform.machine()
