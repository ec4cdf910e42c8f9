"""The Python implementations of the operators in :mod:`mrcore.engine.operators`, as functions of one element.

They define the semantics of the kernels, and run where no kernel applies. They are pickled into stream state, so their
names and attributes are a stored format.

Start with :func:`python_step`, which builds the function for an operator and imports only the modules that it needs.
``builtins`` lists the functions that have no operator class of their own.

- Elements and pairs: ``elements``, ``pair_functions``, ``folds``, ``sort_keys``, ``sampled``, ``ranking_notes``.
- Rows: ``row_functions``, ``operator_functions`` (sort, top-N, join), ``function_columns``, ``exploded``,
  ``untyped_columns``; for JSON keys outside the schema, ``known_columns`` and ``other_keys``.
- Conversion to rows: ``row_makers``, ``implied_rows``, ``count_rows``.
- Input and output: ``decoded``, ``native_lines``, ``document_lines``, ``cell_lines``, ``folder_rows``.
- Event time: ``window_functions``, ``timed_functions``.
- Plans of mrcore 0.10.0: ``stored_windows``.
"""

from __future__ import annotations

from functools import partial
from operator import itemgetter

from mrcore.base.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from mrcore.engine.functions.builtins import Builtin
    from mrcore.engine.functions.sort_keys import SortKey
    from mrcore.engine.operators import Operator, Step, row_conversions, row_shuffles, row_spec, text, user_functions


class Implementation(NamedTuple):
    """An entry of :data:`OPERATORS`.

    Attributes:
        struct: the dotted name of the operator's class.
        make_step: returns the Python step of such an operator.
    """

    struct: str
    make_step: Callable[[Any], Step]


def python_step(operator: Operator) -> Step:
    """Returns the Python step of an operator. Its function may keep state, so each task asks for a new one."""
    tag = type(operator).__struct_config__.tag  # type: ignore[attr-defined]  # all operators are structs
    return OPERATORS[tag].make_step(operator)


def _where(where: row_spec.Where) -> Step:
    from mrcore.engine.functions.row_functions import Condition

    return "filter", Condition(where.condition)


def _select(select: row_spec.Select) -> Step:
    from mrcore.engine.functions.row_functions import Computed

    return "map", Computed(select.columns, select.keeps)


def _explode(explode: row_spec.Explode) -> Step:
    from mrcore.engine.functions.exploded import Exploded

    return "flat_map", Exploded(explode)


def _lookup(lookup: row_spec.Lookup) -> Step:
    """Returns the Python step of a hash table lookup: a runtime filter keeps every row, and a join raises."""
    from mrcore.engine.functions.operator_functions import native_only, unfiltered
    from mrcore.kernels.join.lookup import FILTER

    return ("filter", unfiltered) if lookup.how == FILTER else ("flat_map", native_only)


def _clock(clock: row_spec.Clock) -> Step:
    from mrcore.engine.functions.window_functions import ClockOfRows

    return "map_record", ClockOfRows(clock)


def _windows(windows: row_spec.Windows) -> Step:
    from mrcore.engine.functions.window_functions import RowsInWindows

    return "map_record", RowsInWindows(windows)


def _too_late(too_late: row_spec.TooLate) -> Step:
    from mrcore.engine.functions.window_functions import IsLate

    return "filter", IsLate(too_late.windows)


def _shuffle_key(key: row_shuffles.ShuffleKey) -> Step:
    """Returns the step that converts rows to the shuffle records of a join, a top-N or a sort."""
    from mrcore.engine.functions import operator_functions as functions
    from mrcore.engine.shuffle.least_keys import LeastKeys

    names = [column.name for column in key.by]
    packed = functions.packing_of(key)
    if key.is_of_join:
        positions = [index for index, column in enumerate(key.by) if column.as_float]
        return "map", partial(functions.join_record, key.side, names, positions, packed)
    sorted_by = key.order if key.role == "grouped" else key.by
    order = tuple([(column.name, column.descends) for column in sorted_by])
    floats = tuple([column.name for column in (*key.by, *key.order) if column.as_float])
    if key.role == "grouped":
        return "map", partial(functions.group_record, names, order, packed, floats=floats)
    if key.limit is None:
        return "map", partial(functions.sort_record, order, packed, floats=floats)
    return "flat_map", partial(functions.limited_record, order, packed, LeastKeys(key.limit), floats=floats)


def _row_sort(sort: row_shuffles.RowSort) -> Step:
    from mrcore.engine.functions.operator_functions import packing_of, sorted_rows

    return "flat_map", partial(sorted_rows, packing_of(sort.key))


def _group_top_n(top: row_shuffles.GroupTopN) -> Step:
    from mrcore.engine.functions.operator_functions import packing_of, top_rows

    return "flat_map", partial(top_rows, packing_of(top.key))


def _sort_merge_join(join: row_shuffles.SortMergeJoin) -> Step:
    from mrcore.engine.functions.operator_functions import JoinedRows

    return "flat_map", JoinedRows(join)


def _column_values(values: row_conversions.ColumnValues) -> Step:
    from mrcore.engine.functions.row_functions import ColumnOf

    return "flat_map", ColumnOf(values.name)


def _drop_other_keys(drop: row_conversions.DropOtherKeys) -> Step:
    from mrcore.engine.functions.known_columns import KnownColumns

    return "map_record", KnownColumns(drop.columns)


