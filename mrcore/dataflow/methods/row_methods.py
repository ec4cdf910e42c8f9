"""Implements Polars-style row methods, such as ``sort()`` and ``unique()``, by composing plan nodes."""

from __future__ import annotations

import re
from typing import Any

from mrcore.base.notes import rewritten_notes
from mrcore.dataflow.arguments import flags_per_sort_key
from mrcore.dataflow.expr.expressions import Expr
from mrcore.dataflow.expr.selection import column_names, existing_names, expressions_of
from mrcore.engine.expr.expressions import Call, Col, Lit
from mrcore.errors import UsageError
from mrcore.plan import nodes
from mrcore.plan.json_keys import ALL_KEYS, comparing_keys, may_have_extra_keys, needing_keys
from mrcore.plan.partition_wise import partition_wise
from mrcore.plan.properties import columns_of, has_all_columns, schema_of
from mrcore.plan.schemas import NO_COLUMNS, unused_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from mrcore.dataflow.dataset import Dataset
    from mrcore.formats.row_form import Column

    Rows = Dataset[Any]

NUMBERS = ("int", "uint", "float", "decimal")  # the prefixes of numeric type names
KEEPS = ("any", "first", "last", "none")
_ZEROS: dict[str, Any] = {"string": "", "binary": b"", "bool": False, "date": "1970-01-01", "timestamp": "1970-01-01"}
_ZEROS["uuid"] = "0" * 32


def column(name: str) -> Expr:
    """Returns an expression for the column with exactly this name, which is never interpreted as a pattern."""
    return Expr(Col(name))


def with_parsed_numbers(rows: nodes.Node, values: Any) -> Expr:
    """Wraps an expression as an ``Expr``, and parses it if it is a text column of numbers, such as ``9, NA``.

    A plain copy of such a column would no longer be recognized as numeric.
    """
    source = (schema_of(rows) or NO_COLUMNS).get(values.name) if type(values) is Col else None
    return Expr(values) * 1 if source and source.numbers and (source.markers or source.separators) else Expr(values)


def as_key(rows: nodes.Node, name: str) -> Expr:
    """Returns a column for use as a key, in which markers such as ``NA`` are ordinary values instead of nulls."""
    source = (schema_of(rows) or NO_COLUMNS).get(name)
    if source is None or not (source.type == "string" or (source.type == "json" and source.markers)):
        return column(name)
    return Expr(Call("to_text" if source.type == "string" else "json_key", (Col(name),)))


def null_of(like: Column) -> Expr:
    """Returns a null literal with the type of the column ``like``."""
    return Expr(Lit(None, like.type))


def split_null_flag(values: Expr, kind: str) -> tuple[Expr, Expr]:
    """Splits values of type ``kind`` into two non-null expressions: a null flag, and the value or a zero."""
    zero = Expr(Lit("", kind)) if kind == "json" else _ZEROS.get(kind, 0)
    return values.is_null().cast(int), values.fill_null(zero)


def new_name(rows: Rows, name: str, *reserved: str) -> str:
    """Returns a name for a temporary column that collides with neither the existing columns nor ``reserved``."""
    return unused_name(name, (*(schema_of(rows.plan) or ()), *reserved))


def project_columns(method: str, rows: Rows, names: Mapping[str, str]) -> Rows:
    """Selects and renames columns; ``names`` maps new names to old ones. Extra JSON keys are passed on."""
    from mrcore.plan.json_keys import without_extra_keys

    if not names:
        raise UsageError(f"{method}() would leave no column: keep at least one")
    source = without_extra_keys(rows.plan, columns_of(rows.plan) or ())
    return type(rows)(nodes.SelectRemaining(source, tuple([(new, Col(old)) for new, old in names.items()])))


def restore_columns(rows: Rows, names: Sequence[str]) -> Rows:
    """Returns the rows with exactly the columns ``names``, in that order, which drops any temporary columns."""
    return (
        rows
        if column_names("select", rows.plan) == [*names]
        else project_columns("select", rows, {n: n for n in names})
    )


def renamed(rows: Rows, mapping: Mapping[str, str] | Callable[[str], str], *, strict: bool) -> Rows:
    """Implements :meth:`mrcore.Dataset.rename`."""
    names = column_names("rename", rows.plan)
    if not callable(mapping):
        if not hasattr(type(mapping), "keys") or (strict and not all(isinstance(old, str) for old in mapping)):
            raise UsageError(f"rename() needs a dict, as in rename({{'old': 'new'}}), or a function, got {mapping!r}")
        existing_names("rename", rows.plan, [column(name) for name in mapping], strict=strict)
    old_by_new: dict[str, str] = {}
    for old in names:
        new = mapping(old) if callable(mapping) else mapping.get(old, old)
        if not isinstance(new, str) or new in old_by_new:
            raise UsageError(f"cannot rename {old!r} to {new!r}: the new name must be a str, and must be unique")
        old_by_new[new] = old
    late_names = (
        ALL_KEYS if callable(mapping) else [rf"^{re.escape(str(old))}\Z" for old in mapping if old not in names]
    )
    return project_columns("rename", type(rows)(needing_keys(rows.plan, late_names, only_whole=True)), old_by_new)


