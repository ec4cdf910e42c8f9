"""Compiles filters and projections into one native pass over a batch of rows.

:class:`RowProgram` turns the steps into a register program for :mod:`mrcore.kernels.expr.compute`. Common
subexpressions are computed once, and registers are reused. Steps that can expand one batch into several are run by
:mod:`mrcore.engine.rows.row_pipeline`.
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
from mrcore.errors import BudgetError, ErrorCode, with_code, with_code_of
from mrcore.formats.row_form import WIDE_TYPES
from mrcore.kernels.base.memory import BATCH_MEMORY_DEFAULT, BATCH_MEMORY_LIMIT, TASK_MEMORY, BatchTooLargeError
from mrcore.kernels.expr.compute import Computer
from mrcore.kernels.values.cell_types import is_cell
from mrcore.kernels.values.columns import BATCH, Columns
from mrcore.kernels.values.value import TYPES

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from mrcore.formats.row_form import Column
    from mrcore.kernels.expr.function import Function

ROW_SHARE = 2  # the values computed for a single row may use 1/2 of the task's memory
CONSTANTS_KEPT = 64  # constants with a permanent register; any further ones are refilled for each batch
DAYS_MAX = 719_162  # from 0001-01-01 to 1970-01-01: no date within as many days of 1970 is out of range
# The operations that check their result for overflow.
_CHECKED = ("add", "subtract", "multiply", "floor", "absolute", "round", "days_after")
_CELL_CALL = "cells.call"  # the operation name of any step that reads or writes binary-encoded cells


class RowProgram:
    """Runs compiled filters and projections on batches of rows.

    Args:
        columns: the input columns.
        numbered: whether to append a column with each row's index in the input batch.

    Attributes:
        may_fail: whether :meth:`run` can raise for some values.
        may_split: whether :meth:`run_in_parts` can return several batches for one.
    """

    def __init__(self, columns: tuple[Column, ...], steps: tuple[RowStep, ...], *, numbered: bool = False) -> None:
        compiled = CompiledSteps(columns, steps, numbered=numbered)
        self._step_expressions = [step.expression for step in compiled.steps]
        self._gives_decimal = [compiled.types[step.out].startswith("decimal") for step in compiled.steps]
        self.may_fail = compiled.may_fail()
        program = [(compiled.operation_of(step), *step[1:-1]) for step in compiled.steps]
        watched = compiled.watched
        self.computer = Computer(
            compiled.types, len(columns), compiled.constants, program, compiled.results, compiled.sets, watched
        )
        self._has_calls = any("." in step.operation for step in compiled.steps)
        register_types = [compiled.types[register] for step in compiled.steps for register in (step.a, step.out)]
        self.may_split = any(kind in ("string", "json", "binary") or is_cell(kind) for kind in register_types)
        self._rows_max = BATCH

    def run_in_parts(self, columns: Columns) -> Columns | Iterator[Columns]:
        """Like :meth:`run`, but returns an iterator of smaller batches if the rows produce too much text.

        An ``OverflowError`` is raised before any batch is returned.

        Raises:
            BudgetError: one row needs too much memory.
        """
        if not self.may_split:
            return self._run(columns)
        # The row limit halves when a batch does not fit, and grows back by an eighth per batch.
        if self._rows_max < BATCH:
            self._rows_max = min(BATCH, self._rows_max + self._rows_max // 8 + 1)
        if columns.rows <= self._rows_max and (result := self._run_part(columns)) is not None:
            return result
        if self.may_fail:
            # A dry run raises any error up front. Its warnings are discarded, so that they are not reported twice.
            with Findings():
                collections.deque(self._parts(columns), 0)
        return self._parts(columns)

    def _parts(self, columns: Columns) -> Iterator[Columns]:
        """Yields the results for consecutive slices of a batch, retrying with a smaller slice if one does not fit."""
        part = Columns(columns.types)
        start = 0
        while start < columns.rows:
            part.copy_rows(columns, start, stop := min(columns.rows, start + self._rows_max))
            if (result := self._run_part(part)) is not None:
                yield result
                start = stop

    def _run_part(self, part: Columns) -> Columns | None:
        """Runs the program on a slice. If it needs too much memory, halves the row limit and returns None."""
        if part.rows > 1:
            room = BATCH_MEMORY_DEFAULT
        elif self._has_calls:
            room = 0  # the default limit of run()
        else:
            room = sys.maxsize
        try:
            return self.run(part, room)
        except BatchTooLargeError as error:
            if part.rows > 1:
                self._rows_max = part.rows // 2
                return None
            raise BudgetError(
                f"the text, matches or words of one row take {error}: a task has {TASK_MEMORY.get():,} bytes of "
                f"memory, and one row may use at most 1/{ROW_SHARE} of it: raise the memory, or use fewer workers"
            ) from None

    def run(self, columns: Columns, room: int = 0) -> Columns:
        """Returns the output columns for a batch. They are valid until the next call.

        Raises:
            OverflowError: an int or date overflowed, or a string is not a number. The message names the expression.
            BatchTooLargeError: computed text or matches exceed ``room`` bytes, by default their share of the task's
                memory.
        """
        token = BATCH_MEMORY_LIMIT.set(room or max(BATCH_MEMORY_DEFAULT, TASK_MEMORY.get() // ROW_SHARE))
        try:
            return self._run(columns)
        finally:
            BATCH_MEMORY_LIMIT.reset(token)

    def _run(self, columns: Columns) -> Columns:
        """Runs the kernel, adds the failing expression to its errors, and reports values that became null."""
        try:
            result = self.computer.run(columns)
        except OverflowError as error:
            call: Any = self._step_expressions[error.args[0]]
            if call.operation in PARSES:
                raise with_code(OverflowError(not_a_number(call, *error.args[1:])), ErrorCode.PARSE_MISMATCH) from None
            is_decimal = self._gives_decimal[error.args[0]]
            message = out_of_range(call, *error.args[1:], is_decimal=is_decimal)
            raise with_code_of(error, OverflowError(message)) from None
        if self.computer.failures:  # date(x) and timestamp(x) fail on the same values, which count once
            failures_by_kind = {
                kind_of_failures(self._step_expressions[failure[0]]): failure
                for failure in reversed(self.computer.failures)
            }
            for kind, (_, count, first) in failures_by_kind.items():
                report_failures(kind, count, first)
        return result


def _bound_of(operation: str, a: int, b: int, c: int) -> int:
    """Returns a bound on the absolute value of an int64 result, given bounds on the arguments."""
    if operation in ("add", "subtract", "days_after"):
        return a + b
    if operation in ("floor", "absolute", "to_int", "take", "keep"):
        return a
    if operation in (*TIME_PARTS, "days_between", "length"):
        return 1 << (20 if operation in TIME_PARTS else 48)
    return {"multiply": a * b, "remainder": b, "round": 2 * a, "choose": max(b, c)}.get(operation, INT_MAX + 1)


def _fold_decimal_product(factors: list[int | Lit], kind: str) -> Lit | None:
    """Constant-folds a product of two literals that rescales a decimal. Returns None if it cannot be folded."""
    a, b = [factor.value if isinstance(factor, Lit) else None for factor in factors]
    return Lit(a * b, kind) if type(a) is int and type(b) is int and abs(a * b) <= INT_MAX and kind != "int" else None


def _count_columns(call: Call) -> int:
    """Returns the number of a call's arguments that are operands rather than literal options."""
    return len(call.arguments) - (OPERATIONS[call.operation].options if "." in call.operation else 0)


