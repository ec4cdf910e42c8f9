"""The ``ctx`` object of user functions: the location of the current record, counters, status and logging.

The methods of a job class receive it as an argument. Functions passed to dataset methods call :func:`context` instead,
because passing a second argument would change the meaning of functions with an optional second parameter, such as
``bytes.split``.
"""

from __future__ import annotations

import contextlib
import os
from contextvars import ContextVar

from mrcore.base.findings import Kind, example_of, now_reading, report
from mrcore.errors import UsageError, UserCodeError, plain_text
from mrcore.formats.discovery.message_ranges import unit_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.spec import TaskSpec

TEXT_MAX = 4096  # the maximum characters in a log line or a status
COUNT_MAX = (1 << 63) - 1
# The maximum length of a counter name and the maximum counters per task, chosen so that all fit in one message.
NAME_MAX = 256
COUNTERS_MAX = 2000


RESERVED = frozenset(
    {
        "bytes_in", "bytes_out", "combined_records", "fetched_bytes", "map_bytes", "map_pairs", "map_tasks",
        "merge_passes", "merged_bytes", "records_in", "records_out", "records_skipped", "reduce_tasks",
        "row_groups_skipped", "rows_late", "rows_repeated", "rows_untimed", "spills",
    }
)  # fmt: skip
"""The names of the built-in counters, which share a result's ``counters`` with user-defined ones."""
_OTHER_KEY = Kind(
    "keys_left_out",
    "a JSON key was dropped: it is not a column, because the first rows lack it",
    "state its type when the files are read, as in --type KEY=string (types={'KEY': 'string'})",
)

_NO_FILE = Kind(
    "files_unknown",
    "ctx.input has no file and no offset after a shuffle, limit(), cache(), checkpoint(), a corpus step or a dataset "
    "that is used twice",
    "read it in a function before that step, and keep it in the element",
)


def context() -> Context:
    """Returns the :class:`Context` of the task that is calling a function, with counters and the record's file.

    It works in every user function of a batch job, and in any code that they call.

    A retried task is counted only once. Counts are discarded when mrcore calls a function just to inspect it, as
    ``map_batches()`` and ``verify()`` do. If a job repeats or omits calls of your function, as it may with
    ``sample()``, mrcore prints a note.

    Raises:
        UsageError: no task of a batch job is running in this thread.

    Example:
        >>> def locate(line):
        ...     return mr.context().input.file, line[:10]
        ...
        >>> mr.read_text("corpus/", encoding="utf-8").map(locate).take(2)
        [('corpus/bees.txt', 'A bee that'), ('corpus/bread.txt', 'Good bread')]
    """
    current = _CURRENT.get()
    if current is None:
        raise UsageError(
            "cannot call mr.context() outside a task of a batch job: call it in a function passed to map(), "
            "filter() or a similar method, and pass the result to any threads that the function starts; functions "
            "in streams, process() and corpus steps have no context"
        )
    current._is_handed_out = True
    return current


class Counter:
    """A number that the tasks of a job add up; :meth:`Context.counter` returns one. Retries count only once.

    Example:
        >>> def measure(line):
        ...     mr.context().counter("characters").add(len(line))
        ...     return line
        ...
        >>> mr.read_text("visits.txt").map(measure).run().counters["characters"]
        76
    """

    __slots__ = ("value",)

    def __init__(self) -> None:
        self.value = 0

    def add(self, n: int = 1) -> None:
        """Adds an int.

        Raises:
            TypeError: ``n`` is not an int.
            OverflowError: the sum would overflow int64.
        """
        if type(n) is not int:
            raise TypeError(f"a counter takes ints, got {type(n).__name__}")
        if not -COUNT_MAX <= self.value + n <= COUNT_MAX:
            raise OverflowError("a counter overflowed int64")
        self.value += n


class _EndedCounter(Counter):
    """A counter whose task has ended. Adding to it raises an error, because the count would be lost."""

    __slots__ = ()

    def add(self, n: int = 1) -> None:
        raise UsageError(
            "cannot add to a counter of a task that has ended: call mr.context() again, and do not keep the context "
            "or its counters in a global or a cache"
        )


