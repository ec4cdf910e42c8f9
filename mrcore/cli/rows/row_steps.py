"""The options that choose and arrange rows: ``--where``, ``--select``, ``--unique``, ``--sort`` and ``--sample``.

Each is a call of the dataset API. They apply in that order, wherever they stand on the command line.
"""

from __future__ import annotations

import argparse
import re

from mrcore.errors import UsageError, did_you_mean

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
Row options apply in this order, wherever they stand: --where, --select, --unique, --sort, --sample. All but --sort keep
the order of the rows. --sort is stable, and null is its smallest value. A sample depends on the seed and the input, but
not on the workers.

{CONDITIONS_HELP}"""
_HASHES = 1 << 63  # the number of values of Expr.hash(), and of its seeds
_ROWS_MAX = 1 << 62  # more than any input has; plans have 64 bits for a count


def add_where(group: argparse._ActionsContainer) -> None:
    """Adds the option that filters rows."""
    group.add_argument(
        "--where", action="append", default=[], metavar="CONDITION", help="use only rows that meet it; repeatable"
    )


def add_select(group: argparse._ActionsContainer) -> None:
    """Adds the option that chooses columns."""
    group.add_argument(
        "--select", action="append", default=[], metavar="COLUMN", help="keep these columns in this order, such as a,b"
    )


def add_row_steps(parser: Parser) -> None:
    """Adds all of these options."""
    group = parser.common
    add_where(group)
    add_select(group)
    group.add_argument("--unique", action="store_true", help="keep only the first of equal rows")
    group.add_argument(
        "--sort", action="append", default=[], metavar="COLUMN[:desc]", help="sort by these columns, such as a,b:desc"
    )
    group.add_argument(
        "--sample", metavar="N[%]", help="keep N random rows; with %%, keep each row with that probability"
    )
    group.add_argument("--seed", type=int, metavar="N", help="selects another --sample (default: 0)")


def check_row_steps(arguments: argparse.Namespace) -> None:
    """Raises the usage errors that need no look at the input."""
    if arguments.sample is not None:
        sample_size(arguments.sample)
    elif arguments.seed is not None:
        raise UsageError("--seed applies only to a sample: add --sample N, or remove it")


def needs_all_rows(arguments: argparse.Namespace) -> str:
    """Returns the first given option that streams do not have; empty if there is none."""
    given = {"--unique": arguments.unique, "--sort": arguments.sort, "--sample": arguments.sample is not None}
    return next((flag for flag, is_given in given.items() if is_given), "")


def with_row_steps(rows: Rows, arguments: argparse.Namespace) -> Rows:
    """Returns the rows that the options of :func:`add_row_steps` leave.

    Raises:
        UsageError: an option names no column, or one of an unsuitable type.
    """
    read_names = field_names(rows)
    rows = selected(filtered(rows, arguments.where), arguments.select)
    order = _order_of(rows, arguments.sort, read_names)
    if not rows.columns:  # the input is empty
        return rows
    if arguments.unique:
        rows = _unique(rows, is_sorted_later=all(name in order for name in rows.columns))
    return _sorted(rows, order) if arguments.sample is None else _sorted_sample(rows, arguments, order)


def filtered(rows: Rows, conditions: Sequence[str]) -> Rows:
    """Returns the rows that meet all conditions of ``--where``."""
    for text in conditions:
        from mrcore.cli.rows.condition import parse_condition
        from mrcore.plan.json_keys import may_have_more

        rows = rows.where(parse_condition(text, field_names(rows), rows.where, may_have_more=may_have_more(rows.plan)))
    return rows


def selected(rows: Rows, given: Sequence[str]) -> Rows:
    """Returns the columns that the values of ``--select`` name; all if there are no values."""
    if not given:
        return rows
    from mrcore.dataflow.methods.row_methods import column

    known = field_names(rows)
    names = split_names(given, known)
    for name in names:
        check_column("--select", name, known, rows)
        if names.count(name) > 1:
            raise UsageError(f"--select has the column {name!r} twice: name it once")
    return rows.select(*map(column, names))  # select() would take a name such as * for a pattern


def field_names(rows: Rows) -> list[str]:
    """Returns the names of the columns, and those of the fields inside them, such as ``user.name``."""
    from mrcore.plan.properties import fields_of

    return [column.name for column in fields_of(rows.plan) or ()]


def split_names(given: Sequence[str], columns: Collection[str]) -> list[str]:
    """Returns the names in the values of an option, which commas separate unless a whole value names a column."""
    parts = [part for text in given for part in ([text] if text in columns else text.split(","))]
    return [part if part in columns else part.strip() for part in parts]


def name_and_direction(text: str, columns: Collection[str]) -> tuple[str, str]:
    """Returns the column of a term of ``--sort``, and ``asc``, ``desc`` or, if it states neither, an empty text."""
    if text in columns:
        return text, ""
    stem, _, last = text.replace(":", " ").rpartition(" ")
    if last.lower() in ("asc", "desc"):
        return text[: len(stem)].strip(), last.lower()
    return (text[1:], "desc") if text.startswith("-") else (text, "")


def sample_size(text: str) -> int | float:
    """Returns the value of ``--sample``: a number of rows as an int, or a probability as a float.

    Raises:
        UsageError: it is neither.
    """
    if re.fullmatch(r"[0-9]{1,100}", text):
        return min(int(text), _ROWS_MAX)
    if re.fullmatch(r"([0-9]+\.?[0-9]*|\.[0-9]+)%", text) and float(text[:-1]) <= 100:
        return float(text[:-1]) / 100
    percentage = f"{100 * float(text):g}%" if re.fullmatch(r"0?\.[0-9]{1,4}", text) else "10%"
    remedy = f"write a number of rows, such as 1000, or a percentage up to 100, such as {percentage}"
    raise UsageError(f"invalid --sample {text!r}: {remedy}")


def check_column(flag: str, name: str, known: Sequence[str], rows: Rows) -> None:
    """Raises UsageError if an option names none of the known columns of some rows."""
    if name in known:
        return
    from mrcore.cli.rows.condition import late_key_remedy
    from mrcore.plan.json_keys import may_have_more

    remedy = (
        f"the columns are {', '.join(known)}" if known else "the input has no rows: state its columns with --schema"
    )
    if known and may_have_more(rows.plan):
        remedy += f"; {late_key_remedy(name)}"
    if name.isdecimal() and 0 < int(name[:9]) <= len(known):  # as for cut
        raise UsageError(f"{flag}: no column {name!r}: write its name, {known[int(name) - 1]!r}, not its position")
    raise UsageError(f"{flag}: no column {name!r}{did_you_mean(name, known, remedy)}")


def _order_of(rows: Rows, given: Sequence[str], read_names: Sequence[str]) -> dict[str, bool]:
    """Returns the sort key: whether each column descends."""
    known = field_names(rows)
    order: dict[str, bool] = {}
    for text in split_names(given, read_names):
        name, direction = name_and_direction(text, read_names)
        if name in read_names and name not in known:
            raise UsageError(f"--sort applies after --select, which drops the column {name!r}: add it to --select")
        if name not in known and (stem := name.rpartition(":")[0]) in known:
            raise UsageError(f"invalid --sort {text}: write {stem}:asc or {stem}:desc; its type says how it compares")
        check_column("--sort", name, known, rows)
        _check_comparable("--sort", rows, name, "choose another column")
        order.setdefault(name, direction == "desc")
    return order


def _unique(rows: Rows, *, is_sorted_later: bool) -> Rows:
    """Returns the first of equal rows. Restoring their order takes a sort, which one by all columns makes needless."""
    for name in rows.columns:
        _check_comparable("--unique", rows, name, "leave it out with --select")
    from mrcore.dataflow.methods.row_methods import column
    from mrcore.plan.json_keys import may_have_more
    from mrcore.plan.properties import columns_of

    # With a subset, the first row of each kind passes through whole, so a copy can keep the spelling of its floats.
    has_spellings = any(field.type == "float" and field.guessed for field in columns_of(rows.plan) or ())
    subset: Any = list(map(column, rows.columns)) if has_spellings and not may_have_more(rows.plan) else None
    return rows.unique(subset, maintain_order=not is_sorted_later)


def _check_comparable(flag: str, rows: Rows, name: str, remedy: str) -> None:
    """Refuses a column of objects or the like, in the words of the command line."""
    from mrcore.dataflow.methods.column_checks import check_keys_of, order_of

    try:
        if flag == "--sort":
            order_of(flag, rows.plan, [name], descending=False)
        else:
            check_keys_of(rows.plan, [name])
    except UsageError:
        fields = [field for field in field_names(rows) if field.startswith(f"{name}.")]
        instead = f", or name a field of it, such as {fields[-1]}" if fields else ""
        raise UsageError(
            f"{flag} cannot compare the values of {name!r}, which are not scalar: {remedy}{instead}"
        ) from None


def _sorted(rows: Rows, order: Mapping[str, bool]) -> Rows:
    return rows.sort_by(*order, descending=list(order.values())) if order else rows


def _sorted_sample(rows: Rows, arguments: argparse.Namespace, order: Mapping[str, bool]) -> Rows:
    """Returns the sample of the sorted rows. N rows are those that ``sample(n=N)`` returns in random order.

    A uniform sample that keeps the order commutes with a stable sort, so only the sample is sorted.
    """
    from mrcore.dataflow.methods.row_methods import column, new_name, with_known_columns

    size = sample_size(arguments.sample)
    seed = arguments.seed or 0
    if isinstance(size, float) and not arguments.unique:  # behind a shuffle, sample() calls Python for each row
        return _sorted(rows.sample(size, seed), order)
    # Native code numbers only rows without other keys of JSON. Fields by which they are sorted become columns for that.
    names = rows.columns
    if fields := [column(name) for name in order if name not in names]:
        rows = rows.with_columns(*fields)
    rows = with_known_columns("sample", rows)
    position = new_name(rows, "row number")
    rank = new_name(rows, "random rank")
    rows = rows.with_row_index(position)
    random = column(position).hash(seed % _HASHES)
    if isinstance(size, float):
        chosen = _sorted(rows.where(random <= int(size * _HASHES) - 1), order)
    else:
        chosen = rows.with_columns(random.alias(rank)).sort_by(rank).limit(size)
        chosen = _sorted(chosen, {**order, position: False})
    return chosen.select(*map(column, names))
