"""Builds the methods on rows that Polars has, such as ``sort()`` and ``unique()``, from the steps of a plan."""

from __future__ import annotations

from typing import Any

from mrcore.base.notes import rewritten_notes
from mrcore.dataflow.arguments import flag_for_each
from mrcore.dataflow.expr.expressions import Expr
from mrcore.dataflow.expr.selection import column_names, existing_names, expressions_of
from mrcore.engine.expr.expressions import Call, Col, Lit
from mrcore.errors import UsageError
from mrcore.plan import nodes
from mrcore.plan.json_keys import may_have_more
from mrcore.plan.partition_wise import partition_wise
from mrcore.plan.properties import columns_of, has_all_columns, schema_of
from mrcore.plan.schemas import NO_COLUMNS, unused_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from mrcore.dataflow.dataset import Dataset
    from mrcore.formats.row_form import Column

    Rows = Dataset[Any]

NUMBERS = ("int", "uint", "float", "decimal")  # begin the names of types
KEEPS = ("any", "first", "last", "none")
_ZEROS: dict[str, Any] = {"string": "", "binary": b"", "bool": False, "date": "1970-01-01", "timestamp": "1970-01-01"}
_ZEROS["uuid"] = "0" * 32


def column(name: str) -> Expr:
    """Returns the column of exactly this name."""
    return Expr(Col(name))


def as_read(rows: nodes.Node, values: Any) -> Expr:
    """Returns an expression; of a text column of numbers, such as ``9, NA``, its numbers, which copies would lose."""
    found = (schema_of(rows) or NO_COLUMNS).get(values.name) if type(values) is Col else None
    return Expr(values) * 1 if found and found.numbers and (found.markers or found.separators) else Expr(values)


def as_key(rows: nodes.Node, name: str) -> Expr:
    """Returns a column in which only null is null: as keys, ``NA`` and other markers are values of their own."""
    source = (schema_of(rows) or NO_COLUMNS).get(name)
    if source is None or not (source.type == "string" or (source.type == "json" and source.markers)):
        return column(name)
    return Expr(Call("to_text" if source.type == "string" else "json_key", (Col(name),)))


def null_of(like: Column) -> Expr:
    """Returns a null of the type of a column."""
    return Expr(Lit(None, like.type))


def apart_from_nulls(values: Expr, kind: str) -> tuple[Expr, Expr]:
    """Returns two expressions without nulls that together tell the same as values of a type."""
    zero = Expr(Lit("", kind)) if kind == "json" else _ZEROS.get(kind, 0)
    return values.is_null().cast(int), values.fill_null(zero)


def new_name(rows: Rows, name: str, *taken: str) -> str:
    """Returns the name of a temporary column."""
    return unused_name(name, (*(schema_of(rows.plan) or ()), *taken))


def with_only(method: str, rows: Rows, names: Mapping[str, str]) -> Rows:
    """Returns rows of some columns, by their new names. A note tells of JSON keys that no column has."""
    from mrcore.plan.json_keys import without_others

    if not names:
        raise UsageError(f"{method}() would leave no column: keep at least one")
    known = without_others(rows.plan, columns_of(rows.plan) or ())
    return type(rows)(nodes.SelectRemaining(known, tuple([(new, Col(old)) for new, old in names.items()])))


def restored(rows: Rows, names: Sequence[str]) -> Rows:
    """Returns rows without their temporary columns."""
    return rows if column_names("select", rows.plan) == [*names] else with_only("select", rows, {n: n for n in names})


def renamed(rows: Rows, mapping: Mapping[str, str] | Callable[[str], str], *, strict: bool) -> Rows:
    """Implements :meth:`mrcore.Dataset.rename`."""
    names = column_names("rename", rows.plan)
    if not callable(mapping):
        if not hasattr(type(mapping), "keys") or (strict and not all(isinstance(old, str) for old in mapping)):
            raise UsageError(f"rename() needs a dict, as in rename({{'old': 'new'}}), or a function, got {mapping!r}")
        existing_names("rename", rows.plan, [column(name) for name in mapping], strict=strict)
    made: dict[str, str] = {}
    for old in names:
        new = mapping(old) if callable(mapping) else mapping.get(old, old)
        if not isinstance(new, str) or new in made:
            raise UsageError(f"rename() of {old!r} to {new!r}: each column needs a str that no other column has")
        made[new] = old
    return with_only("rename", rows, made)


