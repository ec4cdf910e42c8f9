"""Predicate pushdown: finds the conditions that the native Parquet scan applies before decoding other columns.

The kernel is :mod:`mrcore.kernels.formats.scan_filter`. There are two kinds of conditions:

- Leading conditions are *exact*: they move into the scan and are removed from the steps. This stops at the first step
  that may overflow, because such a step must see every row that would reach it without pushdown.
- Later conditions, and the keys of broadcast joins, are *optional*: their steps remain. Each earlier expression that
  may overflow is a *guard*, and the scan applies the condition only in row groups whose statistics show that no guard
  overflows.

No condition moves ahead of a step that reports warnings about values, or that keeps state between rows.

The current top-k threshold of a sort with a limit is one more optional condition, after all steps. After a few thousand
rows, most scan windows have no row that beats the threshold, and the pages of their other columns are never
decompressed. Fetching the final rows by row number instead would need a second pass over the files.

Conditions run as ordinary expression programs, so that each expression has one implementation. Selection vectors never
leave the scan, so other operators only handle dense batches. A condition that statistics prove true is skipped. After a
failed proof, attempts back off exponentially, because a proof takes about as long as evaluating the condition on a row
group.
"""

from __future__ import annotations

from typing import NamedTuple

from mrcore.engine.expr.expression_types import typed
from mrcore.engine.expr.expressions import LET, Call, Col, Expression, Lit, columns_in, compact, fold
from mrcore.engine.expr.predicates import conjunction, conjuncts
from mrcore.engine.operators.row_spec import Lookup, Select, Where, apply_to_schema, prune
from mrcore.engine.operators.row_steps import CompiledSteps, RowProgram
from mrcore.engine.scan.pruning import is_always_true, renamed
from mrcore.formats.parquet.parquet_statistics import integer_bounds
from mrcore.formats.row_form import PLAIN_TYPES, Column
from mrcore.kernels.formats.scan_filter import Condition, Filter
from mrcore.kernels.join.lookup import KeyFilter
from mrcore.kernels.values.value import DECIMALS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping, Sequence

    from mrcore.engine.operators.row_spec import RowStep
    from mrcore.formats.parquet.parquet_footer import Footer, RowGroup
    from mrcore.kernels.groupby.top_filter import TopFilter
    from mrcore.kernels.join.lookup import LookupTable

STEPS_MAX = 32  # the maximum number of steps that are searched for conditions
PROOF_GAP_MAX = 64  # the maximum backoff, in row groups, between attempts to prove conditions from statistics
_INT64_BACKED_TYPES = frozenset(("int", "date", *DECIMALS))
Ends = tuple[int, int] | None  # the minimum and maximum of a column, or None if they are unknown


class _Test(NamedTuple):
    """A condition that is pushed down into the scan.

    Attributes:
        test: a predicate on the input columns, the key filter of a join, or a projection of the leading sort key
            columns, which are compared with the top-k threshold.
        names: the input columns that it reads.
        guards: the number of earlier expressions that may overflow, or -1 if the condition is exact.
        folded: the predicate with its constants typed and folded, for comparison with statistics.
    """

    test: Expression | KeyFilter | Select
    names: tuple[str, ...]
    guards: int
    folded: Expression | None = None


