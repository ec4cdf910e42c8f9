"""Recognizes job failures that inferring the schema from all rows may fix; see :mod:`mrcore.plan.widening`."""

from __future__ import annotations

from mrcore.engine.operators.user_functions import PythonFunction
from mrcore.errors import ErrorCode, code_of, labelled_name
from mrcore.formats.discovery.paths import INFER_ALL, options_of
from mrcore.formats.row_form import JsonLines
from mrcore.plan.physical.scans import Rows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators import Operator
    from mrcore.errors import MrcoreError
    from mrcore.plan.physical.stages import StageGraph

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
    code, columns = code_of(error)
    is_mismatch = any(_is_schema_mismatch(code, columns, read) for read in graph.inputs if isinstance(read, Rows))
    error._may_widen = is_mismatch and can_rerun and not _may_have_called_user(code, graph, failed_stage)
    if is_mismatch:
        error.args = (f"{error._problem()}; {INFER_ALL}",)


def _is_schema_mismatch(code: str, columns: tuple[str, ...], read: Rows) -> bool:
    """Whether an error concerns a value that does not fit the schema inferred from a sample of the scan."""
    if not options_of(read.paths).is_sampled or read.cut:
        return False
    match code:
        case ErrorCode.NEW_KEY | ErrorCode.ELEMENT_MISMATCH:
            return isinstance(read.form, JsonLines)
        case ErrorCode.PARSE_MISMATCH:  # the expression may know the scanned column by another name
            return any(column.numbers or column.unseen or column.markers for column in read.columns)
        case ErrorCode.READ_MISMATCH:
            names = [*map(labelled_name, columns)]
            return any(column.guessed and labelled_name(column.name) in names for column in read.columns)
    return False


def _may_have_called_user(code: str, graph: StageGraph, failed_stage: int) -> bool:
    """Whether a user function may have received a row before the stage failed with the given error code."""
    operators = [operator for stage in graph.stages[:failed_stage] for operator in stage.operators]
    stage = graph.stages[failed_stage]
    # A reader's errors come from map tasks, which all finish before any reduce task starts.
    is_before_reduce = code == ErrorCode.READ_MISMATCH and stage.exchange is not None and not stage.exchange.is_optional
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
