"""The command ``mrcore``, whose coordinator equivocates while its folder has a file ``lies``.

Where it leads, it signs another batch for each of the others, all for the same place in the order.
"""

from __future__ import annotations

import os

from mrcore.cli.entry import entry
from mrcore.cluster.pbft.messages import Batch, Kind, Message, read_body
from mrcore.distributed.pbft.pbft_coordinator import PbftCoordinator

SWITCH = "lies"
_send = PbftCoordinator.send


def send(coordinator: PbftCoordinator, to: int | str, message: Message) -> None:
    """Takes the place of :meth:`PbftCoordinator.send`."""
    if message.kind is Kind.PRE_PREPARE and message.sender == coordinator.number and os.path.exists(SWITCH):
        batch = read_body(message.body, Batch)
        assert batch is not None and isinstance(to, int)
        other = Batch(batch.time_ns + 1 + to, batch.requests)
        message = coordinator.runner.replica.outbox.make(Kind.PRE_PREPARE, message.view, message.sequence, other)
    _send(coordinator, to, message)


if __name__ == "__main__":
    PbftCoordinator.send = send  # type: ignore[method-assign, assignment]
    entry()
