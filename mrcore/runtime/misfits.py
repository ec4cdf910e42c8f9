"""Recognizes the failures of a job that inference from all rows may mend; see :mod:`mrcore.plan.widening`.

A task's error reaches the driver as a class and a message, from any executor, so the message has to tell.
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

_OTHER_TYPE = (
    r"(?:not a \w+ of type|a number (?:that does not fit|with a plus sign)|a value that is not of type"
    r"|an integer with more digits)"
)
_NEW_KEY = "ValueError: a row has a key that is not a column"
_OTHER_ELEMENT = "an element that does not fit type"
_OWN_FUNCTIONS = [f"mrcore.engine.functions.{name}" for name in ("known_columns", "other_keys", "row_functions")]
"""The modules whose functions are planned like users' functions, but call none."""


def mark_misfit(error: MrcoreError, graph: StageGraph, failed_stage: int, *, can_rerun: bool) -> None:
    """Says in the error of a job whether it may run again with wider types, and names the option if those may help.

    Args:
        can_rerun: all input can be read again, and no row has been delivered.
    """
    text = str(error)
    is_misfit = any(_is_misfit(text, read) for read in graph.inputs if isinstance(read, Rows))
    error._may_widen = is_misfit and can_rerun and not _may_have_called_user(text, graph, failed_stage)
    if is_misfit:
        error.args = (f"{text}; {INFER_ALL}",)


def _is_misfit(text: str, read: Rows) -> bool:
    if not options_of(read.paths).is_sampled or read.cut:
        return False
    if isinstance(read.form, JsonLines) and (text.startswith(_NEW_KEY) or _OTHER_ELEMENT in text):
        return True
    if not re.match(_OTHER_TYPE, text):
        return False
    # The reader names a row and its own column. An expression on numbers with markers may know that by another name.
    if re.match(r"[^:]*: column ", text):
        return any(column.numbers or column.unseen or column.markers for column in read.columns)
    return any(column.guessed and f", column {column.name}: " in text for column in read.columns)


def _may_have_called_user(text: str, graph: StageGraph, failed_stage: int) -> bool:
    """Whether a user's function may have got a row before a stage failed."""
    operators = [operator for stage in graph.stages[:failed_stage] for operator in stage.operators]
    stage = graph.stages[failed_stage]
    # Only the reader's errors name a byte of a column. They come from map tasks, which all end before a reducer begins.
    is_before_reduce = stage.exchange is not None and not stage.exchange.is_optional and re.search(r"\d, column ", text)
    not_begun = stage.after if is_before_reduce else ()
    operators += [operator for operator in stage.operators if all(operator is not later for later in not_begun)]
    return any(map(_calls_user, operators))


def _calls_user(operator: Operator) -> bool:
    if isinstance(operator, PythonFunction) and type(operator.function.value).__module__ in _OWN_FUNCTIONS:
        return False
    return operator.calls_user
