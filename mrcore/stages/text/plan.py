"""The reducers of stages on text. Each stands for kernels that do the map side, the shuffle and the reduce side."""

from __future__ import annotations

from collections import Counter

from mrcore.base import config
from mrcore.engine.minimum_memory import MERGE_LEAST, combiner_least
from mrcore.engine.operators.text import ParseLines, show_stop_words
from mrcore.formats.discovery.inputs import partial_record
from mrcore.formats.text.line_order import LineOrder
from mrcore.plan.options import COUNT_MAX, check_number
from mrcore.plan.physical.input_splits import split_inputs
from mrcore.plan.physical.outputs import Number, Runs, Top
from mrcore.plan.physical.partitions import (
    STREAM_RANGES,
    exchange_partitions,
    partitions_in_memory,
    parts_of,
    range_partitions,
)
from mrcore.plan.physical.scans import Shuffled, Text
from mrcore.stages.kind import DiskUse, DryRun, Partitioning, StageIdentity, StageKind
from mrcore.storage.inputs.mapped import shown_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.spec import KeyExtraction
    from mrcore.plan.options import Options
    from mrcore.plan.physical.explain import StageText
    from mrcore.plan.physical.input_splits import Splits
    from mrcore.plan.physical.sizing import Sizing
    from mrcore.plan.physical.stages import Source, Stage, StageGraph

SKETCH_BYTES = 1 << 14  # the size of the file that a map task writes if the stage has no shuffle
TOP_LINE_BYTES = 256  # memory for each line that a top-N keeps
NAME_COPIES = 3  # copies of each file name that an index task holds in memory
NAME_BYTES = 40  # the overhead of each copy
COUNT_DIGITS_MAX = 20  # maximum digits of a count in the output of an index


def text_of(stage: Stage) -> Text:
    """Returns the text scan of a stage, even if another stage's map tasks perform it."""
    (source,) = stage.sources
    read = source.read
    if isinstance(read, Shuffled) and read.source is not None:
        read = read.source.read
    assert isinstance(read, Text)
    return read


def counts_distinct_lines(graph: StageGraph) -> bool:
    """Returns whether a job only counts distinct lines, so that its shuffle may order them by hash.

    Such a job has no output directory. Jobs with further stages are excluded, because they may resume from runs that an
    earlier release wrote.
    """
    stage = graph.stages[0]
    if len(graph.stages) > 1 or stage.reducer != Distinct() or not isinstance(stage.emit, Number):
        return False
    return text_of(stage).keys.tokenizer == "lines"