def sorted_rows(rows: Rows, keys: Sequence[Any], descending: Any, nulls_last: Any) -> Rows:
    """Implements :meth:`mrcore.Dataset.sort` for rows."""
    names = column_names("sort", rows.plan)
    found = expressions_of("sort", rows.plan, keys)
    if not found:
        raise UsageError(f"sort() of rows needs columns, as in sort({''.join(names[:1])!r})")
    computed = dict[str, Expr]()
    order = dict[str, bool]()
    flags = [flag_for_each(descending, len(found), "descending"), flag_for_each(nulls_last, len(found), "nulls_last")]
    for at, (key, descends, is_last) in enumerate(zip(found, *flags, strict=True), 1):
        if descends != is_last and not _is_never_null(rows.plan, key):  # sort_by() takes null for the smallest value
            name = new_name(rows, f"null {at}")
            computed[name] = as_read(rows.plan, key).is_null().cast(int)
            order[name] = not is_last
        if type(key) is not Col:
            computed[name := new_name(rows, f"key {at}")] = Expr(key)
        order.setdefault(key.name if type(key) is Col else name, descends)
    rows = rows.with_columns(**computed) if computed else rows
    return restored(rows.sort_by(*order, descending=[*order.values()]), names)


def _is_never_null(rows: nodes.Node, key: Any) -> bool:
    """Whether a column is a count of groups."""
    counts = rows.aggregates if isinstance(rows, nodes.GroupBy) else ()
    return any(key == Col(one.name) and one.definition.returns == "int" for one in counts)


def numbered(rows: Rows, *, shows_order: bool = False) -> tuple[Rows, str]:
    """Returns rows with a temporary column of their positions, and its name.

    Args:
        shows_order: the result depends on the positions themselves. Otherwise they only serve to sort by them.
    """
    name = new_name(rows, "row number")
    indexed = rows.with_row_index(name)
    return indexed if shows_order else type(rows)(nodes.RowPosition(indexed.plan.inputs[0], name)), name


def by_position(rows: Rows, name: str) -> Rows:
    """Sorts rows by a column of :func:`numbered`, in which no value may repeat."""
    return type(rows)(nodes.PositionOrder(rows.plan, ((name, False),)))


def per_partition(rows: Rows, keys: Iterable[str], purpose: object, change: Callable[[Rows], Rows]) -> Rows:
    """Applies steps that treat each partition of rows alone; see :func:`mrcore.plan.partition_wise.partition_wise`."""
    dataset = type(rows)
    return dataset(partition_wise(rows.plan, keys, purpose, lambda begin: change(dataset(begin)).plan))


def unique_rows(rows: Rows, subset: Any, keep: str, *, maintain_order: bool) -> Rows:
    """Implements :meth:`mrcore.Dataset.unique`."""
    if keep not in KEEPS:
        raise UsageError(f"unique(keep={keep!r}): use one of {', '.join(map(repr, KEEPS))}")
    names = column_names("unique", rows.plan)
    if subset is None and keep != "none" and not maintain_order and _are_scalars(rows):
        return rows.distinct()
    if subset is None and may_have_more(rows.plan):  # so that a note says which keys are not compared
        rows = with_known_columns("unique", rows)
    keys = names if subset is None else existing_names("unique", rows.plan, [subset])
    if not keys:
        raise UsageError("unique() needs at least one column: omit subset for all columns")
    if not rows.plan.is_bounded:
        if keep == "none" or maintain_order:
            raise UsageError("unique() of a stream takes neither keep='none' nor maintain_order: remove that")
        ends = [column(name).last() if keep == "last" else column(name).first() for name in names if name not in keys]
        return restored(rows.group_by(*keys).agg(ends), names)
    purpose = ("unique", tuple(keys), keep, maintain_order)
    return per_partition(rows, keys, purpose, lambda part: _one_per_key(part, keys, keep, maintain_order))


def _one_per_key(rows: Rows, keys: Sequence[str], keep: str, maintain_order: bool) -> Rows:
    names = column_names("unique", rows.plan)
    order = keys[0]  # in which the rows of a group tie, so the first one is taken
    if keep == "last" or maintain_order:
        rows, order = numbered(rows)
    groups = rows.group_by(*keys)  # which checks the keys
    if keep == "none":
        count = new_name(rows, "rows")
        once = groups.len(count).where(column(count) == 1)
        kept = _with_keys_in(rows, once, keys)
    else:
        kept = type(rows)(nodes.Best(rows.plan, tuple(keys), ((order, keep == "last"),), 1))
    return restored(by_position(kept, order) if maintain_order else kept, names)


