"""Finds out what native code can do of steps that are functions of ours on the rows of files.

The functions remain what the steps mean. A task calls them wherever native code finds something that it does not know,
such as a key of JSON that no column has; see :mod:`mrcore.engine.rows.row_output`.
"""

from __future__ import annotations

from typing import Any

import msgspec

from mrcore.engine import row_spec
from mrcore.engine.expr.expressions import Col, Lit, columns_in, is_native, show
from mrcore.engine.row_spec import RowStep, columns_after, is_native_step, take_step, with_last_named
from mrcore.engine.rows.folder_parts import FolderRow
from mrcore.engine.udf.program import BatchFunction, RowFeeding, RowMerging, RowPairing, RowWriting
from mrcore.formats.arrow_types import LIST_OF
from mrcore.formats.row_form import PLAIN_TYPES, Column, Columnar, JsonLines
from mrcore.plan.functions.exploded import Exploded
from mrcore.plan.functions.known_columns import KnownColumns
from mrcore.plan.functions.other_keys import KeysAsText, RestoredKeys
from mrcore.plan.functions.row_functions import ColumnOf, Computed, Condition, CsvLine, json_row
from mrcore.plan.lists import has_lists
from mrcore.plan.nodes import Apply, Hooks
from mrcore.plan.physical.stages import Call, Chain, LeftRows, Lines, Rows, Shuffled, Text
from mrcore.plan.properties import can_be_left

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from mrcore.engine.row_spec import Grouping
    from mrcore.plan.nodes import Node
    from mrcore.plan.physical.stages import Source, Stage

Columns = tuple[Column, ...]
LEFT_ROWS = "rows that native code cannot process"
"""Why a stage needs functions although native code does its work: :mod:`mrcore.engine.rows.row_output` has such rows.
"""


def batches_of(source: Source) -> BatchFunction | None:
    """Returns the function that gets the rows of a source in batches, if there is one."""
    code: Any = source.chain.calls[0].code if source.chain.calls else None
    return code if isinstance(code, BatchFunction) else None


def columns_read(source: Source) -> tuple[Columns, bool]:
    """Returns the columns that the steps of a source look at, and whether they look at whole rows."""
    read = source.read
    assert isinstance(read, Rows | LeftRows)
    if batches_of(source):  # pyarrow gives whole rows of Parquet, unless native code takes steps before
        in_path = any(column.in_path for column in read.columns)
        is_whole = isinstance(read.form, JsonLines) or (isinstance(read.form, Columnar) and not in_path)
        return read.columns, is_whole and not read.steps  # whole lines of JSON show keys that no column has
    used = dict[str, None]()
    for call in source.chain.calls:
        if isinstance(call.code, Condition):
            used |= columns_in(call.code.expression)
            continue
        if isinstance(call.code, Exploded):
            used |= dict.fromkeys(call.code.step.names)
            continue
        if call.join is not None:
            used |= {name: None for name, _ in call.join.on}
            continue
        if isinstance(call.code, ColumnOf) and isinstance(read.form, JsonLines):
            used[call.code.name] = None
        elif not isinstance(call.code, Computed):
            break
        else:
            for _, computed in call.code.columns:
                used |= columns_in(computed)
        if isinstance(call.code, ColumnOf) or not call.code.keeps:  # a value inside an object is in the object's column
            outer = {name[:at] for name in used for at, character in enumerate(f"{name}.") if character == "."}
            found = [one for one in read.columns if one.name in outer]
            if isinstance(read, Rows) and isinstance(read.form, Columnar):  # which has fields as columns of their own
                found = [one for one in (*read.columns, *read.inner) if one.name in used]
            return tuple(found) or read.columns[:1], False
    return read.columns, True


def leading_steps(read: Rows, chain: Chain) -> list[RowStep]:
    """Returns the steps of a scan, and those that do the same as the first calls of the chain behind it."""
    steps, known = list(read.steps), _by_name(read.columns)
    for call in chain.calls:
        step = _step_of(call, known)
        if step is None:
            break
        steps.append(step)
        take_step(known, step)
    return steps


def steps_of(source: Source) -> tuple[Columns, tuple[RowStep, ...]] | None:
    """Returns the columns that native code reads of a source, and all of its steps; None: only functions take them."""
    if any(isinstance(call.code, KeysAsText | KnownColumns | RestoredKeys) for call in source.chain.calls):
        return None  # functions must get the rows with other keys
    columns, _ = columns_read(source)
    found = _steps(source.chain.calls, source.chain.hooks, columns)
    return None if found is None else (columns, found[0])


def is_taken(source: Source) -> bool:
    """Whether native code reads the rows of a source and takes all of its steps."""
    return isinstance(source.read, Rows | LeftRows) and (not source.chain.calls or steps_of(source) is not None)