class TextReducer(StageKind, frozen=True):
    """Base class of the text reducers, whose map tasks combine the keys (words, n-grams or lines) of a text.

    Attributes:
        line_content: the format of an output line, for :class:`ParseLines`.
        map_output: the suffix of the line about map tasks in ``--dry-run``; see :class:`DryRun`.
    """

    folder = "text"
    line_content = "count"
    map_output = ", counted"

    @property
    def is_sketch(self) -> bool:
        """Whether map tasks alone compute the result, by counting the keys or adding them to a sketch."""
        return False

    def shuffles_buckets(self, graph: StageGraph, index: int, sizing: Sizing) -> bool:
        """Returns whether the stage shuffles unsorted buckets instead of sorted runs.

        The stage must have its own map and reduce tasks, and an input of known size. A job that mrcore 0.9.0 started
        continues with its existing sorted runs. See :mod:`mrcore.stages.text.distribution`.
        """
        stage = graph.stages[index]
        if graph.maps_of(index) != index or isinstance(stage.emit, Runs) or sizing.is_legacy:
            return False
        return sizing.splits[index, 0].is_known

    def partitioning(
        self, graph: StageGraph, index: int, splits: Splits, slots: int, *, in_process: bool
    ) -> Partitioning:
        exchange = graph.stages[index].exchange
        if self.is_sketch or exchange is None:
            return Partitioning(1)
        is_stream = len(splits.tasks) == 1 and splits.tasks[0][0].is_stream
        map_stage = graph.stages[graph.maps_of(index)]
        assert map_stage.exchange is not None
        is_sampled_online = is_stream and exchange.by == "range" and graph.maps_of(index) == index
        if is_stream and not splits.size and map_stage.exchange.by == "range":
            return Partitioning(STREAM_RANGES, is_sampled_online)
        return Partitioning(exchange_partitions(graph, index, splits, in_process=in_process), is_sampled_online)

    def least_memory(self, graph: StageGraph, index: int, splits: Splits, sizing: Sizing) -> int:
        return max(_combiner_bytes(graph.stages[index], sizing.partitions[index]), MERGE_LEAST)

    def disk_use(self, stage: Stage, splits: Splits) -> DiskUse:
        """Estimates the run files and parts from the size of the text.

        A token of n bytes and its separator become a record of n + 2 bytes. The factor 5/4 suffices because there are
        few distinct very short tokens. N-grams of length n repeat each token n times.
        """
        if self.is_sketch:
            return DiskUse(other_bytes=SKETCH_BYTES * len(splits.tasks))
        keys = text_of(stage).keys
        record_bytes = splits.size * sum(range(keys.n_min, keys.n_max + 1)) * 5 // 4
        return DiskUse(record_bytes, record_bytes)

    def obstacle_to_threads(self, graph: StageGraph, options: Options, sizing: Sizing) -> str | None:
        if self.is_sketch or isinstance(self, LineSort):
            return None
        from mrcore.stages.text.thread_choice import obstacle_to_threads

        return obstacle_to_threads(graph, options, sizing, is_index=isinstance(self, Index))

    def phases(self, stage: Stage) -> int:
        return 1 if self.is_sketch or isinstance(stage.sources[0].read, Shuffled) else super().phases(stage)

    def worker_modules(self, stage: Stage) -> tuple[str, ...]:
        modules = super().worker_modules(stage)
        return (*modules, "engine.text.sketch") if self.is_sketch else modules

    def parser(self, stage: Stage) -> ParseLines:
        return ParseLines(self.line_content, encoding=text_of(stage).encoding)

    def identity(self, graph: StageGraph, index: int) -> StageIdentity:
        identity = super().identity(graph, index)
        return identity if identity.has_rows else identity._replace(work=[self._stored_repr()])

    def manifest(self, graph: StageGraph) -> dict[str, object] | None:
        return self._options(graph.stages[0]) if len(graph.stages) == 1 else None

    def explain(self, graph: StageGraph, index: int, sources_max: int | None = None) -> StageText:
        from mrcore.plan.physical.explain import fused_text, join_operator_texts

        stage = graph.stages[index]
        reduce = None
        if stage.exchange is not None and not isinstance(stage.emit, Runs):
            reduce = join_operator_texts([stage.exchange.describe(), self.describe()])
        return fused_text(stage, sources_max, combiner=self._describe_combiner(), reduce=reduce)

    def dry_run(self, graph: StageGraph, index: int, sizing: Sizing) -> DryRun:
        from mrcore.plan.physical.estimate import show_exchange, show_tasks

        stage = graph.stages[index]
        if self.is_sketch:
            return DryRun(", only their number" if stage.exchange is None else ", sketched (HyperLogLog)", [])
        partitions = sizing.partitions[index]
        has_buckets = self.shuffles_buckets(graph, index, sizing)
        runs = "buckets" if has_buckets else "sorted runs"
        ordering = "sort" if has_buckets else "merge"
        work = f"{ordering}, count keys" if isinstance(stage.emit, Number) else self._describe_reduce(stage, ordering)
        return DryRun(self.map_output, show_exchange(stage, partitions, runs, show_tasks(partitions), work))

    def _stored_repr(self) -> str:
        """Returns the reducer's text for the fingerprint of a stage without rows, exactly as 0.9.0 wrote it."""
        raise NotImplementedError

    def _options(self, stage: Stage) -> dict[str, object]:
        """Returns the verb and all options that affect the result, for the job's manifest."""
        raise NotImplementedError

    def _describe_combiner(self) -> str:
        """Returns the ``explain()`` text of the map-side combiner, or "" if there is none."""
        return self.describe()

    def _describe_reduce(self, stage: Stage, ordering: str) -> str:
        """Returns the ``--dry-run`` text of the reduce tasks. ``ordering`` is "sort" or "merge"."""
        return f"{ordering}, add, top {stage.emit.limit}" if isinstance(stage.emit, Top) else f"{ordering}, add, all"


