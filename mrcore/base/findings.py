"""What tasks tell the user about the data of a job that goes on: how many values were odd, and the first of them.

Code anywhere in a task, or in a worker of a stream, calls :func:`report`. Whoever runs the task has made a
:class:`Findings` the current one, and sends its content along with the result. So only committed attempts count, and
the totals are the same for any workers and splits. The user's process prints one note for each :class:`Kind`.

The current collector is a context variable and no argument, because expressions and readers that report lie many calls
below the task, and also run at planning, where nobody listens.
"""

from __future__ import annotations

from contextvars import ContextVar, Token

import msgspec

from mrcore.errors import plain_text, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

KINDS_MAX = 100  # of a task, so that its result fits a message; further kinds are counted together
VALUE_LETTERS = 80
TEXT_LETTERS = 600


class Kind(msgspec.Struct, frozen=True, array_like=True, order=True):
    """Findings that share a note, which reads ``what: count, the first is example: advice``.

    Attributes:
        counter: the counter of the job's result to which they add, such as ``values_not_converted``.
        what: a plural, such as ``values that int(price) cannot convert are null``.
        advice: what the user can do; may be empty.
        is_told: False if it is for the driver alone, and gets no note.
    """

    counter: str
    what: str
    advice: str = ""
    is_told: bool = True


PYTHON_ROWS = Kind("", "rows that operators without a function of the user's took in Python", is_told=False)
"""The driver sums these for each stage, and adds them to no counter."""

TRANSLATED_RECORDS = Kind("records_translated", "records that translated functions took", is_told=False)
FALLBACK_RECORDS = Kind("records_fallback", "records of translated functions that CPython ran", is_told=False)
"""These two go to ``JobResult.used``, because the counters of a job must not depend on translation."""


class Finding(msgspec.Struct, frozen=True, array_like=True):
    """How often something was found, and the first example in the order of the input. A count of 0: nobody counts."""

    kind: Kind
    count: int
    example: str = ""

    def text(self, *, is_final: bool = True) -> str:
        """Returns the note. That of a stream is not final."""
        found = self.example
        if self.count:
            first = f", the first is {found}" if self.count > 1 or not is_final else f", which is {found}"
            found = f"{self.count:,}{'' if is_final else ' so far'}{first if found else ''}"
        return ": ".join(filter(None, (self.kind.what, found, self.kind.advice)))


class Findings:
    """Collects findings. Inside of ``with``, it gets those that this thread reports.

    Attributes:
        file: the input that is being read; empty: none of the user's.
    """

    def __init__(self, *, has_driver: bool = True) -> None:
        self._has_driver = has_driver  # without one, what is neither told nor counted is of no use
        self._counts: dict[Kind, int] = {}
        self._examples: dict[Kind, str] = {}
        self._rows: dict[Kind, object] = {}  # in which each was found last
        self._tokens: list[Token[Findings | None]] = []
        self.file: bytes | str = ""

    def __enter__(self) -> Findings:
        self._tokens.append(_CURRENT.set(self))
        return self

    def __exit__(self, *error: object) -> None:
        _CURRENT.reset(self._tokens.pop())

    def add(self, kind: Kind, count: int, example: str | Callable[[], str], row: object = None) -> None:
        """Counts findings; arguments as of :func:`report`."""
        if not (self._has_driver or kind.is_told or count):
            return
        if kind not in self._counts and len(self._counts) >= KINDS_MAX and kind.is_told:
            kind = Kind(kind.counter, f"further {kind.counter.replace('_', ' ')}")
        if row is not None:
            if self._rows.get(kind) is row:
                return
            self._rows[kind] = row
        if kind not in self._counts:
            self._examples[kind] = example if isinstance(example, str) else example()
        self._counts[kind] = self._counts.get(kind, 0) + count

    def merge(self, found: Iterable[Finding]) -> None:
        """Adds what another collector has found, in later input."""
        for one in found:
            self.add(one.kind, one.count, one.example)

    def take(self) -> tuple[Finding, ...]:
        """Returns what was found since the last call, sorted by kind."""
        if not self._counts:
            return ()
        counts = self._counts
        examples = self._examples
        self._counts = {}
        self._examples = {}
        return tuple(
            [
                Finding(
                    Kind(kind.counter, _cut(kind.what), _cut(kind.advice), kind.is_told),
                    counts[kind],
                    _cut(examples[kind]),
                )
                for kind in sorted(counts)
            ]
        )


_CURRENT = ContextVar[Findings | None]("findings", default=None)


def report(kind: Kind, count: int = 1, example: str | Callable[[], str] = "", row: object = None) -> None:
    """Tells the user of something in the data, when the job ends. Outside of a task, it does nothing.

    Args:
        count: how many values or rows; 0 if they are not counted.
        example: the first of them and its place, as from :func:`example_of`. A function is called only if it is needed.
        row: in which it was found, if several steps may find the same there. It then counts once.
    """
    if (current := _CURRENT.get()) is not None:
        current.add(kind, count, example, row)


def example_of(value: object) -> str:
    """Returns the beginning of a value, and the file that is being read: ``'soon' in days.csv``."""
    if isinstance(value, str | bytes):
        text = repr(value[:VALUE_LETTERS]) + ("..." if len(value) > VALUE_LETTERS else "")
    else:
        text = str(value)[:VALUE_LETTERS]
    current = _CURRENT.get()
    return f"{text} in {shown(current.file)}" if current is not None and current.file else text


def now_reading(file: bytes | str | None) -> None:
    """Says from which of the user's files the values come that are reported next; None: from none."""
    if (current := _CURRENT.get()) is not None:
        current.file = file or ""


def _cut(text: str) -> str:
    return plain_text(text if len(text) <= TEXT_LETTERS else text[:TEXT_LETTERS] + "...")
