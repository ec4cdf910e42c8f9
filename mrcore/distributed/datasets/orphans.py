"""Parts on the disks of workers whose datasets the coordinator does not know.

Drivers that were killed have left them, and then they go after a while. Or they belong to another cluster, or to this
one with another state directory. Then they stay: somebody may have nothing else of these datasets.
"""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

ORPHAN_S = 600.0
"""Parts of a dataset that nobody writes and that was never written are removed after this time."""
FOREIGN_MAX = 10_000


class Orphans:
    """See the module. Times are seconds of one clock.

    Args:
        note: takes lines for the log.
    """

    def __init__(self, note: Callable[[str], None]) -> None:
        self._note = note
        self._since: dict[str, float] = {}
        self._foreign: dict[tuple[str, str], None] = {}  # workers and datasets of which the log has a line

    def leave(self, worker: str, dataset: str) -> None:
        """Says once that a worker keeps parts of a dataset that is not this coordinator's."""
        if (worker, dataset) not in self._foreign and len(self._foreign) < FOREIGN_MAX:
            self._foreign[worker, dataset] = None
            self._note(
                f"{worker} has parts of another cluster's dataset, and keeps them: {dataset}: if it belongs to this "
                "cluster, start the coordinator with its earlier --state"
            )

    def look(self, unknown: Iterable[str], now: float) -> list[str]:
        """Returns datasets whose parts are to be removed now.

        Args:
            unknown: those of which somebody has parts, and that are neither written nor about to be.
        """
        self._since = {one: self._since.get(one, now) for one in unknown}
        old = [one for one, since in self._since.items() if now - since >= ORPHAN_S]
        self._since.update(dict.fromkeys(old, now))  # a worker that does not hear it now is told again
        return old
