"""The errors of mrcore. The class gives the cause, and the message says what to do.

Every error that mrcore raises on purpose is an :class:`MrcoreError`. Its text is one line, ``what: where: what to do``.
Its ``exit_code`` is the exit status of the ``mrcore`` command when it fails with that error.
"""

from __future__ import annotations

import os
import sys

from mrcore.base.terminal import escape_controls

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from types import FrameType
    from typing import Any, TypeVar

    F = TypeVar("F", bound=Callable[..., Any])
    E = TypeVar("E", bound="MrcoreError")


class MrcoreError(Exception):
    """Base class of all errors of mrcore. An error of this class itself means that the job failed.

    Example:
        >>> try:
        ...     mr.read_csv("missing.csv")
        ... except mr.MrcoreError as error:
        ...     print(type(error).__name__, error.exit_code)
        ...
        InputError 3
    """

    exit_code = 1
    _is_local = False  # another machine may not meet it
    _is_fenced = False  # another driver has taken over the output
    _may_widen: bool | None = None  # its job may run again with the types of all rows; None: no job has run
    _job_id = ""  # of that job, in the history
    _mismatch = ""  # of a type error, its text without the lowered call; see type_error()
    _columns: tuple[str, ...] = ()  # that this call reads

    def __str__(self) -> str:
        return escape_controls(super().__str__())  # it may quote data, and a traceback goes to a terminal

    def _render_traceback_(self) -> list[str]:
        """The traceback that IPython and Jupyter show."""
        from mrcore.base.tracebacks import render

        return render(self)


class UsageError(MrcoreError, ValueError):
    """An option or argument is invalid.

    Example:
        >>> sales = mr.read_csv("sales.csv")
        >>> sales.select("amout")
        Traceback (most recent call last):
            ...
        mrcore.errors.UsageError: no column 'amout': did you mean 'amount'? The columns are country, year, amount
    """

    exit_code = 2


class InputError(MrcoreError):
    """An input is missing or unreadable, or changed while it was read.

    Example:
        >>> mr.read_text("missing.txt").collect()
        Traceback (most recent call last):
            ...
        mrcore.errors.InputError: cannot read: missing.txt: no such file or directory
    """

    exit_code = 3


class BadRecordError(InputError):
    r"""An input record is malformed.

    Example:
        >>> from pathlib import Path
        >>> size = Path("broken.jsonl").write_text('{"x": 1}\n{"x": oops}\n')
        >>> broken = mr.read_jsonl("broken.jsonl", schema="x int")
        >>> try:
        ...     broken.collect()
        ... except mr.BadRecordError as error:
        ...     print(error.exit_code)
        ...
        3
        >>> broken.collect(mr.Local(skip_bad=1))
        [{'x': 1}]
    """

    record: tuple[bytes, int] | None = None
    """The record's name, as :mod:`mrcore.engine.record_page` describes it, if a task can skip the record."""


class OutputExistsError(MrcoreError):
    """The output already exists, or its location is not writable.

    Example:
        >>> sales = mr.read_csv("sales.csv")
        >>> sales.write_csv("book.txt")
        Traceback (most recent call last):
            ...
        mrcore.errors.OutputExistsError: output exists: book.txt: choose another file, or replace it with overwrite=True
    """

    exit_code = 4
    is_final = False  # another attempt of a task would meet it, too


class StoreUnavailableError(MrcoreError):
    """A store has not answered for longer than its ``retry_timeout``, or its credentials have expired.

    The finished tasks of the job stay, so it can be resumed. The error is also an :class:`InputError` or an
    :class:`OutputExistsError`, and has the exit status of that class.
    """


class InputUnavailableError(StoreUnavailableError, InputError):
    """The store of an input is unavailable."""


class OutputUnavailableError(StoreUnavailableError, OutputExistsError):
    """The store of an output is unavailable."""


class Unavailable(MrcoreError):
    """The server of a source or sink cannot be reached, and may be back later.

    A :class:`mrcore.StreamSource` or :class:`mrcore.StreamSink` raises it to have the call repeated. A stream waits
    for as long as that takes. It fails with this error if it is stopped meanwhile, or if it has never started before.
    """


class BudgetError(MrcoreError):
    """The job does not fit in its memory or disk budget."""

    exit_code = 5


class DiskFullError(BudgetError):
    """No space is left where the job writes."""


