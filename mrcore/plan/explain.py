"""Renders a logical plan as text: as the chain of calls that built it, or as a tree.

The text of :func:`show_chain` is a stored format: a stream saves it in ``program.json`` and compares it on resume. It
includes every event-time argument that affects the result, and must not change.
"""

from __future__ import annotations

import functools
import os
from typing import Any

from mrcore.engine.column_names import HIDDEN
from mrcore.engine.expr import expressions
from mrcore.engine.expr.expressions import SHOWN_WHOLE, Lit, columns_in, show
from mrcore.engine.operators.text import Tokenize
from mrcore.engine.operators.user_functions import UserObject, name_of
from mrcore.formats.discovery.paths import messages_of, options_of
from mrcore.formats.registry import FORMATS
from mrcore.formats.row_form import Csv, file_format
from mrcore.plan import nodes
from mrcore.plan.nodes import Node
from mrcore.windowing.times import UNITS, show_duration

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators.row_spec import Clock, RowAggregate

SHOWN_MAX = 200  # a chain of calls is abbreviated beyond this many characters
EXPRESSION_MAX = 2000  # an expression is abbreviated beyond this many characters
PATHS_SHOWN = 2
STEPS_SHOWN = 12
DEPTH_MAX = 30  # nodes below this depth are not indented further

_TimeNode = (
    nodes.Changes
    | nodes.EventTime
    | nodes.Clocked
    | nodes.InWindows
    | nodes.InSessions
    | nodes.LateForDays
    | nodes.LateForSessions
)
# the defaults of with_time()
_DISORDER = 5 * UNITS["s"]
_FUTURE = UNITS["h"]
_LATER_OPTIONS = (
    "fills", "skip_lines", "escape", "comment", "lazy_quotes", "skip_spaces", "decimal", "thousands", "drop_empty_rows"
)  # fmt: skip
_UNIT_BY_SCALE = {(1_000_000, 1): "s", (1000, 1): "ms", (1, 1000): "ns"}


def show_chain(plan: Node, *, is_whole: bool = False) -> str:
    """Returns the calls that built a plan, in one line: ``read_text('corpus/').words(lower=True).count()``.

    Args:
        is_whole: do not abbreviate the start of a long chain.
    """
    calls: list[str] = []
    size = 0
    plan = plan.input if isinstance(plan, nodes.InnerSelect) else plan
    while plan.inputs and (is_whole or size < SHOWN_MAX):
        call = show_node(plan, SHOWN_WHOLE if is_whole else EXPRESSION_MAX)
        if len(plan.inputs) > 1 and not plan.is_bounded:
            call = _with_other_inputs(plan, call, is_whole=is_whole)
        calls.append(f".{call}")
        size += len(calls[-1])
        plan = _skip_hidden(plan.inputs[0])
    return (f"{show_node(plan)}" if not plan.inputs else "...") + "".join(reversed(calls))


def _with_other_inputs(node: Node, call: str, *, is_whole: bool) -> str:
    """Returns ``call`` with the node's other inputs as its first arguments, so a stream detects changes to them."""
    others = [show_chain(_skip_hidden(rows), is_whole=is_whole) for rows in node.inputs[1:]]
    if isinstance(node, nodes.Union):
        return f"union({', '.join(others)})"
    if isinstance(node, nodes.Join):
        others[0] = f"table={others[0]}"
    return call.replace("(", f"({', '.join(others)}, ", 1)


def show_steps(plan: Node) -> str:
    """Returns a job name built from the plan's calls without the sink, such as ``read_text.words.count.filter``.

    The name has no paths and no arguments, so that it is the same on every machine.
    """
    names: list[str] = []
    while plan.inputs and len(names) < STEPS_SHOWN:
        plan = _skip_hidden(plan.inputs[0])
        if (name := show_node(plan).partition("(")[0]).isidentifier():  # skip steps that the planner inserted
            names.append(name)
    return ("..." if plan.inputs else "") + ".".join(reversed(names))


def show_tree(plan: Node) -> str:
    """Returns one line per node, root first. A shared node is expanded only at its first occurrence."""
    lines: list[str] = []
    stack = [(plan, 0)]
    seen = dict[bytes, None]()
    while stack:
        node, depth = stack.pop()
        is_repeat = node.digest in seen and node.inputs
        seen[node.digest] = None
        indent = "  " * max(0, min(depth, DEPTH_MAX) - 1) + ("└ " if depth else "")
        lines.append(indent + show_node(node) + (", as above" if is_repeat else ""))
        stack += [] if is_repeat else [(_skip_hidden(source), depth + 1) for source in reversed(node.inputs)]
    return "\n".join(lines)