class Pushdown:
    """Splits steps into the conditions that a scan can apply and the residual steps.

    Consecutive tasks of a process reuse the instance.

    Args:
        columns: the input columns.
        tables: the hash tables of the joins among the steps.
        sorted_by: the key columns, if a sort with a limit follows the steps.

    Attributes:
        steps: the steps that remain to be run on the rows that the scan has filtered.
        names: the columns that the conditions read.
    """

    def __init__(
        self,
        columns: Sequence[Column],
        steps: Sequence[RowStep],
        tables: Sequence[LookupTable] = (),
        sorted_by: tuple[str, ...] = (),
    ) -> None:
        self.sorted_by = sorted_by
        self._top: TopFilter | None = None
        self._columns = {column.name: column for column in columns if column.type in PLAIN_TYPES and not column.in_path}
        self._tests = list[_Test]()
        self._guards = list[tuple[tuple[str, ...], CompiledSteps]]()
        self.steps = tuple(self._analyze(columns, steps, tables))
        self.names = frozenset([name for test in self._tests for name in test.names])
        # Whether a guard may overflow, by its index and the bit widths of its columns' largest magnitudes.
        self._overflow_cache: dict[tuple[int, ...], bool] = {}
        self._conditions: list[Condition] = []
        self._indices: dict[str, int] = {}
        self._proof_gap = 0
        self._proof_wait = 0

    def __bool__(self) -> bool:
        return bool(self._tests)

    @property
    def has_exact_conditions(self) -> bool:
        """Whether any condition was moved into the scan and removed from :attr:`steps`."""
        return any(test.guards < 0 for test in self._tests)

    def unused(self, results: Collection[str]) -> frozenset[str]:
        """Returns the columns that only the scan's conditions need, if the caller reads only ``results``."""
        needed = dict.fromkeys(results)
        for step in reversed(self.steps):  # a computed column is evaluated even if it is never read
            projections = step.columns if isinstance(step, Select) else ()
            computed_names = [name for name, expression in projections if isinstance(expression, Call)]
            needed = prune((step,), [*needed, *computed_names])[1]
        return frozenset([name for test in self._tests for name in test.names if name not in needed])

    def begin(self, columns: Sequence[Column], top: TopFilter | None = None) -> None:
        """Prepares for a task, given the columns of its scan and the top-k filter of its sort."""
        indices = {column.name: index for index, column in enumerate(columns)}
        if indices != self._indices or top is not self._top:
            self._indices = indices
            self._conditions = []
        self._top = top
        self._proof_gap = 0
        self._proof_wait = 0

    def filter_for(self, footer: Footer, group: RowGroup) -> Filter | None:
        """Returns the scan filter for a row group, or None if none of its rows can match the keys of a join."""
        self._conditions = self._conditions or [self._condition_of(test) for test in self._tests]
        proven = self._proven(footer, group)
        active_conditions = []
        safe_guards = 0
        for index, (test, names, guards, _) in enumerate(self._tests):
            # A condition may only be applied if no expression before it can overflow in this row group.
            while safe_guards < guards and not self._may_overflow(safe_guards, footer, group):
                safe_guards += 1
            if safe_guards < guards:
                break
            if isinstance(test, KeyFilter) and _are_disjoint(
                test, _int64_bounds(footer, group, self._columns[names[0]])
            ):
                return None
            if index not in proven:
                active_conditions.append(self._conditions[index])
        return Filter(active_conditions)

    def _proven(self, footer: Footer, group: RowGroup) -> list[int]:
        """Returns the indices of the conditions that a row group's statistics prove true for all rows.

        A proof takes as long as testing 100,000 rows, so attempts back off exponentially after a failure.
        """
        if self._proof_wait:
            self._proof_wait -= 1
            return []
        tests = {index: test.folded for index, test in enumerate(self._tests) if test.folded is not None}
        ranges = footer.ranges(group, [self._columns[name] for index in tests for name in self._tests[index].names])
        proven = [index for index, folded in tests.items() if is_always_true(folded, ranges)]
        self._proof_wait = 0 if proven else min(4 * self._proof_gap + 3, PROOF_GAP_MAX)
        self._proof_gap = self._proof_wait
        return proven

    def _may_overflow(self, guard: int, footer: Footer, group: RowGroup) -> bool:
        """Returns whether the expression with index ``guard`` may overflow, given a row group's statistics.

        Bounds are rounded up to powers of two, so that similar row groups share a cached result.
        """
        names, steps = self._guards[guard]
        column_bounds = [_int64_bounds(footer, group, self._columns[name]) for name in names]
        bit_widths = [64 if bounds is None else max(map(abs, bounds)).bit_length() for bounds in column_bounds]
        key = (guard, *bit_widths)
        if key not in self._overflow_cache:
            magnitudes = {index: (1 << bits) - 1 for index, bits in enumerate(bit_widths) if bits < 64}
            self._overflow_cache[key] = steps.may_fail(magnitudes)
        return self._overflow_cache[key]

    def _condition_of(self, scan_test: _Test) -> Condition:
        """Compiles a pushed-down condition for the scan kernel."""
        test = scan_test.test
        columns = tuple([self._columns[name] for name in scan_test.names])
        top = self._top if isinstance(test, Select) else None
        if not isinstance(test, KeyFilter | Select):
            test = Select((("", test),))
        kernel = test if isinstance(test, KeyFilter) else RowProgram(columns, (test,)).computer
        indices = [self._indices[name] for name in scan_test.names]
        types = [column.type for column in columns]
        return Condition(indices, types, kernel, is_optional=scan_test.guards >= 0, top=top)

    def _analyze(
        self, columns: Sequence[Column], steps: Sequence[RowStep], tables: Sequence[LookupTable]
    ) -> Iterator[RowStep]:
        """Collects the conditions to push down, and yields the steps without those that the scan takes over."""
        # Analyze the steps up to the last filter or join, or all of them if a top-k sort follows.
        count = max(
            [index + 1 for index, step in enumerate(steps[:STEPS_MAX]) if isinstance(step, Where | Lookup)] or [0]
        )
        if self.sorted_by and len(steps) <= STEPS_MAX:
            count = len(steps)
        # Each current column as an expression of the input columns.
        definitions: dict[str, Expression] = {name: Col(name) for name in self._columns}
        types = {column.name: column for column in columns}
        is_leading = True
        for index, step in enumerate(steps[:count]):
            if not isinstance(step, Where | Select | Lookup) or not self._add_overflow_guards(step, definitions, types):
                count = index
                break
            if isinstance(step, Where):
                yield from self._add_conditions(step, definitions, is_exact=is_leading and not self._guards)
                continue
            yield step
            if isinstance(step, Lookup):
                is_leading = False
                self._add_join_key_filters(step, definitions, tables)
                new_columns: dict[str, Expression | None] = {new: None for new, _ in step.taken}
            else:
                new_columns = {name: _inlined(expression, definitions) for name, expression in step.columns}
            # Update the definitions. None marks a column that cannot be computed from the input columns.
            retained = definitions if isinstance(step, Lookup) or step.keeps else {}
            definitions = {
                name: expression for name, expression in {**retained, **new_columns}.items() if expression is not None
            }
            apply_to_schema(types, step)
        if self.sorted_by and count == len(steps):
            self._add_sort_key(definitions)
        yield from steps[count:]

    def _add_overflow_guards(
        self, step: RowStep, definitions: Mapping[str, Expression], columns: Mapping[str, Column]
    ) -> bool:
        """Records each expression of a step that may overflow. Returns whether conditions may move ahead of it."""
        for expression in _expressions_of(step):
            if not isinstance(expression, Call):
                continue
            compiled = _compiled(expression, columns)
            if compiled.watched:
                return False
            if compiled.may_fail():
                if (inlined := _inlined(expression, definitions)) is None:
                    return False
                self._guards.append((tuple(columns_in(inlined)), _compiled(inlined, self._columns)))
        return True

    def _add_conditions(self, step: Where, definitions: Mapping[str, Expression], *, is_exact: bool) -> Iterator[Where]:
        """Pushes down the conjuncts of a filter, as one condition per set of columns, and yields the residual filter.

        Args:
            definitions: each current column as an expression of the input columns.
            is_exact: whether the scan always applies the conditions, so that they can be removed from the step.
        """
        terms = dict[frozenset[str], list[Expression]]()
        residual_terms = list[Expression]()
        types = {name: column.type for name, column in self._columns.items()}
        for term in conjuncts(step.condition):
            inlined = _inlined(term, definitions)
            if inlined is None or _is_constant(inlined, types):
                residual_terms.append(term)
            else:
                terms.setdefault(frozenset(columns_in(inlined)), []).append(inlined)
        for test in map(conjunction, terms.values()):
            names = tuple(columns_in(test))
            folded = renamed(typed(test, types), dict(zip(names, names, strict=True)))
            self._tests.append(_Test(test, names, -1 if is_exact else len(self._guards), folded))
        if not is_exact:
            yield step
        elif residual_terms:
            yield Where(conjunction(residual_terms))

    def _add_sort_key(self, definitions: Mapping[str, Expression]) -> None:
        """Pushes down a condition that compares the leading sort key columns with the current top-k threshold.

        It covers the first key column, and the following ones as long as they read no other input column. More than one
        is needed because a sort that places nulls first or last has a null flag as its first key column, and the value
        as its second.
        """
        types = {name: column.type for name, column in self._columns.items()}
        leading: list[tuple[str, Expression]] = []
        names: tuple[str, ...] = ()
        for position, name in enumerate(self.sorted_by):
            expression = definitions.get(name)
            if expression is None or _is_constant(expression, types):
                break
            names = names or tuple(columns_in(expression))
            if not set(names).issuperset(columns_in(expression)):
                break
            leading.append((str(position), expression))
        if leading:
            self._tests.append(_Test(Select(tuple(leading)), names, len(self._guards)))

    def _add_join_key_filters(
        self, step: Lookup, definitions: Mapping[str, Expression], tables: Sequence[LookupTable]
    ) -> None:
        """Pushes down the build side's key filters, for each join key that is an input column of the same type."""
        if step.how in ("left", "anti", "cross"):
            return
        table = tables[step.side]
        for position, (name, _) in enumerate(step.on):
            key = definitions.get(name)
            key_filter = table.key_filter if len(step.on) == 1 else table.column_filters.get(position)
            if key_filter and isinstance(key, Col) and table.key_types[position] == self._columns[key.name].type:
                self._tests.append(_Test(key_filter, (key.name,), len(self._guards)))


