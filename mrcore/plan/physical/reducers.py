"""The reducers of fused stages. Each stands for a kernel that does the map side, the shuffle and the reduce side.

A reducer also tells the planner what that kernel needs. The reducer of all other shuffles is
:class:`mrcore.engine.operators.pairs.GroupPairs`.
"""

from __future__ import annotations

import msgspec

from mrcore.engine.column_names import HIDDEN, PIECE_KEY
from mrcore.engine.least_memory import COMBINER_LEAST, MERGE_LEAST, combiner_least, grouper_least
from mrcore.engine.operators import Operator
from mrcore.engine.operators.row_spec import Grouping, Select, columns_after
from mrcore.engine.operators.text import ParseLines, show_stop_words
from mrcore.formats.text.line_order import LineOrder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.analytic.steps import AnalyticStep
    from mrcore.engine.keyed.steps import AnyKeyedStep
    from mrcore.engine.operators.user_functions import UserObject
    from mrcore.engine.spec import FirstRows, KeyExtraction
    from mrcore.engine.task_plan import TaskPlan
    from mrcore.formats.row_form import Column, RowForm
    from mrcore.plan.physical.input_splits import Splits
    from mrcore.plan.physical.scans import Files
    from mrcore.plan.physical.stages import Stage

COUNT_MAX = (1 << 63) - 1
SKETCH_BYTES = 1 << 14  # that a map task writes if the stage has no shuffle
TOP_LINE_BYTES = 256  # memory for each line among the largest
NAME_COPIES = 3  # of each file's name in a task of an index
NAME_BYTES = 40  # the overhead of each copy


class FusedReducer(Operator, msgspec.Struct, frozen=True):
    """The base class. Its methods are those of a kernel on the keys of a text.

    Attributes:
        combines: map tasks aggregate their own keys, too.
        line_content: what a line of its output holds, for :class:`ParseLines`.
    """

    combines = True
    line_content = "count"

    def manifest(self, stage: Stage) -> dict[str, object]:
        """Returns the verb and all options that decide the result, for a job that has only this stage."""
        raise NotImplementedError

    def parser(self, stage: Stage) -> ParseLines | None:
        """Returns the operator that makes elements of the lines that its stage writes; None if it writes no lines."""
        return ParseLines(self.line_content, encoding=stage.text.encoding)

    def least_memory(self, stage: Stage, splits: Splits, partitions: int) -> int:
        """Returns the bytes with which a task can run, besides those for reading and writing files.

        Args:
            partitions: that a map task keeps apart.
        """
        from mrcore.engine.text.keys import expander_bytes

        return max(combiner_least(partitions) + expander_bytes(stage.text.keys), MERGE_LEAST)

    def shuffled_bytes(self, stage: Stage, splits: Splits) -> int:
        """Returns an upper bound for the records that map tasks write, if nothing combines and nothing is compressed.

        A token of n bytes and a separator becomes a record of n + 2 bytes; the shortest tokens are few. N-grams hold
        each token once more for each n.
        """
        if stage.is_sketched:
            return SKETCH_BYTES * len(splits.tasks)
        copies = sum(range(stage.text.keys.n_min, stage.text.keys.n_max + 1))
        return splits.size * copies * 5 // 4


def verb_of(keys: KeyExtraction) -> str:
    """Returns the command's verb that counts these keys."""
    return "ngrams" if keys.ngrams or keys.cross_lines else "wordcount"


def _manifest_of_text(verb: str, stage: Stage, **options: object) -> dict[str, object]:
    keys = stage.text.keys
    about: dict[str, object] = {"verb": verb, "tokenizer": keys.tokenizer, "lower": keys.lower}
    if verb_of(keys) == "ngrams":
        about |= {"n": [keys.n_min, keys.n_max], "cross_lines": keys.cross_lines}
    if keys.stop_words:
        about["stop_words"] = show_stop_words(keys.stop_words)
    if keys.matches_str:
        about["unicode_classes"] = True
    about |= options
    return about if stage.text.column is None else {**about, "field": stage.text.column.name}


class Size(FusedReducer, frozen=True):
    """Counts all keys of a text. Map tasks do that alone, so its stage has no exchange."""

    combines = False

    def manifest(self, stage: Stage) -> dict[str, object]:
        return _manifest_of_text("size", stage)


class Count(FusedReducer, frozen=True):
    """Counts each key of a text, and leaves out those that occur fewer than ``least`` times."""

    least: int = 1

    @property
    def method(self) -> str:
        return "count"

    def describe(self) -> str:
        return f"count >= {self.least}" if self.least > 1 else "count"

    def manifest(self, stage: Stage) -> dict[str, object]:
        return _manifest_of_text(verb_of(stage.text.keys), stage, min_count=self.least, top=stage.top)

    def least_memory(self, stage: Stage, splits: Splits, partitions: int) -> int:
        words = splits.size // 2 + 1 if splits.is_known else COUNT_MAX
        lines = 2 * min(stage.top or 0, words)  # a top collects twice its limit before it drops the smallest
        return max(super().least_memory(stage, splits, partitions), MERGE_LEAST + TOP_LINE_BYTES * lines)


