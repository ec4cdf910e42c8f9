"""Steps on rows that native code takes in one pass over a batch: it leaves rows out, and computes columns.

:class:`RowProgram` turns the steps into a program for :mod:`mrcore.kernels.expr.compute`. Equal parts of expressions
are computed once, and results share registers. :mod:`mrcore.engine.rows.row_pipeline` takes those steps that may make
several batches of one.
"""

from __future__ import annotations

import collections
import importlib
import sys
from typing import Any

from mrcore.base.findings import Findings
from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.conversions import may_fail_on, report_failures
from mrcore.engine.expr.expression_types import type_of, type_of_leaf, typed, typed_call
from mrcore.engine.expr.expressions import (
    INT_MAX,
    IS_IN,
    ON_CELLS,
    OPERATIONS,
    PARSES,
    TIME_PARTS,
    Call,
    Col,
    Expression,
    Lit,
    entries_of,
    fold,
    kind_of_failures,
    not_a_number,
    out_of_range,
)
from mrcore.engine.operators.row_spec import RowStep, Select, Where
from mrcore.engine.operators.value_maps import MAPPED_MIN, VALUE_MAP, bind_value_map, with_value_maps
from mrcore.errors import BudgetError
from mrcore.formats.row_form import WIDE_TYPES
from mrcore.kernels.base.memory import BATCH_ROOM, ROOM, TASK_MEMORY, NoRoom
from mrcore.kernels.expr.compute import Computer
from mrcore.kernels.values.cell_types import is_cell
from mrcore.kernels.values.columns import BATCH, Columns
from mrcore.kernels.values.value import TYPES

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from mrcore.formats.row_form import Column
    from mrcore.kernels.expr.function import Function

ROW_SHARE = 2  # what is computed for one row may take half of the memory
CONSTANTS_KEPT = 64  # each takes a register for good; further ones are written anew for each batch
DAYS_MAX = 719_162  # from 0001-01-01 to 1970-01-01: no date within as many days of 1970 is out of range
_CHECKED = ("add", "subtract", "multiply", "floor", "absolute", "round", "days_after")
_OF_CELLS = "cells.call"  # in the place of the operation of a step that reads or makes cells


