"""Random expressions, each in mrcore's language and in DuckDB's SQL, with the same meaning.

Where ``docs/reference/expressions.md`` says that mrcore differs from SQL, the SQL here says what mrcore means.
"""

from __future__ import annotations

import datetime
import itertools
import operator
import random
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from random_tables import EDGES, KINDS, Field, calm_value

import mrcore as mr
from mrcore.engine.expr.expressions import Lit

MACROS = """
CREATE MACRO int_floor(a, b) AS
    CASE WHEN b <> 0 THEN a // b - CASE WHEN a % b <> 0 AND (a < 0) <> (b < 0) THEN 1 ELSE 0 END END;
CREATE MACRO int_remainder(a, b) AS
    CASE WHEN b = -1 THEN a * 0
    WHEN b <> 0 THEN a % b + CASE WHEN a % b <> 0 AND (a < 0) <> (b < 0) THEN b ELSE 0 END END;
CREATE MACRO float_remainder(a, b) AS CASE WHEN b = 0 THEN NULL WHEN isnan(a % b) THEN a % b WHEN a % b = 0 THEN 0
    WHEN (b < 0) <> (a % b < 0) THEN a % b + b ELSE a % b END;
CREATE MACRO nearest(x) AS floor(x) + CASE WHEN x - floor(x) > 0.5 THEN 1 ELSE 0 END;
CREATE MACRO float_quotient(a, b) AS
    nearest((a - a % b) / b - CASE WHEN a % b <> 0 AND (b < 0) <> (a % b < 0) THEN 1 ELSE 0 END);
CREATE MACRO float_floor(a, b) AS CASE WHEN b = 0 THEN NULL WHEN isnan(a % b) THEN a % b
    WHEN float_quotient(a, b) = 0 THEN a / b * 0 ELSE float_quotient(a, b) END;
CREATE MACRO cents(x) AS
    CAST(CAST(CAST(x AS DECIMAL(19, 2)) AS DECIMAL(36, 2)) * CAST(100 AS DECIMAL(3, 0)) AS HUGEINT);
CREATE MACRO of_cents(x) AS CAST(x AS DECIMAL(36, 0)) * CAST(0.01 AS DECIMAL(2, 2));
CREATE MACRO known_day(x) AS CASE WHEN x BETWEEN DATE '0001-01-01' AND DATE '9999-12-31' THEN x
    WHEN x IS NOT NULL THEN error('Out of Range') END;
CREATE MACRO even(x, unit) AS (int_floor(x, unit) + CASE WHEN int_remainder(x, unit) * 2 > unit
    OR (int_remainder(x, unit) * 2 = unit AND int_floor(x, unit) % 2 <> 0) THEN 1 ELSE 0 END) * unit;
CREATE MACRO float_text(x) AS CASE WHEN isnan(x) THEN 'nan' ELSE CAST(x AS VARCHAR) END;
CREATE MACRO int_of(x) AS CASE WHEN regexp_full_match(x, '[+-]?[0-9]+') THEN CAST(x AS BIGINT) END;
CREATE MACRO float_of(x) AS CASE WHEN x = trim(x, ' \t\n') THEN TRY_CAST(x AS DOUBLE) END;
CREATE MACRO moment(x) AS CASE WHEN x NOT LIKE '%inf%' THEN TRY_CAST(replace(x, 't', 'T') AS TIMESTAMP) END;
CREATE MACRO whole(x) AS CASE WHEN NOT isnan(x) THEN CAST(trunc(x) AS BIGINT) END;
CREATE MACRO iso(x) AS strftime(x, '%Y-%m-%dT%H:%M:%S')
    || CASE WHEN epoch_us(x) % 1000000 <> 0 THEN strftime(x, '.%f') ELSE '' END;
"""
SQL_TYPES = {
    "int": "BIGINT", "float": "DOUBLE", "string": "VARCHAR", "bool": "BOOLEAN", "date": "DATE",
    "timestamp": "TIMESTAMP", "decimal(2)": "DECIMAL(19, 2)", "decimal(4)": "DECIMAL(19, 4)",
}  # fmt: skip


class Made(NamedTuple):
    """An expression in both languages."""

    python: Any
    sql: str


class Operation(NamedTuple):
    """How both say an operation; ``{}`` in the SQL stands for an argument."""

    takes: tuple[str, ...]
    python: Callable[..., Any]
    sql: str


Add = Callable[[str, str, Callable[..., Any], str], None]
"""Takes the type of the result, those of the arguments, and the operation in both languages."""