def _show_io(verb: str, name: str, arguments: str) -> str:
    """Returns the call that reads or writes format ``name``, using the format's own method if it has one."""
    if method := FORMATS[name].method if name in FORMATS else name:
        return f"{verb}_{method}({arguments})"
    return f"{verb}_files({arguments}{', ' if arguments else ''}format={name!r})"


def show_node(node: Node, max_chars: int = EXPRESSION_MAX) -> str:
    """Returns the call that built a node, with each expression cut to ``max_chars`` characters."""
    if isinstance(node, nodes.Scan) and node.form is not None and node.column is not None:
        return f"{_show_io('read', file_format(node.form).name, show_paths(node.paths))}.field({node.column.name!r})"
    if isinstance(node, nodes.DelimitedScan):
        return f"read_text({show_paths(node.paths)}, delimiter={node.delimiter!r})"
    if isinstance(node, nodes.Scan) and (decoding := options_of(node.paths).decoding):
        encoding, _, errors = decoding.partition(":")
        return f"read_text({show_paths(node.paths)}, encoding={encoding!r}, errors={errors!r})"
    if isinstance(node, nodes.Scan):
        return f"read_text({show_paths(node.paths)}{'' if node.encoding is None else f', encoding={node.encoding!r}'})"
    if isinstance(node, nodes.Table) and (messages := messages_of(node.paths)) is not None:
        options = f", types={dict(node.given)}" if isinstance(node, nodes.FollowedTable) and node.given else ""
        return f"{messages.source.reader_name}({show_paths(node.paths)}, format={messages.format.name!r}{options})"
    if isinstance(node, nodes.Table) and (call := options_of(node.paths).origin or options_of(node.paths).reader_call):
        return call
    if isinstance(node, nodes.Table):
        options = _show_read_options(node) if isinstance(node, nodes.FollowedTable) else ""
        return _show_io("read", file_format(node.form).name, show_paths(node.paths) + options)
    if isinstance(node, nodes.Where):
        return f"where({show(node.condition, max_chars)})"
    if isinstance(node, nodes.Explode | nodes.Over | nodes.Curate | nodes.CorpusEnd):
        return str(node.step)
    if isinstance(node, nodes.Keyed):
        return f"{str(node.step).removesuffix(')')}{_show_name(node.name)})"
    if isinstance(node, nodes.Order):
        return f"sort_by({', '.join([f'-{name}' if descends else name for name, descends in node.by])})"
    if isinstance(node, nodes.Join):
        on = [a if a == b else f"{a}={b}" for a, b in zip(node.left_on, node.right_on, strict=True)]
        arguments = [f"on={', '.join(on)}"] if on else []
        arguments.append(f"how={node.how!r}")
        if node.maintain_order and node.is_bounded:
            arguments.append(f"maintain_order={node.maintain_order!r}")
        if node.refresh:
            arguments.append(f"refresh={show_duration(node.refresh)!r}")
        return f"join({', '.join(arguments)})"
    if isinstance(node, _TimeNode):
        return _show_time(node)
    if isinstance(node, nodes.Select):
        columns = ", ".join(
            f"{name}={show(expression, max_chars)}" for name, expression in node.columns if not name.startswith(HIDDEN)
        )
        return f"{'with_columns' if node.keeps else 'select'}({columns})"
    if isinstance(node, nodes.GroupBy) and not node.by:
        return f"agg({show_aggregates(node.aggregates)})"
    if isinstance(node, nodes.GroupBy):
        return f"group_by({', '.join(map(repr, node.by))}).agg({show_aggregates(node.aggregates)})"
    if isinstance(node, nodes.Operate):
        return node.operator.describe()
    if isinstance(node, nodes.Items):
        return f"from_items({len(node.items):,})"
    if isinstance(node, nodes.Cached):
        return "cached()"
    if isinstance(node, nodes.Union):
        return f"union({len(node.branches)})"
    if isinstance(node, nodes.Mixture):
        return f"sources({len(node.branches)})"
    if isinstance(node, nodes.Tokens):
        return Tokenize(node.keys).describe()
    if isinstance(node, nodes.Apply):
        return _show_function(node)
    if isinstance(node, nodes.Batches | nodes.RowBatches):
        return f"map_batches({show_code(node.code)})"
    if isinstance(node, nodes.Group):
        return _show_group(node)
    if isinstance(node, nodes.Repartition):
        by = "" if node.partitioner is None else f", {show_code(node.partitioner)}"
        return f"partition_by({node.partitions or ''}{by})"
    if isinstance(node, nodes.Sort):
        return f"top({node.limit})"
    if isinstance(node, nodes.SortBy):
        return _show_sort(node)
    if isinstance(node, nodes.Reduce):
        return repr(node.aggregate) if hasattr(node.aggregate, "method") else f"reduce({show_code(node.aggregate)})"
    if isinstance(node, nodes.Enumerate):
        return "with_index()"
    if isinstance(node, nodes.CoGroup):
        return f"join(how={node.how!r})" if node.how else f"cogroup({len(node.branches)})"
    if isinstance(node, nodes.SortLines):
        return node.order.describe()
    if isinstance(node, nodes.Limit | nodes.Best | nodes.Sample):
        return _show_subset(node)
    if isinstance(node, nodes.Slice):
        return _show_slice(node)
    if isinstance(node, nodes.RowIndex):
        return f"with_row_index({node.name!r}{f', offset={node.offset}' if node.offset else ''})"
    if isinstance(node, nodes.Distinct):
        return f"distinct({'approx=True' if node.approx else ''})"
    return _show_sink(node)


