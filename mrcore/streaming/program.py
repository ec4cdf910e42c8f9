"""A stream's program: its graph of operators as plain data, stored in ``program.json``.

Each operator has a name and *inputs*: the rows of earlier operators after some native steps. A source has no inputs.
User functions cannot be stored as data, so every start plans them again and attaches them by operator name.

An *end* is one output destination of the stream. Ends that receive the same lines share a sink operator.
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
"""The extra columns of window results that can be updated: the kind of pane, and the sessions that a row replaces."""


OF_OBJECTS = ("pairs", "elements")
"""The line formats from which the original objects can be restored.

An element that is not a pair is the first column.
"""
TYPED = ("bytes", "number")
"""The column types of those lines. Values of other types carry a type tag (:mod:`mrcore.kernels.python.output`)."""
ADDED = ".added"
"""The suffix of files with one epoch's increments per key (:mod:`mrcore.streaming.worker.staged_states`)."""


class Output(msgspec.Struct, frozen=True):
    """The rows that a sink writes, and the format of its files.

    Attributes:
        columns: the columns of the rows.
        form: the line format: ``csv``, ``jsonl``, ``tsv`` for pairs, ``text`` for other elements, ``tabs`` for TSV
            rows, or one of :data:`OF_OBJECTS`.
        head: the text before the first row of a file.
        table: the table format to which the CSV lines are converted, if any.
        others: the formats of further destinations that receive the same lines.
        added: the numbers of the destinations that also receive each epoch's increments per key.
        has_rows: False if all destinations need only those increments, so that no totals are kept.
        text: the options applied when the lines are written to files, if any.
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
        """The file format of each destination that receives these rows."""
        return (self, *self.others)

    @property
    def ending(self) -> str:
        """The file name extension, including the compression suffix."""
        form = self.form if self.table is None else self.table.form
        compression = "" if self.text is None else self.text.compression
        return {"tabs": "tsv", "text": "txt"}.get(form, form) + ENDINGS.get(compression, "")


class Input(msgspec.Struct, frozen=True):
    """An edge of the operator graph: the rows of an upstream operator, after some native steps.

    Attributes:
        origin: the name of the upstream operator.
        delay: microseconds by which the steps may move the time of a row back.
    """

    origin: str
    steps: tuple[RowStep, ...] = ()
    delay: int = 0


class OperatorSpec(msgspec.Struct, frozen=True, kw_only=True):
    """The base class of operator descriptions. An upgrade finds an operator's state by its name."""

    name: str
    inputs: tuple[Input, ...] = ()


class Source(OperatorSpec, frozen=True, tag="source"):
    """Reads a set of partitions that share one definition of event time.

    Attributes:
        number: the source's number, which prefixes its partition names unless it is 0.
        rows: the file format and the columns to read, or None for text.
        raw: compressed files are read without decompression.
    """

    number: int = 0
    rows: RowSource | None = None
    raw: bool = False

    @property
    def ids_name(self) -> str:
        """The name under which the ids of the source's ``distinct(within=)`` are checkpointed."""
        return f"distinct {self.number + 1}" if self.number else "distinct"


class Functions(OperatorSpec, frozen=True, tag="functions"):
    """Runs Python functions on each element of its one input.

    Attributes:
        columns: the columns of the resulting rows, or None if the functions produce a sink's lines.
    """

    columns: tuple[Column, ...] | None = None


class Aggregate(OperatorSpec, frozen=True, tag="aggregate"):
    """Groups and aggregates rows in native code. All inputs have the same columns.

    Attributes:
        by, aggregates, shown: as in :class:`mrcore.engine.operators.row_spec.Grouping`. With windows, the key starts
            with the window bounds.
        windows: assigns rows to windows or partial sessions by event time. If None, each epoch emits the groups that
            received rows.
        grace: for sessions, the microseconds for which late rows still update a closed session.
        panes: the columns of :data:`PANES` that the results have.
    """

    by: tuple[str, ...]
    aggregates: tuple[RowAggregate, ...]
    shown: tuple[str, ...] = ()
    windows: Windows | MonthWindows | Pieces | None = None
    grace: int = 0
    panes: tuple[Column, ...] = ()

    @property
    def is_order_sensitive(self) -> bool:
        """Whether a result depends on row order. Rows must then be numbered, because reads of files interleave."""
        return any(aggregate.definition.is_order_sensitive for aggregate in self.aggregates)

    @property
    def is_untyped(self) -> bool:
        """Whether it groups the hidden columns of :mod:`mrcore.engine.functions.untyped_columns`."""
        return any(aggregate.name.startswith(HIDDEN) for aggregate in self.aggregates)

    def grouping(self, columns: tuple[Column, ...]) -> Grouping:
        """Returns the aggregate's grouping, given the columns of its inputs."""
        if self.is_order_sensitive and not isinstance(self.windows, Pieces):
            columns = (*columns, Column(NUMBER, "int"))
        if self.windows is not None:
            columns = columns_after(columns, (Windows(1, 1),))
        return Grouping(columns, self.by, self.aggregates, self.shown)

    def pieces(self, columns: tuple[Column, ...]) -> Grouping:
        """Returns the grouping that aggregates rows into partial sessions, given the input columns."""
        assert isinstance(self.windows, Pieces)
        key = (*self.by[len(BOUNDS) :], *PIECE_KEY)
        return Grouping(columns_after(columns, (self.windows,)), key, self.aggregates)


