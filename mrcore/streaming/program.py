"""What a stream reads, computes and writes: a graph of operators, as plain data. ``program.json`` holds it.

Each operator has a name, and *inputs*: the rows of earlier operators after some native steps. A source has none. The
functions of the user are no data, so each start of the stream plans them again, by the names of their operators.
"""

from __future__ import annotations

import functools

import msgspec

from mrcore.engine.column_names import BOUNDS, HIDDEN, NUMBER, PIECE_KEY
from mrcore.engine.keyed.steps import AnyKeyedStep, Process
from mrcore.engine.operators.row_spec import (
    Clock,
    Explode,
    Grouping,
    Lookup,
    MonthWindows,
    Pieces,
    RowAggregate,
    RowStep,
    Windows,
    columns_after,
)
from mrcore.engine.spec import KeyExtraction, RowSource
from mrcore.formats.codecs.compression import ENDINGS
from mrcore.formats.row_form import Column, TableForm
from mrcore.formats.text.text_options import TextOptions

PANES = (Column("pane", "string"), Column("replaces", "json"))
"""Further columns of rows that may change: which kind of row it is, and of sessions whose place it takes."""


OF_OBJECTS = ("pairs", "elements")
"""Forms of lines that give back the same objects. An element that is no pair is the first column."""
TYPED = ("bytes", "number")
"""The types of the columns of these lines. Other values say what they are (:mod:`mrcore.kernels.python.output`)."""
ADDED = ".added"
"""Ends the names of files that have what an epoch has added to keys (:mod:`mrcore.streaming.worker.staged_states`)."""


class Output(msgspec.Struct, frozen=True):
    """The rows that come out, and the files that have them.

    Attributes:
        columns: of the rows.
        form: of their lines: ``csv``, ``jsonl``, ``tsv`` for pairs, ``text`` for other elements, ``tabs`` for rows of
            TSV, or one of :data:`OF_OBJECTS`.
        head: text before the first row of a file.
        table: the files have another form, which lines of CSV become.
        others: of further ends, which get the same lines.
        added: the numbers of the ends that also get what each epoch has added to a key.
        has_rows: False: no end wants more than that, so nobody keeps totals.
        text: what happens to the lines on their way into the files; None: nothing.
    """

    columns: tuple[Column, ...]
    form: str
    head: bytes
    table: TableForm | None = None
    others: tuple[Output, ...] = ()
    added: tuple[int, ...] = ()
    has_rows: bool = True
    text: TextOptions | None = None

    @property
    def ends(self) -> tuple[Output, ...]:
        """The files of each end."""
        return (self, *self.others)

    @property
    def ending(self) -> str:
        """What the names of the files end with."""
        form = self.form if self.table is None else self.table.form
        compression = "" if self.text is None else self.text.compression
        return {"tabs": "tsv", "text": "txt"}.get(form, form) + ENDINGS.get(compression, "")


class Input(msgspec.Struct, frozen=True):
    """The rows of an operator, after some steps.

    Attributes:
        origin: the operator's name.
        delay: microseconds by which the steps may move the time of a row back.
    """

    origin: str
    steps: tuple[RowStep, ...] = ()
    delay: int = 0


class OperatorSpec(msgspec.Struct, frozen=True, kw_only=True):
    """The base class. An upgrade finds the state of an operator by its name."""

    name: str
    inputs: tuple[Input, ...] = ()


class Source(OperatorSpec, frozen=True, tag="source"):
    """Reads partitions, all of which have one clock.

    Attributes:
        number: which the names of its partitions begin with, unless it is 0.
        rows: the form of the files, and the columns to read; None: they are text.
        raw: the bytes of compressed files are taken as they are.
    """

    number: int = 0
    rows: RowSource | None = None
    raw: bool = False

    @property
    def ids_name(self) -> str:
        """The name of the state of its ``distinct(within=)``."""
        return f"distinct {self.number + 1}" if self.number else "distinct"


class Functions(OperatorSpec, frozen=True, tag="functions"):
    """Runs Python functions on each element of its one input.

    Attributes:
        columns: of the rows that they make; None: they make the lines of a sink.
    """

    columns: tuple[Column, ...] | None = None