def doing_of(stage: Stage, source: Source) -> RowWriting | RowPairing | None:
    """Returns what native code does with the rows of a source; None: only functions can."""
    chain = source.chain
    if batches := batches_of(source):
        columns, chain = batches.made, msgspec.structs.replace(chain, calls=chain.calls[1:])
    elif isinstance(source.read, Rows | LeftRows):
        columns, _ = columns_read(source)
    else:
        return None
    if stage.exchange is None:
        return _writing(chain, columns, stage.emit)
    if chain.key is None or (found := _steps(chain.calls, chain.hooks, columns)) is None:
        return None
    return chain.key.native(columns, *found)


def feeding_of(source: Source) -> RowFeeding | None:
    """Returns the first steps of a source that native code takes before functions get the rows; None: none."""
    if not isinstance(source.read, Rows | LeftRows) or batches_of(source):
        return None
    columns, _ = columns_read(source)
    if isinstance(source.read.form, Columnar) and any(column.type not in PLAIN_TYPES for column in columns):
        return None  # native code has these values as text, which loses their types
    steps, inner = list[RowStep](), _looked_into(source, columns)
    after = _by_name((*columns, *inner))
    for call in source.chain.calls:
        step = _step_of(call, after)
        if step is None or isinstance(step, row_spec.Lookup | row_spec.Explode) or _replaces(call, inner):
            break
        if isinstance(call.code, RestoredKeys):  # only RowTaker finds the rows that need the function
            break
        steps.append(step)
        take_step(after, step)
    return RowFeeding(tuple(steps), inner) if steps and all(column.name for column in columns) else None


def _looked_into(source: Source, columns: Columns) -> Columns:
    """Returns the columns inside the values of others that the first steps of a source read."""
    if not isinstance(source.read, Rows) or not source.read.inner:
        return ()
    used, names = dict[str, None](), _by_name(columns)
    for call in source.chain.calls:
        if isinstance(call.code, Condition):
            used |= columns_in(call.code.expression)
        elif isinstance(call.code, Computed):
            used |= {name: None for _, one in call.code.columns for name in columns_in(one)}
        else:
            break
    return tuple([one for one in source.read.inner if one.name in used and one.name not in names])


def _replaces(call: Call, inner: Columns) -> bool:
    """Whether a step makes a column anew into whose old values later steps could look, or one of that name."""
    made = dict(call.code.columns) if isinstance(call.code, Computed) else {}
    return any(one.path[0] in made or one.name in made for one in inner)


def merging_of(stage: Stage) -> tuple[RowMerging, RowWriting] | None:
    """Returns how native code writes the rows that the shuffle of a stage gives; None: only functions can."""
    merged = _merged(stage)
    if merged is None or (writing := _writing(stage.after, merged[1], stage.emit)) is None:
        return None
    return merged[0], writing


def merged_columns(stage: Stage) -> Columns:
    """Returns the columns of the rows that the reduce tasks of a stage make; none if only functions can make them."""
    merged = _merged(stage)
    found = None if merged is None else _steps(stage.after.calls, stage.after.hooks, merged[1])
    return () if found is None else found[1]


def _merged(stage: Stage) -> tuple[RowMerging, Columns] | None:
    if stage.after.operator is None:
        return None
    sides = list[Columns]()
    for source in stage.sources:
        shuffled = source.read.source if isinstance(source.read, Shuffled) else None
        doing = doing_of(stage, shuffled or source)
        if not isinstance(doing, RowPairing):
            return None
        sides.append(columns_after(doing.columns, doing.steps))
    return stage.after.operator.native(sides)


def leaves_merged(stage: Stage, columns: Columns) -> bool:
    """Whether native code writes what the shuffle of a stage gives, if the stage leaves it as rows of these columns."""
    if not can_be_left(columns):
        return False
    line = Call("map", CsvLine(tuple([column.name for column in columns])))
    after = msgspec.structs.replace(stage.after, calls=(*stage.after.calls, line))
    return merging_of(msgspec.structs.replace(stage, after=after, emit=Lines("rows", columns=columns))) is not None


def leaves_lists(grouping: Grouping, plan: Sequence[Node]) -> bool:
    """Whether groups leave their lists in column files: a step takes lists apart, and JSON has their elements."""
    codes = [node.code for node in plan if isinstance(node, Apply)]
    made = [code.expression for code in codes if isinstance(code, Condition)]
    made += [one for code in codes if isinstance(code, Computed) for _, one in code.columns]
    if not any(isinstance(code, Exploded) for code in codes) and not any(map(has_lists, made)):
        return False
    listed = {one.name: grouping.type_of(one.column) for one in grouping.aggregates if one.definition.returns == "list"}
    others = [column for column in grouping.results if column.name not in listed]
    return can_be_left(others) and all(kind in ("string", "int", "float", "bool") for kind in listed.values())


def _writing(chain: Chain, columns: Columns, emit: object) -> RowWriting | None:
    """Returns how native code takes steps that end with writing rows; None: only functions can."""
    if not isinstance(emit, Lines) or not chain.calls:
        return None
    last = chain.calls[-1].code
    is_line = isinstance(last, CsvLine) or last is json_row
    found = _steps(chain.calls[:-1], chain.hooks, columns, are_written=True) if is_line else None
    if found is None:
        return None
    steps, after = found
    if emit.columns and [(one.name, one.type) for one in after] != [(one.name, one.type) for one in emit.columns]:
        return None
    leaves_keys = any(isinstance(call.code, KnownColumns) for call in chain.calls)
    return RowWriting(columns, steps, emit.format if emit.format in ("jsonl", "tabs") else "csv", leaves_keys)