def _show_function(node: nodes.Apply) -> str:
    """Returns the API call that added a function to the plan, such as ``map(parse)`` or ``keys()``."""
    # Checked first, to avoid needless imports.
    is_builtin = str(getattr(node.code, "__module__", "")).startswith("mrcore.")
    return (
        is_builtin and _show_own_function(node)
    ) or f"{node.kind.replace('map_record', 'map')}({show_code(node.code)})"


def _show_own_function(node: nodes.Apply) -> str:
    """Returns the API call that added a built-in function to the plan, or "" if the function is not recognized."""
    from mrcore.engine.functions.decoded import FileContent, Record
    from mrcore.engine.functions.implied_rows import TextOfRow
    from mrcore.engine.functions.pair_functions import MapValues, checked_key, checked_value
    from mrcore.engine.functions.row_functions import ColumnOf
    from mrcore.engine.functions.row_makers import RowMaker

    if isinstance(node.code, ColumnOf):
        return f"field({node.code.name!r})"
    is_command = getattr(node.code, "step", None) == "pipe_through"  # not isinstance(), which would import subprocess
    if is_command or isinstance(node.code, RowMaker | TextOfRow | MapValues | Record | FileContent):
        return repr(node.code)
    if node.code is checked_key or node.code is checked_value:
        return "keys()" if node.code is checked_key else "values()"
    return ""


def _show_sort(node: nodes.SortBy) -> str:
    arguments = [] if node.key is None else [f"key={UserObject(node.key)}"]
    if node.descending:
        arguments.append("reverse=True")
    return f"sort({', '.join(arguments)})"


def _skip_hidden(node: Node) -> Node:
    """Skips projections that only add hidden columns, and steps that the API inserted for its own use."""
    while isinstance(node, nodes.InnerSelect | nodes.EvenParts) or (
        isinstance(node, nodes.Select) and node.keeps and all(name.startswith(HIDDEN) for name, _ in node.columns)
    ):
        node = node.input
    return node


def show_aggregates(aggregates: tuple[RowAggregate, ...]) -> str:
    """Returns aggregates as the user may have written them."""
    return ", ".join(map(str, aggregates))


def _show_subset(node: nodes.Limit | nodes.Best | nodes.Sample) -> str:
    """Returns the ``limit()``, ``sample()`` or ``group_by().top()`` call that built a node."""
    if isinstance(node, nodes.Limit):
        return f"limit({node.limit})"
    if isinstance(node, nodes.Sample):
        return f"sample({node.fraction}{f', seed={node.seed}' if node.seed else ''})"
    order = ", ".join([f"-{name}" if descends else name for name, descends in node.order])
    return f"group_by({', '.join(map(repr, node.by))}).top({node.limit}, {order})"


def _show_slice(node: nodes.Slice) -> str:
    calls = []
    if node.stop is None and node.start:
        calls.append(f"tail({-node.start})" if node.start < 0 else f"slice({node.start})")
    elif node.stop is not None:
        calls.append(f"slice({node.start}, {node.stop - node.start})" if node.start else f"head({node.stop})")
    if node.is_reversed:
        calls.append("reverse()")
    return ".".join(calls)


def _show_read_options(table: nodes.FollowedTable) -> str:
    """Returns the reader arguments of a stream that differ from their defaults."""
    arguments = f", types={dict(table.given)}" if table.given else ""
    if isinstance(table.form, Csv):
        defaults = Csv()
        for name in ("delimiter", "quote", "names", "nulls", "encoding", *_LATER_OPTIONS):
            if (value := getattr(table.form, name)) != getattr(defaults, name) and name not in table.form.detected:
                arguments += f", {'header' if name == 'names' else name}={value!r}"
    return arguments


