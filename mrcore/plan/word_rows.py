"""Plans words, word counts and inverted indexes over a column of documents, using ordinary row operators."""

from __future__ import annotations

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import Call, Col, Lit
from mrcore.engine.expr.text_operations import TOKENS, keys_of, tokens_call
from mrcore.engine.functions.implied_rows import COUNT, WORD, TextRow
from mrcore.engine.operators.row_spec import RowAggregate
from mrcore.errors import UsageError
from mrcore.plan import nodes
from mrcore.plan.lists import explode
from mrcore.plan.nodes import Node
from mrcore.plan.properties import columns_of, producer_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.spec import KeyExtraction


class Documents(NamedTuple):
    """Rows whose text ``column`` is tokenized. Each token becomes a row, with its document's columns ``by``."""

    rows: Node
    column: str
    by: tuple[str, ...]
    keys: KeyExtraction

    def words(self) -> Node:
        """Returns a plan with one row per token."""
        words = WORD.name, tokens_call(Col(self.column), self.keys)
        word_lists = nodes.Select(self.rows, (*[(name, Col(name)) for name in self.by], words))
        return explode(word_lists, (WORD.name,), empty_as_null=False, keep_nulls=False)


def documents_of(plan: Node) -> Documents | None:
    """Returns the :class:`Documents` whose :meth:`Documents.words` built this node, or None for other nodes."""
    word_lists = plan.input if isinstance(plan, nodes.Explode) else None
    if not isinstance(word_lists, nodes.Select):
        return None
    *by, (_, call) = word_lists.columns
    if not isinstance(call, Call) or call.operation != TOKENS or not isinstance(text := call.arguments[0], Col):
        return None
    keys = keys_of(*[argument.value for argument in call.arguments if isinstance(argument, Lit)])
    return Documents(word_lists.input, text.name, tuple([name for name, _ in by]), keys)


def names_of(plan: Node) -> tuple[str, ...] | None:
    """Returns the column names if the plan's rows are words or lines, otherwise None."""
    if (documents := documents_of(producer_of(plan))) is not None:
        return *documents.by, WORD.name
    producer = producer_of(plan)
    if isinstance(producer, nodes.GroupBy):  # its names are known even if its input types are not
        names = (*(producer.shown or producer.by), *[aggregate.name for aggregate in producer.aggregates])
    else:
        names = tuple([column.name for column in columns_of(plan) or ()])
    has_numbers = any(column.type in ("int", "float") for column in columns_of(plan) or ())
    if has_numbers and COUNT.name not in names:  # these may be counts under another name
        return None
    return names if WORD.name in names or "line" in names else None


def counted(rows: Node, names: tuple[str, ...], min_count: int = 1) -> Node:
    """Returns a plan with each distinct row and its ``count``, sorted by the columns ``names``.

    Raises:
        UsageError: the rows already have a column named ``count``.
    """
    if COUNT.name in names:
        remedy = "sum that column, as in group_by('word').agg(n=mr.sum('count')), or call size() for the number of rows"
        raise UsageError(f"the rows have a column 'count' already: {remedy}")
    counts = _count_before_filters(rows, min_count)
    if counts is not None:
        return counts
    counts = nodes.GroupBy(rows, names, (RowAggregate(COUNT.name, "count"),))
    return (
        nodes.Where(counts, Call("not", (Call("less", (Col(COUNT.name), Lit(min_count))),)))
        if min_count > 1
        else counts
    )


def _count_before_filters(rows: Node, min_count: int) -> Node | None:
    """Rewrites a count of filtered words from text files to count first, so each distinct word is tested once.

    Returns None if the plan has another form.
    """
    filters = list[Node]()
    while isinstance(rows, nodes.Where):
        filters.append(rows)
        rows = rows.input
    documents = documents_of(rows)
    if documents is None or documents.by or not rows.is_bounded:
        return None
    lines = documents.rows
    if not (isinstance(lines, nodes.Apply) and type(lines.code) is TextRow and isinstance(lines.input, nodes.Scan)):
        return None
    if documents.keys.cross_lines or (documents.keys.matches_str and lines.input.encoding is None):
        return None
    counts = nodes.Group(nodes.Tokens(lines.input, documents.keys), nodes.Counting(min_count))
    return nodes.on_top_of(nodes.Apply(counts, "map", TextRow((WORD, COUNT))), filters)


def top(rows: Node, names: tuple[str, ...], limit: int) -> Node:
    """Returns the rows with the largest counts; ties are sorted by the other columns."""
    order = ((COUNT.name, True), *[(name, False) for name in names if name != COUNT.name])
    return nodes.Limit(nodes.Order(rows if COUNT.name in names else counted(rows, names), order), limit)


def indexed(rows: Node, names: tuple[str, ...], *, counts: bool) -> Node:
    """Returns a row for each word and each document that has it, sorted by word.

    Raises:
        UsageError: no column identifies the documents.
    """
    documents = [name for name in names if name != WORD.name]
    if WORD.name not in names or not documents or COUNT.name in names:
        raise UsageError("index() of rows needs words and their documents: call it after words('text', by='id')")
    by = (WORD.name, *documents)
    return counted(rows, by) if counts else nodes.GroupBy(rows, by, ())