def sorted_rows(rows: Rows, keys: Sequence[Any], descending: Any, nulls_last: Any) -> Rows:
    """Implements :meth:`mrcore.Dataset.sort` for rows."""
    names = column_names("sort", rows.plan)
    sort_keys = expressions_of("sort", rows.plan, keys)
    if not sort_keys:
        raise UsageError(f"sort() of rows needs columns, as in sort({''.join(names[:1])!r})")
    computed = dict[str, Expr]()
    order = dict[str, bool]()
    flags = [
        flags_per_sort_key(descending, len(sort_keys), "descending"),
        flags_per_sort_key(nulls_last, len(sort_keys), "nulls_last"),
    ]
    for number, (key, descends, has_nulls_last) in enumerate(zip(sort_keys, *flags, strict=True), 1):
        # sort_by() treats null as the smallest value, so any other placement needs an extra key.
        if descends != has_nulls_last and not _is_never_null(rows.plan, key):
            name = new_name(rows, f"null {number}")
            computed[name] = with_parsed_numbers(rows.plan, key).is_null().cast(int)
            order[name] = not has_nulls_last
        if type(key) is not Col:
            computed[name := new_name(rows, f"key {number}")] = Expr(key)
        order.setdefault(key.name if type(key) is Col else name, descends)
    rows = rows.with_columns(**computed) if computed else rows
    return restore_columns(rows.sort_by(*order, descending=[*order.values()]), names)


def _is_never_null(rows: nodes.Node, key: Any) -> bool:
    """Whether ``key`` is a counting aggregate of the ``group_by`` that produced the rows, and so cannot be null."""
    aggregates = rows.aggregates if isinstance(rows, nodes.GroupBy) else ()
    return any(key == Col(aggregate.name) and aggregate.definition.returns == "int" for aggregate in aggregates)


def numbered(rows: Rows, *, shows_order: bool = False) -> tuple[Rows, str]:
    """Adds a temporary column with each row's position. Returns the rows and the name of that column.

    Args:
        shows_order: true if the result depends on the position values, and false if they are used only for sorting.
    """
    name = new_name(rows, "row number")
    indexed = rows.with_row_index(name)
    return indexed if shows_order else type(rows)(nodes.RowPosition(indexed.plan.inputs[0], name)), name


def by_position(rows: Rows, name: str) -> Rows:
    """Sorts rows by a position column that :func:`numbered` added. Its values must be unique."""
    return type(rows)(nodes.PositionOrder(rows.plan, ((name, False),)))


def per_partition(rows: Rows, keys: Iterable[str], purpose: object, change: Callable[[Rows], Rows]) -> Rows:
    """Returns ``change(rows)``, marked so that the optimizer may push a filter on ``keys`` below those steps.

    ``change`` must process each group of rows with equal ``keys`` independently. ``purpose`` is any value that
    distinguishes calls which add different steps to the same rows.
    """
    dataset = type(rows)
    return dataset(partition_wise(rows.plan, keys, purpose, lambda begin: change(dataset(begin)).plan))


def unique_rows(rows: Rows, subset: Any, keep: str, *, maintain_order: bool) -> Rows:
    """Implements :meth:`mrcore.Dataset.unique`."""
    if keep not in KEEPS:
        raise UsageError(f"unique(keep={keep!r}): use one of {', '.join(map(repr, KEEPS))}")
    names = column_names("unique", rows.plan)
    if subset is None and keep != "none" and not maintain_order and _are_scalars(rows):
        return rows.distinct()
    if subset is None and keep == "none":
        rows = type(rows)(needing_keys(rows.plan))
    if subset is None and may_have_extra_keys(rows.plan):
        rows = with_known_columns("unique", rows)
    keys = names if subset is None else existing_names("unique", rows.plan, [subset])
    if not keys:
        raise UsageError("unique() needs at least one column: omit subset for all columns")
    if not rows.plan.is_bounded:
        if keep == "none" or maintain_order:
            raise UsageError("unique() of a stream takes neither keep='none' nor maintain_order: remove the argument")
        aggregates = [
            column(name).last() if keep == "last" else column(name).first() for name in names if name not in keys
        ]
        return restore_columns(rows.group_by(*keys).agg(aggregates), names)
    options = (keep, maintain_order, subset is None)
    return per_partition(rows, keys, ("unique", tuple(keys), *options), lambda part: _one_per_key(part, keys, *options))


def _one_per_key(rows: Rows, keys: Sequence[str], keep: str, maintain_order: bool, is_whole_row: bool) -> Rows:
    """Keeps the first or the last row of each key, or with ``keep="none"`` the rows whose key occurs once."""
    names = column_names("unique", rows.plan)
    order = keys[0]  # all rows of a group tie on this column, so the first row wins
    if keep == "last" or maintain_order:
        rows, order = numbered(rows)
    groups = rows.group_by(*keys)  # this call also validates the keys
    if keep == "none":
        count = new_name(rows, "rows")
        unique_keys = groups.len(count).where(column(count) == 1)
        result = _with_keys_in(rows, unique_keys, keys)
    else:
        best = nodes.Best(rows.plan, tuple(keys), ((order, keep == "last"),), 1)
        result = type(rows)(comparing_keys(best) if is_whole_row else best)
    return restore_columns(by_position(result, order) if maintain_order else result, names)


