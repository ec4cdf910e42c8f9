"""Looks at files that pyarrow reads, without loading pyarrow in this process.

Loading it takes as long as a small job. The workers of the job that will follow need it all the same. So the first
of them is started when the columns of files are wanted, and looks at the files while this process loads the planner.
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
"""The limit for a question. The thread that sends it cannot wait, and a socket has room for so many bytes at once."""
_LOOK_S = 1.0
_LATER = (
    "plan.tables", "dataflow.dataset", "runtime.driver", "stages.aggregate.driver", "executors.local.executor",
    "plan.physical.lower", "runtime.sinks.places", "runtime.progress.history_writer", "storage.job_history.history",
    "engine.aggregates.column_aggregates", "plan.rewrite.predicate_pushdown", "plan.rewrite.projection_pushdown",
)  # fmt: skip
"""Modules that a job needs. They are loaded until the answer is there."""


def find_columns(
    inputs: Sequence[Input], form: ColumnarForm, stated: tuple[Column, ...] = (), *, has_workers: bool = True
) -> tuple[Column, ...]:
    """Returns the columns of files; see :func:`mrcore.formats.schemas.table_columns.find_table_columns`.

    The footers of most Parquet files tell all. For other files, this process looks itself if it has pyarrow already, if
    it is a worker, or if no job with workers will follow. So it does if the files are so small that it can run the job
    itself.
    """
    from mrcore.formats.schemas.table_columns import find_table_columns

    if isinstance(form, Parquet):
        from mrcore.formats.parquet.parquet_footer import open_footer

        with contextlib.suppress(NeedsArrow):
            return find_table_columns(inputs, functools.partial(open_footer, form=form), stated)
    is_small = sum(source.size or 0 for source in inputs) <= SMALL_INPUT
    if has_workers and not is_small and _may_ask() and not any(source.copy for source in inputs):
        from mrcore.executors.questions import Question

        files = tuple([(source.path, source.size, source.state) for source in inputs])
        question = Question(form, files, stated=stated)
        if found := _ask(question, may_start=True):
            return found.columns
    return find_table_columns(inputs, functools.partial(open_columnar, form), stated)


def find_splitters(wanted: RowKeys) -> tuple[bytes, ...]:
    """Returns the keys at which ranges of others begin; see
    :func:`mrcore.engine.rows.row_sampling.plan_row_splitters`.

    This process looks at the files itself if it need not load pyarrow for it, or if no worker is idle.
    """
    is_local = not any(is_url(file[0]) for file in wanted.files)
    if isinstance(wanted.rows.form, Columnar) and is_local and _may_ask() and not _is_native(wanted):
        from mrcore.executors.questions import Question

        found = _ask(Question(keys=msgspec.msgpack.encode(wanted)), may_start=False)
        if found:
            return found.keys
    from mrcore.engine.rows.row_sampling import plan_row_splitters

    return plan_row_splitters(wanted)


def _is_native(wanted: RowKeys) -> bool:
    """Whether the first file is Parquet with columns that the native scan reads."""
    if not isinstance(wanted.rows.form, Parquet) or not wanted.files:
        return False
    from mrcore.engine.scan.parquet_columns import leaves_of
    from mrcore.formats.parquet.parquet_footer import open_footer
    from mrcore.storage.filesystem.files import reading
    from mrcore.storage.inputs.mapped import open_input

    path = wanted.files[0][0]
    columns = [column for column in wanted.rows.columns if not column.in_path]
    with open_input(path) as fd, reading(path):
        return not isinstance(leaves_of(open_footer(fd, path, wanted.rows.form), columns), str)


def _may_ask() -> bool:
    if "pyarrow" in sys.modules:
        return False
    from mrcore.executors.worker_process import is_worker

    return not is_worker()


def _ask(question: Question, *, may_start: bool) -> Answer | None:
    """Returns the answer of a worker; None: there is none, as none is idle or can be started, or there are many files.

    Args:
        may_start: whether to start a worker if none is idle.

    Raises:
        MrcoreError: the answer is an error.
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
    with PausedGC():
        for name in _LATER if may_start else ():
            if not answers.empty():
                break
            importlib.import_module(f"mrcore.{name}")
    while pool.loop.is_alive:
        try:
            found = answers.get(timeout=_LOOK_S)
        except queue.Empty:
            continue
        return decode_answer(found) if found else None
    return None
