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
    X = TypeVar("X", bound=BaseException)

_LABELLED_NAME_MAX = 200  # characters; with the class and the code, a label fits the field of a worker's message


class ErrorCode:
    """The causes of errors by which mrcore decides what a job does next. No such decision reads a message."""

    MISSING_COLUMN = "missing column"  # a plan names a column or a field that the rows lack
    COLUMN_TYPE = "column type"  # a plan uses a column in a way that its type does not allow
    READ_MISMATCH = "read mismatch"  # a reader met a value that does not fit the type of its column
    PARSE_MISMATCH = "parse mismatch"  # an expression or a typed output met such a value in numeric text
    ELEMENT_MISMATCH = "element mismatch"  # an element of a list, or a field of an object, does not fit its type
    NEW_KEY = "new key"  # a JSON row has a key that is not a column of the output
    UNREADABLE = "unreadable"  # an input cannot be opened or read, which may be temporary
    UNDECODABLE = "undecodable"  # text is not valid in the encoding that its reader was given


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
    _is_local = False  # the failure may be specific to this machine
    _exceeds_skip_limit = False  # a retry would find the same bad records
    _is_from_job = False  # a job that was started in Python raised it, and not the call that planned the job
    _is_fenced = False  # another driver has taken over the output
    # Whether the job may be rerun with types inferred from all rows; None if no job has run.
    _may_widen: bool | None = None
    _is_cancelled = False  # the job was cancelled on its cluster, which has removed its work
    _kept_work = ""  # the end of the message: what a failed job has kept, and how to continue or remove it
    _job_id = ""  # the failed job's ID in the history
    _mismatch = ""  # for a type error, its text without the lowered call; see type_error()
    _code = ""  # an ErrorCode, if a decision depends on this error; read it with code_of()
    _columns: tuple[str, ...] = ()  # the columns that the error concerns, if they are known

    def __str__(self) -> str:
        return f"{self._problem()}; {escape_controls(self._kept_work)}" if self._kept_work else self._problem()

    def _problem(self) -> str:
        """Returns the message without ``_kept_work``, for code that rewrites ``args``."""
        return escape_controls(super().__str__())  # it may quote data, and a traceback goes to a terminal

    def _render_traceback_(self) -> list[str]:
        """Returns the traceback lines that IPython and Jupyter show."""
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
    is_final = False  # whether a retry of the task would fail in the same way


class StoreUnavailableError(MrcoreError):
    """An object store has not responded within its ``retry_timeout``, or its credentials have expired.

    The job's finished tasks are kept, so it can be resumed. The error is also an :class:`InputError` or an
    :class:`OutputExistsError`, and has the exit status of that class.
    """


class InputUnavailableError(StoreUnavailableError, InputError):
    """The store of an input is unavailable."""


class OutputUnavailableError(StoreUnavailableError, OutputExistsError):
    """The store of an output is unavailable."""


class Unavailable(MrcoreError):
    """The server of a source or sink is temporarily unreachable.

    A :class:`mrcore.StreamSource` or :class:`mrcore.StreamSink` raises it to have the call retried. The stream retries
    indefinitely. It fails with this error only if it is stopped meanwhile, or if the server is unreachable at the
    stream's very first start.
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

    user_traceback = ""  # the user's frames, if a worker failed to import one of their modules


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

    Planning ignores input that it cannot read, and lets a task report the error. After an outage, however, the task may
    succeed, and the job would finish with a plan that was built from incomplete information.
    """

    def __init__(self, *kinds: type[BaseException]) -> None:
        self._kinds = kinds

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, traceback: object) -> bool:
        return isinstance(error, self._kinds) and not isinstance(error, StoreUnavailableError)


def short_tracebacks(public: F) -> F:
    """Decorates a public function so that the tracebacks of its errors omit mrcore's own frames."""
    import functools

    @functools.wraps(public)
    def call(*arguments: Any, **keywords: Any) -> Any:
        try:
            return public(*arguments, **keywords)
        except (MrcoreError, KeyboardInterrupt) as error:
            shorten_traceback(error)
            raise  # unlike `raise error`, this does not add the current frame again

    return call  # type: ignore[return-value]


def shorten_traceback(error: BaseException) -> None:
    """Removes all but the user's frames from the tracebacks of an error and its causes.

    Does nothing if the function that caught the error was itself called by mrcore, or with ``MRCORE_TRACEBACK=full``.
    """
    caller = sys._getframe(1).f_back
    if os.environ.get("MRCORE_TRACEBACK") == "full" or (caller is not None and _package_of(caller) == "mrcore"):
        return
    # An exit code other than 1 rules out a bug in mrcore, so drop the worker's traceback as well.
    if getattr(error, "exit_code", 1) != 1 and hasattr(error, "__notes__"):
        error.__notes__ = [note for note in error.__notes__ if note and not note.startswith("Traceback (")]
    current: BaseException | None = error
    descriptor = BaseException.__dict__["__traceback__"]  # a user's exception may override the attribute
    while current is not None and (entry := descriptor.__get__(current)) and _package_of(entry.tb_frame) == "mrcore":
        entries = []
        shortened = None
        while entry is not None:
            entries.append(entry)
            entry = entry.tb_next
        for original in reversed(entries):
            if _is_user_frame(original.tb_frame):
                shortened = type(original)(shortened, original.tb_frame, original.tb_lasti, original.tb_lineno)
        descriptor.__set__(current, shortened)
        current = current.__cause__