def _are_scalars(rows: Rows) -> bool:
    """Whether no column holds JSON values, such as lists or objects."""
    return all(field.type != "json" for field in columns_of(rows.plan) or ())


def _with_keys_in(left: Rows, right: Rows, keys: Sequence[str]) -> Rows:
    """Returns the left rows whose key also occurs on the right: a semi join in which null equals null."""
    schema = schema_of(right.plan) or NO_COLUMNS
    names = column_names("join", right.plan)
    parts: list[Expr] = []
    for key in keys:
        values = as_key(right.plan, key)
        parts += split_null_flag(values, schema[key].type if type(values.made) is Col else "string")
    on = {new_name(left, f"join key {number}", *names): part for number, part in enumerate(parts, 1)}
    right = right.select(*[column(name) for name in names if name not in keys], **on)
    return left.with_columns(**on).join(right, [*on], "semi").drop([column(name) for name in on])


def full_join_with_both_keys(
    left: Rows, right: Rows, keys: Sequence[Sequence[str]], suffix: str, maintain_order: str
) -> Rows:
    """Returns an outer join that keeps the keys of both sides."""
    names = column_names("join", right.plan)
    # First plan a join of the keys alone, so that errors and notes name the user's columns, not the copies below.
    left_keys = left.select(map(column, dict.fromkeys(keys[0])))
    left_keys.join(right.select(map(column, dict.fromkeys(keys[1]))), how="outer", left_on=keys[0], right_on=keys[1])
    on = [new_name(left, f"join key {index + 1}", *names) for index in range(len(keys[0]))]
    left, right = [
        rows.with_columns(**dict(zip(on, map(column, side_keys), strict=True)))
        for rows, side_keys in zip((left, right), keys, strict=True)
    ]
    with rewritten_notes(lambda text: ""):
        joined = left.join(right, on, "outer", suffix=suffix, maintain_order=maintain_order or None)
    return joined.drop(map(column, on))


def cross_join(left: Rows, right: Rows, suffix: str, maintain_order: str) -> Rows:
    """Returns the Cartesian product of two datasets. It handles only columns, and no extra JSON keys."""
    left, right = [type(rows)(needing_keys(rows.plan, only_whole=True)) for rows in (left, right)]
    left, right = [rows if has_all_columns(rows.plan) else with_known_columns("join", rows) for rows in (left, right)]
    pairs = nodes.Join(left.plan, right.plan, (), (), "cross", suffix, maintain_order=maintain_order)
    return with_known_columns("join", type(left)(pairs))


def with_known_columns(method: str, rows: Rows) -> Rows:
    """Adds a projection that names all known columns, so that a text scan validates the values of each one."""
    return project_columns(method, rows, {name: name for name in column_names(method, rows.plan)})


def sampled(rows: Rows, count: int, seed: int) -> Rows:
    """Returns ``count`` rows in random order: the rows whose positions have the smallest hashes."""
    column_names("sample", rows.plan)
    rows, position_column = numbered(rows)
    return (
        rows.with_columns(column(position_column).hash(seed))
        .sort_by(position_column)
        .limit(count)
        .drop(column(position_column))
    )


def concatenated(parts: list[Rows], how: str) -> Rows:
    """Implements :func:`mrcore.concat`."""
    if how.removesuffix("_relaxed") not in ("vertical", "diagonal"):
        remedy = "use 'vertical' or 'diagonal'; to add columns, join on the column of with_row_index()"
        raise UsageError(f"concat(how={how!r}): {remedy}")
    if how.startswith("diagonal"):
        all_columns = {field.name: field for rows in parts for field in columns_of(rows.plan) or ()}
        for index, rows in enumerate(parts):
            names = column_names("concat", rows.plan)
            missing = {name: null_of(field) for name, field in all_columns.items() if name not in names}
            parts[index] = restore_columns(rows.with_columns(**missing) if missing else rows, [*all_columns])
    return parts[0].union(*parts[1:])


def filled(rows: Rows, value: Any) -> Rows:
    """Implements :meth:`mrcore.Dataset.fill_null`."""
    type_prefixes = {bool: ("bool",), int: NUMBERS, float: NUMBERS, str: ("string",)}.get(type(value))
    if type_prefixes is None:
        remedy = "for anything else write with_columns(mr.col('a').fill_null(...))"
        raise UsageError(f"fill_null() of rows needs a number, a str or a bool, got {value!r}: {remedy}")
    column_names("fill_null", rows.plan)
    names = [
        field.name for field in columns_of(rows.plan) or () if (field.numbers or field.type).startswith(type_prefixes)
    ]
    replacements = [column(name).fill_null(value) for name in names]
    return rows.with_columns(replacements) if replacements else rows
