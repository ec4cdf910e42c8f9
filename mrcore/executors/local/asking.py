"""Looks at files that pyarrow reads, without loading pyarrow in this process.

Loading it takes as long as a small job. The workers of the job that will follow need it all the same. So they are
started when the columns of files are wanted, and one of them looks at the files.
"""

from __future__ import annotations

import importlib
import queue
import sys

import msgspec

from mrcore import resources
from mrcore.errors import MrcoreError
from mrcore.executors.local.pool import worker_pool
from mrcore.executors.questions import Question, decode_answer, encode_question
from mrcore.executors.worker_process import is_worker
from mrcore.formats.row_form import Columnar, file_format

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.shuffle.row_sampling import RowKeys
    from mrcore.executors.questions import Answer
    from mrcore.formats.inputs import Input
    from mrcore.formats.row_form import Column, ColumnarForm

WORKER_BYTES = 8 << 20  # of files for each process that is started
QUESTION_BYTES = 64 << 10
"""The limit for a question. The thread that sends it cannot wait, and a socket has room for so many bytes at once."""
_LOOK_S = 1.0
_LATER = (
    "runtime.driver", "executors.local.executor", "plan.physical.lower", "runtime.sinks.places", "runtime.handle",
    "runtime.program_memory", "runtime.identity", "runtime.progress.history_writer", "runtime.stages.python_stages",
    "storage.history", "engine.udf.fingerprint", "engine.shuffle.collector", "engine.rows.grouped_merge",
    "plan.rewrite.python_tier", "plan.physical.operators",
    "plan.functions.row_makers", "plan.functions.sampled", "plan.explain", "engine.aggregates.column_aggregates",
)  # fmt: skip
"""Modules that a job needs. They are loaded until the answer is there."""


def find_columns(inputs: Sequence[Input], form: ColumnarForm, stated: tuple[Column, ...] = ()) -> tuple[Column, ...]:
    """Returns the columns of files; see :func:`mrcore.formats.table_columns.find_table_columns`.

    This process looks itself if it has pyarrow already, or if it is a worker.
    """
    if _may_ask():
        processes = min(resources.cores(), 1 + sum(source.size or 0 for source in inputs) // WORKER_BYTES)
        files = tuple([(source.path, source.size, source.state) for source in inputs])
        question = Question(form, files, stated=stated)
        if found := _ask(processes, question, _LATER):
            return found.columns
    from mrcore.formats.table_columns import find_table_columns

    return find_table_columns(inputs, file_format(form).open, stated)


def find_splitters(wanted: RowKeys) -> tuple[bytes, ...]:
    """Returns the keys at which ranges of others begin; see
    :func:`mrcore.engine.shuffle.row_sampling.plan_row_splitters`.

    This process looks at the files itself if it need not load pyarrow for it, or if no worker is idle.
    """
    if isinstance(wanted.rows.form, Columnar) and _may_ask():
        found = _ask(0, Question(keys=msgspec.msgpack.encode(wanted)))
        if found:
            return found.keys
    from mrcore.engine.shuffle.row_sampling import plan_row_splitters

    return plan_row_splitters(wanted)


def _may_ask() -> bool:
    return "pyarrow" not in sys.modules and not is_worker()


def _ask(processes: int, question: Question, modules: Sequence[str] = ()) -> Answer | None:
    """Returns the answer of a worker; None: there is none, as none is idle or can be started, or there are many files.

    Args:
        processes: how many should be idle then; 0: none is started.
        modules: of mrcore, which this process loads until the answer is there.

    Raises:
        MrcoreError: the answer is an error.
    """
    if len(encode_question(question)) > QUESTION_BYTES:
        return None
    try:
        pool = worker_pool()
    except MrcoreError:
        return None
    answers = queue.SimpleQueue[bytes]()
    pool.loop.soon(lambda: pool.ask(processes, question, answers.put))
    for name in modules:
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
