"""Finds the conditions that a native scan applies before it fetches other columns
(:mod:`mrcore.kernels.formats.scan_filter`).

Leading conditions are *exact*: the scan takes them over from the steps. That ends at the first step that may overflow,
because such a step must see every row that reaches it in the program. Later conditions, and the keys of broadcast
joins, are *optional*: their steps remain, and the scan applies them only in row groups whose statistics rule out an
overflow before them. Nothing moves before a step that reports values, or that keeps state from row to row.
The bound of a sort with a limit is one more optional condition, behind all steps.

After a few thousand rows, most windows have no row before that bound, and their other pages are never decompressed.
Fetching the final rows by number instead would need a second pass over the files.

Conditions run as ordinary expression programs, so that an expression has one implementation. A selection never leaves
the scan, so other operators need only dense batches. A condition that statistics prove true is skipped. Failed proofs
back off exponentially, because a proof takes about as long as the condition does on a row group.
"""

from __future__ import annotations

from typing import NamedTuple

from mrcore.engine.expr.expression_types import typed
from mrcore.engine.expr.expressions import LET, Call, Col, Expression, Lit, columns_in, compact, fold
from mrcore.engine.expr.predicates import conjunction, conjuncts
from mrcore.engine.operators.row_spec import Lookup, Select, Where, prune, take_step
from mrcore.engine.operators.row_steps import CompiledSteps, RowProgram
from mrcore.engine.scan.pruning import is_always_true, renamed
from mrcore.formats.parquet.parquet_statistics import counts_of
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

STEPS_MAX = 32  # that are searched for conditions
PROOF_GAP_MAX = 64  # row groups between two attempts to prove conditions from statistics, when these keep failing
_COUNTED = frozenset(("int", "date", *DECIMALS))
Ends = tuple[int, int] | None  # the least and the largest value, if they are known


class _Test(NamedTuple):
    """A condition of the scan.

    Attributes:
        test: an expression of the columns that are read, or the keys of a join; or the step that selects the leading
            columns of a sort key, which are compared with its bound.
        names: of the columns that it tests.
        guards: so many expressions that may overflow come before it; -1: it is exact.
        folded: the expression with typed and computed constants, for comparison with statistics.
    """

    test: Expression | KeyFilter | Select
    names: tuple[str, ...]
    guards: int
    folded: Expression | None = None


