"""The compiled form of a task's operators: Python functions, and the arguments of the row kernels.

:meth:`mrcore.engine.task_plan.TaskPlan.compile` builds a :class:`Program`. Streams pickle programs into their state,
and jobs compare their fingerprints when they resume, so the names and fields here are a stored format.
"""

from __future__ import annotations

from typing import Any

import msgspec

from mrcore.base.tuples import NamedTuple
from mrcore.engine.operators.row_spec import RowStep
from mrcore.formats.row_form import Column

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.engine.aggregates import Aggregation
    from mrcore.engine.operators import Step
    from mrcore.formats.arrow.kept_columns import KeptColumn


class Shuffle(NamedTuple):
    """The functions that partition, combine and reduce the pairs of a shuffle."""

    aggregate: Aggregation | None = None
    combine: Callable[..., Any] | None = None  # combine(key, values, ctx): yields pairs of the same key
    reduce: Callable[..., Any] | None = None  # reduce(key, values, ctx): yields elements
    each: bool = False  # do not group: pass on each pair, sorted by key
    place: Callable[[Any, int], int] | None = None  # place(key, partitions): the partition, modulo their number


class RowShuffle(NamedTuple):
    """The shuffle of a sort, top-N or join on native rows; see :mod:`mrcore.kernels.shuffle.flat_rows`.

    Attributes:
        layouts: the arguments of each distinct ``RowLayout`` among the sources, right join inputs first.
        own: the index of the layout of this program's source, or -1 if Python functions write all its rows.
        best: for a top-N, the number of rows to keep per group; otherwise 0.
    """

    layouts: tuple[tuple[tuple[str, ...], str, tuple[tuple[int, bool, bool], ...], int], ...]
    own: int = -1
    best: int = 0


class BatchFunction(NamedTuple):
    """A user function that takes and returns pyarrow record batches.

    Attributes:
        rows: the maximum number of rows per batch.
        given, made: its input columns and its output columns.
        as_stored: whether ``json`` columns are passed in their Parquet or Arrow representation rather than as text.
        kept: the pass-through columns that are nested or have a logical type.
    """

    function: Callable[[Any], Any]
    rows: int
    given: tuple[Column, ...]
    made: tuple[Column, ...]
    as_stored: bool = False
    kept: tuple[KeptColumn, ...] = ()


class RowWriting(NamedTuple):
    """The native replacement for the steps of a program that writes rows.

    Attributes:
        columns: the input columns of the steps.
        form: ``csv``, ``tabs``, ``jsonl``, or ``text`` for the values of one column. Parquet output uses ``csv``.
        leaves_keys: whether JSON keys outside the schema are dropped, once a Python step has reported the first one.
    """

    columns: tuple[Column, ...]
    steps: tuple[RowStep, ...]
    form: str
    leaves_keys: bool = False


class RowPairing(NamedTuple):
    """The native replacement for steps that turn rows into shuffle records; see ``kernels.shuffle.flat_rows``.

    Attributes:
        use: the ``role`` of the shuffle key.
        keys: ``(column index, as_float, descends)`` for each key column.
        order: the sort order within a group, in the same form as ``keys``.
        first: the number of leading rows needed from the sort or from each group; 0 for all.
    """

    columns: tuple[Column, ...]
    steps: tuple[RowStep, ...]
    use: str
    keys: tuple[tuple[int, bool, bool], ...]
    order: tuple[tuple[int, bool, bool], ...] = ()
    first: int = 0


class RowFeeding(NamedTuple):
    """The native replacement for the leading steps of a program. The remaining steps get its rows one by one.

    Attributes:
        steps: one row step for each replaced step.
        inner: nested fields that only these steps read.
    """

    steps: tuple[RowStep, ...]
    inner: tuple[Column, ...] = ()

    @property
    def hidden(self) -> list[Column]:
        """The nested fields, renamed so that they cannot collide with a key in the file."""
        return [msgspec.structs.replace(column, name=f"\0{column.name}") for column in self.inner]


class RowMerging(NamedTuple):
    """The arguments of :class:`mrcore.kernels.shuffle.flat_rows.ShuffledRows`, which turns records back into rows."""

    left: tuple[str, ...]
    right: tuple[str, ...] = ()
    how: str = ""
    taken: tuple[int, ...] = ()
    keys: tuple[tuple[int, int], ...] = ()


class Program(NamedTuple):
    """The functions of one stage."""

    steps: tuple[Step, ...] = ()
    batches: Callable[..., Any] | BatchFunction | None = None  # batches(data, offsets): called before the steps
    shuffle: Shuffle | RowShuffle | None = None
    after: tuple[Step, ...] = ()  # steps after the shuffle
    setup: Callable[[Any], Any] | None = None  # setup(ctx), teardown(ctx): called once per task
    teardown: Callable[[Any], Any] | None = None
    encoding: str | None = None  # encoding of the text; None: records are bytes
    verify: bool = False
    columns: int = 2  # number of columns in text output
    rows: RowWriting | RowPairing | RowFeeding | None = None  # the native replacement for ``steps``, if any
    merging: tuple[RowMerging, RowWriting] | None = None  # the native replacement for ``after``, if any