class RowProgram:
    """Takes steps on batches of rows.

    Args:
        columns: of the rows that are read.
        numbered: the last of the new columns is the number of each row in its batch, before the steps.

    Attributes:
        may_fail: whether :meth:`run` raises for some values.
        may_split: whether :meth:`run_in_parts` makes several batches of some.
    """

    def __init__(self, columns: tuple[Column, ...], steps: tuple[RowStep, ...], *, numbered: bool = False) -> None:
        made = CompiledSteps(columns, steps, numbered=numbered)
        self._faults = [step.expression for step in made.steps]
        self._gives_decimal = [made.types[step.out].startswith("decimal") for step in made.steps]
        self.may_fail = made.may_fail()
        program = [(made.operation_of(step), *step[1:-1]) for step in made.steps]
        watched = made.watched
        self.computer = Computer(made.types, len(columns), made.constants, program, made.results, made.sets, watched)
        self._has_calls = any("." in step.operation for step in made.steps)
        texts = [made.types[one] for step in made.steps for one in (step.a, step.out)]
        self.may_split = any(kind in ("string", "json", "binary") or is_cell(kind) for kind in texts)
        self._rows_max = BATCH

    def run_in_parts(self, columns: Columns) -> Columns | Iterator[Columns]:
        """Like :meth:`run`, but in several batches if the rows make much text. An ``OverflowError`` precedes them all.

        Raises:
            BudgetError: one row needs too much memory.
        """
        if not self.may_split:
            return self._run(columns)
        if self._rows_max < BATCH:
            self._rows_max = min(BATCH, self._rows_max + self._rows_max // 8 + 1)
        if columns.rows <= self._rows_max and (made := self._run_part(columns)) is not None:
            return made
        if self.may_fail:
            with Findings():  # nobody is told twice of values that become null
                collections.deque(self._parts(columns), 0)
        return self._parts(columns)

    def _parts(self, columns: Columns) -> Iterator[Columns]:
        part = Columns(columns.types)
        start = 0
        while start < columns.rows:
            part.copy_rows(columns, start, stop := min(columns.rows, start + self._rows_max))
            if (made := self._run_part(part)) is not None:
                yield made
                start = stop

    def _run_part(self, part: Columns) -> Columns | None:
        """Returns None if fewer rows must be taken."""
        try:
            return self.run(part, BATCH_ROOM if part.rows > 1 else 0 if self._has_calls else sys.maxsize)
        except NoRoom as error:
            if part.rows > 1:
                self._rows_max = part.rows // 2
                return None
            raise BudgetError(
                f"the text, matches or words of one row take {error}: a task has {TASK_MEMORY.get():,} bytes of "
                f"memory, and they may take 1/{ROW_SHARE} of it: raise the memory, or use fewer workers"
            ) from None

    def run(self, columns: Columns, room: int = 0) -> Columns:
        """Returns the new columns of a batch, which are valid until the next one.

        Raises:
            OverflowError: an int or a date left its range, or a text is no number; the text names the expression.
            NoRoom: its text or matches take more than ``room`` bytes; by default, than their share of the task's.
        """
        token = ROOM.set(room or max(BATCH_ROOM, TASK_MEMORY.get() // ROW_SHARE))
        try:
            return self._run(columns)
        finally:
            ROOM.reset(token)

    def _run(self, columns: Columns) -> Columns:
        try:
            made = self.computer.run(columns)
        except OverflowError as error:
            call: Any = self._faults[error.args[0]]
            if call.operation in PARSES:
                raise OverflowError(not_a_number(call, *error.args[1:])) from None
            is_decimal = self._gives_decimal[error.args[0]]
            raise OverflowError(out_of_range(call, *error.args[1:], is_decimal=is_decimal)) from None
        if self.computer.failures:  # date(x) and timestamp(x) fail on the same values, which count once
            found = {kind_of_failures(self._faults[one[0]]): one for one in reversed(self.computer.failures)}
            for kind, (_, count, first) in found.items():
                report_failures(kind, count, first)
        return made


def _bound_of(operation: str, a: int, b: int, c: int) -> int:
    """Returns a bound on the absolute value of an int64 result, given bounds on the arguments."""
    if operation in ("add", "subtract", "days_after"):
        return a + b
    if operation in ("floor", "absolute", "to_int", "take", "keep"):
        return a
    if operation in (*TIME_PARTS, "days_between", "length"):
        return 1 << (20 if operation in TIME_PARTS else 48)
    return {"multiply": a * b, "remainder": b, "round": 2 * a, "choose": max(b, c)}.get(operation, INT_MAX + 1)


def _product(factors: list[int | Lit], kind: str) -> Lit | None:
    """Returns the product of two literals, which a change of a decimal's scale makes; None of other factors."""
    a, b = [one.value if isinstance(one, Lit) else None for one in factors]
    return Lit(a * b, kind) if type(a) is int and type(b) is int and abs(a * b) <= INT_MAX and kind != "int" else None


def _count_columns(call: Call) -> int:
    """Returns how many arguments of a call are no options."""
    return len(call.arguments) - (OPERATIONS[call.operation].options if "." in call.operation else 0)


def _has_kernel(operation: str) -> bool:
    """Whether an operation is native by itself. Others get here only inside of ``ON_CELLS``."""
    return operation in (IS_IN, "extract", *PARSES) or OPERATIONS[operation].native


class Step(NamedTuple):
    """An operation on registers: it reads ``a``, ``b`` and ``c``, and writes ``out``."""

    operation: str
    out: int
    a: int
    b: int
    c: int
    expression: Expression  # that an error names


class CompiledSteps:
    """Gives each value a register, which is a column of the batch.

    Attributes:
        types: of the registers. The first ones are the columns that are read.
        constants: registers that have the same value in all rows.
        sets: registers that have a set of values instead of rows.
        steps: what to compute, in order.
        results: the registers of the columns that come out.
    """

    def __init__(self, columns: tuple[Column, ...], steps: tuple[RowStep, ...], *, numbered: bool = False) -> None:
        self.types = [column.type for column in columns]
        self.constants: list[tuple[int, bool | int | float | str | None]] = []
        self.sets: list[tuple[int, list[Any]]] = []
        self.steps: list[Step] = []
        self._known: dict[tuple[object, ...], int] = {}
        self._places = {column.name: index for index, column in enumerate(columns)}
        self._kinds = {column.name: column.type for column in columns}
        numbers = [self._new("int")] if numbered else []
        for register in numbers:
            self._add("number", register, (register,), Lit(0))
        for step in steps:
            assert isinstance(step, Where | Select)
            if isinstance(step, Where):
                condition = self._register(step.condition, "bool")
                self._add("keep", condition, (condition,), step.condition)
                continue
            made = {name: self._register(one, "") for name, one in step.columns}
            if not step.keeps:
                self._places = {}
                self._kinds = {}
            self._places |= made
            self._kinds |= {name: self.types[register] for name, register in made.items()}
        self.results = [*self._places.values(), *numbers]
        if sum(step.operation.startswith("choose ") for step in self.steps) >= MAPPED_MIN:
            self._map_values()
        self._take_kept()
        self._reuse_registers(len(columns))

    @property
    def watched(self) -> list[int]:
        """The numbers of the steps that report values which they make null."""
        return [at for at, one in enumerate(self.steps) if may_fail_on(one.operation.split()[0], self.types[one.a])]

    def operation_of(self, step: Step) -> str | Function:
        """Returns the operation of a step as the kernel takes it; see :mod:`mrcore.kernels.expr.function`."""
        call: Any = step.expression
        if step.operation == VALUE_MAP:
            return bind_value_map(call, self.types[step.a], self.types[step.out])
        if step.operation == _OF_CELLS:
            from mrcore.engine.expr.cells_operations import kernel_of

            return kernel_of(call, [self.types[one] for one in (*step[2:-1][: _count_columns(call)], step.out)])
        if step.operation.startswith(("extract ", "regex.")):  # patterns are compiled above the kernels
            from mrcore.engine.expr.regex_operations import bind_call

            return bind_call(call)
        if "." not in step.operation:
            return step.operation
        namespace, _, name = call.operation.partition(".")
        count = len(call.arguments) - OPERATIONS[call.operation].options
        types = [self.types[one] for one in (*(step.a, step.b, step.c)[:count], step.out)]
        if (own := OPERATIONS[call.operation].bind) is not None:
            return own(call, types)  # type: ignore[no-any-return]
        bind = importlib.import_module(f"mrcore.kernels.expr.{namespace}_functions").bind
        return bind(name, types, [one.object for one in call.arguments[count:]])  # type: ignore[no-any-return]

    def may_fail(self, known: Mapping[int, int] | None = None) -> bool:
        """Whether a step raises for some values, given the largest absolute values of some columns, by index."""
        constants = {register: value for register, value in self.constants if type(value) is int}
        bounds = {**(known or {}), **{register: abs(value) for register, value in constants.items()}}
        for step in self.steps:
            operation = step.operation.split()[0]
            kind = self.types[step.a]
            if operation in PARSES or (operation == "to_int" and kind in ("float", "string")):
                return True
            if operation == _OF_CELLS:
                from mrcore.engine.expr.cells_operations import may_fail

                if may_fail(step.expression):
                    return True
            elif "." in operation and OPERATIONS[operation].may_fail:
                return True
            bound = _bound_of(operation, *[bounds.get(one, INT_MAX + 1) for one in (step.a, step.b, step.c)])
            is_checked = operation in _CHECKED and kind != "float"
            if operation == "floor" and constants.get(step.b, -1) != -1:  # only -2**63 // -1 overflows
                is_checked = False
            if is_checked and bound > (DAYS_MAX if operation == "days_after" else INT_MAX):
                return True
            bounds[step.out] = min(bound, INT_MAX + 1)
        return False

    def _add(self, operation: str, out: int, registers: tuple[int, ...], expression: Expression) -> None:
        a, b, c = (*registers, registers[0], registers[0])[:3]
        self.steps.append(Step(operation, out, a, b, c, expression))

    def _register(self, expression: Expression, wanted: str) -> int:
        """Returns the register of an expression; ``wanted`` is the type of a null, if the expression does not say."""
        made = fold(typed(expression, self._kinds), self._of_leaf, self._of_call)
        return made if isinstance(made, int) else self._constant(made, wanted or type_of(expression, self._kinds))

    def _of_leaf(self, leaf: Col | Lit) -> int | Lit:
        """Returns the register of a column. A literal gets one where it is used, which decides the type of a null."""
        return self._places[leaf.name] if isinstance(leaf, Col) else leaf

    def _of_call(self, call: Call, arguments: list[int | Lit]) -> int | Lit:
        given = [self.types[one] if isinstance(one, int) else type_of_leaf(one, {}) for one in arguments]
        kind = typed_call(call, list(zip(call.arguments, given, strict=True)))[1].replace("null", "string")
        has_cells = kind in WIDE_TYPES or any(map(is_cell, given)) or not _has_kernel(call.operation)
        has_cells = has_cells or call.operation.startswith("cells.")
        if has_cells:
            from mrcore.engine.expr.cells_operations import result_type

            kind = result_type(call, given, kind)
            if call.operation == ON_CELLS and given[0] == kind:
                return arguments[0]
        if call.operation == "multiply" and kind != "float" and (product := _product(arguments, kind)):
            return product
        if call.operation == IS_IN:
            given[1], arguments[1] = given[0], self._new(given[0])
            self.sets.append((len(self.types) - 1, entries_of(call.arguments[1])))
        count = _count_columns(call)
        given, arguments, options = given[:count], arguments[:count], repr(arguments[count:])
        known = next((found for found in reversed(given) if found != "null"), kind)
        wanted = ["bool", kind, kind] if call.operation == "choose" else [known] * len(given)
        if "." in call.operation:
            wanted = [one if one in TYPES else known for one in OPERATIONS[call.operation].takes[:count]]
        pairs = zip(arguments, wanted, strict=True)
        registers = tuple([one if isinstance(one, int) else self._constant(one, like) for one, like in pairs])
        name = f"{call.operation} {self.types[registers[-1]]}"
        if (name, options, *registers) not in self._known:
            out = self._new(kind)
            self._known[name, options, *registers] = out
            self._add(_OF_CELLS if has_cells else name, out, registers, call)
        return self._known[name, options, *registers]

    def _constant(self, literal: Lit, wanted: str) -> int:
        kind = type_of_leaf(literal, {})
        if kind == "null":
            kind = "string" if wanted == "null" else wanted
        value = literal.object if kind == "float" else literal.value
        key = ("literal", kind, repr(value))
        if key in self._known:
            return self._known[key]
        register = self._new(kind)
        if len(self.constants) < CONSTANTS_KEPT or value is None:
            self._known[key] = register
            self.constants.append((register, value))
        else:
            self.sets.append((self._new(kind), [value]))
            self._add("repeat", register, (register + 1,), literal)
        return register

    def _new(self, kind: str) -> int:
        self.types.append(kind)
        return len(self.types) - 1

    def _map_values(self) -> None:
        sets = dict(self.sets)
        repeated = {step.out: sets[step.a][0] for step in self.steps if step.operation == "repeat"}
        self.steps = with_value_maps(self.steps, dict(self.constants) | repeated, self.results)

    def _take_kept(self) -> None:
        """Has each register take the kept rows that is read behind a ``keep``."""
        fixed = dict.fromkeys([register for register, _ in (*self.constants, *self.sets)])
        live = dict.fromkeys([register for register in self.results if register not in fixed])
        made = list[Step]()
        for step in reversed(self.steps):
            if step.operation == "keep":
                made += [Step("take", one, one, one, one, step.expression) for one in live]
            live |= {one: None for one in (step.a, step.b, step.c) if one not in fixed}
            if step.operation != "keep":
                live.pop(step.out, None)
            made.append(step)
        self.steps = made[::-1]

    def _reuse_registers(self, read: int) -> None:
        """Gives a result the register of one that nothing reads any more, so memory does not grow with the steps."""
        fixed = [*range(read), *[register for register, _ in (*self.constants, *self.sets)]]
        places = {old: new for new, old in enumerate(fixed)}
        types = [self.types[one] for one in fixed]
        last = {one: at for at, step in enumerate(self.steps) for one in step[1:-1]}
        last |= dict.fromkeys([*fixed, *self.results], len(self.steps))
        free = collections.defaultdict[str, list[int]](list)
        for at, (operation, out, a, b, c, expression) in enumerate(self.steps):
            if out not in places:
                kind = self.types[out]
                if not free[kind]:
                    free[kind].append(len(types))
                    types.append(kind)
                places[out] = free[kind].pop()
            self.steps[at] = Step(operation, places[out], places[a], places[b], places[c], expression)
            for one in (out, a, b, c):
                if last[one] == at:
                    last[one] = -1
                    free[self.types[one]].append(places[one])
        self.types = types
        self.results = [places[one] for one in self.results]
        self.constants = [(places[register], value) for register, value in self.constants]
        self.sets = [(places[register], values) for register, values in self.sets]