def _are_scalars(rows: Rows) -> bool:
    return all(one.type != "json" for one in columns_of(rows.plan) or ())


def _with_keys_in(left: Rows, right: Rows, keys: Sequence[str]) -> Rows:
    """Returns the left rows whose key a right row has. Null equals null."""
    schema = schema_of(right.plan) or NO_COLUMNS
    names = column_names("join", right.plan)
    parts: list[Expr] = []
    for key in keys:
        values = as_key(right.plan, key)
        parts += apart_from_nulls(values, schema[key].type if type(values.made) is Col else "string")
    on = {new_name(left, f"join key {at}", *names): part for at, part in enumerate(parts, 1)}
    right = right.select(*[column(name) for name in names if name not in keys], **on)
    return left.with_columns(**on).join(right, [*on], "semi").drop([column(name) for name in on])


def join_apart(left: Rows, right: Rows, keys: Sequence[Sequence[str]], suffix: str, maintain_order: str) -> Rows:
    """Returns an outer join that keeps the keys of both sides."""
    names = column_names("join", right.plan)
    # A join of the keys alone reports any fault or note in the user's names, which the copies below do not have.
    left_keys = left.select(map(column, dict.fromkeys(keys[0])))
    left_keys.join(right.select(map(column, dict.fromkeys(keys[1]))), how="outer", left_on=keys[0], right_on=keys[1])
    on = [new_name(left, f"join key {at + 1}", *names) for at in range(len(keys[0]))]
    left, right = [
        rows.with_columns(**dict(zip(on, map(column, own), strict=True)))
        for rows, own in zip((left, right), keys, strict=True)
    ]
    with rewritten_notes(lambda text: ""):
        joined = left.join(right, on, "outer", suffix=suffix, maintain_order=maintain_order or None)
    return joined.drop(map(column, on))


def cross_join(left: Rows, right: Rows, suffix: str, maintain_order: str) -> Rows:
    """Returns each left row with each right one. Like ``drop()``, it has no keys of JSON outside the schema."""
    left, right = [rows if has_all_columns(rows.plan) else with_known_columns("join", rows) for rows in (left, right)]
    pairs = nodes.Join(left.plan, right.plan, (), (), "cross", suffix, maintain_order=maintain_order)
    return with_known_columns("join", type(left)(pairs))


def with_known_columns(method: str, rows: Rows) -> Rows:
    """Returns rows behind a projection that names all columns, so a scan of text checks the values of all."""
    return with_only(method, rows, {name: name for name in column_names(method, rows.plan)})


def sampled(rows: Rows, count: int, seed: int) -> Rows:
    """Returns so many rows in random order: those whose positions have the smallest hashes."""
    column_names("sample", rows.plan)
    rows, number = numbered(rows)
    return rows.with_columns(column(number).hash(seed)).sort_by(number).limit(count).drop(column(number))


def concatenated(parts: list[Rows], how: str) -> Rows:
    """Implements :func:`mrcore.concat`."""
    if how.removesuffix("_relaxed") not in ("vertical", "diagonal"):
        remedy = "use 'vertical' or 'diagonal'; to add columns, join on the column of with_row_index()"
        raise UsageError(f"concat(how={how!r}): {remedy}")
    if how.startswith("diagonal"):
        wanted = {one.name: one for rows in parts for one in columns_of(rows.plan) or ()}
        for at, rows in enumerate(parts):
            names = column_names("concat", rows.plan)
            missing = {name: null_of(one) for name, one in wanted.items() if name not in names}
            parts[at] = restored(rows.with_columns(**missing) if missing else rows, [*wanted])
    return parts[0].union(*parts[1:])


def filled(rows: Rows, value: Any) -> Rows:
    """Implements :meth:`mrcore.Dataset.fill_null`."""
    kinds = {bool: ("bool",), int: NUMBERS, float: NUMBERS, str: ("string",)}.get(type(value))
    if kinds is None:
        remedy = "for anything else write with_columns(mr.col('a').fill_null(...))"
        raise UsageError(f"fill_null() of rows needs a number, a str or a bool, got {value!r}: {remedy}")
    column_names("fill_null", rows.plan)
    names = [one.name for one in columns_of(rows.plan) or () if (one.numbers or one.type).startswith(kinds)]
    made = [column(name).fill_null(value) for name in names]
    return rows.with_columns(made) if made else rows