class UserCodeError(MrcoreError):
    """A user-defined function (UDF) raised an exception or returned an unsupported value.

    Example:
        >>> try:
        ...     mr.from_items([1, 0]).map(lambda number: 1 / number).collect(mr.Inline())
        ... except mr.UserCodeError as error:
        ...     print(error.user_traceback.splitlines()[-1])
        ...
        ZeroDivisionError: division by zero
    """

    user_traceback = ""
    """The function's own traceback as text, if it raised."""

    record: tuple[bytes, int] | None = None
    """The name of the failing record, as :mod:`mrcore.engine.record_page` describes it, if a task can skip it.
    """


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


class suppress_unless_outage:  # noqa: N801 - it is used as contextlib.suppress is
    """Suppresses errors as ``contextlib.suppress`` does, except a :class:`StoreUnavailableError`.

    Planning does without what it cannot read, and leaves the report to a task. But a store may be back by then, and the
    job would succeed with a plan that depends on the outage.
    """

    def __init__(self, *kinds: type[BaseException]) -> None:
        self._kinds = kinds

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, traceback: object) -> bool:
        return isinstance(error, self._kinds) and not isinstance(error, StoreUnavailableError)


def short_tracebacks(public: F) -> F:
    """Decorates a function whose errors reach the user without the frames of mrcore."""
    import functools

    @functools.wraps(public)
    def call(*arguments: Any, **keywords: Any) -> Any:
        try:
            return public(*arguments, **keywords)
        except (MrcoreError, KeyboardInterrupt) as error:
            shorten_traceback(error)
            raise  # unlike `raise error`, this does not add the present frame again

    return call  # type: ignore[return-value]


def shorten_traceback(error: BaseException) -> None:
    """Keeps only the user's frames in an error and its causes, if the function that has caught it is the outermost."""
    caller = sys._getframe(1).f_back
    if os.environ.get("MRCORE_TRACEBACK") == "full" or (caller is not None and _package_of(caller) == "mrcore"):
        return
    if getattr(error, "exit_code", 1) != 1 and hasattr(error, "__notes__"):  # no defect: a worker's frames say nothing
        error.__notes__ = [note for note in error.__notes__ if note and not note.startswith("Traceback (")]
    link: BaseException | None = error
    field = BaseException.__dict__["__traceback__"]  # a user's exception may override the attribute
    while link is not None and (entry := field.__get__(link)) and _package_of(entry.tb_frame) == "mrcore":
        entries = []
        kept = None
        while entry is not None:
            entries.append(entry)
            entry = entry.tb_next
        for one in reversed(entries):
            if _is_users(one.tb_frame):
                kept = type(one)(kept, one.tb_frame, one.tb_lasti, one.tb_lineno)
        field.__set__(link, kept)
        link = link.__cause__


def _is_users(frame: FrameType) -> bool:
    """Whether a frame belongs neither to mrcore nor to the standard library."""
    return _package_of(frame) != "mrcore" and _package_of(frame) not in sys.stdlib_module_names


def _package_of(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__")).partition(".")[0]


def local_fault(error: E) -> E:
    """Marks an error as one that another machine may not meet, so that a cluster tries the task there."""
    error._is_local = True
    return error


def type_error(subject: str, reason: str, columns: Iterable[str] = ()) -> UsageError:
    """Returns the error for a lowered call, if there is one, that does not take the types of some columns.

    The public method that fails puts the user's own call in its place; see :mod:`mrcore.dataflow.expr.type_errors`.
    """
    error = UsageError(f"{subject}: {reason}" if subject else reason)
    error._mismatch = reason
    error._columns = tuple(columns)
    return error


def class_name(error: BaseException) -> str:
    """Returns the name by which another process can raise an error: that of its nearest class in this module."""
    return next((kind for kind in type(error).__mro__ if kind.__module__ == __name__), type(error)).__name__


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


def did_you_mean(name: str, known: Iterable[str], then: str = "") -> str:
    """Returns ``: did you mean 'this'?`` for a message about a mistyped name; empty if it is no likely slip for any.

    Args:
        then: the rest of the message, which follows as a sentence of its own, or else after a colon.
    """
    from mrcore.base.spelling import likely_meant

    meant = likely_meant(name, known)
    if meant is None:
        return then and f": {then}"
    return f": did you mean {meant!r}? {then[:1].upper()}{then[1:]}".rstrip()