def _steps(
    calls: Sequence[Call], hooks: Hooks, columns: Columns, *, are_written: bool = False
) -> tuple[tuple[RowStep, ...], Columns] | None:  # fmt: skip
    """Returns the native steps for these calls, and the columns after them; None if a call has no native step.

    Args:
        are_written: the rows go to an output. It takes lists that the steps have made, unless these may have NaN.
    """
    steps, known = list[RowStep](), _by_name(columns)
    for call in calls:
        step = _step_of(call, known)
        if step is None:
            return None
        steps.append(step)
        take_step(known, step)
    others = [one for one in known.values() if one.type not in PLAIN_TYPES]
    are_taken = all(are_written and one.arrow.startswith(LIST_OF) and one.arrow != f"{LIST_OF}float" for one in others)
    if hooks != Hooks() or not are_taken or "" in known:
        return None
    return with_last_named(columns, steps), tuple(known.values())


def _by_name(columns: Columns) -> dict[str, Column]:
    return {column.name: column for column in columns}


def _step_of(call: Call, known: Mapping[str, Column]) -> RowStep | None:
    """Returns the step that a function takes; None: it is a user's, or looks into objects."""
    made: RowStep
    if isinstance(call.code, Condition):
        made, read = row_spec.Where(call.code.expression), columns_in(call.code.expression)
    elif isinstance(call.code, Computed):
        made = row_spec.Select(call.code.columns, call.code.keeps)
        read = {name: None for _, one in made.columns for name in columns_in(one)}
    elif isinstance(call.code, KnownColumns):
        read = dict.fromkeys(call.code.names)
        made = row_spec.Select(tuple([(name, Col(name)) for name in read]))
    elif isinstance(call.code, RestoredKeys):  # RowTaker leaves batches with such keys to the function
        read = dict.fromkeys([column.name for column in call.code.columns or ()])
        made = row_spec.Select(tuple([(name, Col(name)) for name in read]))
    elif isinstance(call.code, KeysAsText):  # native code takes only rows without other keys
        read = dict.fromkeys(call.code.names)
        made = row_spec.Select((*[(name, Col(name)) for name in read], (call.code.name, Lit(None, "string"))))
    elif isinstance(call.code, Exploded):
        made, read = call.code.step, dict.fromkeys(call.code.step.names)
    elif call.join is not None:
        made, read = call.join, {name: None for name, _ in call.join.on}
    elif isinstance(call.code, FolderRow):
        left = [name for name in known if name not in call.code.by]
        made, read = row_spec.Select(tuple([(name, Col(name)) for name in left])), dict.fromkeys(call.code.by)
    else:
        return None
    return made if all(name in known for name in read) and is_native_step(made) else None


def why_python(stage: Stage) -> str:
    """Returns why a stage runs Python functions: the first function of the user's, or what its elements are."""
    from mrcore.plan.functions import is_ours
    from mrcore.plan.functions.function_columns import FunctionColumns
    from mrcore.plan.functions.row_makers import Extracted

    chains = (*(source.chain for source in stage.sources), stage.after)
    codes = [(call.code, call.kind) for chain in chains for call in chain.calls]
    users = [code.step if isinstance(code, FunctionColumns) else kind for code, kind in codes if not is_ours(code)]
    if users:
        return f"{users[0].replace('map_record', 'map').replace('batches', 'map_batches')}() calls a Python function"
    if any(isinstance(code, Extracted) and not code.is_native for code, _ in codes):
        return "only re can match the pattern of extract()"
    texts = [source.read for source in stage.sources if isinstance(source.read, Text)]
    if texts and texts[0].encoding is not None:
        return f"text in {texts[0].encoding} is decoded"
    if all(doing_of(stage, source) for source in stage.sources):
        is_taken_over = stage.exchange is None or merging_of(stage) is not None
        return LEFT_ROWS if is_taken_over else "its reduce tasks create Python objects"
    reasons = map(_why_left, stage.sources) if isinstance(stage.emit, Lines) else ()
    return next(filter(None, reasons), "its elements are Python objects")


def _why_left(source: Source) -> str:
    """Returns what native code cannot do of the rows of a source, if it is a column or an expression."""
    if not isinstance(source.read, Rows | LeftRows):
        return ""
    held = [column for column in columns_read(source)[0] if column.type not in PLAIN_TYPES]
    if held:
        return f"column {held[0].name!r} is of type {held[0].type}"
    for call in source.chain.calls:
        made = [call.code.expression] if isinstance(call.code, Condition) else []
        made += [one for _, one in call.code.columns] if isinstance(call.code, Computed) else []
        for expression in made:
            if not is_native(expression):
                return f"only Python computes {show(expression)}"
    return ""