class Count(OperatorSpec, frozen=True, tag="count"):
    """Counts keys in text. Emits a line for each key whose count has changed and is at least ``least``."""

    keys: KeyExtraction
    least: int = 1


PYTHON_WINDOWS = "windows"
"""An operator kind that only mrcore 0.9.0 ran. A resumed stream replaces it with a native aggregate."""


class PythonAggregate(OperatorSpec, frozen=True, tag="python aggregate"):
    """Aggregates a source's elements with Python functions, and emits a sink's lines.

    Attributes:
        kind: ``pairs`` for changes of pairs, or of groups represented as pairs; ``groups`` for changes of groups after
            ``distinct(within=)``; ``late sessions`` for the rows that are too late for their sessions.
        calls: the text of the API calls that determine the operator's state.
    """

    kind: str
    calls: tuple[str, ...] = ()


class Keyed(OperatorSpec, frozen=True, tag="keyed"):
    """Processes the rows of each key in event-time order."""

    step: AnyKeyedStep


class Sink(OperatorSpec, frozen=True, tag="sink"):
    """Writes rows for one or more of the stream's destinations. Each input is written to separate files."""

    output: Output


Stateful = Aggregate | Count | PythonAggregate | Keyed


class Program(msgspec.Struct, frozen=True, dict=True, tag="graph"):
    """A stream's operator graph.

    Attributes:
        operators: the operators in topological order. The sinks are in the order of the stream's destinations.
        functions: a digest of all functions that the operators call; empty if there are none.
    """

    operators: tuple[Source | Functions | Aggregate | Count | PythonAggregate | Keyed | Sink, ...]
    functions: str = ""

    @functools.cached_property
    def named(self) -> dict[str, OperatorSpec]:
        """The operators by their names."""
        return {operator.name: operator for operator in self.operators}

    @functools.cached_property
    def sources(self) -> list[Source]:
        """The source operators."""
        return [operator for operator in self.operators if isinstance(operator, Source)]

    @functools.cached_property
    def stateful(self) -> list[Stateful]:
        """The stateful operators, in the order in which they emit rows at the end of an epoch."""
        return [operator for operator in self.operators if isinstance(operator, Stateful)]

    @property
    def sinks(self) -> list[Sink]:
        """The sink operators."""
        return [operator for operator in self.operators if isinstance(operator, Sink)]

    @property
    def ends(self) -> tuple[Output, ...]:
        """The file format of each of the stream's destinations."""
        return tuple([files for sink in self.sinks for files in sink.output.ends])

    @property
    def lookups(self) -> list[Lookup]:
        """The stream's joins with static tables, ordered by table number."""
        steps = [step for operator in self.operators for edge in operator.inputs for step in edge.steps]
        by_table = {step.side: step for step in steps if isinstance(step, Lookup)}
        return [by_table[number] for number in sorted(by_table)]

    def sink_of(self, end: int) -> Sink:
        """Returns the sink that writes to destination number ``end``."""
        return [sink for sink in self.sinks for _ in sink.output.ends][end]

    def columns_of(self, name: str) -> tuple[Column, ...] | None:
        """Returns the columns of an operator's rows, or None if it emits text."""
        operator = self.named[name]
        if isinstance(operator, Source):
            return None if operator.rows is None else operator.rows.columns
        if isinstance(operator, Aggregate):
            return (*operator.grouping(self.columns_in(operator.inputs[0])).results, *operator.panes)
        if isinstance(operator, Keyed):
            return operator.step.results
        return operator.columns if isinstance(operator, Functions) else None

    def columns_in(self, edge: Input) -> tuple[Column, ...]:
        """Returns the columns that an input delivers after its steps. The input must carry rows, not text."""
        columns = self.columns_of(edge.origin)
        assert columns is not None
        return columns_after(columns, edge.steps)

    def source_of(self, edge: Input) -> Source | None:
        """Returns the source that feeds an input directly or through functions.

        Returns None if the input instead receives a stateful operator's rows at the end of each epoch.
        """
        origin = self.named[edge.origin]
        if isinstance(origin, Functions):
            return self.source_of(origin.inputs[0])
        return origin if isinstance(origin, Source) else None

    def sources_before(self, name: str) -> list[int]:
        """Returns the numbers of the sources on which an operator's rows depend."""
        operator = self.named[name]
        if isinstance(operator, Source):
            return [operator.number]
        return sorted({number for edge in operator.inputs for number in self.sources_before(edge.origin)})

    @functools.cached_property
    def delays(self) -> dict[str, int]:
        """The microseconds by which each operator's input watermark trails the sources' watermark.

        An operator has received all rows up to its input watermark. Some operators hold their output watermark back
        further, so that their results are never late downstream.
        """
        input_delays: dict[str, int] = {}
        output_delays: dict[str, int] = {}
        for operator in self.operators:
            delay = max([output_delays[edge.origin] + edge.delay for edge in operator.inputs], default=0)
            input_delays[operator.name] = delay
            if isinstance(operator, Keyed):
                delay += operator.step.delay
            elif isinstance(operator, Aggregate) and isinstance(operator.windows, Pieces):
                delay += operator.windows.close_delay
            output_delays[operator.name] = delay
        return input_delays

    def clock_of_ids(self, source: Source) -> tuple[Input, Clock] | None:
        """Returns an input and its event-time step that runs a source's ``distinct(within=)``, or None."""
        for edge in [edge for operator in self.operators for edge in operator.inputs]:
            for step in edge.steps if self.source_of(edge) is source else ():
                if isinstance(step, Clock) and step.ids:
                    return edge, step
        return None

    def adds_rows(self, operator: OperatorSpec, edge: Input) -> bool:
        """Whether an order-sensitive aggregate must renumber an input's rows instead of using their record numbers."""
        if not isinstance(operator, Aggregate) or not operator.is_order_sensitive or not self.source_of(edge):
            return False
        origin = self.named[edge.origin]
        if isinstance(origin, Functions) and not isinstance(self.named[origin.inputs[0].origin], Source):
            return True
        has_clock_before = any(
            isinstance(step, Clock) for upstream_edge in origin.inputs for step in upstream_edge.steps
        )
        return has_clock_before or any(isinstance(step, Explode | Lookup) for step in edge.steps)

    @property
    def has_functions(self) -> bool:
        """Whether any operator calls Python functions, which are not stored in the program."""
        return self.has_timers or any(isinstance(operator, Functions | PythonAggregate) for operator in self.operators)

    @functools.cached_property
    def has_user_functions(self) -> bool:
        """Whether the user passed any functions. Python may also run just to evaluate expressions or convert values."""
        from mrcore.engine.python.fingerprint import loaded_fingerprint_of

        return self.functions not in ("", loaded_fingerprint_of(()))

    @functools.cached_property
    def has_timers(self) -> bool:
        """Whether an operator may set timers."""
        return any(isinstance(operator, Keyed) and isinstance(operator.step, Process) for operator in self.operators)

    @property
    def is_shared(self) -> bool:
        """Whether several workers can run the program. If not, one worker reads all partitions."""
        return not self.single_worker_reason

    @property
    def single_worker_reason(self) -> str:
        """A message that explains why the program needs a single worker, with the remedy; else empty."""
        if any(map(self.clock_of_ids, self.sources)):
            return "distinct(within=) must track all ids in one process: drop repeated events in process() instead"
        if any(isinstance(operator, PythonAggregate) and operator.kind != "pairs" for operator in self.operators):
            return "late() of session windows runs in one process: write the late rows from a separate stream"
        return ""

    @property
    def ran_in_one_process(self) -> bool:
        """Whether mrcore 0.11.0 ignored ``workers=`` for this program, due to its functions or row numbering."""
        for operator in self.operators:
            for edge in operator.inputs:
                origin = self.named[edge.origin]
                follows_source_functions = isinstance(origin, Functions) and self.source_of(edge) is not None
                if (follows_source_functions and isinstance(operator, Aggregate | Sink)) or self.adds_rows(
                    operator, edge
                ):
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
    """Returns the name of the function operator that feeds the operator ``reader``."""
    return f"functions before {reader}"


def sink_name(number: int) -> str:
    """Returns the name of a sink."""
    return f"sink {number + 1}" if number else "sink"