class Aggregate(OperatorSpec, frozen=True, tag="aggregate"):
    """Groups rows in native code. With several inputs, the rows of all have the same columns.

    Attributes:
        by, aggregates, shown: as of :class:`mrcore.engine.operators.row_spec.Grouping`. With windows, the key begins
            with their bounds.
        windows: puts rows that have times into windows, or into pieces of sessions. None: each epoch gives the groups
            to which rows have come.
        grace: of sessions: microseconds for which late rows change one that is closed.
        panes: those of :data:`PANES` that its rows have.
    """

    by: tuple[str, ...]
    aggregates: tuple[RowAggregate, ...]
    shown: tuple[str, ...] = ()
    windows: Windows | MonthWindows | Pieces | None = None
    grace: int = 0
    panes: tuple[Column, ...] = ()

    @property
    def is_order_sensitive(self) -> bool:
        """Whether a result depends on the order of rows, which then need numbers, because files are read by turns."""
        return any(aggregate.definition.is_order_sensitive for aggregate in self.aggregates)

    @property
    def is_untyped(self) -> bool:
        """Whether it groups the hidden columns of :mod:`mrcore.engine.functions.untyped_columns`."""
        return any(aggregate.name.startswith(HIDDEN) for aggregate in self.aggregates)

    def grouping(self, columns: tuple[Column, ...]) -> Grouping:
        """Returns its groups, given the columns of its inputs."""
        if self.is_order_sensitive and not isinstance(self.windows, Pieces):
            columns = (*columns, Column(NUMBER, "int"))
        if self.windows is not None:
            columns = columns_after(columns, (Windows(1, 1),))
        return Grouping(columns, self.by, self.aggregates, self.shown)

    def pieces(self, columns: tuple[Column, ...]) -> Grouping:
        """Returns the groups of the pieces of its sessions."""
        assert isinstance(self.windows, Pieces)
        key = (*self.by[len(BOUNDS) :], *PIECE_KEY)
        return Grouping(columns_after(columns, (self.windows,)), key, self.aggregates)


class Count(OperatorSpec, frozen=True, tag="count"):
    """Gives the line of each key in text whose number has changed, unless that is less than ``least``."""

    keys: KeyExtraction
    least: int = 1


PYTHON_WINDOWS = "windows"
"""The kind of an operator that only mrcore 0.9.0 ran. A stream that goes on replaces it with an aggregate."""


class PythonAggregate(OperatorSpec, frozen=True, tag="python aggregate"):
    """Keeps state of a source's elements by Python functions, and gives the lines of a sink.

    Attributes:
        kind: ``pairs``: changes of pairs, or of groups as pairs. ``groups``: changes of groups behind
            ``distinct(within=)``. ``late sessions``: the rows that are too late for their sessions.
        calls: the calls that decide what it keeps, as text.
    """

    kind: str
    calls: tuple[str, ...] = ()


class Keyed(OperatorSpec, frozen=True, tag="keyed"):
    """Takes the rows of each key in the order of their times."""

    step: AnyKeyedStep


class Sink(OperatorSpec, frozen=True, tag="sink"):
    """Writes rows for some ends of the stream. Each input has files of its own."""

    output: Output


Stateful = Aggregate | Count | PythonAggregate | Keyed


