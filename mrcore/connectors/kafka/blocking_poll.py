"""Polls an idle Kafka consumer in a thread, so that a stream can sleep in ``select``.

The Kafka client has no file descriptor to wait on.
"""

from __future__ import annotations

import os
import threading
from typing import Any

POLL_S = 0.1
"""How long :meth:`BlockingPoll.finish` may have to wait."""


class BlockingPoll:
    """Waits in a thread for a consumer's next message. No other thread may use the consumer until :meth:`finish`.

    Attributes:
        fd: becomes readable, with ``is_done`` true, when the consumer has delivered a message or an error.
    """

    def __init__(self, consumer: Any) -> None:
        self.fd = os.eventfd(0)
        self.is_done = False
        self._messages: list[Any] = []
        self._error: Exception | None = None
        self._thread = threading.Thread(target=self._run, args=(consumer,), name="mrcore-kafka-poll", daemon=True)
        self._thread.start()

    def finish(self) -> list[Any]:
        """Stops polling. Returns the messages that were received, or raises the consumer's error."""
        self.is_done = True
        self._thread.join()
        os.close(self.fd)
        if self._error is not None:
            raise self._error
        return self._messages

    def _run(self, consumer: Any) -> None:
        try:
            while not self.is_done and not self._messages:
                self._messages = consumer.consume(1, POLL_S)
        except Exception as error:
            self._error = error
        self.is_done = True
        os.eventfd_write(self.fd, 1)
