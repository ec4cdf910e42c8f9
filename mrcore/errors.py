"""The errors of mrcore. Their classes say whose fault it is, and their texts say what to do.

Every error that mrcore raises on purpose is an :class:`MrcoreError`. Its text is one line, ``what: where: what to do``.
Its ``exit_code`` is the exit status that the command ``mrcore`` has for it.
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
    """An option or argument that makes no sense."""

    exit_code = 2


class InputError(MrcoreError):
    """Input that is missing, unreadable, or changed while it was read."""

    exit_code = 3


class BadRecordError(InputError):
    """A record that does not follow its format."""

    record: tuple[bytes, int] | None = None
    """The record's name, as :mod:`mrcore.engine.udf.record_page` describes it, if a task can skip the record."""


class OutputExistsError(MrcoreError):
    """Output that exists already, or a place that cannot be written."""

    exit_code = 4


class BudgetError(MrcoreError):
    """The job does not fit in its memory or disk budget."""

    exit_code = 5


class DiskFullError(BudgetError):
    """No space is left where the job writes."""


class UserCodeError(MrcoreError):
    """A user's function failed, or returned something that mrcore cannot take."""

    user_traceback = ""
    """The function's own traceback as text, if it raised."""

    record: tuple[bytes, int] | None = None
    """The name of the record at work, as :mod:`mrcore.engine.udf.record_page` describes it, if a task can skip it."""


class SerializationError(MrcoreError):
    """An object or function of the user cannot be pickled, or its pickle does not load."""


class CorruptionError(MrcoreError):
    """Bytes that mrcore wrote did not read back as written."""


class WorkerLostError(MrcoreError):
    """A worker process died and the job could not go on without it."""


class JobCancelledError(MrcoreError):
    """The job was cancelled."""

    exit_code = 6


class JobDetached(KeyboardInterrupt):
    """The cluster goes on with a step of the job, and this process does not wait for it. It is no error.

    Attributes:
        job: its name on the cluster.
    """

    def __init__(self, job: str = "") -> None:
        super().__init__()
        self.job = job


class ProtocolError(MrcoreError):
    """A message between processes does not follow the protocol."""


class AuthenticationError(MrcoreError):
    """A peer could not prove who it is."""

    exit_code = 7


def shown(path: bytes | str) -> str:
    """Returns a path as one printable line, with control characters and invalid UTF-8 escaped."""
    text = path.decode("utf-8", "backslashreplace") if isinstance(path, bytes) else path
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
