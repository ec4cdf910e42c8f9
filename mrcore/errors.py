"""The errors of mrcore. The class gives the cause, and the message says what to do.

Every error that mrcore raises on purpose is an :class:`MrcoreError`. Its text is one line, ``what: where: what to do``.
Its ``exit_code`` is the exit status of the ``mrcore`` command when it fails with that error.
"""

from __future__ import annotations

from mrcore.terminal import escape_controls

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable


class MrcoreError(Exception):
    """Base class of all errors of mrcore. An error of this class itself means that the job failed."""

    exit_code = 1

    def __str__(self) -> str:
        return escape_controls(super().__str__())  # it may quote data, and a traceback goes to a terminal


class UsageError(MrcoreError, ValueError):
    """An option or argument is invalid."""

    exit_code = 2


class InputError(MrcoreError):
    """An input is missing or unreadable, or changed while it was read."""

    exit_code = 3


class BadRecordError(InputError):
    """An input record is malformed."""

    record: tuple[bytes, int] | None = None
    """The record's name, as :mod:`mrcore.engine.udf.record_page` describes it, if a task can skip the record."""


class OutputExistsError(MrcoreError):
    """The output already exists, or its location is not writable."""

    exit_code = 4
    is_final = False  # another attempt of a task would meet it, too


class BudgetError(MrcoreError):
    """The job does not fit in its memory or disk budget."""

    exit_code = 5


class DiskFullError(BudgetError):
    """No space is left where the job writes."""


class UserCodeError(MrcoreError):
    """A user-defined function (UDF) raised an exception or returned an unsupported value."""

    user_traceback = ""
    """The function's own traceback as text, if it raised."""

    record: tuple[bytes, int] | None = None
    """The name of the failing record, as :mod:`mrcore.engine.udf.record_page` describes it, if a task can skip it."""


class SerializationError(MrcoreError):
    """A user's object or function cannot be pickled or unpickled."""


class CorruptionError(MrcoreError):
    """Data that mrcore wrote is corrupt: it did not read back as written."""


class WorkerLostError(MrcoreError):
    """A worker process died and the job could not continue without it."""


class JobCancelledError(MrcoreError):
    """The job was cancelled."""

    exit_code = 6


class JobDetached(KeyboardInterrupt):
    """This process has detached, and the current step of the job keeps running on the cluster. Not an error.

    Attributes:
        job: the job's name on the cluster.
    """

    def __init__(self, job: str = "") -> None:
        super().__init__()
        self.job = job


class ProtocolError(MrcoreError):
    """A message between processes does not follow the protocol."""


class AuthenticationError(MrcoreError):
    """A peer failed authentication."""

    exit_code = 7
    _is_transient = False  # the handshake was interrupted, so a retry may succeed


def shown(path: bytes | str) -> str:
    """Returns a path as one printable line, with control characters and invalid UTF-8 escaped."""
    text = path.decode("utf-8", "backslashreplace") if isinstance(path, bytes) else path
    if text.isprintable():
        return text
    return "".join(c if c.isprintable() else c.encode("unicode_escape", "backslashreplace").decode() for c in text)


def plain_text(text: str) -> str:
    """Returns a text that UTF-8 can encode, so that a message can carry it: lone surrogates are escaped."""
    return text.encode("utf-8", "backslashreplace").decode()


def reason(error: OSError) -> str:
    """Returns the system's message for an error in lower case, without the number and the path that Python adds."""
    return (error.strerror or str(error)).lower() if error.errno else str(error)


def did_you_mean(name: str, known: Iterable[str]) -> str:
    """Returns ``: did you mean 'this'?`` for a message about a mistyped name; empty if no known name is similar."""
    import difflib

    folded = {word.casefold(): word for word in known}
    near = difflib.get_close_matches(name.casefold(), folded, 1)
    return f": did you mean {folded[near[0]]!r}?" if near else ""