class RecordInput:
    """The location of the current record, available as ``ctx.input``.

    Attributes:
        file: the record's file, as the job's inputs name it; ``-`` for standard input. It is None if the record does
            not come straight from a file: in a reduce task, after a step that stores elements on disk, such as
            ``cache()``, and for ``from_items()``.

    Example:
        >>> def locate(line):
        ...     where = mr.context().input
        ...     return where.file, where.offset
        ...
        >>> mr.read_text("visits.txt").map(locate).take(2)
        [('visits.txt', 0), ('visits.txt', 14)]
    """

    __slots__ = ("_at", "file", "path")

    def __init__(self, at: Callable[[], int], path: str | None = None) -> None:
        self._at = at
        self.path = path  # engine only: unlike file, it may be the virtual path of an intermediate file
        self.file = path
        """The record's file, as the job's inputs name it; ``-`` for standard input.

        It is None if the record does not come straight from a file: in a reduce task, after any other step that stores
        elements, and for ``from_items()``.
        """

    @property
    def offset(self) -> int:
        """The offset of the record's first byte in its file.

        For words from the ``unicode`` or ``regex:`` tokenizer, the offset is approximate.

        In Parquet and Arrow files, the offset is the row number, and for ``from_items()`` the item's index. For a batch
        it is the offset of the first record. In ``map_partitions()``, the file and the offset refer to the most
        recently read record. It is 0 if there is neither a file nor an index.
        """
        return self._at()

    @property
    def position(self) -> int:
        """The record's offset, even if it is in an intermediate file (for the engine)."""
        return self._at()

    def locate_by(self, at: Callable[[], int]) -> Callable[[], int]:
        """Replaces the function that supplies the offset, and returns the previous function (for the engine)."""
        former = self._at
        self._at = at
        return former

    def __repr__(self) -> str:
        return f"{self.path}, {unit_of(self.path or '')} {self.position}"


class _LeftInput(RecordInput):
    """The location of an element from an earlier stage. Reading its file or offset warns that there is none."""

    __slots__ = ()

    def __init__(self, at: Callable[[], int], path: str | None) -> None:
        self._at = at
        self.path = path

    @property
    def file(self) -> None:  # type: ignore[override]
        report(_NO_FILE, 0)

    @property
    def offset(self) -> int:
        report(_NO_FILE, 0)
        return 0  # the offset in the intermediate file would depend on the number of workers


