"""The options that choose and arrange rows: ``--where``, ``--select``, ``--unique``, ``--sort`` and ``--sample``.

Each option maps to a call of the dataset API. They apply in that order, whatever their order on the command line.
"""

from __future__ import annotations

import argparse
import re

from mrcore.base.shell import quote
from mrcore.errors import UsageError, did_you_mean, missing_column, wrong_column_type

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence
    from typing import Any

    from mrcore.cli.parser import Parser
    from mrcore.dataflow.dataset import Dataset

    Rows = Dataset[Any]

CONDITIONS_HELP = """\
conditions (--where), as in SQL:
  amount > 9 and (country = 'DE' or not paid)    also == != <> < <= >=
  country in ('DE', 'FR'), year between 2020 and 2025, note is not null
  name like 'A%', "unit price" * 2 > 9, day >= '2026-01-31'
  functions: abs length lower upper date year month day hour minute
"""
STEPS_HELP = f"""\
Options apply in this fixed order: --where, --select, --unique, --sort, --sample. Only --sort reorders rows. The sort is
stable, and treats null as the smallest value. --sample picks the same rows for the same input and --seed, with any
number of workers.

{CONDITIONS_HELP}"""
_HASHES = 1 << 63  # the number of values of Expr.hash(), and of its seeds
_ROWS_MAX = 1 << 62  # more rows than any input has; plans store counts in 64 bits


def add_where(group: argparse._ActionsContainer) -> None:
    """Adds ``--where``."""
    group.add_argument(
        "--where", action="append", default=[], metavar="CONDITION", help="keep only rows that match; repeatable"
    )


def add_select(group: argparse._ActionsContainer) -> None:
    """Adds ``--select``."""
    group.add_argument(
        "--select", action="append", default=[], metavar="COLUMN", help="keep these columns in this order, such as a,b"
    )


def add_row_steps(parser: Parser) -> None:
    """Adds ``--where``, ``--select``, ``--unique``, ``--sort``, ``--sample`` and ``--seed``."""
    group = parser.common
    add_where(group)
    add_select(group)
    group.add_argument("--unique", action="store_true", help="remove duplicate rows, keeping the first")
    group.add_argument(
        "--sort", action="append", default=[], metavar="COLUMN[:desc]", help="sort by these columns, such as a,b:desc"
    )
    group.add_argument(
        "--sample", metavar="N[%]", help="keep N random rows; with %%, keep each row with that probability"
    )
    group.add_argument("--seed", type=int, metavar="N", help="random seed for --sample (default: 0)")


def check_row_steps(arguments: argparse.Namespace) -> None:
    """Validates ``--sample`` and ``--seed``, before any input is read."""
    if arguments.sample is not None:
        sample_size(arguments.sample)
    elif arguments.seed is not None:
        raise UsageError("--seed applies only to a sample: add --sample N, or remove --seed")


def needs_all_rows(arguments: argparse.Namespace) -> str:
    """Returns the first option in use that needs the whole input (``--unique``, ``--sort``, ``--sample``), or ""."""
    flags = {"--unique": arguments.unique, "--sort": arguments.sort, "--sample": arguments.sample is not None}
    return next((flag for flag, is_set in flags.items() if is_set), "")


def with_row_steps(rows: Rows, arguments: argparse.Namespace) -> Rows:
    """Returns ``rows`` with ``--where``, ``--select``, ``--unique``, ``--sort`` and ``--sample`` applied.

    Raises:
        UsageError: an option names a column that does not exist or has an unsuitable type.
    """
    input_columns = field_names(rows)
    rows = selected(filtered(rows, arguments.where), arguments.select)
    order = _order_of(rows, arguments.sort, input_columns)
    if not rows.columns:  # the input is empty
        return rows
    if arguments.unique:
        rows = _unique(rows, is_sorted_later=all(name in order for name in rows.columns))
    return _sorted(rows, order) if arguments.sample is None else _sorted_sample(rows, arguments, order)