class Distinct(FusedReducer, frozen=True):
    """Keeps each key of a text once; with ``approx``, only estimates how many there are."""

    approx: bool = False
    line_content = "key"

    @property
    def method(self) -> str:
        return "distinct"

    def describe(self) -> str:
        return "approximate distinct" if self.approx else "distinct"

    def manifest(self, stage: Stage) -> dict[str, object]:
        return _manifest_of_text("distinct", stage, approx=self.approx)


class Index(FusedReducer, frozen=True):
    """Lists the files of each key; with ``counts``, also how often it occurs in each."""

    counts: bool = False

    @property
    def method(self) -> str:
        return "index"

    def describe(self) -> str:
        return "files with counts" if self.counts else "files"

    def manifest(self, stage: Stage) -> dict[str, object]:
        return _manifest_of_text("index", stage, counts=self.counts)

    def parser(self, stage: Stage) -> ParseLines:
        return ParseLines("counted files" if self.counts else "files", encoding=stage.text.encoding)

    def least_memory(self, stage: Stage, splits: Splits, partitions: int) -> int:
        from mrcore.engine.text.keys import expander_bytes

        names = NAME_COPIES * sum(len(source.path) + NAME_BYTES for source in splits.inputs)  # in every reduce task
        return max(combiner_least(partitions) + expander_bytes(stage.text.keys) + names, MERGE_LEAST)


class LineSort(FusedReducer, frozen=True):
    """Sorts the lines of a text."""

    order: LineOrder
    combines = False
    line_content = "line"

    @property
    def method(self) -> str:
        return "sort"

    def describe(self) -> str:
        order = self.order
        arguments = [repr(str(key)) for key in order.keys]
        if order.separator is not None:
            arguments.append(f"separator={chr(order.separator)!r}")
        arguments += [f"{flag}=True" for flag in ("reverse", "stable", "unique") if getattr(order, flag)]
        return f"sort({', '.join(arguments)})"

    def manifest(self, stage: Stage) -> dict[str, object]:
        """Names each part of the order by its option, which is what the refusal of a resume shows."""
        order = self.order
        return {
            "verb": "sort",
            "key": [str(key) for key in order.keys],
            "field_separator": None if order.separator is None else chr(order.separator),
            "reverse": order.reverse,
            "stable": order.stable,
            "unique": order.unique,
            "zero_terminated": order.terminator == 0,
            "record_size": order.record_size or None,
        }

    def shuffled_bytes(self, stage: Stage, splits: Splits) -> int:
        return splits.size * (5 + 8 * len(self.order.keys)) // 4  # the key of a short number is twice its line


class HashAggregate(FusedReducer, frozen=True):
    """Groups rows, and gives a row of the key and the aggregates of each group, sorted by key.

    Attributes:
        projections: the steps on the row of a scalar aggregate, which its reduce task takes, too.
        first: the groups that a later stage takes; reduce tasks drop most others.
    """

    grouping: Grouping
    projections: tuple[Select, ...] = ()
    first: FirstRows | None = None

    @property
    def results(self) -> tuple[Column, ...]:
        """The columns that come out."""
        return columns_after(self.grouping.results, self.projections)

    @property
    def method(self) -> str:
        return "group_by"

    def describe(self) -> str:
        by = self.grouping.by
        if self.grouping.is_of_pieces:
            by = by[: -len(PIECE_KEY)]
            text = f"session fragments by {', '.join(by)}" if by else "session fragments"
        else:
            text = f"group by {', '.join(by)}" if by else "aggregate"
        aggregates = ", ".join(map(str, self.grouping.aggregates))
        return f"{text}: {aggregates}" if aggregates else text

    def describe_first(self) -> str:
        """Returns what reduce tasks do with the groups that they have finished; empty if they write all."""
        return "" if self.first is None else f"candidates for the first {self.first.limit}"

    def manifest(self, stage: Stage) -> dict[str, object]:
        aggregates = []
        for aggregate in self.grouping.aggregates:
            # An aggregate may read a hidden column with the parsed values of the one that the user has named.
            column, argument = [name.rpartition(HIDDEN)[2] for name in (aggregate.column, aggregate.argument)]
            text = f"{aggregate.name}={aggregate.function}:{column}"
            aggregates.append(f"{text}:{argument}" if argument else text)
        return {"verb": "aggregate", "by": list(self.grouping.by), "agg": aggregates}

    def least_memory(self, stage: Stage, splits: Splits, partitions: int) -> int:
        return max(grouper_least(partitions), MERGE_LEAST)

    def shuffled_bytes(self, stage: Stage, splits: Splits) -> int:
        return 2 * splits.size  # a short number takes less space in a row than its sum in a state

    def parser(self, stage: Stage) -> ParseLines:
        grouping = self.grouping
        types = {column.name: column.type for column in self.results}
        for aggregate in grouping.aggregates:
            if types.get(aggregate.name) == "json":
                types[aggregate.name] = f"list of {grouping.type_of(aggregate.column)}"
        return ParseLines("row", tuple(types.items()))