class Context:
    """The context of one task: the ``ctx`` argument of a ``MapReduce`` class's methods.

    Any other function can get it from :func:`mrcore.context`.

    Attributes:
        task: number of the task in its phase.
        phase: ``"map"`` or ``"reduce"``.
        input: file and offset of the current record, in a map task.
        traceparent: the W3C trace context of this attempt, for creating child spans; empty if the job is not traced.
        other_key: for JSON rows, the first key that was dropped because it is not a column, and its location.
        spec, env: the task's spec and environment, for built-in functions; None in a trial call or a stream.

    Example:
        >>> class LinesByFile(mr.MapReduce):
        ...     combine = mr.Sum()
        ...
        ...     def map(self, line, ctx):
        ...         ctx.status(f"reading {ctx.input.file}")
        ...         yield (ctx.phase, ctx.input.file), 1
        ...
        >>> list(mr.run(LinesByFile, ["book.txt", "visits.txt"]).read())
        [(('map', 'book.txt'), 3), (('map', 'visits.txt'), 6)]
    """

    def __init__(self, task: int, phase: str, note: Callable[[str, str], None], traceparent: str = "") -> None:
        self.task = task
        self.phase = phase
        self.traceparent = traceparent
        self.input = RecordInput(lambda: 0)
        self._note = note
        self._counters: dict[str, Counter] = {}
        self.other_key = ""
        self._partition = self.input
        self._is_handed_out = False  # whether context() has returned this object
        self._counter_class = Counter
        self.spec: TaskSpec | None = None
        self.env: TaskEnv | None = None

    @classmethod
    def of_task(cls, spec: TaskSpec, env: TaskEnv, phase: str) -> Context:
        """Returns the context of a task attempt (for the engine)."""
        ctx = cls(spec.task, phase, env.note, env.traceparent)
        ctx.spec = spec
        ctx.env = env
        return ctx

    def counter(self, name: str) -> Counter:
        """Returns the counter with this name, creating it on first use.

        Raises:
            UsageError: the name is not a printable str, is empty or too long, or belongs to a built-in counter;
                or the task has too many counters.

        Example:
            >>> class LongVisits(mr.MapReduce):
            ...     def map(self, line, ctx):
            ...         user, page, seconds = line.split()
            ...         if int(seconds) < 60:
            ...             ctx.counter("too short").add()
            ...         else:
            ...             yield user, page
            ...
            >>> mr.run(LongVisits, "visits.txt").counters["too short"]
            2
        """
        counter = self._counters.get(name)
        if counter is None:
            if type(name) is not str or not name or not name.isprintable():
                raise UsageError(f"a counter name must be non-empty printable text: {name!r}")
            if len(name) > NAME_MAX or len(self._counters) >= COUNTERS_MAX:
                raise UsageError(
                    f"a task may have at most {COUNTERS_MAX} counters, with names of up to {NAME_MAX} characters"
                )
            if name in RESERVED:
                raise UsageError(f"counter name is reserved by mrcore: {name}: choose another one")
            counter = self._counter_class()
            self._counters[name] = counter
        return counter

    def count(self, name: str, n: int) -> None:
        """Adds to a built-in counter (for the engine)."""
        self._counters.setdefault(name, Counter()).add(n)

    def leave_out_key(self, key: str) -> None:
        """Records in :attr:`other_key` that a JSON key was dropped, and warns the user (for the engine)."""
        self.other_key = key
        if key:
            report(_OTHER_KEY, 0, key)

    def report_flattened(self, what: str, remedy: str, returned: object) -> None:
        """Warns that a function's result was flattened into several elements, perhaps by mistake (for the engine)."""
        kind = Kind("flattened", what, f"{remedy}, or return a list if this is intended")
        report(kind, 0, lambda: example_of(returned))

    def status(self, text: str) -> None:
        """Sets the task's status text, which the job's progress shows."""
        self._note("status", plain_text(str(text)[:TEXT_MAX]))

    def log(self, text: str) -> None:
        """Writes a line to the job's log, which is standard error.

        Example:
            >>> def check(line):
            ...     if line.endswith(b" 300"):
            ...         mr.context().log(f"a long visit: {line}")
            ...     return line
            ...
            >>> mr.read_text("visits.txt").map(check).size()
            6
        """
        self._note("log", plain_text(str(text)[:TEXT_MAX]))

    def open(
        self, path: bytes | None, at: Callable[[], int], *, continues: bool = False, is_left: bool = False
    ) -> None:
        """Sets the file of the records that follow (for the engine).

        Args:
            at: returns the offset of the current record.
            continues: the file continues the previous file, as in a rotated log.
            is_left: the records were materialized by an earlier stage.
        """
        self.input = (_LeftInput if is_left else RecordInput)(at, None if path is None else os.fsdecode(path))
        self._partition = self._partition if continues else self.input
        now_reading(path)

    def partition(self) -> RecordInput:
        """Returns the first file of the current chain of continued files, such as a rotated log (for the engine)."""
        return self._partition

    @contextlib.contextmanager
    def as_current(self) -> Iterator[Context]:
        """Makes :func:`context` return this object inside the block, then closes its counters (for the engine)."""
        token = _CURRENT.set(self)
        try:
            yield self
        finally:
            _CURRENT.reset(token)
            if self._is_handed_out:  # swapping the class avoids a check in every call of add()
                self._counter_class = _EndedCounter
                for counter in self._counters.values():
                    counter.__class__ = _EndedCounter

    def on_trial(self) -> Context:
        """Returns a context for trial calls: same record, own counters, no reports (for the engine)."""
        trial_context = Context(self.task, self.phase, lambda kind, text: None, self.traceparent)
        trial_context.input = self.input
        trial_context._partition = self._partition
        return trial_context

    def counts(self) -> tuple[tuple[str, int], ...]:
        """Returns the counters' names and values, sorted by name (for the engine).

        Raises:
            UserCodeError: a function assigned a value that is not an int to a counter.
        """
        for name, counter in self._counters.items():
            if type(counter.value) is not int:
                raise UserCodeError(
                    f"a counter's value was assigned directly: {name}: {counter.value!r}: call add() to change a "
                    "counter"
                )
        return tuple((name, self._counters[name].value) for name in sorted(self._counters))


_CURRENT = ContextVar[Context | None]("context", default=None)