NUMBERS = ("int", "float", "decimal(2)")
_TIMES = ("year", "month", "day", "hour", "minute", "second")


def _operations() -> dict[str, list[Operation]]:
    """By the type of the result."""
    found: dict[str, list[Operation]] = {kind: [] for kind in SQL_TYPES}

    def add(gives: str, takes: str, python: Callable[..., Any], sql: str) -> None:
        found[gives].append(Operation(tuple(takes.split()), python, f"CAST({sql} AS {SQL_TYPES[gives]})"))

    for several in (_add_pairs_of_numbers, _add_those_of_any_type, _add_conversions, _add_texts, _add_times):
        several(add)
    return found


def _add_pairs_of_numbers(add: Add) -> None:
    for a, b in itertools.product(NUMBERS, repeat=2):
        kind = "float" if "float" in (a, b) else max(a, b, key=NUMBERS.index)
        x, y = ("CAST({} AS DECIMAL(19, 2))" if (one, kind) == ("int", "decimal(2)") else "{}" for one in (a, b))
        add(kind, f"{a} {b}", operator.add, f"{x} + {y}")
        add(kind, f"{a} {b}", operator.sub, f"{x} - {y}")
        add("decimal(4)" if a == b == "decimal(2)" else kind, f"{a} {b}", operator.mul, "{} * {}")
        add("float", f"{a} {b}", operator.truediv, "CAST({} AS DOUBLE) / nullif(CAST({} AS DOUBLE), 0)")
        add("bool", f"{a} {b}", operator.eq, f"{x} = {y}")
        add("bool", f"{a} {b}", operator.lt, f"{x} < {y}")
        add("bool", f"{a} {b}", operator.ge, f"{x} >= {y}")
        add(kind, f"bool {a} {b}", _choose, f"CASE WHEN {{}} THEN {x} ELSE {y} END")
        if kind == "decimal(2)":
            add("int", f"{a} {b}", operator.floordiv, "int_floor(cents({}), cents({}))")
            add(kind, f"{a} {b}", operator.mod, "of_cents(int_remainder(cents({}), cents({})))")
        else:
            add(kind, f"{a} {b}", operator.floordiv, kind + "_floor({}, {})")
            add(kind, f"{a} {b}", operator.mod, kind + "_remainder({}, {})")


def _add_those_of_any_type(add: Add) -> None:
    for kind in KINDS:
        add("bool", kind, lambda a: a.is_null(), "{} IS NULL")
        add("bool", f"{kind} {kind}", operator.eq, "{} = {}")
        add("bool", f"{kind} {kind}", operator.ne, "{} <> {}")
        add("bool", f"{kind} {kind}", operator.gt, "{} > {}")
        add("bool", f"{kind} {kind}", operator.le, "{} <= {}")
        add("bool", f"{kind} {kind} {kind}", lambda a, b, c: a.between(b, c), "{} BETWEEN {} AND {}")
        add("bool", f"{kind} {kind} {kind}", lambda a, b, c: a.is_in([b, c]), "{} IN ({}, {})")
        add(kind, f"{kind} {kind}", mr.coalesce, "coalesce({}, {})")
        add(kind, f"bool {kind} {kind}", _choose, "CASE WHEN {} THEN {} ELSE {} END")
    add("bool", "bool", operator.invert, "NOT {}")
    add("bool", "bool bool", operator.and_, "{} AND {}")
    add("bool", "bool bool", operator.or_, "{} OR {}")


def _add_conversions(add: Add) -> None:
    for kind in ("int", "float", "decimal(2)", "decimal(4)"):
        add(kind, kind, abs, "abs({})")
        add(kind, kind, operator.neg, "-{}")
        add("float", kind, lambda a: a.cast(float), "{}")
        add("int", kind, lambda a: a.cast(int), "whole({})" if kind == "float" else "trunc({})")
    for kind in KINDS:
        text = {"timestamp": "iso({})", "float": "float_text({})"}.get(kind, "{}")
        add("string", kind, lambda a: a.cast(str), text)
    add("float", "float", lambda a: a.round(), "round_even({}, 0)")
    add("int", "int", lambda a: a.round(-1), "even({}, 10)")
    add("decimal(2)", "decimal(2)", lambda a: a.round(1), "of_cents(even(cents({}), 10))")
    add("decimal(2)", "decimal(2)", lambda a: a.round(), "of_cents(even(cents({}), 100))")
    for a, b in (("decimal(4)", "decimal(2)"), ("decimal(2)", "decimal(4)"), ("decimal(4)", "int")):
        add("decimal(4)", f"{a} {b}", operator.add, "{} + {}")
        add("decimal(4)", f"{a} {b}", operator.sub, "{} - {}")
        add("bool", f"{a} {b}", operator.lt, "{} < {}")
    add("int", "bool", lambda a: a.cast(int), "{}")


