"""Decides whether a source's user functions are translated to run natively; see :mod:`mrcore.engine.translation`.

The decision affects neither the job's fingerprint nor its splits, so a resumed job may decide differently.
"""

from __future__ import annotations

import codecs
import os
import sys

from mrcore.base.tuples import NamedTuple
from mrcore.engine.operators.pairs import GroupPairs
from mrcore.engine.tracers import is_traced
from mrcore.errors import UsageError
from mrcore.plan.physical.scans import Text

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.operators import Operator
    from mrcore.engine.operators.user_functions import FunctionSource
    from mrcore.engine.translation.assembler import Untranslatable
    from mrcore.plan.physical.stages import Source, Stage


class Decision(NamedTuple):
    """Whether the operators of a source are translated. Both fields are empty unless user functions read text.

    Attributes:
        sources: the source code of each operator, if they are translated.
        obstacles: the reasons why they are not translated.
    """

    sources: tuple[FunctionSource | None, ...] = ()
    obstacles: tuple[str, ...] = ()


def decide_translation(stage: Stage, source: Source) -> Decision:
    """Tries to translate a source's operators for native execution, and returns the outcome."""
    if not isinstance(source.read, Text) or not any(operator.calls_user for operator in source.operators):
        return Decision()
    if obstacle := _general_obstacle(stage, source.read):
        return Decision(obstacles=(obstacle,))
    from mrcore.engine.translation.assembler import Untranslatable
    from mrcore.engine.translation.chain import Translation, source_of

    try:
        sources = tuple(map(source_of, source.operators))
        outside_names = Translation(source.operators, sources).constants.names
    except Untranslatable as error:
        return Decision(obstacles=_own_obstacles(source.operators) or (_describe(error),))
    if outside_names and stage.exchange is not None and stage.exchange.partitioner is not None:
        return Decision(obstacles=(f"{outside_names[0]}, which the partitioner could change between two pairs",))
    return Decision(sources)


def _general_obstacle(stage: Stage, text: Text) -> str:
    """Returns a reason that prevents the translation of any function in this stage, or "" if there is none."""
    setting = os.environ.get("MRCORE_TRANSLATE") or "1"
    if setting not in ("0", "1"):
        raise UsageError(f"MRCORE_TRANSLATE is {setting!r}: set it to 0 to turn translation off, or to 1")
    if setting == "0":
        return "MRCORE_TRANSLATE is 0"
    if is_traced():
        return "a debugger, a profiler or a coverage tool is active"
    if sys.flags.bytes_warning:
        return "python -b asks for warnings about comparisons of bytes"
    if not isinstance(stage.reducer, GroupPairs) or any(source.key is not None for source in stage.sources):
        return "the functions do not end in pairs for a shuffle"
    if text.keys.delimiter:
        return "the records have a delimiter of their own"
    if text.encoding is not None and codecs.lookup(text.encoding).name != "utf-8":
        return f"the encoding is {text.encoding}, and not utf-8"
    return ""


def _own_obstacles(operators: Sequence[Operator]) -> tuple[str, ...]:
    """Translates each operator in isolation, and describes the first untranslatable construct of each that fails."""
    from mrcore.engine.translation.assembler import Untranslatable
    from mrcore.engine.translation.chain import Translation, source_of

    obstacles = []
    for operator in operators:
        try:
            Translation([operator], [source_of(operator)], is_alone=True)
        except Untranslatable as error:
            name = operator.describe() or "the step before the shuffle"
            obstacles.append(f"{name}{',' if error.line else ':'} {_describe(error)}")
    return tuple(obstacles)


def _describe(error: Untranslatable) -> str:
    return f"line {error.line}: {error}" if error.line else str(error)