def _show_time(node: _TimeNode) -> str:
    """Returns the calls that built an event-time node."""
    if isinstance(node, nodes.Changes):
        return f"changes({_show_name(node.name).removeprefix(', ')})"
    if isinstance(node, nodes.EventTime | nodes.Clocked):
        clock = node.clock if isinstance(node, nodes.EventTime) else node.step
        name = clock.time
        time_format: object = node.format if isinstance(node, nodes.EventTime) else ""
        if name.startswith(HIDDEN) and isinstance(node.input, nodes.Select):
            parse_call = dict(node.input.columns)[name]
            (name,) = columns_in(parse_call)
            last_argument = parse_call.arguments[-1] if isinstance(parse_call, expressions.Call) else None
            time_format = last_argument.value if isinstance(last_argument, Lit) else ""
        format_argument = f", format={time_format!r}" if time_format else ""
        return f"with_time({name!r}{format_argument}{_show_clock(clock)}){_show_deduplication(clock)}"
    if isinstance(node, nodes.InWindows):
        return f"window({node.shown}{_show_lateness(node.step.grace, node.step.early)}{_show_name(node.name)})"
    if isinstance(node, nodes.LateForDays):
        return f"window({node.shown}{_show_lateness(node.step.windows.grace, 0)}).late()"
    options = _show_lateness(node.grace, node.early if isinstance(node, nodes.InSessions) else 0)
    options += _show_name(node.name) if isinstance(node, nodes.InSessions) else ""
    late = f".group_by({', '.join(map(repr, node.by))}).late()" if isinstance(node, nodes.LateForSessions) else ""
    return f"window(Sessions(gap={show_duration(node.gap)!r}){options}){late}"


def _show_clock(clock: Clock) -> str:
    """Returns the arguments of ``with_time()`` that differ from their defaults, each preceded by a comma."""
    unit = _UNIT_BY_SCALE.get((clock.multiply, clock.divide))
    arguments = f", unit={unit!r}" if unit else ""
    if clock.disorder != _DISORDER:
        arguments += f", disorder={None if clock.disorder < 0 else show_duration(clock.disorder)!r}"
    if clock.disorder >= 0 and clock.future != _FUTURE:
        arguments += f", future={None if clock.future < 0 else show_duration(clock.future)!r}"
    return arguments


def _show_name(name: str) -> str:
    return f", name={name!r}" if name else ""


def _show_lateness(grace: int, early: int) -> str:
    arguments = f", grace={show_duration(grace)!r}" if grace else ""
    return arguments + (f", early={show_duration(early)!r}" if early else "")


def _show_deduplication(clock: Clock) -> str:
    ids = ", ".join(map(repr, clock.ids))
    return f".distinct({ids}, within={show_duration(clock.within)!r})" if ids else ""


def _show_sink(node: Node) -> str:
    if isinstance(node, nodes.Write):
        return _show_io("write", node.format.replace("tabs", "tsv"), "single=True" if node.single else "")
    if isinstance(node, nodes.Collect):
        return "collect()" if node.limit is None else f"take({node.limit})"
    return "sum()" if isinstance(node, nodes.Total) else f"{type(node).__name__.lower()}()"


def _show_group(node: nodes.Group) -> str:
    if isinstance(node.aggregate, nodes.Counting):
        return f"count({f'min_count={node.aggregate.least}' if node.aggregate.least > 1 else ''})"
    if isinstance(node.aggregate, nodes.Postings):
        return f"index({'counts=True' if node.aggregate.counts else ''})"
    if node.reduce is not None or node.combine is not None:
        return f"reduce({show_code(node.reduce)})"
    return "group_by_key()" if node.aggregate is None else f"reduce_by_key({show_code(node.aggregate)})"


def show_paths(paths: tuple[str | bytes, ...]) -> str:
    """Returns the first paths as the argument of a call."""
    quoted_paths = [repr(os.fsdecode(path)) for path in paths[:PATHS_SHOWN]]
    if len(paths) > PATHS_SHOWN:
        quoted_paths.append(f"... {len(paths):,} paths")
    return quoted_paths[0] if len(paths) == 1 else f"[{', '.join(quoted_paths)}]"


def show_code(code: Any) -> str:
    """Returns the name of a function, or the repr of an aggregate."""
    from mrcore.engine.operators.program import BatchFunction

    if isinstance(code, functools.partial | BatchFunction):
        return show_code(code.func if isinstance(code, functools.partial) else code.function)
    return name_of(code) if hasattr(code, "__qualname__") else repr(code)