def _has_kernel(operation: str) -> bool:
    """Whether an operation has a kernel of its own. Other operations are compiled only inside ``ON_CELLS``."""
    return operation in (IS_IN, "extract", *PARSES) or OPERATIONS[operation].native


class Step(NamedTuple):
    """An operation on registers: it reads ``a``, ``b`` and ``c``, and writes ``out``."""

    operation: str
    out: int
    a: int
    b: int
    c: int
    expression: Expression  # shown in error messages


class CompiledSteps:
    """Compiles filters and projections to steps on registers, each of which holds one column of a batch.

    The first pass gives every distinct subexpression a register that is written once. Later passes replace long chains
    of conditionals with hash lookups, compact the live registers after each filter, and reuse dead registers.

    Attributes:
        types: the type of each register. The first registers are the input columns.
        constants: the registers that have the same value in all rows, with that value.
        sets: the registers that hold a set of values instead of rows, with those values.
        steps: the operations, in execution order.
        results: the registers of the output columns.
    """

    def __init__(self, columns: tuple[Column, ...], steps: tuple[RowStep, ...], *, numbered: bool = False) -> None:
        self.types = [column.type for column in columns]
        self.constants: list[tuple[int, bool | int | float | str | None]] = []
        self.sets: list[tuple[int, list[Any]]] = []
        self.steps: list[Step] = []
        self._register_cache: dict[tuple[object, ...], int] = {}
        self._column_registers = {column.name: index for index, column in enumerate(columns)}
        self._column_types = {column.name: column.type for column in columns}
        numbers = [self._new_register("int")] if numbered else []
        for register in numbers:
            self._add("number", register, (register,), Lit(0))
        for step in steps:
            assert isinstance(step, Where | Select)
            if isinstance(step, Where):
                condition = self._register(step.condition, "bool")
                self._add("keep", condition, (condition,), step.condition)
                continue
            new_registers = {name: self._register(expression, "") for name, expression in step.columns}
            if not step.keeps:
                self._column_registers = {}
                self._column_types = {}
            self._column_registers |= new_registers
            self._column_types |= {name: self.types[register] for name, register in new_registers.items()}
        self.results = [*self._column_registers.values(), *numbers]
        if sum(step.operation.startswith("choose ") for step in self.steps) >= MAPPED_MIN:
            self._map_values()
        self._compact_after_filters()
        self._reuse_registers(len(columns))

    @property
    def watched(self) -> list[int]:
        """The indices of the conversion steps whose failed values must be reported."""
        return [
            index for index, step in enumerate(self.steps) if may_fail_on(step.operation.split()[0], self.types[step.a])
        ]

    def operation_of(self, step: Step) -> str | Function:
        """Returns the operation name or bound kernel function of a step; see :mod:`mrcore.kernels.expr.function`."""
        call: Any = step.expression
        if step.operation == VALUE_MAP:
            return bind_value_map(call, self.types[step.a], self.types[step.out])
        if step.operation == _CELL_CALL:
            from mrcore.engine.expr.cells_operations import kernel_of

            return kernel_of(
                call, [self.types[register] for register in (*step[2:-1][: _count_columns(call)], step.out)]
            )
        if step.operation.startswith(("extract ", "regex.")):  # the engine compiles patterns, not the kernels
            from mrcore.engine.expr.regex_operations import bind_call

            return bind_call(call)
        if "." not in step.operation:
            return step.operation
        namespace, _, name = call.operation.partition(".")
        count = len(call.arguments) - OPERATIONS[call.operation].options
        types = [self.types[register] for register in (*(step.a, step.b, step.c)[:count], step.out)]
        if (custom_bind := OPERATIONS[call.operation].bind) is not None:
            return custom_bind(call, types)  # type: ignore[no-any-return]
        bind = importlib.import_module(f"mrcore.kernels.expr.{namespace}_functions").bind
        return bind(name, types, [option.object for option in call.arguments[count:]])  # type: ignore[no-any-return]

    def may_fail(self, column_bounds: Mapping[int, int] | None = None) -> bool:
        """Whether any step can raise, given upper bounds on the absolute values of some input columns, by index.

        The bounds are propagated through the steps, to prove that checked arithmetic cannot overflow.
        """
        constants = {register: value for register, value in self.constants if type(value) is int}
        bounds = {**(column_bounds or {}), **{register: abs(value) for register, value in constants.items()}}
        for step in self.steps:
            operation = step.operation.split()[0]
            kind = self.types[step.a]
            if operation in PARSES or (operation == "to_int" and kind in ("float", "string")):
                return True
            if operation == _CELL_CALL:
                from mrcore.engine.expr.cells_operations import may_fail

                if may_fail(step.expression):
                    return True
            elif "." in operation and OPERATIONS[operation].may_fail:
                return True
            bound = _bound_of(operation, *[bounds.get(register, INT_MAX + 1) for register in (step.a, step.b, step.c)])
            is_checked = operation in _CHECKED and kind != "float"
            if operation == "floor" and constants.get(step.b, -1) != -1:  # only -2**63 // -1 overflows
                is_checked = False
            if is_checked and bound > (DAYS_MAX if operation == "days_after" else INT_MAX):
                return True
            bounds[step.out] = min(bound, INT_MAX + 1)
        return False

    def _add(self, operation: str, out: int, registers: tuple[int, ...], expression: Expression) -> None:
        """Appends a step. Unused operand slots repeat the first register."""
        a, b, c = (*registers, registers[0], registers[0])[:3]
        self.steps.append(Step(operation, out, a, b, c, expression))

    def _register(self, expression: Expression, null_type: str) -> int:
        """Compiles an expression and returns its register. ``null_type``, if set, is the type for an untyped null."""
        compiled = fold(typed(expression, self._column_types), self._of_leaf, self._of_call)
        return (
            compiled
            if isinstance(compiled, int)
            else self._constant(compiled, null_type or type_of(expression, self._column_types))
        )

    def _of_leaf(self, leaf: Col | Lit) -> int | Lit:
        """Returns a column's register, or a literal unchanged: its use determines the type of a null literal."""
        return self._column_registers[leaf.name] if isinstance(leaf, Col) else leaf

    def _of_call(self, call: Call, arguments: list[int | Lit]) -> int | Lit:
        """Compiles a call whose arguments are already compiled, and returns its register or a folded literal."""
        argument_types = [
            self.types[argument] if isinstance(argument, int) else type_of_leaf(argument, {}) for argument in arguments
        ]
        kind = typed_call(call, list(zip(call.arguments, argument_types, strict=True)))[1].replace("null", "string")
        has_cells = kind in WIDE_TYPES or any(map(is_cell, argument_types)) or not _has_kernel(call.operation)
        has_cells = has_cells or call.operation.startswith("cells.")
        if has_cells:
            from mrcore.engine.expr.cells_operations import result_type

            kind = result_type(call, argument_types, kind)
            if call.operation == ON_CELLS and argument_types[0] == kind:
                return arguments[0]
        if call.operation == "multiply" and kind != "float" and (product := _fold_decimal_product(arguments, kind)):
            return product
        if call.operation == IS_IN:
            argument_types[1], arguments[1] = argument_types[0], self._new_register(argument_types[0])
            self.sets.append((len(self.types) - 1, entries_of(call.arguments[1])))
        count = _count_columns(call)
        argument_types, arguments, options = argument_types[:count], arguments[:count], repr(arguments[count:])
        # Load the literals into registers. A null gets its parameter's type, or else the type of another argument.
        default_type = next(
            (argument_type for argument_type in reversed(argument_types) if argument_type != "null"), kind
        )
        null_types = ["bool", kind, kind] if call.operation == "choose" else [default_type] * len(argument_types)
        if "." in call.operation:
            null_types = [
                parameter_type if parameter_type in TYPES else default_type
                for parameter_type in OPERATIONS[call.operation].takes[:count]
            ]
        pairs = zip(arguments, null_types, strict=True)
        registers = tuple(
            [
                argument if isinstance(argument, int) else self._constant(argument, null_type)
                for argument, null_type in pairs
            ]
        )
        name = f"{call.operation} {self.types[registers[-1]]}"
        # Emit a step unless the same call on the same registers has been compiled before.
        if (name, options, *registers) not in self._register_cache:
            out = self._new_register(kind)
            self._register_cache[name, options, *registers] = out
            self._add(_CELL_CALL if has_cells else name, out, registers, call)
        return self._register_cache[name, options, *registers]

    def _constant(self, literal: Lit, null_type: str) -> int:
        """Returns a register filled with a literal. ``null_type`` is the type for an untyped null."""
        kind = type_of_leaf(literal, {})
        if kind == "null":
            kind = "string" if null_type == "null" else null_type
        value = literal.object if kind == "float" else literal.value
        key = ("literal", kind, repr(value))
        if key in self._register_cache:
            return self._register_cache[key]
        register = self._new_register(kind)
        if len(self.constants) < CONSTANTS_KEPT or value is None:
            self._register_cache[key] = register
            self.constants.append((register, value))
        else:
            self.sets.append((self._new_register(kind), [value]))
            self._add("repeat", register, (register + 1,), literal)
        return register

    def _new_register(self, kind: str) -> int:
        """Allocates a register of type ``kind`` and returns its index."""
        self.types.append(kind)
        return len(self.types) - 1

    def _map_values(self) -> None:
        """Replaces long chains of ``if x == key then value`` with hash table lookups."""
        sets = dict(self.sets)
        repeated = {step.out: sets[step.a][0] for step in self.steps if step.operation == "repeat"}
        self.steps = with_value_maps(self.steps, dict(self.constants) | repeated, self.results)

    def _compact_after_filters(self) -> None:
        """Inserts a ``take`` after each filter (``keep``) for every live register, to drop the rejected rows.

        A backward pass tracks which registers are read later. Constants and sets need no compaction.
        """
        fixed = dict.fromkeys([register for register, _ in (*self.constants, *self.sets)])
        live = dict.fromkeys([register for register in self.results if register not in fixed])
        reversed_steps = list[Step]()
        for step in reversed(self.steps):
            if step.operation == "keep":
                reversed_steps += [
                    Step("take", register, register, register, register, step.expression) for register in live
                ]
            live |= {register: None for register in (step.a, step.b, step.c) if register not in fixed}
            if step.operation != "keep":
                live.pop(step.out, None)
            reversed_steps.append(step)
        self.steps = reversed_steps[::-1]

    def _reuse_registers(self, input_count: int) -> None:
        """Renumbers the registers by linear scan, so that memory does not grow with the number of steps.

        After its last use, a register joins the free list of its type. Inputs, constants, sets and results never do.
        """
        fixed = [*range(input_count), *[register for register, _ in (*self.constants, *self.sets)]]
        renumbered = {old: new for new, old in enumerate(fixed)}
        types = [self.types[register] for register in fixed]
        last_use = {register: index for index, step in enumerate(self.steps) for register in step[1:-1]}
        last_use |= dict.fromkeys([*fixed, *self.results], len(self.steps))
        free = collections.defaultdict[str, list[int]](list)
        for index, (operation, out, a, b, c, expression) in enumerate(self.steps):
            if out not in renumbered:
                kind = self.types[out]
                if not free[kind]:
                    free[kind].append(len(types))
                    types.append(kind)
                renumbered[out] = free[kind].pop()
            self.steps[index] = Step(
                operation, renumbered[out], renumbered[a], renumbered[b], renumbered[c], expression
            )
            for register in (out, a, b, c):
                if last_use[register] == index:
                    last_use[register] = -1
                    free[self.types[register]].append(renumbered[register])
        self.types = types
        self.results = [renumbered[register] for register in self.results]
        self.constants = [(renumbered[register], value) for register, value in self.constants]
        self.sets = [(renumbered[register], values) for register, values in self.sets]
