"""Recognizes the lazy initialization of a variable in bytecode, as in ``if model is None: model = load()``.

:mod:`mrcore.engine.udf.side_effects` uses it only to omit a note. If it cannot tell, the assignment is not lazy.
"""

from __future__ import annotations

import dis

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

_VARIABLE_LOADS = ("LOAD_GLOBAL", "LOAD_DEREF", "LOAD_ATTR")
_EXITS = ("RETURN_", "RAISE_", "RERAISE", "JUMP_FORWARD", "JUMP_BACKWARD")


def is_lazy_assignment(instructions: Sequence[dis.Instruction], outer_names: Collection[str], *, is_none: bool) -> bool:
    """Whether the last instruction, a store, runs only while its variable is None, and stores no part of a record.

    It follows the paths that the code takes once the variable is set, and checks that none reaches the store.

    Args:
        outer_names: the local variables whose values do not come from the call's arguments, such as ``self``.
        is_none: whether the variable is None now, so that a test of its truth is a test for None.
    """
    store = instructions[-1]
    # The jumps that are always taken once the variable is set, and those that never are.
    taken = ("IF_NOT_NONE", "IF_TRUE", "IF_TRUE_OR_POP") if is_none else ("IF_NOT_NONE",)
    not_taken = ("IF_NONE", "IF_FALSE") if is_none else ("IF_NONE",)
    targets = set[int]()
    known_names = set(outer_names)
    is_reached = True
    is_tested = False
    uses_record = False
    for instruction in instructions:
        operation = instruction.opname
        is_reached |= instruction.offset in targets or operation == "PUSH_EXC_INFO"
        if instruction is store:
            break
        names = instruction.argval if isinstance(instruction.argval, tuple) else (instruction.argval,)
        if not is_reached:
            if operation.startswith("STORE_FAST"):
                known_names.add(names[0])
            uses_record |= "LOAD_FAST" in operation and not known_names.issuperset(names)
            continue
        uses_record = False
        if instruction.opcode in dis.hasjrel and not (is_tested and operation.endswith(not_taken)):
            is_reached = not (is_tested and operation.endswith(taken))
            if is_reached or instruction.argval != store.offset:  # ``model = model or load()`` stores the same value
                targets.add(instruction.argval)
        is_reached &= not operation.startswith(_EXITS)
        if operation not in ("TO_BOOL", "COPY", "EXTENDED_ARG"):
            is_tested = operation in _VARIABLE_LOADS and instruction.argval == store.argval
    return not (is_reached or uses_record)
