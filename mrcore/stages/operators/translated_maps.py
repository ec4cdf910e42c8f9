"""Decides whether a source's user functions are translated to run natively; see :mod:`mrcore.engine.translation`.

The decision affects neither the job's fingerprint nor its splits, so a resumed job may decide differently.
"""

from __future__ import annotations

import codecs
import os
import sys

from mrcore.base.tuples import NamedTuple
from mrcore.engine.operators.pairs import GroupPairs
from mrcore.engine.operators.program import RowFeeding
from mrcore.engine.operators.row_spec import columns_after
from mrcore.engine.tracers import is_traced
from mrcore.errors import UsageError
from mrcore.plan.physical import fusion
from mrcore.plan.physical.scans import MaterializedRows, Rows, Text

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.operators import Operator
    from mrcore.engine.operators.user_functions import FunctionSource
    from mrcore.engine.translation.assembler import Untranslatable
    from mrcore.plan.physical.stages import Source, Stage


class Decision(NamedTuple):
    """Whether the operators of a source are translated. It is empty unless user functions read text or rows.

    Attributes:
        sources: the source code of the user's functions if they are translated, and else None.
        obstacles: the reasons why they are not translated.
        set_up_later: the attributes of a job whose values only the tasks can check, after its ``setup``.
    """

    sources: tuple[FunctionSource, ...] | None = None
    obstacles: tuple[str, ...] = ()
    set_up_later: tuple[str, ...] = ()

    @property
    def is_translated(self) -> bool:
        return self.sources is not None


def decide_translation(stage: Stage, source: Source) -> Decision:
    """Tries to translate a source's operators for native execution, and returns the outcome."""
    if not any(operator.calls_user for operator in source.operators):
        return Decision()
    if isinstance(source.read, Text):
        # Jobs on tables ran with any value before they could be translated, so for them it is only an obstacle.
        if invalid_setting := _invalid_setting():
            raise UsageError(invalid_setting)
        operators = source.operators
        obstacle = _general_obstacle(stage) or _text_obstacle(source.read)
    elif isinstance(source.read, Rows | MaterializedRows) and source.row_batches is None and _ends_in_pairs(stage):
        feeding = fusion.feeding(source) or RowFeeding(())
        operators = source.operators[len(feeding.steps) + 1 :]
        obstacle = _general_obstacle(stage) or _column_obstacle(source, feeding)
    else:
        return Decision()
    if obstacle:
        return Decision(obstacles=(obstacle,))
    from mrcore.engine.translation.assembler import Untranslatable
    from mrcore.engine.translation.chain import Translation, other_code_of

    assert isinstance(stage.reducer, GroupPairs)
    other_code = other_code_of(stage.reducer, None if stage.exchange is None else stage.exchange.partitioner)
    try:
        translation = Translation(operators, other_code=other_code)
    except Untranslatable as error:
        return Decision(obstacles=_obstacles(operators, other_code, error))
    return Decision(tuple(translation.sources.to_send), set_up_later=tuple(translation.bindings.set_up_later))


def _ends_in_pairs(stage: Stage) -> bool:
    return isinstance(stage.reducer, GroupPairs) and all(source.key is None for source in stage.sources)


def _invalid_setting() -> str:
    """Returns what is wrong with the value of ``MRCORE_TRANSLATE``, or "" if it is valid."""
    setting = os.environ.get("MRCORE_TRANSLATE", "")
    if setting in ("", "0", "1"):
        return ""
    return f"MRCORE_TRANSLATE is {setting!r}: set it to 0 to turn translation off, or to 1"


def _general_obstacle(stage: Stage) -> str:
    """Returns a reason that prevents the translation of any function in this stage, or "" if there is none."""
    if invalid_setting := _invalid_setting():
        return invalid_setting
    if os.environ.get("MRCORE_TRANSLATE") == "0":
        return "MRCORE_TRANSLATE is 0"
    if is_traced():
        return "a debugger, a profiler or a coverage tool is active"
    if sys.flags.bytes_warning:
        return "python -b asks for warnings about comparisons of bytes"
    return "" if _ends_in_pairs(stage) else "the functions do not end in pairs for a shuffle"


def _text_obstacle(text: Text) -> str:
    """Returns why the machine cannot read the records of a text, or "" if it can."""
    if text.keys.delimiter:
        return "the records have a delimiter of their own"
    if text.encoding is not None and codecs.lookup(text.encoding).name != "utf-8":
        return f"the encoding is {text.encoding}, and not utf-8"
    return ""


def _column_obstacle(source: Source, feeding: RowFeeding) -> str:
    """Returns why the functions after the native steps do not get the strings of one column, or "" if they do."""
    from mrcore.engine.operators.row_conversions import ColumnValues

    first, *later = source.operators[len(feeding.steps) :]
    if not isinstance(first, ColumnValues):
        if any(isinstance(operator, ColumnValues) for operator in later):
            return "a step before field() runs in Python"
        return "the functions get whole rows: pass them one text column with field()"
    columns = columns_after((*fusion.scanned(source).columns, *feeding.inner), feeding.steps)
    if any(column.name == first.name and column.type == "string" for column in columns if column not in feeding.inner):
        return ""
    if "." in first.name:
        return f"{first.describe()} may be inside an object: make it a column first, with select(text=mr.col(...))"
    return f"{first.describe()} is not a column of type string"


def _obstacles(operators: Sequence[Operator], other_code: str, first_error: Untranslatable) -> tuple[str, ...]:
    """Describes the first untranslatable construct of each operator, given the error of the whole chain.

    The other operators are translated in isolation to find theirs.
    """
    from mrcore.engine.translation.assembler import Untranslatable
    from mrcore.engine.translation.chain import Translation

    obstacles = []
    for operator in operators:
        error = first_error
        if operator is not first_error.operator:
            try:
                Translation([operator], other_code=other_code, is_alone=True)
                continue
            except Untranslatable as own_error:
                error = own_error
        name = operator.describe() or "the step before the shuffle"
        obstacles.append(f"{name}{',' if error.line else ':'} {_describe(error)}")
    return tuple(obstacles) or (_describe(first_error),)


def _describe(error: Untranslatable) -> str:
    function = f" in {error.function}" if error.function else ""
    return f"line {error.line}{function}: {error}" if error.line else str(error)
