"""Messages between a stream's coordinator and its workers, other than the ledger's actions and events.

The peers are parent and child and run the same code, so messages are pickled, one per frame.
"""

from __future__ import annotations

import pickle
from typing import Any, NamedTuple

from mrcore import errors
from mrcore.wire.frames import encode_frame

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.streaming.epochs.events import Assign
    from mrcore.streaming.program import Program
    from mrcore.streaming.worker.worker import Settings
    from mrcore.streaming.worker.worker_sources import ReadSource

# ---- to a worker ------------------------------------------------------------------------------------


class Begin(NamedTuple):
    """The first message to a worker.

    It carries the descriptors of an :class:`mrcore.streaming.worker.exchange.Exchange`.

    Attributes:
        sources: the sources by number. If they may contain user code, they are pickled like ``functions``.
        functions: the result of :func:`mrcore.engine.udf.pickling.dump_program`; empty if there are none.
        places: the locations of the user's modules; see :func:`mrcore.engine.udf.module_files.set_module_path`.
        script_classes: see :func:`mrcore.engine.udf.by_value.dump_script_classes`.
    """

    program: Program
    settings: Settings
    sources: dict[int, ReadSource] | bytes
    functions: bytes = b""
    places: tuple[bytes, ...] = ()
    script_classes: dict[str, bytes] | None = None


class PartitionAssignment(NamedTuple):
    """Assigns a partition to a worker, with the handle to open it; see :mod:`mrcore.connectors.partitions`."""

    assign: Assign
    handle: Any


class FromEnumerator(NamedTuple):
    """A message from a source's enumerator to a worker."""

    source: int
    message: Any


class Answer(NamedTuple):
    """The reply to a :class:`ToEnumerator` message that has ``asks`` set."""

    value: bool


# ---- from a worker ----------------------------------------------------------------------------------


class ToEnumerator(NamedTuple):
    """A message from a worker to a source's enumerator. ``asks`` is whether the worker waits for a reply."""

    source: int
    note: Any
    asks: bool


class Failed(NamedTuple):
    """Reports a fatal worker error, which a replacement worker would hit too.

    Attributes:
        kind: the name of a class in :mod:`mrcore.errors`.
        user_traceback: the traceback of the failed user function, if any.
        code: the error's :class:`mrcore.errors.ErrorCode`, if it has one.
    """

    kind: str
    text: str
    user_traceback: str = ""
    code: str = ""

    def error(self) -> errors.MrcoreError:
        """Rebuilds the exception, for the coordinator to raise."""
        error: errors.MrcoreError = errors.with_code(getattr(errors, self.kind)(self.text), self.code)
        if isinstance(error, errors.UserCodeError):
            error.user_traceback = self.user_traceback
            error.add_note(self.user_traceback)
        return error


def encode_message(message: object) -> bytes:
    """Returns the frame of a message."""
    return encode_frame(pickle.dumps(message, pickle.HIGHEST_PROTOCOL))


def decode_message(payload: bytes) -> Any:
    """Returns the message in a frame; only for bytes from our own parent or child."""
    return pickle.loads(payload)
