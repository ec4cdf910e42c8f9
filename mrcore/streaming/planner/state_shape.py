"""Says which differences between two programs the state of a stream cannot survive.

The state holds open windows, the aggregates of keys, and the ids of ``distinct``. Its layout follows from the stateful
steps and from the types of the columns that they read. A state has its steps as text, which names the former for every
kind of program, and its native program, which has the latter.
"""

from __future__ import annotations

import re

from mrcore.engine.column_names import BOUNDS, HIDDEN
from mrcore.engine.row_spec import Clock, columns_after, columns_used
from mrcore.streaming.program import CountProgram, GroupProgram, NativeProgram, PythonProgram, SessionProgram

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.formats.row_form import Column
    from mrcore.streaming.program import StreamProgram

_STATEFUL = ("window", "group_by", "agg", "count", "distinct", "reduce_by_key", "changes", "late")
_UNTYPED = "unknown, unless named() declares them after the function"
_STRING = r"""(?:'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*")"""
_PATHS = re.compile(rf"((?:^| and )read_\w+\()(?:{_STRING}|\[{_STRING}(?:, {_STRING})?(?:, \.\.\. [\d,]+ paths)?\])")


def calls_of(steps: str) -> list[str]:
    """Splits the steps of a stream into calls, and leaves out the paths that it reads."""
    steps = _PATHS.sub(r"\1...", steps)
    calls, depth, start = [], 0, 0
    for found in re.finditer(rf"{_STRING}|[()]", steps):
        depth += {"(": 1, ")": -1}.get(found[0], 0)
        if found[0] == ")" and not depth:
            calls.append(steps[start : found.end()].removeprefix(".").strip())
            start = found.end()
    return [*calls, *filter(None, [steps[start:].strip()])]


def difference(before: Iterable[str], now: Iterable[str]) -> str:
    """Returns the calls in which two lists differ, as text; empty if there are none."""
    from difflib import SequenceMatcher

    old, new = list(before), list(now)
    changes = [
        f"{'.'.join(old[a:b]) or 'nothing'} -> {'.'.join(new[c:d]) or 'nothing'}"
        for tag, a, b, c, d in SequenceMatcher(None, old, new, autojunk=False).get_opcodes() if tag != "equal"
    ]  # fmt: skip
    return "; ".join(changes)


def obstacles(old_steps: str, old: StreamProgram, new_steps: str, new: StreamProgram) -> Iterator[str]:
    """Yields the differences that the state of the old program cannot survive."""
    if found := difference(_lasting(old_steps), _lasting(new_steps)):
        yield f"its transformations: {found}"
        return
    before, now = _typed_state(old), _typed_state(new)
    if isinstance(old, PythonProgram) and isinstance(new, PythonProgram) and old.native is None:
        old = new  # which takes over the rows that an earlier release has kept
        before = now
    if (before is None) != (now is None):
        kept = "Python -> native code" if before is None else "native code -> Python, as after any function"
        yield f"its groups are kept by {kept}"
    elif found := difference(before or (), now or ()):
        yield f"the types of its keys and aggregates: {found}"
    if found := difference(_typed_ids(old), _typed_ids(new)):
        yield f"the types of the ids of distinct(): {found}"
    if (old.output.added, old.output.has_rows) != (new.output.added, new.output.has_rows):
        yield "only one of the two has a view that merges partial aggregates, which must end in agg() or count()"
    if old.raw != new.raw:
        yield "compression= of its reader"


def show_columns(columns: Iterable[Column]) -> str:
    """Returns names and types of columns."""
    return f"({', '.join([f'{column.name} {column.type}' for column in columns])})"


def _lasting(steps: str) -> Iterator[str]:
    """Yields the calls that an upgrade must keep: the kind of reader, the stateful steps, and the ends."""
    for call in calls_of(steps):
        name = call.partition("(")[0]
        if name.startswith("read_"):
            yield name
        elif name in _STATEFUL or name.startswith(("write_", "submit", "with ")):
            yield call


def _typed_state(program: StreamProgram) -> list[str] | None:
    """Returns the columns that native groups read, with their types; None if there are no native groups."""
    if isinstance(program, CountProgram):
        return []
    native = (program.native if isinstance(program, PythonProgram) else None) or program
    if not isinstance(native, NativeProgram | SessionProgram | GroupProgram):
        return None
    grouping = native.grouping
    names = [name for name in columns_used(grouping.by, grouping.aggregates) if name not in BOUNDS]
    types = {column.name: column.type for column in grouping.columns}
    return [f"{name.rpartition(HIDDEN)[2]} {types.get(name, 'number')}" for name in names]


def _typed_ids(program: StreamProgram) -> Iterator[str]:
    native = (program.native if isinstance(program, PythonProgram) else None) or program
    source = None if isinstance(native, CountProgram) else native.source
    for number, step in enumerate(() if source is None else source.steps):
        if source is not None and isinstance(step, Clock):
            types = {column.name: column.type for column in columns_after(source.columns, source.steps[:number])}
            yield from [_UNTYPED if name.startswith(HIDDEN) else f"{name} {types[name]}" for name in step.ids]