class Pushdown:
    """The conditions of some steps that a scan can apply. The tasks of a process share it, one after the other.

    Args:
        columns: of the rows that are read.
        tables: of the lookups among the steps.
        sorted_by: the columns of a sort with a limit that follows the steps, if there is one.

    Attributes:
        steps: what is left to do with the rows that the scan has filtered.
        names: of the columns that the conditions read.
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
        self._columns = {one.name: one for one in columns if one.type in PLAIN_TYPES and not one.in_path}
        self._tests = list[_Test]()
        self._guards = list[tuple[tuple[str, ...], CompiledSteps]]()
        self.steps = tuple(self._analyze(columns, steps, tables))
        self.names = frozenset([name for one in self._tests for name in one.names])
        self._verdicts: dict[tuple[int, ...], bool] = {}  # of a guard, by the bits of its columns' largest values
        self._conditions: list[Condition] = []
        self._indices: dict[str, int] = {}
        self._proof_gap = 0
        self._proof_wait = 0

    def __bool__(self) -> bool:
        return bool(self._tests)

    @property
    def has_exact_conditions(self) -> bool:
        """Whether :attr:`steps` lack some conditions."""
        return any(one.guards < 0 for one in self._tests)

    def unused(self, results: Collection[str]) -> frozenset[str]:
        """Returns the columns that only exact conditions need, if only some results of the steps are read."""
        needed = dict.fromkeys(results)
        for step in reversed(self.steps):  # results that nobody reads are computed all the same
            made = step.columns if isinstance(step, Select) else ()
            needed = prune((step,), [*needed, *[name for name, one in made if isinstance(one, Call)]])[1]
        return frozenset([name for one in self._tests for name in one.names if name not in needed])

    def begin(self, columns: Sequence[Column], top: TopFilter | None = None) -> None:
        """Begins a task whose scan has these columns, and whose sort has this filter."""
        indices = {column.name: index for index, column in enumerate(columns)}
        if indices != self._indices or top is not self._top:
            self._indices = indices
            self._conditions = []
        self._top = top
        self._proof_gap = 0
        self._proof_wait = 0

    def filter_for(self, footer: Footer, group: RowGroup) -> Filter | None:
        """Returns the filter for a row group; None if none of its rows can match the keys of a join."""
        self._conditions = self._conditions or [self._condition_of(one) for one in self._tests]
        proven = self._proven(footer, group)
        chosen = []
        safe = 0
        for at, (test, names, guards, _) in enumerate(self._tests):
            while safe < guards and not self._may_overflow(safe, footer, group):
                safe += 1
            if safe < guards:
                break
            if isinstance(test, KeyFilter) and _are_disjoint(test, _ends(footer, group, self._columns[names[0]])):
                return None
            if at not in proven:
                chosen.append(self._conditions[at])
        return Filter(chosen)

    def _proven(self, footer: Footer, group: RowGroup) -> list[int]:
        """Returns the tests that all rows pass. Finding out takes as long as to test 100,000 rows, so it backs off."""
        if self._proof_wait:
            self._proof_wait -= 1
            return []
        tests = {at: one.folded for at, one in enumerate(self._tests) if one.folded is not None}
        ranges = footer.ranges(group, [self._columns[name] for at in tests for name in self._tests[at].names])
        proven = [at for at, folded in tests.items() if is_always_true(folded, ranges)]
        self._proof_wait = 0 if proven else min(4 * self._proof_gap + 3, PROOF_GAP_MAX)
        self._proof_gap = self._proof_wait
        return proven

    def _may_overflow(self, guard: int, footer: Footer, group: RowGroup) -> bool:
        names, steps = self._guards[guard]
        found = [_ends(footer, group, self._columns[name]) for name in names]
        key = (guard, *[64 if ends is None else max(map(abs, ends)).bit_length() for ends in found])
        if key not in self._verdicts:
            self._verdicts[key] = steps.may_fail({at: (1 << bits) - 1 for at, bits in enumerate(key[1:]) if bits < 64})
        return self._verdicts[key]

    def _condition_of(self, found: _Test) -> Condition:
        test = found.test
        columns = tuple([self._columns[name] for name in found.names])
        top = self._top if isinstance(test, Select) else None
        if not isinstance(test, KeyFilter | Select):
            test = Select((("", test),))
        kernel = test if isinstance(test, KeyFilter) else RowProgram(columns, (test,)).computer
        indices = [self._indices[name] for name in found.names]
        types = [column.type for column in columns]
        return Condition(indices, types, kernel, is_optional=found.guards >= 0, top=top)

    def _analyze(
        self, columns: Sequence[Column], steps: Sequence[RowStep], tables: Sequence[LookupTable]
    ) -> Iterator[RowStep]:
        """Collects the tests, and yields the steps without the exact conditions."""
        count = max([at + 1 for at, step in enumerate(steps[:STEPS_MAX]) if isinstance(step, Where | Lookup)] or [0])
        if self.sorted_by and len(steps) <= STEPS_MAX:
            count = len(steps)
        known: dict[str, Expression] = {name: Col(name) for name in self._columns}  # in terms of what is read
        types = {column.name: column for column in columns}
        is_leading = True
        for at, step in enumerate(steps[:count]):
            if not isinstance(step, Where | Select | Lookup) or not self._note_risks(step, known, types):
                count = at
                break
            if isinstance(step, Where):
                yield from self._add_conditions(step, known, is_exact=is_leading and not self._guards)
                continue
            yield step
            if isinstance(step, Lookup):
                is_leading = False
                self._add_keys(step, known, tables)
                made: dict[str, Expression | None] = {new: None for new, _ in step.taken}
            else:
                made = {name: _inlined(one, known) for name, one in step.columns}
            kept = known if isinstance(step, Lookup) or step.keeps else {}
            known = {name: one for name, one in {**kept, **made}.items() if one is not None}
            take_step(types, step)
        if self.sorted_by and count == len(steps):
            self._add_sort_key(known)
        yield from steps[count:]

    def _note_risks(self, step: RowStep, known: Mapping[str, Expression], columns: Mapping[str, Column]) -> bool:
        """Adds a guard for each expression that may overflow. Returns whether conditions can move before the step."""
        for expression in _expressions_of(step):
            if not isinstance(expression, Call):
                continue
            compiled = _compiled(expression, columns)
            if compiled.watched:
                return False
            if compiled.may_fail():
                if (inlined := _inlined(expression, known)) is None:
                    return False
                self._guards.append((tuple(columns_in(inlined)), _compiled(inlined, self._columns)))
        return True

    def _add_conditions(self, step: Where, known: Mapping[str, Expression], *, is_exact: bool) -> Iterator[Where]:
        """Adds a test for each set of columns that the terms of a conjunction read. Yields what is left of the step."""
        terms = dict[frozenset[str], list[Expression]]()
        left = list[Expression]()
        types = {name: column.type for name, column in self._columns.items()}
        for term in conjuncts(step.condition):
            inlined = _inlined(term, known)
            if inlined is None or _is_constant(inlined, types):
                left.append(term)
            else:
                terms.setdefault(frozenset(columns_in(inlined)), []).append(inlined)
        for test in map(conjunction, terms.values()):
            names = tuple(columns_in(test))
            folded = renamed(typed(test, types), dict(zip(names, names, strict=True)))
            self._tests.append(_Test(test, names, -1 if is_exact else len(self._guards), folded))
        if not is_exact:
            yield step
        elif left:
            yield Where(conjunction(left))

    def _add_sort_key(self, known: Mapping[str, Expression]) -> None:
        """Adds a test of the first column of the sort key, and of the next ones that need nothing else to be read.

        A sort that puts nulls first or last begins with a flag, and has the value only in its second column.
        """
        types = {name: column.type for name, column in self._columns.items()}
        leading: list[tuple[str, Expression]] = []
        names: tuple[str, ...] = ()
        for position, name in enumerate(self.sorted_by):
            expression = known.get(name)
            if expression is None or _is_constant(expression, types):
                break
            names = names or tuple(columns_in(expression))
            if not set(names).issuperset(columns_in(expression)):
                break
            leading.append((str(position), expression))
        if leading:
            self._tests.append(_Test(Select(tuple(leading)), names, len(self._guards)))

    def _add_keys(self, step: Lookup, known: Mapping[str, Expression], tables: Sequence[LookupTable]) -> None:
        if step.how in ("left", "anti", "cross"):
            return
        table = tables[step.side]
        for position, (name, _) in enumerate(step.on):
            key = known.get(name)
            keys = table.key_filter if len(step.on) == 1 else table.column_filters.get(position)
            if keys and isinstance(key, Col) and table.key_types[position] == self._columns[key.name].type:
                self._tests.append(_Test(keys, (key.name,), len(self._guards)))


def _expressions_of(step: RowStep) -> list[Expression]:
    if isinstance(step, Select):
        return [one for _, one in step.columns]
    return [step.condition] if isinstance(step, Where) else []


def _compiled(expression: Expression, columns: Mapping[str, Column]) -> CompiledSteps:
    return CompiledSteps(tuple([columns[name] for name in columns_in(expression)]), (Select((("", expression),)),))


def _is_constant(expression: Expression, types: Mapping[str, str]) -> bool:
    """Whether an expression reads no column, or is null whatever they have."""
    has_null = fold(expression, lambda leaf: leaf == Lit(None), lambda call, found: any(found))
    return not columns_in(typed(expression, types) if has_null else expression)


def _inlined(expression: Expression, known: Mapping[str, Expression]) -> Expression | None:
    """Returns an expression in terms of the columns that are read; None if it needs others, or is too large."""
    parts = [known.get(name) for name in columns_in(expression)]  # a column of nulls has a type, the literal none
    if any(one in (None, Lit(None)) or (isinstance(one, Call) and one.operation == LET) for one in parts):
        return None

    def of_leaf(leaf: Col | Lit) -> Expression:
        return known[leaf.name] if isinstance(leaf, Col) else leaf

    return compact(fold(expression, of_leaf, lambda call, arguments: Call(call.operation, tuple(arguments))))


def _ends(footer: Footer, group: RowGroup, column: Column) -> Ends:
    """Returns the range of a column of ints, decimals or dates, as the int64 values that a batch has."""
    leaf = footer.schema.columns.get(".".join(column.path) or column.name)
    if leaf is None or leaf.type is None or leaf.type.kind != column.type or column.type not in _COUNTED:
        return None
    return counts_of(footer.statistics(group, leaf), leaf)


def _are_disjoint(keys: KeyFilter, ends: Ends) -> bool:
    if ends is None or keys.least is None or keys.most is None:
        return False
    return max(ends[0], keys.least) > min(ends[1], keys.most)
