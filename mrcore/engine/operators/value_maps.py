"""Replaces a long chain of ``if x == key then value``, from ``replace()`` or ``when()``, with a hash table lookup.

The pass runs on the steps of :class:`mrcore.engine.operators.row_steps.CompiledSteps` while each register is still
written only once. Plans keep the chain, so type checking, plan text and the Python evaluator need no new operation.
"""

from __future__ import annotations

from collections import Counter
from typing import Any

from mrcore.engine.expr.expressions import Call, entries_of, set_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from mrcore.engine.operators.row_steps import Step
    from mrcore.kernels.expr.value_map import ValueMap

VALUE_MAP = "map"  # the operation of the step that replaces a chain
MAPPED_MIN = 6  # the chain length from which a hash table is faster than one comparison per case


def with_value_maps(steps: Sequence[Step], constants: Mapping[int, Any], results: Sequence[int]) -> list[Step]:
    """Returns equivalent steps, with each chain of at least ``MAPPED_MIN`` cases replaced by one lookup.

    Args:
        constants: the value of each constant register.
        results: the registers of the output columns.
    """
    writers = {step.out: step for step in steps if step.operation != "keep"}
    readers = Counter(results)
    for step in steps:
        readers.update({step.a, step.b, step.c})

    def case_of(step: Step | None) -> tuple[int, Any] | None:
        """Returns ``(x, key)`` if the step computes ``if x == key then constant``, and otherwise None."""
        if step is None or not step.operation.startswith("choose ") or step.b not in constants:
            return None
        test = writers.get(step.a)
        # Equal floats need not have equal bits.
        if test is None or not test.operation.startswith("equal ") or test.operation == "equal float":
            return None
        return None if constants.get(test.b) is None else (test.a, constants[test.b])

    def fused(step: Step) -> Step:
        """Returns a hash lookup for the if/else-if chain that starts at ``step``, or ``step`` if the chain is short."""
        if (first_case := case_of(step)) is None:
            return step
        compared = first_case[0]
        mapping: dict[Any, Any] = {}
        link: Step | None = step
        links = 0
        otherwise = step.c
        while link is not None and (case := case_of(link)) is not None and case[0] == compared:
            mapping.setdefault(case[1], constants[link.b])  # the first case for a key wins
            links += 1
            otherwise = link.c
            link = writers.get(otherwise) if readers[otherwise] == 1 else None
        if links < MAPPED_MIN:
            return step
        description = Call(VALUE_MAP, (set_of([*mapping]), set_of([*mapping.values()])))
        return step._replace(operation=VALUE_MAP, a=compared, b=otherwise, c=compared, expression=description)

    # A backward pass reaches the last step of a chain first. Its other links are then unused and cannot fail, so they
    # are dropped.
    needed = set(results)
    kept_steps = []
    for step in reversed(steps):
        if step.out in needed or not step.operation.startswith(("choose ", "equal ", "repeat")):
            kept_steps.append(fused(step))
            needed.update((kept_steps[-1].a, kept_steps[-1].b, kept_steps[-1].c))
    return kept_steps[::-1]


def bind_value_map(description: Call, key_type: str, value_type: str) -> ValueMap:
    """Returns the kernel for a lookup step from :func:`with_value_maps`."""
    from mrcore.kernels.expr.value_map import ValueMap

    keys, values = map(entries_of, description.arguments)
    pairs = zip(keys, values, strict=True)
    return ValueMap({_native(key, key_type): _native(value, value_type) for key, value in pairs})


def _native(constant: Any, kind: str) -> Any:
    """Converts a literal's stored value to the form that the kernel expects for type ``kind``."""
    if isinstance(constant, str):
        return constant.encode("latin-1" if kind == "binary" else "utf-8")
    return float(constant) if kind == "float" and constant is not None else constant
