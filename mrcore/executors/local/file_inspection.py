"""Infers schemas and samples splitters in a worker, so that the driver does not have to import pyarrow.

Importing pyarrow takes as long as a small job, and the workers of the coming job need it anyway. So the first worker is
started when a schema is needed, and inspects the files while the driver imports the planner.
"""

from __future__ import annotations

import contextlib
import functools
import importlib
import sys

import msgspec

from mrcore.base.config import SMALL_INPUT
from mrcore.base.importing import PausedGC
from mrcore.base.urls import is_url
from mrcore.errors import MrcoreError
from mrcore.formats.arrow.arrow_library import NeedsArrow
from mrcore.formats.row_form import Columnar, Parquet, open_columnar

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.rows.row_sampling import RowKeys
    from mrcore.executors.questions import Answer, Question
    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.row_form import Column, ColumnarForm

QUESTION_BYTES = 64 << 10
"""The maximum size of an encoded request. The sending thread must not block, and this much fits in a socket buffer."""
# How often a thread that waits for an answer checks that the event loop is still alive.
_LIVENESS_POLL_S = 1.0
_DRIVER_MODULES = (
    "plan.tables", "dataflow.dataset", "runtime.driver", "stages.aggregate.driver", "executors.local.executor",
    "plan.physical.lower", "runtime.sinks.places", "runtime.progress.history_writer", "storage.job_history.history",
    "engine.aggregates.column_aggregates", "plan.rewrite.predicate_pushdown", "plan.rewrite.projection_pushdown",
)  # fmt: skip
"""Modules that the driver will need for the job. It imports them while it waits for the worker's answer."""


def find_columns(
    inputs: Sequence[Input], form: ColumnarForm, stated: tuple[Column, ...] = (), *, has_workers: bool = True
) -> tuple[Column, ...]:
    """Returns the columns of files; see :func:`mrcore.formats.schemas.table_columns.find_table_columns`.

    For most Parquet files, reading the footers is enough. Other files need pyarrow, and are inspected by a worker. This
    process inspects them itself if it has already imported pyarrow, if it is a worker, if the job will use no workers,
    or if the files are small enough to run the job in this process.
    """
    from mrcore.formats.schemas.table_columns import find_table_columns

    if isinstance(form, Parquet):
        from mrcore.formats.parquet.parquet_footer import open_footer

        with contextlib.suppress(NeedsArrow):
            return find_table_columns(inputs, functools.partial(open_footer, form=form), stated)
    is_small = sum(source.size or 0 for source in inputs) <= SMALL_INPUT
    if has_workers and not is_small and _should_delegate() and not any(source.copy for source in inputs):
        from mrcore.executors.questions import Question

        files = tuple([(source.path, source.size, source.state) for source in inputs])
        question = Question(form, files, stated=stated)
        if answer := _ask(question, may_start=True):
            return answer.columns
    return find_table_columns(inputs, functools.partial(open_columnar, form), stated)


def find_splitters(request: RowKeys) -> tuple[bytes, ...]:
    """Returns the splitter keys that divide the rows of files into ranges.

    If sampling would require this process to import pyarrow, an idle worker does it, provided that there is one. See
    :func:`mrcore.engine.rows.row_sampling.plan_row_splitters`.
    """
    is_local = not any(is_url(file[0]) for file in request.files)
    if isinstance(request.rows.form, Columnar) and is_local and _should_delegate() and not _is_native(request):
        from mrcore.executors.questions import Question

        answer = _ask(Question(keys=msgspec.msgpack.encode(request)), may_start=False)
        if answer:
            return answer.keys
    from mrcore.engine.rows.row_sampling import plan_row_splitters

    return plan_row_splitters(request)


def _is_native(request: RowKeys) -> bool:
    """Whether the first file is Parquet with columns that the native scan reads."""
    if not isinstance(request.rows.form, Parquet) or not request.files:
        return False
    from mrcore.engine.scan.parquet_columns import leaves_of
    from mrcore.formats.parquet.parquet_footer import open_footer
    from mrcore.storage.filesystem.files import reading
    from mrcore.storage.inputs.mapped import open_input

    path = request.files[0][0]
    columns = [column for column in request.rows.columns if not column.in_path]
    with open_input(path) as fd, reading(path):
        return not isinstance(leaves_of(open_footer(fd, path, request.rows.form), columns), str)


def _should_delegate() -> bool:
    """Whether to leave pyarrow work to a worker: this process has not imported pyarrow and is not a worker."""
    if "pyarrow" in sys.modules:
        return False
    from mrcore.executors.worker_process import is_worker

    return not is_worker()


def _ask(question: Question, *, may_start: bool) -> Answer | None:
    """Asks a worker process for a schema or for splitter keys, and waits for the answer.

    Returns None if no worker is available, the worker dies, or the question is too large.

    Args:
        may_start: whether to start a worker if none is idle.

    Raises:
        MrcoreError: the error that the worker reported.
    """
    import queue

    from mrcore.executors.local.pool import forking_pool, worker_pool
    from mrcore.executors.questions import decode_answer, encode_question

    if len(encode_question(question)) > QUESTION_BYTES:
        return None
    try:
        pool = forking_pool() if may_start else worker_pool()
    except MrcoreError:
        return None
    answers = queue.SimpleQueue[bytes]()
    pool.loop.soon(lambda: pool.ask(question, answers.put, may_start=may_start))
    # Use the worker's start-up time to import modules that the job will need.
    with PausedGC():
        for name in _DRIVER_MODULES if may_start else ():
            if not answers.empty():
                break
            importlib.import_module(f"mrcore.{name}")
    while pool.loop.is_alive:
        try:
            payload = answers.get(timeout=_LIVENESS_POLL_S)
        except queue.Empty:
            continue
        return decode_answer(payload) if payload else None
    return None