def _pack_other_keys(pack: row_conversions.PackOtherKeys) -> Step:
    from mrcore.engine.functions.other_keys import CarriedKeys, KeysAlsoAsText, KeysAsText

    if pack.is_reversible:
        return "map", CarriedKeys(pack.columns)
    return "map", KeysAlsoAsText(pack.columns) if pack.keeps else KeysAsText(pack.columns)


def _select_with_other_keys(step: row_conversions.SelectWithOtherKeys) -> Step:
    from mrcore.engine.functions.other_keys import SelectedWithKeys
    from mrcore.engine.functions.row_functions import Computed

    return "map", SelectedWithKeys(Computed(step.select.columns, keeps=False), step.known)


def _match_other_keys(match: row_conversions.MatchOtherKeys) -> Step:
    from mrcore.engine.functions.other_keys import MatchedKeys

    return "map", MatchedKeys(match.columns, (), match.ignored, match.refused)


def _restore_other_keys(restore: row_conversions.RestoreOtherKeys) -> Step:
    """Returns a map step that restores each row's JSON fields that are not in the schema.

    An earlier step packed these fields into one text column, to carry them through column-based steps.
    """
    from mrcore.engine.functions.other_keys import RestoredKeys

    return "map", RestoredKeys(restore.columns)


def _divide_into_folders(divide: row_conversions.DivideIntoFolders) -> Step:
    from mrcore.engine.functions.folder_rows import FolderRow

    return "map", FolderRow(divide.by)


def _encode_rows(encode: row_conversions.EncodeRows) -> Step:
    from mrcore.engine.functions.row_functions import line_of
    from mrcore.kernels.values.cell_types import is_cell

    if encode.format == "text":  # the task's output checks each value, and ends its line
        return "map", itemgetter(encode.columns[0].name)
    if any(is_cell(column.type) for column in encode.columns):  # only column files have cell types
        from mrcore.engine.functions.cell_lines import CellLine

        return "map", CellLine(encode.columns)
    return "map", line_of(encode.format, encode.columns)


def _tokenize(tokenize: text.Tokenize) -> Step:
    from mrcore.engine.functions.elements import TokensOf

    return "flat_map", TokensOf(tokenize.keys)


def _parse_lines(parse: text.ParseLines) -> Step:
    from mrcore.engine.functions.native_lines import parser_of

    return "map", parser_of(parse)


def _user_function(call: user_functions.PythonFunction) -> Step:
    return call.kind, call.function.value


def _row_batches(call: user_functions.MapRowBatches) -> Step:
    return "batches", call.function.value


def _own_step(operator: Builtin | SortKey) -> Step:
    return operator.python_step()


OPERATORS: dict[str, Implementation] = {
    "where": Implementation("mrcore.engine.operators.row_spec.Where", _where),
    "select": Implementation("mrcore.engine.operators.row_spec.Select", _select),
    "explode": Implementation("mrcore.engine.operators.row_spec.Explode", _explode),
    "lookup": Implementation("mrcore.engine.operators.row_spec.Lookup", _lookup),
    "clock": Implementation("mrcore.engine.operators.row_spec.Clock", _clock),
    "excluding clock": Implementation("mrcore.engine.operators.row_spec.ExcludingClock", _clock),
    "windows": Implementation("mrcore.engine.operators.row_spec.Windows", _windows),
    "months": Implementation("mrcore.engine.operators.row_spec.MonthWindows", _windows),
    "late": Implementation("mrcore.engine.operators.row_spec.TooLate", _too_late),
    "shuffle key": Implementation("mrcore.engine.operators.row_shuffles.ShuffleKey", _shuffle_key),
    "sort": Implementation("mrcore.engine.operators.row_shuffles.RowSort", _row_sort),
    "top": Implementation("mrcore.engine.operators.row_shuffles.GroupTopN", _group_top_n),
    "join": Implementation("mrcore.engine.operators.row_shuffles.SortMergeJoin", _sort_merge_join),
    "column values": Implementation("mrcore.engine.operators.row_conversions.ColumnValues", _column_values),
    "drop other keys": Implementation("mrcore.engine.operators.row_conversions.DropOtherKeys", _drop_other_keys),
    "pack other keys": Implementation("mrcore.engine.operators.row_conversions.PackOtherKeys", _pack_other_keys),
    "restore other keys": Implementation(
        "mrcore.engine.operators.row_conversions.RestoreOtherKeys", _restore_other_keys
    ),
    "select with other keys": Implementation(
        "mrcore.engine.operators.row_conversions.SelectWithOtherKeys", _select_with_other_keys
    ),
    "match other keys": Implementation("mrcore.engine.operators.row_conversions.MatchOtherKeys", _match_other_keys),
    "folders": Implementation("mrcore.engine.operators.row_conversions.DivideIntoFolders", _divide_into_folders),
    "encode rows": Implementation("mrcore.engine.operators.row_conversions.EncodeRows", _encode_rows),
    "tokenize": Implementation("mrcore.engine.operators.text.Tokenize", _tokenize),
    "parse lines": Implementation("mrcore.engine.operators.text.ParseLines", _parse_lines),
    "function": Implementation("mrcore.engine.operators.user_functions.PythonFunction", _user_function),
    "row batches": Implementation("mrcore.engine.operators.user_functions.MapRowBatches", _row_batches),
    "sort key": Implementation("mrcore.engine.functions.sort_keys.SortKey", _own_step),
    "builtin": Implementation("mrcore.engine.functions.builtins.Builtin", _own_step),
}
"""The operators that tasks can chain, by struct tag. A task imports only those that its stage uses."""