def _expressions_of(step: RowStep) -> list[Expression]:
    if isinstance(step, Select):
        return [expression for _, expression in step.columns]
    return [step.condition] if isinstance(step, Where) else []


def _compiled(expression: Expression, columns: Mapping[str, Column]) -> CompiledSteps:
    return CompiledSteps(tuple([columns[name] for name in columns_in(expression)]), (Select((("", expression),)),))


def _is_constant(expression: Expression, types: Mapping[str, str]) -> bool:
    """Returns whether an expression reads no column, or is null for all column values."""
    has_null = fold(expression, lambda leaf: leaf == Lit(None), lambda call, have_nulls: any(have_nulls))
    return not columns_in(typed(expression, types) if has_null else expression)


def _inlined(expression: Expression, definitions: Mapping[str, Expression]) -> Expression | None:
    """Rewrites an expression in terms of the input columns, by inlining the ``definitions`` of its columns.

    Returns None if a column has no usable definition, or its definition is too large to inline.
    """
    # A null literal is not inlined, because it would lose the column's type.
    parts = [definitions.get(name) for name in columns_in(expression)]
    if any(part in (None, Lit(None)) or (isinstance(part, Call) and part.operation == LET) for part in parts):
        return None

    def of_leaf(leaf: Col | Lit) -> Expression:
        return definitions[leaf.name] if isinstance(leaf, Col) else leaf

    return compact(fold(expression, of_leaf, lambda call, arguments: Call(call.operation, tuple(arguments))))


def _int64_bounds(footer: Footer, group: RowGroup, column: Column) -> Ends:
    """Returns the minimum and maximum of an int, decimal or date column in a row group as int64, or None if unknown."""
    leaf = footer.schema.columns.get(".".join(column.path) or column.name)
    if leaf is None or leaf.type is None or leaf.type.kind != column.type or column.type not in _INT64_BACKED_TYPES:
        return None
    return integer_bounds(footer.statistics(group, leaf), leaf)


def _are_disjoint(keys: KeyFilter, bounds: Ends) -> bool:
    """Returns whether a column's bounds are known not to overlap the range of a join's keys."""
    if bounds is None or keys.least is None or keys.most is None:
        return False
    return max(bounds[0], keys.least) > min(bounds[1], keys.most)
