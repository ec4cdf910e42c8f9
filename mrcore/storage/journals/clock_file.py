"""Keeps hybrid logical clock timestamps increasing across restarts, even if the system clock was set back.

::

    file := "mrcore-clock 1 " bound " " began " " boot "\\n"

``bound``
    An exclusive upper bound on all timestamps issued. The issuer writes a larger bound before reaching it.
``began``
    The boot time according to the system clock, in milliseconds since 1970. It decreases only if the clock is set back.
``boot``
    The kernel's boot ID.

The bound is seconds ahead of real time, but the timestamps of a new process should not be. If the clock was not set
back since the file was written, the current time plus a small margin is a safe start.

A bound is written 10 seconds ahead, every 5 seconds. After a restart with a clock that was set back, timestamps barely
advance until the clock catches up. They can repeat only if the clock was set forward and back by less than 10 seconds,
and the process was killed within 5 seconds.
"""

from __future__ import annotations

import os
import re
import time

from mrcore.cluster.clocks.hybrid import AHEAD_MAX_MS, COUNTER_BITS, time_of
from mrcore.errors import CorruptionError, shown
from mrcore.storage.filesystem.small_files import read_own_file, replace_file

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

BOOT = b"/proc/sys/kernel/random/boot_id"
_MAGIC = b"mrcore-clock 1"
_SLOWED_MS = 10
"""The tolerance for clock slewing: at most 0.5 ms per second, over the seconds between two writes of the file."""
_AHEAD_MS = AHEAD_MAX_MS + 2 * _SLOWED_MS
"""The maximum lead of timestamps over a system clock that was not set back."""


def _up_ns() -> int:
    """Returns the machine's uptime in nanoseconds, including time spent suspended."""
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


class ClockFile:
    """Persists an upper bound on hybrid logical clock timestamps, so that a restarted process issues larger ones.

    Args:
        path: the path of the file, which is also an attribute.
        up_ns: returns the machine's uptime in nanoseconds, including time spent suspended.
    """

    def __init__(self, path: bytes, up_ns: Callable[[], int] = _up_ns) -> None:
        self.path = path
        self._up_ns = up_ns
        self._boot = _read_boot()

    def first(self, now_ms: int) -> int:
        """Returns a timestamp greater than all that earlier processes issued, or 0 if there is no file yet.

        Raises:
            InputError: the file cannot be read.
            CorruptionError: the file is corrupt, or was written by a newer mrcore.
        """
        content = read_own_file(self.path)
        if content is None:
            return 0
        match = re.fullmatch(_MAGIC + rb" (\d{1,20}) (\d{1,20}) (\S+)\n", content)
        if match is None:
            remedy = "open it with the mrcore that wrote it, or remove it if the system clock is correct"
            raise CorruptionError(f"cannot read the state of the hybrid logical clock: {shown(self.path)}: {remedy}")
        bound = int(match[1])
        was_set_back = match[3] != self._boot or self._boot_time_ms(now_ms) < int(match[2]) - _SLOWED_MS
        return bound if was_set_back else min(bound, now_ms + _AHEAD_MS << COUNTER_BITS)

    def write(self, bound: int, last: int, now_ms: int) -> None:
        """Durably stores a new upper bound on timestamps.

        Args:
            bound: the value that timestamps must stay below until the next bound is written.
            last: the latest timestamp issued.
            now_ms: the current wall-clock time.

        Raises:
            OutputExistsError, DiskFullError: the file cannot be written.
        """
        # If timestamps are far ahead, the clock was set back. Derive the boot time from them in that case, so that
        # later processes detect it too.
        began_ms = self._boot_time_ms(max(now_ms, time_of(last) - _AHEAD_MS))
        replace_file(self.path, b"%s %d %d %s\n" % (_MAGIC, bound, began_ms, self._boot))

    def _boot_time_ms(self, now_ms: int) -> int:
        return now_ms - self._up_ns() // 1_000_000


def _read_boot() -> bytes:
    """Returns the kernel's boot ID, or a random ID if it cannot be read."""
    try:
        with open(BOOT, "rb") as file:
            return file.read().strip() or b"-"
    except OSError:  # every restart then counts as a reboot
        return os.urandom(8).hex().encode()
