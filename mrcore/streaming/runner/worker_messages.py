"""What the coordinator of a stream and its worker processes tell each other, besides actions and events of the ledger.

Both ends are this program, and one has started the other. So messages are pickled, one in a frame.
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
    """The first message to a worker. With it come the descriptors of an
    :class:`mrcore.streaming.worker.exchange.Exchange`.

    Attributes:
        sources: by their numbers. If they may have code of the user, they are dumped as the functions are.
        functions: as :func:`mrcore.engine.udf.pickling.dump_program` returns them; empty: the program has none.
        places: where their modules are; see :func:`mrcore.engine.operators.program.find_modules`.
        script_classes: see :func:`mrcore.engine.udf.by_value.dump_script_classes`.
    """

    program: Program
    settings: Settings
    sources: dict[int, ReadSource] | bytes
    functions: bytes = b""
    places: tuple[bytes, ...] = ()
    script_classes: dict[str, bytes] | None = None


class Given(NamedTuple):
    """A partition, with its handle; see :mod:`mrcore.connectors.partitions`."""

    assign: Assign
    handle: Any


class Sent(NamedTuple):
    """A message of the enumerator of a source."""

    source: int
    message: Any


class Answer(NamedTuple):
    """The answer to a :class:`Told` that asks."""

    value: bool


# ---- from a worker ----------------------------------------------------------------------------------


class Told(NamedTuple):
    """What a worker says to the enumerator of a source, and whether it waits for an answer."""

    source: int
    note: Any
    asks: bool


class Failed(NamedTuple):
    """The worker cannot go on, and another one could not do so either.

    Attributes:
        kind: name of a class in :mod:`mrcore.errors`.
        user_traceback: of a function of the user that has failed.
    """

    kind: str
    text: str
    user_traceback: str = ""

    def error(self) -> errors.MrcoreError:
        """Returns the error, to be raised in the process of the stream."""
        error: errors.MrcoreError = getattr(errors, self.kind)(self.text)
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
