"""A task's operators in the forms in which it runs them: Python functions, and the arguments of the row kernels.

:meth:`mrcore.engine.task_plan.TaskPlan.compile` makes a :class:`Program`. Streams pickle programs into their
state, and jobs compare their fingerprints when they resume, so the names and fields here are a stored format.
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
    """How pairs are brought together by key."""

    aggregate: Aggregation | None = None
    combine: Callable[..., Any] | None = None  # combine(key, values, ctx): yields pairs of the same key
    reduce: Callable[..., Any] | None = None  # reduce(key, values, ctx): yields elements
    each: bool = False  # no groups: the chain gets every pair by itself, sorted by key
    place: Callable[[Any, int], int] | None = None  # place(key, partitions): the partition, modulo their number


class RowShuffle(NamedTuple):
    """The shuffle of a sort, top-N or join that gets rows from native code: see
    :mod:`mrcore.kernels.shuffle.flat_rows`.

    Attributes:
        layouts: the arguments of each different ``RowLayout`` of the sources, the right ones first.
        own: the index of that of the program's source; -1: functions write all its rows.
        best: of a top-N, how many rows of each group are wanted; else 0.
    """

    layouts: tuple[tuple[tuple[str, ...], str, tuple[tuple[int, bool, bool], ...], int], ...]
    own: int = -1
    best: int = 0


class BatchFunction(NamedTuple):
    """A user's function that gets rows in record batches of pyarrow, and returns such.

    Attributes:
        rows: most rows of a batch.
        given, made: the columns that it gets, and those that it returns.
        as_stored: it gets columns of type ``json`` as files of Parquet or Arrow have them, and not as text.
        kept: the columns that it leaves alone, as far as they are nested or have a logical type.
    """

    function: Callable[[Any], Any]
    rows: int
    given: tuple[Column, ...]
    made: tuple[Column, ...]
    as_stored: bool = False
    kept: tuple[KeptColumn, ...] = ()


class RowWriting(NamedTuple):
    """How native code writes rows, in place of the steps of a program.

    Attributes:
        columns: of the rows before the steps.
        form: ``csv`` or ``jsonl``; of Parquet, ``csv``.
        leaves_keys: keys that no column has are left out, once a function has noted the first one.
    """

    columns: tuple[Column, ...]
    steps: tuple[RowStep, ...]
    form: str
    leaves_keys: bool = False


class RowPairing(NamedTuple):
    """How native code makes pairs of rows, in place of the steps of a program; see ``kernels.shuffle.flat_rows``.

    Attributes:
        order: as ``keys``, of the key by which rows are sorted in their groups.
        first: of sorted rows, or of the rows of each group, how many are wanted, which are the first ones; 0: all.
    """

    columns: tuple[Column, ...]
    steps: tuple[RowStep, ...]
    use: str
    keys: tuple[tuple[int, bool, bool], ...]
    order: tuple[tuple[int, bool, bool], ...] = ()
    first: int = 0


class RowFeeding(NamedTuple):
    """How native code takes the first steps of a program. The others get the rows that come out, one by one.

    Attributes:
        steps: one for each step of the program that native code takes.
        inner: columns inside the values of others, which only these steps look at.
    """

    steps: tuple[RowStep, ...]
    inner: tuple[Column, ...] = ()

    @property
    def hidden(self) -> list[Column]:
        """The inner columns with names that no key of a file has, so that they can be read beside the others."""
        return [msgspec.structs.replace(one, name=f"\0{one.name}") for one in self.inner]


class RowMerging(NamedTuple):
    """How native code makes rows of such pairs: see :class:`mrcore.kernels.shuffle.flat_rows.ShuffledRows`."""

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
    rows: RowWriting | RowPairing | RowFeeding | None = None  # what native code can do of the steps; None: nothing
    merging: tuple[RowMerging, RowWriting] | None = None  # the same of what follows the shuffle