class Count(TextReducer, frozen=True):
    """Counts each key of a text, and drops keys that occur fewer than ``least`` times."""

    least: int = 1

    def __post_init__(self) -> None:
        check_number("minimum count", self.least, 1, COUNT_MAX)

    @property
    def method(self) -> str:
        return "count"

    def describe(self) -> str:
        return f"count >= {self.least}" if self.least > 1 else "count"

    def least_memory(self, graph: StageGraph, index: int, splits: Splits, sizing: Sizing) -> int:
        words = splits.size // 2 + 1 if splits.is_known else COUNT_MAX
        # A top-N buffers twice its limit before it drops any lines.
        lines = 2 * min(graph.stages[index].top or 0, words)
        return max(super().least_memory(graph, index, splits, sizing), MERGE_LEAST + TOP_LINE_BYTES * lines)

    def _stored_repr(self) -> str:
        return f"Counting(least={self.least!r})"

    def _options(self, stage: Stage) -> dict[str, object]:
        return _key_options(verb_of(text_of(stage).keys), stage, min_count=self.least, top=stage.top)

    def _describe_combiner(self) -> str:
        return "count"  # the minimum applies only to the final count, not to partial counts

    def _describe_reduce(self, stage: Stage, ordering: str) -> str:
        if self.least > 1 and not isinstance(stage.emit, Top):
            return f"{ordering}, add, {self.describe()}"
        return super()._describe_reduce(stage, ordering)


class Size(TextReducer, frozen=True):
    """Counts all keys of a text. Map tasks do that alone, so its stage has no exchange."""

    @property
    def is_sketch(self) -> bool:
        return True

    def _stored_repr(self) -> str:
        return "None"

    def _options(self, stage: Stage) -> dict[str, object]:
        return _key_options("size", stage)


class Distinct(TextReducer, frozen=True):
    """Keeps each key of a text once; with ``approx``, only estimates how many there are."""

    approx: bool = False
    line_content = "key"

    @property
    def method(self) -> str:
        return "distinct"

    @property
    def is_sketch(self) -> bool:
        return self.approx

    def describe(self) -> str:
        return "approximate distinct" if self.approx else "distinct"

    def _stored_repr(self) -> str:
        return f"Different(approx={self.approx!r})"

    def _options(self, stage: Stage) -> dict[str, object]:
        return _key_options("distinct", stage, approx=self.approx)


class Index(TextReducer, frozen=True):
    """Builds an inverted index: the files that contain each key and, with ``counts``, its frequency in each."""

    counts: bool = False
    map_output = ", with the files they are in"

    @property
    def method(self) -> str:
        return "index"

    def describe(self) -> str:
        return "files with counts" if self.counts else "files"

    def shuffles_buckets(self, graph: StageGraph, index: int, sizing: Sizing) -> bool:
        return False

    def split_input(
        self, graph: StageGraph, index: int, source: Source, inputs: Splits, split_bytes: int | None, slots: int | None
    ) -> Splits:
        """Sorts the files by name before splitting them, because postings list files in order of their numbers."""
        by_name = sorted(inputs.inputs, key=lambda file: shown_name(file.path))
        return super().split_input(graph, index, source, inputs._replace(inputs=by_name), split_bytes, slots)

    def partitioning(
        self, graph: StageGraph, index: int, splits: Splits, slots: int, *, in_process: bool
    ) -> Partitioning:
        """Returns the partitions without online sampling: the indexer cannot choose key ranges while it reads."""
        return Partitioning(exchange_partitions(graph, index, splits, in_process=in_process))

    def least_memory(self, graph: StageGraph, index: int, splits: Splits, sizing: Sizing) -> int:
        name_bytes = NAME_COPIES * sum(len(file.path) + NAME_BYTES for file in splits.inputs)  # in every reduce task
        return max(_combiner_bytes(graph.stages[index], sizing.partitions[index]) + name_bytes, MERGE_LEAST)

    def disk_use(self, stage: Stage, splits: Splits) -> DiskUse:
        """Estimates the intermediate files, allowing for a file name after each word in the part files."""
        count_bytes = COUNT_DIGITS_MAX if self.counts else 0
        part_bytes = sum(
            file.bytes * 5 // 4 + (file.bytes // 2 + 1) * (len(file.path) + 2 + count_bytes) for file in splits.inputs
        )
        return super().disk_use(stage, splits)._replace(part_bytes=part_bytes)

    def worker_modules(self, stage: Stage) -> tuple[str, ...]:
        return (*super().worker_modules(stage), "stages.text.indexer", "storage.outputs.documents")

    def parser(self, stage: Stage) -> ParseLines:
        return ParseLines("counted files" if self.counts else "files", encoding=text_of(stage).encoding)

    def _stored_repr(self) -> str:
        return f"Postings(counts={self.counts!r})"

    def _options(self, stage: Stage) -> dict[str, object]:
        return _key_options("index", stage, counts=self.counts)

    def _describe_reduce(self, stage: Stage, ordering: str) -> str:
        return f"{ordering}, join lists of files"


