"""Decides whether a text stage counts in threads of the calling process (:mod:`.threads`), instead of in workers.

The workers define every result, and can run every job. Threads are faster, but keep nothing that a later run could
resume, and never spill. They are therefore only for jobs that take about ten seconds or less.
"""

from __future__ import annotations

import os

from mrcore import resources
from mrcore.base import config
from mrcore.base.urls import is_url
from mrcore.errors import UsageError
from mrcore.formats.registry import SCAN_SHARE
from mrcore.plan.options import RetryPolicy, TaskResources
from mrcore.plan.physical.outputs import Elements, Lines, Top
from mrcore.plan.physical.scans import Text

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.options import Options
    from mrcore.plan.physical.input_splits import Splits
    from mrcore.plan.physical.sizing import Sizing
    from mrcore.plan.physical.stages import Stage, StageGraph

TEXT_BYTES_MIN = config.SMALL_INPUT
TEXT_BYTES_PER_CORE = config.GIB
FILE_BYTES_MIN = 256 * config.KIB  # on average. Python opens each file, and runs in only one thread at a time
PARTS_MAX = 64  # all are open at once, and each gets a share of every chunk of lines
THREAD_BYTES = 8 * config.MIB  # a thread's buffers, and the huge pages that it has only begun
TABLE_BYTES_MIN = 128 * config.MIB


def obstacle_to_threads(graph: StageGraph, options: Options, sizing: Sizing, *, is_index: bool) -> str:
    """Returns why a job that begins with a text stage cannot run in threads, or "" if it can."""
    setting = os.environ.get("MRCORE_THREADS") or "1"
    if setting not in ("0", "1"):
        raise UsageError(f"MRCORE_THREADS is {setting!r}: set it to 0 to always count in worker processes, or to 1")
    if setting == "0":
        return "MRCORE_THREADS is 0"
    if obstacle := _obstacle_in_options(options):
        return obstacle
    stage = graph.stages[0]
    text = stage.sources[0].read
    if len(graph.stages) > 1 or graph.calls_user or graph.is_stream or not isinstance(text, Text):
        return "the job converts its result, or has further steps"
    if obstacle := _obstacle_in_input(text, sizing.splits[0, 0], sizing.workers) or _obstacle_in_output(stage, sizing):
        return obstacle
    keys = text.keys
    if keys.ngrams and ((keys.n_min, keys.n_max) != (2, 2) or keys.tokenizer == "lines" or is_index):
        return "threads count only words, lines and bigrams, and index only words and lines"
    if resources.address_space_limit() is not None:
        return "the address space is limited (ulimit -v)"
    if table_bytes(text, sizing) < TABLE_BYTES_MIN:
        return "the memory budget is too small for a shared table"
    return ""


def _obstacle_in_options(options: Options) -> str:
    if options.cluster is not None:
        return "the job runs on a cluster"
    if options.needs_workers:
        return options.needs_workers
    if options.workers == 0:
        return "the job runs its tasks one by one"
    if options.split is not None or options.task != TaskResources() or options.attachments is not None:
        return "an option concerns tasks"
    if options.retries != RetryPolicy() or options.skipped is not None:
        return "an option concerns failures"
    return "the parts go to an object store" if options.uploads else ""


def _obstacle_in_input(text: Text, splits: Splits, workers: int) -> str:
    if not splits.is_known or any(file.copy or file.messages or is_url(file.path) for file in splits.inputs):
        return "not all inputs are local files"
    if splits.text_bytes <= TEXT_BYTES_MIN or not workers:
        return "the input is small"
    if splits.text_bytes > TEXT_BYTES_PER_CORE * min(workers, resources.cores()):
        return f"there is more than {config.show_size(TEXT_BYTES_PER_CORE)} of text for each core"
    if splits.text_bytes < FILE_BYTES_MIN * len(splits.inputs):
        return "the files are small"
    if any(span.piece for spans in splits.tasks for span in spans):
        return "several tasks share a compressed file"
    if splits.needs_pyarrow or (text.form is not None and text.form.quote):
        return "threads read only text, JSON and the Parquet files that need no pyarrow"
    return ""


def _obstacle_in_output(stage: Stage, sizing: Sizing) -> str:
    assert stage.exchange is not None
    emit = stage.emit.then if isinstance(stage.emit, Top) else stage.emit
    if stage.cell is not None or stage.materialized_columns is not None:
        return "the result is cached or becomes a table"
    if isinstance(emit, Lines) and (emit.is_compressed or stage.part_options or emit.format not in ("tsv", "text")):
        return "the result is compressed or converted"
    if isinstance(emit, Elements) and emit.limit is not None and not isinstance(stage.emit, Top):
        return "only the first keys are needed"
    if stage.exchange.by == "hash" and sizing.partitions[0] > PARTS_MAX:
        return f"there are more than {PARTS_MAX} parts"
    if stage.exchange.by != "hash" and sizing.partitions[0] > 1 and isinstance(emit, Lines) and not stage.ordered:
        return "the parts are key ranges"
    return ""


def reader_share(sizing: Sizing) -> int:
    """Returns the memory by which a thread's reader sizes its buffers. It is at most a task's, whose limits apply."""
    return min(sizing.share, max(sizing.memory_least // sizing.workers, sizing.share // SCAN_SHARE))


def table_bytes(text: Text, sizing: Sizing) -> int:
    """Returns the part of the memory budget that remains for the shared table, beside the threads' readers."""
    from mrcore.engine.scan.unpacking import held_by_unpacking
    from mrcore.engine.spec import RowSource, TextSource
    from mrcore.engine.text.keys import expander_bytes

    spans = tuple([span for task in sizing.splits[0, 0].tasks for span in task])
    rows = None if text.form is None else RowSource((), text.form, ())
    reader_bytes = held_by_unpacking(TextSource(spans, text.keys, rows), reader_share(sizing))
    return sizing.workers * (sizing.share - reader_bytes - expander_bytes(text.keys) - THREAD_BYTES)