def _choose(condition: Any, then: Any, other: Any) -> Any:
    return mr.when(condition).then(then).otherwise(other)


def _add_texts(add: Add) -> None:
    add("int", "string", lambda a: a.length(), "length({})")
    add("bool", "string string", lambda a, b: a.contains(b), "contains({}, {})")
    add("bool", "string string", lambda a, b: a.starts_with(b), "starts_with({}, {})")
    add("bool", "string string", lambda a, b: a.ends_with(b), "suffix({}, {})")
    add("bool", "string string", lambda a, b: a.like(b), "{} LIKE {}")
    for pattern in ("a%", "%b", "_", "%a_b%", "_%é"):
        add("bool", "string", lambda a, p=pattern: a.like(p), f"{{}} LIKE '{pattern}'")
    add("string", "string string string", lambda a, b, c: a.replace(b, c), "replace({}, {}, {})")
    add("string", "string", lambda a: a.lower(), "lower({})")
    add("string", "string", lambda a: a.upper(), "upper({})")
    add("string", "string", lambda a: a.strip(), "trim({}, ' \t\n\r')")
    add("int", "string", lambda a: a.cast(int), "int_of({})")
    add("float", "string", lambda a: a.cast(float), "float_of({})")
    add("string", "string", lambda a: a.extract("[0-9]+"), "nullif(regexp_extract({}, '[0-9]+'), '')")
    for start, size in ((1, 1), (2, 2), (3, 0), (1, 99)):
        add("string", "string", lambda a, s=start, n=size: a.substr(s, n), f"substr({{}}, {start}, {size})")
    for delimiter, number in ((" ", 1), ("a", 2), ("b", -1), ("é", 3), (",", -2)):
        add(
            "string",
            "string",
            lambda a, d=delimiter, n=number: a.split_part(d, n),
            f"split_part({{}}, '{delimiter}', {number})",
        )


def _add_times(add: Add) -> None:
    for name in _TIMES:
        add("int", "timestamp", operator.methodcaller(name), f"{name}({{}})")
        add("int", "date", operator.methodcaller(name), f"{name}({{}})")
    add("date", "timestamp", lambda a: a.date(), "{}")
    add("timestamp", "date", lambda a: a.timestamp(), "{}")
    add("date", "string", lambda a: a.date(), "CAST(moment({}) AS DATE)")
    add("timestamp", "string", lambda a: a.timestamp(), "moment({})")
    add("bool", "date timestamp", operator.lt, "{} < {}")
    add("int", "date date", operator.sub, "{} - {}")
    add("date", "date", lambda a: a - 400, "known_day({} - 400)")
    add("date", "date", lambda a: a + 31, "known_day({} + 31)")
    add("float", "timestamp timestamp", operator.sub, "(epoch_us({}) - epoch_us({})) / 1e6")


OPERATIONS = _operations()


def sql_value(kind: str, value: Any) -> str:
    text = value.isoformat(" ") if isinstance(value, datetime.datetime) else str(value)
    quoted = text.replace("'", "''").replace("\0", "' || chr(0) || '")
    return f"CAST('{quoted}' AS {SQL_TYPES[kind]})"


def make_expression(rng: random.Random, fields: Mapping[str, Field], kind: str, depth: int) -> Made:
    """Returns an expression of a type, over the columns that both programs know exactly."""
    if depth and rng.random() < 0.8:
        chosen = rng.choice(OPERATIONS[kind])
        parts = [make_expression(rng, fields, one, depth - 1) for one in chosen.takes]
        python = [one.python for one in parts]
        if isinstance(python[-1].made, Lit) and len(python) > 1 and rng.random() < 0.5:
            python[-1] = python[-1].made.object  # a plain value, as users write it
        return Made(chosen.python(*python), chosen.sql.format(*[f"({one.sql})" for one in parts]))
    names = [name for name, field in fields.items() if field.kind == kind and not field.rough]
    if names and rng.random() < 0.8:
        name = rng.choice(names)
        return Made(mr.col(name), name)
    value = calm_value(rng, kind, 50) if rng.random() < 0.8 else rng.choice(EDGES[kind])
    return Made(mr.lit(value), sql_value(kind, value))
