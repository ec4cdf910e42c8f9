"""Findings: non-fatal data problems that tasks report to the user, each with a count and a first example.

Code anywhere in a task or a stream worker calls :func:`report`. The task runner installs a :class:`Findings` collector,
and sends its contents with the task's result. Only committed attempts therefore count, and the totals do not depend on
the workers or the splits. The driver prints one note for each :class:`Kind`.

The current collector is a context variable rather than an argument, because the expressions and readers that report are
many calls below the task. They also run during planning, where there is no collector.
"""

from __future__ import annotations

from contextvars import ContextVar, Token

import msgspec

from mrcore.errors import plain_text, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

KINDS_MAX = 100  # per task, so that its result fits in a message; further kinds are counted together
# The maximum lengths, in characters, of an example value and of any text in a finding.
VALUE_LENGTH_MAX = 80
TEXT_LENGTH_MAX = 600


class Kind(msgspec.Struct, frozen=True, array_like=True, order=True):
    """A category of data problem. It is reported in one note: ``what: count, the first is example: advice``.

    Attributes:
        counter: the job counter that these findings increment, such as ``values_not_converted``.
        what: a description in the plural, such as ``values that int(price) cannot convert are null``.
        advice: what the user can do; may be empty.
        is_told: whether a note is printed. False for statistics that only the driver uses.
    """

    counter: str
    what: str
    advice: str = ""
    is_told: bool = True


PYTHON_ROWS = Kind("", "rows that operators without a function of the user's took in Python", is_told=False)
"""Rows that built-in operators processed in Python. The driver sums them per stage, but not into a counter."""

TRANSLATED_RECORDS = Kind("records_translated", "records that translated functions took", is_told=False)
FALLBACK_RECORDS = Kind("records_fallback", "records of translated functions that CPython ran", is_told=False)
"""These two go to ``JobResult.used``, because the counters of a job must not depend on translation."""


class Finding(msgspec.Struct, frozen=True, array_like=True):
    """The occurrences of one kind of data problem: their count (0 if uncounted) and the first one in the input."""

    kind: Kind
    count: int
    example: str = ""

    def text(self, *, is_final: bool = True) -> str:
        """Returns the note for the user. Streams pass ``is_final=False``, which adds "so far" to the count."""
        detail = self.example
        if self.count:
            example_clause = f", the first is {detail}" if self.count > 1 or not is_final else f", which is {detail}"
            detail = f"{self.count:,}{'' if is_final else ' so far'}{example_clause if detail else ''}"
        return ": ".join(filter(None, (self.kind.what, detail, self.kind.advice)))


class Findings:
    """Collects data problems. As a context manager, it receives this thread's calls of :func:`report`.

    Attributes:
        file: the user's input file that is being read, or empty if there is none.
    """

    def __init__(self, *, has_driver: bool = True) -> None:
        self._has_driver = has_driver  # without a driver, findings with no note and no count are dropped
        self._counts: dict[Kind, int] = {}
        self._examples: dict[Kind, str] = {}
        self._rows: dict[Kind, object] = {}  # the row in which each kind last occurred
        self._tokens: list[Token[Findings | None]] = []
        self.file: bytes | str = ""

    def __enter__(self) -> Findings:
        self._tokens.append(_CURRENT.set(self))
        return self

    def __exit__(self, *error: object) -> None:
        _CURRENT.reset(self._tokens.pop())

    def add(self, kind: Kind, count: int, example: str | Callable[[], str], row: object = None) -> None:
        """Adds ``count`` occurrences of one kind of data problem, and keeps the kind's first example.

        Consecutive reports of a kind for the same ``row`` count once. See :func:`report` for the arguments.
        """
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
        """Adds the findings of another collector, which must cover later input."""
        for finding in found:
            self.add(finding.kind, finding.count, finding.example)

    def take(self) -> tuple[Finding, ...]:
        """Returns the collected findings, sorted by kind, and clears them."""
        if not self._counts:
            return ()
        counts = self._counts
        examples = self._examples
        self._counts = {}
        self._examples = {}
        return tuple(
            [
                Finding(
                    Kind(kind.counter, _truncate(kind.what), _truncate(kind.advice), kind.is_told),
                    counts[kind],
                    _truncate(examples[kind]),
                )
                for kind in sorted(counts)
            ]
        )


_CURRENT = ContextVar[Findings | None]("findings", default=None)


def report(kind: Kind, count: int = 1, example: str | Callable[[], str] = "", row: object = None) -> None:
    """Records a data problem, to be shown to the user when the job ends. Does nothing outside of a task.

    Args:
        count: the number of affected values or rows, or 0 if they are not counted.
        example: the first affected value and its location, as from :func:`example_of`. If it is a function, it is
            called only when needed.
        row: the affected row. Pass it if several steps may report the same problem, so that it counts once.
    """
    if (current := _CURRENT.get()) is not None:
        current.add(kind, count, example, row)


def example_of(value: object) -> str:
    """Returns the beginning of a value, and the file that is being read: ``'soon' in days.csv``."""
    if isinstance(value, str | bytes):
        text = repr(value[:VALUE_LENGTH_MAX]) + ("..." if len(value) > VALUE_LENGTH_MAX else "")
    else:
        text = str(value)[:VALUE_LENGTH_MAX]
    current = _CURRENT.get()
    return f"{text} in {shown(current.file)}" if current is not None and current.file else text


def now_reading(file: bytes | str | None) -> None:
    """Sets the input file that later examples are attributed to, or clears it if ``file`` is None."""
    if (current := _CURRENT.get()) is not None:
        current.file = file or ""


def _truncate(text: str) -> str:
    """Returns ``text`` truncated to the maximum length, with lone surrogates escaped."""
    return plain_text(text if len(text) <= TEXT_LENGTH_MAX else text[:TEXT_LENGTH_MAX] + "...")