class Program(msgspec.Struct, frozen=True, dict=True, tag="graph"):
    """A stream's graph.

    Attributes:
        operators: each behind its inputs. The sinks are in the order of the stream's ends.
        functions: a digest of all functions that operators call; empty: there are none.
    """

    operators: tuple[Source | Functions | Aggregate | Count | PythonAggregate | Keyed | Sink, ...]
    functions: str = ""

    @functools.cached_property
    def named(self) -> dict[str, OperatorSpec]:
        """The operators by their names."""
        return {operator.name: operator for operator in self.operators}

    @functools.cached_property
    def sources(self) -> list[Source]:
        """Its sources."""
        return [operator for operator in self.operators if isinstance(operator, Source)]

    @functools.cached_property
    def stateful(self) -> list[Stateful]:
        """The operators that make rows at the end of an epoch, in the order in which they do."""
        return [operator for operator in self.operators if isinstance(operator, Stateful)]

    @property
    def sinks(self) -> list[Sink]:
        """Its sinks."""
        return [operator for operator in self.operators if isinstance(operator, Sink)]

    @property
    def ends(self) -> tuple[Output, ...]:
        """The files of each end of the stream."""
        return tuple([files for sink in self.sinks for files in sink.output.ends])

    @property
    def lookups(self) -> list[Lookup]:
        """Its joins with tables, by the numbers of these."""
        steps = [step for operator in self.operators for given in operator.inputs for step in given.steps]
        by_table = {step.side: step for step in steps if isinstance(step, Lookup)}
        return [by_table[number] for number in sorted(by_table)]

    def sink_of(self, end: int) -> Sink:
        """Returns the sink of an end, by the number of that."""
        return [sink for sink in self.sinks for _ in sink.output.ends][end]

    def columns_of(self, name: str) -> tuple[Column, ...] | None:
        """Returns the columns of an operator's rows; None: it gives text."""
        operator = self.named[name]
        if isinstance(operator, Source):
            return None if operator.rows is None else operator.rows.columns
        if isinstance(operator, Aggregate):
            return (*operator.grouping(self.columns_in(operator.inputs[0])).results, *operator.panes)
        if isinstance(operator, Keyed):
            return operator.step.results
        return operator.columns if isinstance(operator, Functions) else None

    def columns_in(self, given: Input) -> tuple[Column, ...]:
        """Returns the columns of an input that has rows."""
        columns = self.columns_of(given.origin)
        assert columns is not None
        return columns_after(columns, given.steps)

    def source_of(self, given: Input) -> Source | None:
        """Returns the source whose rows an input gets as they are read; None: it gets them at the end of an epoch."""
        origin = self.named[given.origin]
        if isinstance(origin, Functions):
            return self.source_of(origin.inputs[0])
        return origin if isinstance(origin, Source) else None

    def sources_before(self, name: str) -> list[int]:
        """Returns the numbers of the sources on which an operator's rows depend."""
        operator = self.named[name]
        if isinstance(operator, Source):
            return [operator.number]
        return sorted({number for given in operator.inputs for number in self.sources_before(given.origin)})

    @functools.cached_property
    def delays(self) -> dict[str, int]:
        """By how many microseconds the watermark of each operator is behind that of the sources.

        Up to it, the operator has got all rows. Some hold back that of their results further, so no row is late.
        """
        of_inputs: dict[str, int] = {}
        of_results: dict[str, int] = {}
        for operator in self.operators:
            delay = max([of_results[given.origin] + given.delay for given in operator.inputs], default=0)
            of_inputs[operator.name] = delay
            if isinstance(operator, Keyed):
                delay += operator.step.delay
            elif isinstance(operator, Aggregate) and isinstance(operator.windows, Pieces):
                delay += operator.windows.close_delay
            of_results[operator.name] = delay
        return of_inputs

    def clock_of_ids(self, source: Source) -> tuple[Input, Clock] | None:
        """Returns the step of a source that leaves out events that come again, and an input that has it."""
        for given in [given for operator in self.operators for given in operator.inputs]:
            for step in given.steps if self.source_of(given) is source else ():
                if isinstance(step, Clock) and step.ids:
                    return given, step
        return None

    def adds_rows(self, operator: OperatorSpec, given: Input) -> bool:
        """Whether an input of an aggregate needs other numbers for its rows than those of their records."""
        if not isinstance(operator, Aggregate) or not operator.is_order_sensitive or not self.source_of(given):
            return False
        origin = self.named[given.origin]
        if isinstance(origin, Functions) and not isinstance(self.named[origin.inputs[0].origin], Source):
            return True
        has_clock_before = any(isinstance(step, Clock) for its in origin.inputs for step in its.steps)
        return has_clock_before or any(isinstance(step, Explode | Lookup) for step in given.steps)

    @property
    def has_functions(self) -> bool:
        """Whether an operator calls Python functions, which are no part of it."""
        return self.has_timers or any(isinstance(operator, Functions | PythonAggregate) for operator in self.operators)

    @functools.cached_property
    def has_user_functions(self) -> bool:
        """Whether its steps were given any functions. Python may also run expressions and convert values."""
        from mrcore.engine.python.fingerprint import fingerprint_of

        return self.functions not in ("", fingerprint_of(()))

    @functools.cached_property
    def has_timers(self) -> bool:
        """Whether an operator may set timers."""
        return any(isinstance(operator, Keyed) and isinstance(operator.step, Process) for operator in self.operators)

    @property
    def is_shared(self) -> bool:
        """Whether several workers can run it; if not, one reads all partitions."""
        return not self.single_worker_reason

    @property
    def single_worker_reason(self) -> str:
        """The step for which one worker must read all partitions, with the remedy; empty if there is none."""
        if any(map(self.clock_of_ids, self.sources)):
            return "distinct(within=) keeps its ids in one process: drop repeated events in process() instead"
        if any(isinstance(operator, PythonAggregate) and operator.kind != "pairs" for operator in self.operators):
            return "late() of sessions runs in one process: write the late rows from a stream of their own"
        return ""

    @property
    def ran_in_one_process(self) -> bool:
        """Whether mrcore 0.11.0 ignored ``workers=`` because of its functions or the numbers of its rows."""
        for operator in self.operators:
            for given in operator.inputs:
                origin = self.named[given.origin]
                is_fed = isinstance(origin, Functions) and self.source_of(given) is not None
                if (is_fed and isinstance(operator, Aggregate | Sink)) or self.adds_rows(operator, given):
                    return True
        return any(isinstance(operator, PythonAggregate) for operator in self.operators)

    @functools.cached_property
    def source_functions(self) -> dict[str, int]:
        """The operators that run Python functions on rows as they are read, each with the number of its source."""
        return {
            operator.name: source.number
            for operator in self.operators
            if isinstance(operator, Functions | PythonAggregate) and (source := self.source_of(operator.inputs[0]))
        }


def source_name(number: int) -> str:
    """Returns the name of a source's operator."""
    return f"source {number + 1}" if number else "source"


def functions_name(reader: str) -> str:
    """Returns the name of the functions whose rows go to an operator."""
    return f"functions before {reader}"


def sink_name(number: int) -> str:
    """Returns the name of a sink."""
    return f"sink {number + 1}" if number else "sink"