def _is_user_frame(frame: FrameType) -> bool:
    """Whether a frame belongs neither to mrcore nor to the standard library."""
    return _package_of(frame) != "mrcore" and _package_of(frame) not in sys.stdlib_module_names


def _package_of(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__")).partition(".")[0]


def local_fault(error: E) -> E:
    """Marks an error as specific to this machine, so that a cluster retries the task elsewhere, and returns it."""
    error._is_local = True
    return error


def with_code(error: X, code: str, *columns: str) -> X:
    """Sets the :class:`ErrorCode` and the columns of an exception of any class, and returns it."""
    vars(error).update(_code=code, _columns=columns)
    return error


def with_code_of(cause: BaseException, error: X) -> X:
    """Copies the code and the columns of ``cause`` to an error that replaces it, and returns that error.

    ``raise error from cause`` needs no copy.
    """
    code, columns = code_of(cause)
    return with_code(error, code, *columns)


def code_of(error: BaseException) -> tuple[str, tuple[str, ...]]:
    """Returns the :class:`ErrorCode` and the columns of an error, or else of its nearest cause that has a code."""
    seen: list[BaseException] = []  # a user's exception may be its own cause
    current: BaseException | None = error
    while current is not None and not any(current is earlier for earlier in seen):
        seen.append(current)
        # The descriptors are used because a user's exception may override any attribute.
        fields = BaseException.__dict__["__dict__"].__get__(current)
        if type(code := fields.get("_code")) is str and code and "_columns" in fields:
            return code, fields["_columns"]
        current = BaseException.__dict__["__cause__"].__get__(current)
    return "", ()


def unreadable(message: str) -> InputError:
    """Returns the error for an input that cannot be opened or read. A served stream is restarted after it."""
    return with_code(InputError(message), ErrorCode.UNREADABLE)


def missing_column(message: str) -> UsageError:
    """Returns the error for a plan that names an unknown column, which JSON rows after the sample may have."""
    return with_code(UsageError(message), ErrorCode.MISSING_COLUMN)


def wrong_column_type(message: str, *columns: str) -> UsageError:
    """Returns the error for a plan that refuses the types of ``columns``, which rows after the sample may change."""
    return with_code(UsageError(message), ErrorCode.COLUMN_TYPE, *columns)


def type_error(subject: str, reason: str, columns: Iterable[str] = ()) -> UsageError:
    """Returns the UsageError for an operation that does not accept the types of ``columns``.

    ``subject`` is the call in its internal (lowered) form, or empty. The failing public method replaces it with the
    call that the user wrote; see :mod:`mrcore.dataflow.expr.type_errors`.
    """
    error = wrong_column_type(f"{subject}: {reason}" if subject else reason, *columns)
    error._mismatch = reason
    return error


def class_name(error: BaseException) -> str:
    """Returns the name of the error's nearest class in this module, with which another process can re-raise it."""
    return next((kind for kind in type(error).__mro__ if kind.__module__ == __name__), type(error)).__name__


def label_of(error: BaseException) -> str:
    """Returns the class name of a task's error, followed by ``:CODE`` and ``:COLUMN`` if it has them.

    They share one field of a worker's message, because new fields would not reach the driver: a coordinator of an
    earlier release drops them, and PBFT replicas would hash other bytes when they replay stored requests.
    """
    code, columns = code_of(error)
    return ":".join([class_name(error), code, *map(labelled_name, columns[:1])]) if code else class_name(error)


def labelled_name(column: str) -> str:
    """Returns a column's name as it is in the error of a task that ran in another process."""
    return plain_text(column)[:_LABELLED_NAME_MAX]


def shown(path: bytes | str) -> str:
    """Returns a path as one printable line, with control characters and invalid UTF-8 escaped."""
    text = path.decode("utf-8", "backslashreplace") if isinstance(path, bytes) else path
    if text.isprintable():
        return text
    return "".join(c if c.isprintable() else c.encode("unicode_escape", "backslashreplace").decode() for c in text)


def plain_text(text: str) -> str:
    """Returns ``text`` with lone surrogates escaped, so that it can be encoded as UTF-8 and sent in a message."""
    return text.encode("utf-8", "backslashreplace").decode()


def reason(error: OSError) -> str:
    """Returns the system's message for an error in lower case, without the number and the path that Python adds."""
    return (error.strerror or str(error)).lower() if error.errno else str(error)


def did_you_mean(name: str, known: Iterable[str], then: str = "") -> str:
    """Returns the message suffix ``: did you mean 'this'?`` for a mistyped name, or "" if no known name is close.

    Args:
        then: the rest of the message. It is appended as a new sentence after a suggestion, and otherwise after a colon.
    """
    from mrcore.base.spelling import likely_meant

    suggestion = likely_meant(name, known)
    if suggestion is None:
        return then and f": {then}"
    return f": did you mean {suggestion!r}? {then[:1].upper()}{then[1:]}".rstrip()