def filtered(rows: Rows, conditions: Sequence[str]) -> Rows:
    """Returns the rows that meet all conditions of ``--where``."""
    for text in conditions:
        from mrcore.cli.rows.condition import parse_condition
        from mrcore.plan.json_keys import may_have_extra_keys

        rows = rows.where(
            parse_condition(text, field_names(rows), rows.where, may_have_more=may_have_extra_keys(rows.plan))
        )
    return rows


def selected(rows: Rows, given: Sequence[str]) -> Rows:
    """Returns ``rows`` with only the columns named by ``--select``, or unchanged if there is no such option."""
    if not given:
        return rows
    from mrcore.dataflow.methods.row_methods import column

    available = field_names(rows)
    names = split_names(given, available)
    for name in names:
        check_column("--select", name, available, rows)
        if names.count(name) > 1:
            raise UsageError(f"--select has the column {name!r} twice: name it once")
    return rows.select(*map(column, names))  # select() would treat a plain name such as * as a pattern


def field_names(rows: Rows) -> list[str]:
    """Returns the names of the columns, and those of the fields inside them, such as ``user.name``."""
    from mrcore.plan.properties import fields_of

    return [column.name for column in fields_of(rows.plan) or ()]


def split_names(given: Sequence[str], columns: Collection[str]) -> list[str]:
    """Splits option values at commas into column names. A value that is itself a column name is not split."""
    parts = [part for text in given for part in ([text] if text in columns else text.split(","))]
    return [part if part in columns else part.strip() for part in parts]


def name_and_direction(text: str, columns: Collection[str]) -> tuple[str, str]:
    """Parses a ``--sort`` term into its column and its direction: "asc", "desc", or "" if none is given."""
    if text in columns:
        return text, ""
    stem, _, last = text.replace(":", " ").rpartition(" ")
    if last.lower() in ("asc", "desc"):
        return text[: len(stem)].strip(), last.lower()
    return (text[1:], "desc") if text.startswith("-") else (text, "")


def sample_size(text: str) -> int | float:
    """Returns the value of ``--sample``: a number of rows as an int, or a probability as a float.

    Raises:
        UsageError: the text is neither a row count nor a percentage up to 100.
    """
    if re.fullmatch(r"[0-9]{1,100}", text):
        return min(int(text), _ROWS_MAX)
    if re.fullmatch(r"([0-9]+\.?[0-9]*|\.[0-9]+)%", text) and float(text[:-1]) <= 100:
        return float(text[:-1]) / 100
    percentage = f"{100 * float(text):g}%" if re.fullmatch(r"0?\.[0-9]{1,4}", text) else "10%"
    remedy = f"write a number of rows, such as 1000, or a percentage up to 100, such as {percentage}"
    raise UsageError(f"invalid --sample {text!r}: {remedy}")


def check_column(flag: str, name: str, known: Sequence[str], rows: Rows) -> None:
    """Raises UsageError, with a suggestion, if the column ``name`` passed to the option ``flag`` does not exist."""
    if name in known:
        return
    from mrcore.cli.rows.condition import late_key_remedy
    from mrcore.plan.json_keys import may_have_extra_keys

    remedy = (
        f"the columns are {', '.join(known)}" if known else "the input has no rows: state its columns with --schema"
    )
    if known and may_have_extra_keys(rows.plan):
        remedy += f"; {late_key_remedy(name)}"
    if name.isdecimal() and 0 < int(name[:9]) <= len(known):  # a column position, as in cut
        raise missing_column(
            f"{flag}: no column {name!r}: write its name, {quote(known[int(name) - 1])}, not its position"
        )
    raise missing_column(f"{flag}: no column {name!r}{did_you_mean(name, known, remedy)}")


