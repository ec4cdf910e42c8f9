"""Translates the functions of a map task, and builds the feed that runs them natively on its lines or its text column.

The driver has already decided to translate them, in :mod:`.translated_maps`. A task may still fail to, because its copy
of a module or the work of ``setup`` may differ from what the driver saw. It then runs them in Python.
"""

from __future__ import annotations

from typing import cast

from mrcore.engine.text.keys import table_keys
from mrcore.engine.tracers import is_traced
from mrcore.engine.translation.assembler import Untranslatable
from mrcore.engine.translation.chain import Translation, other_code_of
from mrcore.kernels.python.chain import Chain
from mrcore.kernels.python.mapper import Machine
from mrcore.kernels.python.mapper_feed import MapperFeed

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.operators import Operator
    from mrcore.engine.operators.program import Shuffle
    from mrcore.engine.operators.row_conversions import ColumnValues
    from mrcore.engine.python.column_feed import ColumnFeed
    from mrcore.engine.spec import RowSource, TextSource
    from mrcore.kernels.python.chain import Sink
    from mrcore.stages.operators.map_task import MapTask


def translated_text_feed(task: MapTask, source: TextSource, chain: Chain) -> MapperFeed | None:
    """Returns the feed for the lines or tokens of a text, or None if this process cannot translate the functions."""
    tokenizer, lower = table_keys(source.keys)
    return _mapper_feed(task, task.plan.operators, chain, task.plan.encoding, tokenizer, lower=lower)


def translated_column_feed(task: MapTask, source: RowSource, chain: Chain, sink: Sink) -> ColumnFeed | None:
    """Returns the feed for a task whose native steps are followed by ``field()``, or None as above.

    Args:
        chain: the Python functions of all steps, which ends in ``sink``.
    """
    from mrcore.engine.operators.program import RowFeeding
    from mrcore.engine.python.column_feed import ColumnFeed

    feeding = task.plan.feeding or RowFeeding(())
    field_index = len(feeding.steps)
    mapper_chain = Chain(task.program.steps[field_index + 1 :], sink, task.ctx)
    mapper = _mapper_feed(task, task.plan.operators[field_index + 1 :], mapper_chain, "utf-8")
    if mapper is None:
        return None
    name = cast("ColumnValues", task.plan.operators[field_index]).name
    return ColumnFeed(feeding, source, chain, mapper, task.page.cell, task.progress, name)


def _mapper_feed(
    task: MapTask,
    operators: Sequence[Operator],
    chain: Chain,
    encoding: str | None,
    tokenizer: str = "lines",
    *,
    lower: bool = False,
) -> MapperFeed | None:
    """Translates ``operators``, whose Python functions are ``chain``. Returns None if that is not possible."""
    if is_traced():
        return None
    plan = task.plan
    assert plan.reducer is not None
    aggregate = cast("Shuffle", task.program.shuffle).aggregate
    try:
        translation = Translation(
            operators,
            plan.function_sources,
            other_code=other_code_of(plan.reducer, plan.partitioner),
            is_counted=aggregate is not None and aggregate.ones,
        )
    except Untranslatable:
        return None
    recheck, recheck_bytes = translation.bindings.complete_comparison()
    return MapperFeed(
        chain,
        tokenizer,
        lower,
        encoding,
        machine=Machine(translation.program.instructions(), translation.program.initial_values, task.spec.memory),
        is_current=translation.bindings.are_unchanged,
        recheck=recheck,
        recheck_bytes=recheck_bytes,
        cell=task.page.cell,
    )