class Analytic(FusedReducer, frozen=True):
    """Computes window functions, or joins each row with one partner. It shuffles by itself, if it has to.

    Its sources are scans without operators; see :mod:`mrcore.stages.analytic.driver`.
    """

    step: AnalyticStep
    combines = False

    @property
    def method(self) -> str:
        return self.step.method

    def describe(self) -> str:
        return str(self.step)

    def least_memory(self, stage: Stage, splits: Splits, partitions: int) -> int:
        return COMBINER_LEAST  # its arrays are files if they have to be

    def shuffled_bytes(self, stage: Stage, splits: Splits) -> int:
        return 2 * splits.size

    def parser(self, stage: Stage) -> None:
        return None


class TimedRows(FusedReducer, frozen=True):
    """Leaves rows in column files, after steps on event time, which only the kernels of a fused stage can take."""

    combines = False

    @property
    def method(self) -> str:
        return ""

    def describe(self) -> str:
        return ""

    def least_memory(self, stage: Stage, splits: Splits, partitions: int) -> int:
        return COMBINER_LEAST

    def shuffled_bytes(self, stage: Stage, splits: Splits) -> int:
        return 2 * splits.size

    def parser(self, stage: Stage) -> None:
        return None


class KeyedByTime(FusedReducer, frozen=True):
    """Runs ``process()`` or a join by time. It shuffles by itself; see :mod:`mrcore.stages.keyed.driver`.

    Attributes:
        function: the user's :class:`mrcore.KeyedProcess`, if the step has one.
        tracks_latest: the clocks of its sources tell the time of the last event, which timers need.
    """

    step: AnyKeyedStep
    function: UserObject | None = None
    tracks_latest: bool = False
    combines = False

    @property
    def method(self) -> str:
        return self.step.method

    @property
    def calls_user(self) -> bool:
        return self.function is not None

    def describe(self) -> str:
        return str(self.step)

    def task_plans(self) -> tuple[TaskPlan, ...]:
        """Returns a plan that only carries the user's function to the tasks; none if there is no function."""
        from mrcore.engine.operators.user_functions import PythonFunction
        from mrcore.engine.task_plan import TaskPlan

        return () if self.function is None else (TaskPlan(operators=(PythonFunction("map", self.function),)),)

    def least_memory(self, stage: Stage, splits: Splits, partitions: int) -> int:
        return 2 * MERGE_LEAST

    def shuffled_bytes(self, stage: Stage, splits: Splits) -> int:
        return 4 * splits.size  # events have a header, and may be spilled on both sides of the shuffle

    def parser(self, stage: Stage) -> None:
        return None


class OwnTasks(FusedReducer, frozen=True):
    """Divides its input and runs its shuffles by itself, so its stage has no exchange."""

    combines = False

    @property
    def phases(self) -> int:
        """How many sets of tasks run one after the other, if the memory is ample."""
        raise NotImplementedError

    def dry_run(self) -> list[str]:
        """Returns its lines in the text of ``--dry-run``."""
        raise NotImplementedError

    def parser(self, stage: Stage) -> None:
        return None


class MultiPass(OwnTasks, frozen=True):
    """Reads the same splits in several passes, with shuffles between them.

    A chain of corpus steps is one; see :class:`mrcore.corpus.job.CorpusJob`. Its input has to be files, and no pipe.
    """

    @property
    def slowdown(self) -> int:
        """About how many times longer than a word count it takes for the same text."""
        raise NotImplementedError

    def task_plans(self) -> tuple[TaskPlan, ...]:
        """Returns a plan for each function of the user's that it calls."""
        raise NotImplementedError

    def split(self, found: Splits, form: RowForm, split: int | None, slots: int) -> Splits:
        """Divides the inputs of one of its sources among tasks. ``split`` is the size that the user asks for."""
        raise NotImplementedError


class HadoopStreaming(OwnTasks, frozen=True):
    """Runs the user's programs as mapper and reducer; see :class:`mrcore.stages.hadoop.plan.StreamingStage`."""

    def split(self, found: Splits, read: Files, split: int | None) -> Splits:
        """Divides the inputs among tasks. Mappers see their splits, so these do not follow the workers."""
        raise NotImplementedError