def _order_of(rows: Rows, sort_options: Sequence[str], input_columns: Sequence[str]) -> dict[str, bool]:
    """Parses ``--sort`` into a dict that maps each sort column, in order, to whether it is descending.

    ``input_columns`` are the columns before ``--select`` was applied.
    """
    available = field_names(rows)
    order: dict[str, bool] = {}
    for text in split_names(sort_options, input_columns):
        name, direction = name_and_direction(text, input_columns)
        if name in input_columns and name not in available:
            raise UsageError(f"--sort applies after --select, which drops the column {name!r}: add it to --select")
        if name not in available and (stem := name.rpartition(":")[0]) in available:
            raise UsageError(
                f"invalid --sort {quote(text)}: write {quote(f'{stem}:asc')} or {quote(f'{stem}:desc')}; the column's "
                "type determines how it sorts"
            )
        check_column("--sort", name, available, rows)
        _check_comparable("--sort", rows, name, "choose another column")
        order.setdefault(name, direction == "desc")
    return order


def _unique(rows: Rows, *, is_sorted_later: bool) -> Rows:
    """Returns ``rows`` without duplicates, keeping each first occurrence.

    Restoring the input order costs a sort. ``is_sorted_later`` skips it, for rows that are then sorted by all columns.
    """
    for name in rows.columns:
        _check_comparable("--unique", rows, name, "leave it out with --select")
    from mrcore.dataflow.methods.row_methods import column
    from mrcore.plan.json_keys import may_have_extra_keys
    from mrcore.plan.properties import columns_of

    # With an explicit subset, the first of each set of duplicates passes through intact, so its floats can be written
    # with their original text.
    has_spellings = any(field.type == "float" and field.guessed for field in columns_of(rows.plan) or ())
    subset: Any = list(map(column, rows.columns)) if has_spellings and not may_have_extra_keys(rows.plan) else None
    return rows.unique(subset, maintain_order=not is_sorted_later)


def _check_comparable(flag: str, rows: Rows, name: str, remedy: str) -> None:
    """Raises UsageError for ``--sort`` or ``--unique`` if a column's values cannot be compared, such as objects."""
    from mrcore.dataflow.methods.column_checks import check_keys_of, order_of

    try:
        if flag == "--sort":
            order_of(flag, rows.plan, [name], descending=False)
        else:
            check_keys_of(rows.plan, [name])
    except UsageError:
        fields = [field for field in field_names(rows) if field.startswith(f"{name}.")]
        field_hint = f", or name a field of it, such as {quote(fields[-1])}" if fields else ""
        raise wrong_column_type(
            f"{flag} cannot compare the values of {name!r}, which are not scalar: {remedy}{field_hint}", name
        ) from None


def _sorted(rows: Rows, order: Mapping[str, bool]) -> Rows:
    return rows.sort_by(*order, descending=list(order.values())) if order else rows


def _sorted_sample(rows: Rows, arguments: argparse.Namespace, order: Mapping[str, bool]) -> Rows:
    """Returns the ``--sample`` of the rows, sorted by ``order``. For a count N, it has the rows of ``sample(n=N)``.

    Sampling first and sorting afterwards is equivalent to the reverse, and has fewer rows to sort.
    """
    from mrcore.dataflow.methods.row_methods import column, new_name, project_columns, with_known_columns

    size = sample_size(arguments.sample)
    seed = arguments.seed or 0
    # After the shuffle for --unique, sample() would call Python for each row.
    if isinstance(size, float) and not arguments.unique:
        return _sorted(rows.sample(size, seed), order)
    # Native code can number rows only if they have no JSON keys outside the schema. Nested fields in the sort key
    # therefore become columns first.
    names = rows.columns
    if fields := [column(name) for name in order if name not in names]:
        rows = rows.with_columns(*fields)
    rows = with_known_columns("sample", rows)
    position = new_name(rows, "row number")
    rank = new_name(rows, "random rank")
    rows = rows.with_row_index(position)
    random = column(position).hash(seed % _HASHES)
    if isinstance(size, float):
        sample = _sorted(rows.where(random <= int(size * _HASHES) - 1), order)
    else:
        sample = rows.with_columns(random.alias(rank)).sort_by(rank).limit(size)
        sample = _sorted(sample, {**order, position: False})
    return project_columns("sample", sample, {name: name for name in names})
