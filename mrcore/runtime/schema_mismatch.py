"""Recognizes job failures that inferring the schema from all rows may fix; see :mod:`mrcore.plan.widening`.

On every executor, a task's error reaches the driver only as a class and a message, so the message text is matched.
"""

from __future__ import annotations

import re

from mrcore.engine.operators.user_functions import PythonFunction
from mrcore.formats.discovery.paths import INFER_ALL, options_of
from mrcore.formats.row_form import JsonLines
from mrcore.plan.physical.scans import Rows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators import Operator
    from mrcore.errors import MrcoreError
    from mrcore.plan.physical.stages import StageGraph

_TYPE_MISMATCH_PATTERN = (
    r"(?:not a \w+ of type|a number (?:that does not fit|with a plus sign)|a value that is not of type"
    r"|an integer with more digits)"
)
_NEW_KEY = "ValueError: a row has a key that is not a column"
_ELEMENT_MISMATCH_TEXT = "an element that does not fit type"
_BUILTIN_FUNCTION_MODULES = [
    f"mrcore.engine.functions.{name}" for name in ("known_columns", "other_keys", "row_functions")
]
"""The modules whose functions are planned like user functions but run no user code."""


def mark_schema_mismatch(error: MrcoreError, graph: StageGraph, failed_stage: int, *, can_rerun: bool) -> None:
    """Records on a job's error whether the job may be rerun with types inferred from all rows.

    If such types may help, also appends the option that requests them to the message.

    Args:
        can_rerun: whether all input can be read again and no row has been delivered.
    """
    message = error._problem()
    is_mismatch = any(_is_schema_mismatch(message, read) for read in graph.inputs if isinstance(read, Rows))
    error._may_widen = is_mismatch and can_rerun and not _may_have_called_user(message, graph, failed_stage)
    if is_mismatch:
        error.args = (f"{message}; {INFER_ALL}",)


def _is_schema_mismatch(message: str, read: Rows) -> bool:
    """Whether an error message reports a value that does not fit the schema inferred from a sample of the scan."""
    if not options_of(read.paths).is_sampled or read.cut:
        return False
    if isinstance(read.form, JsonLines) and (message.startswith(_NEW_KEY) or _ELEMENT_MISMATCH_TEXT in message):
        return True
    if not re.match(_TYPE_MISMATCH_PATTERN, message):
        return False
    # The reader's errors name a row and the scanned column. An error without a row comes from an expression on a
    # numeric column with missing-value markers, and may use a different name for the column.
    if re.match(r"[^:]*: column ", message):
        return any(column.numbers or column.unseen or column.markers for column in read.columns)
    return any(column.guessed and f", column {column.name}: " in message for column in read.columns)


def _may_have_called_user(message: str, graph: StageGraph, failed_stage: int) -> bool:
    """Whether a user function may have received a row before the stage failed with the given error message."""
    operators = [operator for stage in graph.stages[:failed_stage] for operator in stage.operators]
    stage = graph.stages[failed_stage]
    # Only the reader's errors contain a byte offset followed by a column. They come from map tasks, which all finish
    # before any reduce task starts.
    is_before_reduce = (
        stage.exchange is not None and not stage.exchange.is_optional and re.search(r"\d, column ", message)
    )
    unstarted_operators = stage.after if is_before_reduce else ()
    operators += [
        operator for operator in stage.operators if all(operator is not later for later in unstarted_operators)
    ]
    return any(map(_calls_user, operators))


def _calls_user(operator: Operator) -> bool:
    """Whether an operator runs user code. Built-in functions that are planned like user functions do not count."""
    if isinstance(operator, PythonFunction) and type(operator.function.value).__module__ in _BUILTIN_FUNCTION_MODULES:
        return False
    return operator.calls_user
