"""The file by which stamps go on after a restart, also when the machine's clock was set back meanwhile.

::

    file := "mrcore-clock 1 " bound " " began " " boot "\\n"

``bound``
    No stamp has reached it. Whoever gives stamps writes a larger one before that happens.
``began``
    When the machine was started, as its clock had it: milliseconds since 1970. It becomes smaller when somebody sets
    the clock back, and not by itself.
``boot``
    The kernel's name for that start of the machine.

A bound is seconds ahead of the time, but the stamps of a new process should not be. If the clock was not set back since
the file was written, the time itself is nearly enough.

A bound is written 10 seconds ahead, every 5 seconds. After a restart with a clock that was set back, stamps almost
stand still until it catches up. They can repeat only if the clock was set forward and back by less than 10 seconds, and
the process was killed within 5 seconds.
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
"""A time server slows a clock by half a millisecond a second at most, and the file is seconds old at the end."""
_AHEAD_MS = AHEAD_MAX_MS + 2 * _SLOWED_MS
"""By how much stamps are ahead of a clock at most that nobody has set back."""


def _up_ns() -> int:
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


class ClockFile:
    """See the module.

    Args:
        path: of the file.
        up_ns: returns for how long the machine has run, in nanoseconds; time in which it slept counts.

    Attributes:
        path: as given.
    """

    def __init__(self, path: bytes, up_ns: Callable[[], int] = _up_ns) -> None:
        self.path = path
        self._up_ns = up_ns
        self._boot = _read_boot()

    def first(self, now_ms: int) -> int:
        """Returns a number that no stamp of an earlier process has reached; 0 if there was none.

        Raises:
            InputError: the file cannot be read.
            CorruptionError: it is damaged, or a newer mrcore has written it.
        """
        content = read_own_file(self.path)
        if content is None:
            return 0
        found = re.fullmatch(_MAGIC + rb" (\d{1,20}) (\d{1,20}) (\S+)\n", content)
        if found is None:
            how = "open it with the mrcore that wrote it, or remove it if the system clock is correct"
            raise CorruptionError(f"cannot read the state of the hybrid logical clock: {shown(self.path)}: {how}")
        bound = int(found[1])
        was_set_back = found[3] != self._boot or self._began_ms(now_ms) < int(found[2]) - _SLOWED_MS
        return bound if was_set_back else min(bound, now_ms + _AHEAD_MS << COUNTER_BITS)

    def write(self, bound: int, last: int, now_ms: int) -> None:
        """Makes a bound durable.

        Args:
            bound: which no stamp may reach before the next one is written.
            last: the last stamp so far.
            now_ms: the time.

        Raises:
            OutputExistsError, DiskFullError: the file cannot be written.
        """
        # Stamps that are ahead tell of a clock that was set back, also to the process after the next one.
        began_ms = self._began_ms(max(now_ms, time_of(last) - _AHEAD_MS))
        replace_file(self.path, b"%s %d %d %s\n" % (_MAGIC, bound, began_ms, self._boot))

    def _began_ms(self, now_ms: int) -> int:
        return now_ms - self._up_ns() // 1_000_000


def _read_boot() -> bytes:
    try:
        with open(BOOT, "rb") as file:
            return file.read().strip() or b"-"
    except OSError:  # then each start counts as one of another machine
        return os.urandom(8).hex().encode()