class LineSort(TextReducer, frozen=True):
    """Sorts the lines of a text. The driver samples the input before the map tasks read it."""

    order: LineOrder
    line_content = "line"
    map_output = ", partitioned"
    reads_input_twice = True
    inspects_small_files = True

    @property
    def method(self) -> str:
        return "sort"

    def describe(self) -> str:
        return self.order.describe()

    def shuffles_buckets(self, graph: StageGraph, index: int, sizing: Sizing) -> bool:
        return True  # a pipe is copied to a file first, so the input can always be sampled

    def split_input(
        self, graph: StageGraph, index: int, source: Source, inputs: Splits, split_bytes: int | None, slots: int | None
    ) -> Splits:
        """Divides the input among map tasks, keeping certain compressed files whole.

        Pieces of a compressed file end at an LF, and are identified by the file's path. So such a file cannot be split
        if its records do not end in LF, or if it is listed twice.

        Raises:
            InputError: an uncompressed file ends in the middle of a fixed-size record.
        """
        assert isinstance(source.read, Text)
        record_size = self.order.record_size
        for file in inputs.inputs:
            if record_size and not file.packing and file.bytes % record_size:
                raise partial_record(file.path, file.bytes, record_size)
        ends_at_lf = not record_size and self.order.terminator == ord("\n")
        times_named = Counter([file.path for file in inputs.inputs])
        unsplittable_paths = {path for path, times in times_named.items() if times > 1 or not ends_at_lf}
        return split_inputs(inputs, source.read, split_bytes, slots, is_native=True, uncut=unsplittable_paths)

    def partitioning(
        self, graph: StageGraph, index: int, splits: Splits, slots: int, *, in_process: bool
    ) -> Partitioning:
        if files := graph.files_of(index):
            return Partitioning(parts_of(files) or config.reducers(splits.text_bytes))
        return Partitioning(range_partitions(graph, index, splits, in_process=in_process))

    def disk_use(self, stage: Stage, splits: Splits) -> DiskUse:
        # A short number's normalized key is twice as long as its line.
        record_bytes = splits.size * (5 + 8 * len(self.order.keys)) // 4
        return DiskUse(record_bytes, record_bytes)

    def worker_modules(self, stage: Stage) -> tuple[str, ...]:
        return (*super().worker_modules(stage), "stages.text.sort_map")

    def _stored_repr(self) -> str:
        return repr(self.order)

    def _options(self, stage: Stage) -> dict[str, object]:
        """Returns the sort order keyed by option name, because the error for a mismatched resume shows these names."""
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

    def _describe_combiner(self) -> str:
        return ""

    def _describe_reduce(self, stage: Stage, ordering: str) -> str:
        keys = " ".join([f"-k{key}" for key in self.order.keys]) or "whole lines"
        return f"sort by {keys}{', drop duplicates' if self.order.unique else ''}"


def verb_of(keys: KeyExtraction) -> str:
    """Returns the command-line verb that counts these keys."""
    return "ngrams" if keys.ngrams or keys.cross_lines else "wordcount"


def _key_options(verb: str, stage: Stage, **options: object) -> dict[str, object]:
    """Returns the manifest of a text job: its verb, its tokenizer settings and ``options``."""
    text = text_of(stage)
    keys = text.keys
    manifest: dict[str, object] = {"verb": verb, "tokenizer": keys.tokenizer, "lower": keys.lower}
    if verb_of(keys) == "ngrams":
        manifest |= {"n": [keys.n_min, keys.n_max], "cross_lines": keys.cross_lines}
    if keys.stop_words:
        manifest["stop_words"] = show_stop_words(keys.stop_words)
    if keys.matches_str:
        manifest["unicode_classes"] = True
    manifest |= options
    if text.column is not None:
        manifest["field"] = text.column.name
    return manifest


def _combiner_bytes(stage: Stage, partitions: int) -> int:
    """Returns the minimum memory of a map task's combiner and key extraction, in bytes."""
    from mrcore.engine.text.keys import expander_bytes

    return combiner_least(partitions_in_memory(stage, partitions)) + expander_bytes(text_of(stage).keys)
