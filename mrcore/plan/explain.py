"""Renders a plan as text: as the chain of calls that built it, as a tree, or as stages with their execution tiers.

The text of :func:`show_chain` is a stored format: a stream saves it in ``program.json`` and compares it on resume. It
includes every event-time argument that affects the result, and must not change.

Every job with workers records its stages, so what a native stage does not need is imported where it is used.
"""

from __future__ import annotations

import functools
import os
from typing import Any

import msgspec

from mrcore.engine.expr import expressions
from mrcore.engine.expr.expressions import SHOWN_WHOLE, Lit, columns_in, show
from mrcore.engine.row_spec import HIDDEN, PIECE_KEY, Grouping, Lookup
from mrcore.formats.line_order import LineOrder
from mrcore.formats.registry import FORMATS
from mrcore.formats.row_form import Csv, file_format
from mrcore.plan import nodes
from mrcore.plan.key_checks import show_stop_words
from mrcore.plan.nodes import Node
from mrcore.plan.physical.scan_conditions import conditions_on
from mrcore.plan.physical.stages import (
    Call,
    Chain,
    Different,
    Elements,
    Fold,
    LeftRows,
    Lines,
    Number,
    Objects,
    Output,
    Rows,
    Runs,
    Shuffled,
    Source,
    Stage,
    StageGraph,
    Stored,
    Text,
    Top,
)
from mrcore.windowing.times import UNITS, show_duration

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.row_spec import Clock, RowAggregate
    from mrcore.engine.spec import KeyExtraction

SHOWN_MAX = 200  # characters of a chain in one line
EXPRESSION_MAX = 2000  # characters of an expression
PATHS_SHOWN = 2
STEPS_SHOWN = 12
DEPTH_MAX = 30  # nodes below this depth are not indented further

_KINDS = {"map_record": "map", "batches": "map_batches"}  # the public names of these calls
_TimeNode = (
    nodes.Changes | nodes.EventTime | nodes.Clocked | nodes.InWindows | nodes.InSessions | nodes.LateForDays
    | nodes.LateForSessions
)  # fmt: skip
_DISORDER, _FUTURE = 5 * UNITS["s"], UNITS["h"]  # the defaults of with_time()
_LATER_OPTIONS = (
    "fills", "skip_lines", "escape", "comment", "lazy_quotes", "skip_spaces", "decimal", "thousands", "drop_empty_rows"
)  # fmt: skip
_NUMBERS = {(1_000_000, 1): "s", (1000, 1): "ms", (1, 1000): "ns"}


def show_chain(plan: Node, *, is_whole: bool = False) -> str:
    """Returns the calls that made a plan, in one line: ``read_text('corpus/').words(lower=True).count()``.

    Args:
        is_whole: show the beginning of a long chain, too.
    """
    calls: list[str] = []
    size = 0
    while plan.inputs and (is_whole or size < SHOWN_MAX):
        calls.append(f".{show_node(plan, SHOWN_WHOLE if is_whole else EXPRESSION_MAX)}")
        size += len(calls[-1])
        plan = _skip_hidden(plan.inputs[0])
    return (f"{show_node(plan)}" if not plan.inputs else "...") + "".join(reversed(calls))


def show_steps(plan: Node) -> str:
    """Returns a job name of the plan's calls without its sink, such as ``read_text.words.count.filter``.

    The name has no paths and no arguments, so that it is the same on every machine.
    """
    names: list[str] = []
    while plan.inputs and len(names) < STEPS_SHOWN:
        plan = _skip_hidden(plan.inputs[0])
        if (name := show_node(plan).partition("(")[0]).isidentifier():  # else it is a step of the planner's
            names.append(name)
    return ("..." if plan.inputs else "") + ".".join(reversed(names))


def show_tree(plan: Node) -> str:
    """Returns one line per node, root first. A shared node is expanded only at its first occurrence."""
    lines: list[str] = []
    left, seen = [(plan, 0)], dict[bytes, None]()
    while left:
        node, depth = left.pop()
        is_known = node.digest in seen and node.inputs
        seen[node.digest] = None
        start = "  " * max(0, min(depth, DEPTH_MAX) - 1) + ("└ " if depth else "")
        lines.append(start + show_node(node) + (", as above" if is_known else ""))
        left += [] if is_known else [(_skip_hidden(one), depth + 1) for one in reversed(node.inputs)]
    return "\n".join(lines)


def _show_io(verb: str, name: str, arguments: str) -> str:
    """Returns the call that reads or writes a format: of its own function, if it has one."""
    if method := FORMATS[name].method if name in FORMATS else name:
        return f"{verb}_{method}({arguments})"
    return f"{verb}_files({arguments}{', ' if arguments else ''}format={name!r})"


def show_node(node: Node, most: int = EXPRESSION_MAX) -> str:
    """Returns the call that built a node, with at most ``most`` characters of each expression."""
    from mrcore.plan.functions import row_functions
    from mrcore.plan.functions.row_makers import RowMaker

    if isinstance(node, nodes.Scan) and node.form is not None and node.column is not None:
        return f"{_show_io('read', file_format(node.form).name, _show_paths(node.paths))}.field({node.column.name!r})"
    if isinstance(node, nodes.Scan) and (decoding := getattr(node.paths, "decoding", "")):
        encoding, _, errors = decoding.partition(":")
        return f"read_text({_show_paths(node.paths)}, encoding={encoding!r}, errors={errors!r})"
    if isinstance(node, nodes.Scan):
        return f"read_text({_show_paths(node.paths)}{'' if node.encoding is None else f', encoding={node.encoding!r}'})"
    if isinstance(node, nodes.Table) and (origin := getattr(node.paths, "origin", "")):
        return str(origin)
    if isinstance(node, nodes.Table):
        given = _show_read_options(node) if isinstance(node, nodes.FollowedTable) else ""
        return _show_io("read", file_format(node.form).name, _show_paths(node.paths) + given)
    if isinstance(node, nodes.Where):
        return f"where({show(node.condition, most)})"
    if isinstance(node, nodes.Explode | nodes.Curate | nodes.CorpusEnd):
        return str(node.step)
    if isinstance(node, nodes.Order):
        return f"sort_by({', '.join([f'-{name}' if descends else name for name, descends in node.by])})"
    if isinstance(node, nodes.Join):
        on = [a if a == b else f"{a}={b}" for a, b in zip(node.left_on, node.right_on, strict=True)]
        return f"join(on={', '.join(on)}, how={node.how!r})"
    if isinstance(node, _TimeNode):
        return _show_time(node)
    if isinstance(node, nodes.Select):
        columns = ", ".join(f"{name}={show(one, most)}" for name, one in node.columns if not name.startswith(HIDDEN))
        return f"{'with_columns' if node.keeps else 'select'}({columns})"
    if isinstance(node, nodes.GroupBy):
        return f"group_by({', '.join(map(repr, node.by))}).agg({show_aggregates(node.aggregates)})"
    if isinstance(node, nodes.Items):
        return f"from_items({len(node.items):,})"
    if isinstance(node, nodes.Cached):
        return "cached()"
    if isinstance(node, nodes.Union):
        return f"union({len(node.branches)})"
    if isinstance(node, nodes.Tokens):
        return _show_tokens(node.keys)
    if isinstance(node, nodes.Apply) and isinstance(node.code, row_functions.ColumnOf):
        return f"field({node.code.name!r})"
    if isinstance(node, nodes.Apply) and isinstance(node.code, RowMaker):
        return repr(node.code)
    if isinstance(node, nodes.Apply):
        return f"{node.kind.replace('map_record', 'map')}({show_code(node.code)})"
    if isinstance(node, nodes.Batches | nodes.RowBatches):
        return f"map_batches({show_code(node.code)})"
    if isinstance(node, nodes.Group):
        return _show_group(node)
    if isinstance(node, nodes.Repartition):
        by = "" if node.partitioner is None else f", {show_code(node.partitioner)}"
        return f"partition_by({node.partitions or ''}{by})"
    if isinstance(node, nodes.Sort):
        return f"top({node.limit})"
    if isinstance(node, nodes.SortLines):
        return _show_line_order(node.order)
    if isinstance(node, nodes.Limit | nodes.Best | nodes.Sample):
        return _show_part(node)
    if isinstance(node, nodes.RowIndex):
        return f"with_row_index({node.name!r}{f', offset={node.offset}' if node.offset else ''})"
    if isinstance(node, nodes.Distinct):
        return f"distinct({'approx=True' if node.approx else ''})"
    return _show_sink(node)


def _skip_hidden(node: Node) -> Node:
    """Skips projections that only add hidden columns."""
    while isinstance(node, nodes.Select) and node.keeps and all(name.startswith(HIDDEN) for name, _ in node.columns):
        node = node.input
    return node


def show_aggregates(aggregates: tuple[RowAggregate, ...]) -> str:
    """Returns aggregates as the user may have written them."""
    return ", ".join(map(str, aggregates))


def _show_part(node: nodes.Limit | nodes.Best | nodes.Sample) -> str:
    if isinstance(node, nodes.Limit):
        return f"limit({node.limit})"
    if isinstance(node, nodes.Sample):
        return f"sample({node.fraction}{f', seed={node.seed}' if node.seed else ''})"
    order = ", ".join([f"-{name}" if descends else name for name, descends in node.order])
    return f"group_by({', '.join(map(repr, node.by))}).top({node.limit}, {order})"


def _show_read_options(table: nodes.FollowedTable) -> str:
    """Returns the reader arguments of a stream that differ from their defaults."""
    shown = f", types={dict(table.given)}" if table.given else ""
    if isinstance(table.form, Csv):
        usual = Csv()
        for name in ("delimiter", "quote", "names", "nulls", "encoding", *_LATER_OPTIONS):
            if (value := getattr(table.form, name)) != getattr(usual, name) and name not in table.form.detected:
                shown += f", {'header' if name == 'names' else name}={value!r}"
    return shown


def _show_time(node: _TimeNode) -> str:
    """Returns the calls that built an event-time node."""
    if isinstance(node, nodes.Changes):
        return "changes()"
    if isinstance(node, nodes.EventTime | nodes.Clocked):
        clock = node.clock if isinstance(node, nodes.EventTime) else node.step
        name = clock.time
        form: object = node.format if isinstance(node, nodes.EventTime) else ""
        if name.startswith(HIDDEN) and isinstance(node.input, nodes.Select):
            parsed = dict(node.input.columns)[name]
            (name,) = columns_in(parsed)
            stated = parsed.arguments[-1] if isinstance(parsed, expressions.Call) else None
            form = stated.value if isinstance(stated, Lit) else ""
        return f"with_time({name!r}{f', format={form!r}' * bool(form)}{_show_clock(clock)}){_show_deduplication(clock)}"
    if isinstance(node, nodes.InWindows):
        return f"window({node.shown}{_show_lateness(node.step.grace, node.step.early)})"
    if isinstance(node, nodes.LateForDays):
        return f"window({node.shown}{_show_lateness(node.step.windows.grace, 0)}).late()"
    when = _show_lateness(node.grace, node.early if isinstance(node, nodes.InSessions) else 0)
    late = f".group_by({', '.join(map(repr, node.by))}).late()" if isinstance(node, nodes.LateForSessions) else ""
    return f"window(Sessions(gap={show_duration(node.gap)!r}){when}){late}"


def _show_clock(clock: Clock) -> str:
    unit = _NUMBERS.get((clock.multiply, clock.divide))
    shown = f", unit={unit!r}" if unit else ""
    if clock.disorder != _DISORDER:
        shown += f", disorder={None if clock.disorder < 0 else show_duration(clock.disorder)!r}"
    if clock.disorder >= 0 and clock.future != _FUTURE:
        shown += f", future={None if clock.future < 0 else show_duration(clock.future)!r}"
    return shown


def _show_lateness(grace: int, early: int) -> str:
    shown = f", grace={show_duration(grace)!r}" if grace else ""
    return shown + (f", early={show_duration(early)!r}" if early else "")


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


def _show_paths(paths: tuple[str | bytes, ...]) -> str:
    shown = [repr(os.fsdecode(path)) for path in paths[:PATHS_SHOWN]]
    if len(paths) > PATHS_SHOWN:
        shown.append(f"... {len(paths):,} paths")
    return shown[0] if len(paths) == 1 else f"[{', '.join(shown)}]"


def _show_tokens(keys: KeyExtraction) -> str:
    options = [f"tokenizer={keys.tokenizer!r}"] if keys.tokenizer not in ("whitespace", "lines") else []
    options += ["lower=True"] * keys.lower + ["cross_lines=True"] * keys.cross_lines
    options += [f"stop_words={show_stop_words(keys.stop_words)}"] if keys.stop_words else []
    if keys.ngrams or keys.cross_lines:
        sizes = [str(keys.n_min)] + [str(keys.n_max)] * (keys.n_max != keys.n_min)
        return f"ngrams({', '.join(sizes + options)})"
    return f"{'lines' if keys.tokenizer == 'lines' else 'words'}({', '.join(options)})"


def _show_line_order(order: LineOrder) -> str:
    arguments = [repr(str(key)) for key in order.keys]
    arguments += [] if order.separator is None else [f"separator={chr(order.separator)!r}"]
    arguments += [f"{name}=True" for name in ("reverse", "stable", "unique") if getattr(order, name)]
    return f"sort({', '.join(arguments)})"


def show_code(code: Any) -> str:
    """Returns the name of a function, or the repr of an aggregate."""
    from mrcore.engine.udf.program import BatchFunction

    if isinstance(code, functools.partial | BatchFunction):
        return show_code(code.func if isinstance(code, functools.partial) else code.function)
    name = getattr(code, "__qualname__", None)
    if name is None:
        return repr(code)
    return "lambda" if name.endswith("<lambda>") else str(name).rpartition("<locals>.")[2]


def _show_name(code: Any) -> str:
    """Like :func:`show_code`, but of a user's object it shows the class, because a repr may have a password."""
    from mrcore.engine.udf.program import BatchFunction

    while isinstance(code, functools.partial | BatchFunction):
        code = code.func if isinstance(code, functools.partial) else code.function
    if hasattr(code, "__qualname__") or not type(code).__module__.startswith("mrcore."):
        return show_code(code if hasattr(code, "__qualname__") else type(code))
    return repr(code)


def show_stages(graph: StageGraph) -> str:
    """Returns the physical plan: the tier of each stage, its map side and, after an exchange, its reduce side."""
    lines = ["before     the corpus steps run as a job of their own, whose output is stored"] * bool(graph.prepare)
    for index, stage in enumerate(graph.stages):
        told = told_stage(stage)
        lines += [f"stage {index}    {told['tier']}", *[f"  map      {text}" for text in told["maps"]]]
        if told["reduce"] is not None:
            lines.append(f"  reduce   {told['reduce']}")
        lines[-1] += f" ▸ {told['emit']}"
        if stage.join is not None:
            from mrcore.plan.physical.adaptive_joins import show_choices

            lines += [f"  {label:<9}{text}" for label, text in show_choices(graph, index)]
        if stage.exchange is not None and stage.exchange.is_optional:
            lines.append("  or       no shuffle after a broadcast join, because its input is partitioned by the key")
        if opaque := _opaque_type(graph, index):
            lines.append(f"  resume   reruns after any edit of your files: a {opaque} cannot be fingerprinted")
    return "\n".join(lines)


def told_stage(stage: Stage, sources_max: int | None = None) -> dict[str, Any]:
    """Returns the texts of :func:`show_stages` for a stage, and the numbers of the stages that it reads."""
    if stage.corpus is not None:
        *names, end = stage.corpus.operators
        return {"tier": "native", "maps": [" ▸ ".join(names)], "reduce": None, "emit": end, "reads": []}
    return {
        "tier": _show_tier(stage),
        "maps": [_show_source(source, stage.fold) for source in stage.sources[:sources_max]],
        "reduce": None if stage.exchange is None or isinstance(stage.emit, Runs) else _show_merge(stage),
        "emit": _show_emit(stage),
        "reads": sorted(stage.reads),
    }


def _opaque_type(graph: StageGraph, index: int) -> str:
    """Returns the type of an object that cannot be fingerprinted, so that resuming compares files; or ``""``."""
    from mrcore.plan.physical.programs import is_ours_alone, programs_of

    stage = graph.stages[index]
    if stage.is_native or is_ours_alone(stage):
        return ""
    from mrcore.engine.udf.fingerprint import opaque_type

    return next(filter(None, map(opaque_type, programs_of(graph, index))), "")


def _show_tier(stage: Stage) -> str:
    if isinstance(stage.sources[0].read, Stored) and stage.sources[0].read.columns:
        return "no tasks: the rows are already available"
    if stage.is_native:
        return "native"
    from mrcore.plan.physical.native_rows import LEFT_ROWS

    return f"native, and python: {LEFT_ROWS}" if stage.why_python == LEFT_ROWS else f"python: {stage.why_python}"


def _show_source(source: Source, fold: Fold | None) -> str:
    read = source.read
    if isinstance(read, Shuffled):
        return f"stage {read.stage}, already shuffled"
    if isinstance(read, Rows) and source.chain.calls:
        from mrcore.plan.physical.native_rows import columns_read

        read = msgspec.structs.replace(read, columns=columns_read(source)[0])
    words = [_show_read(read)]
    if where := conditions_on(source):
        words.append(f"predicate pushdown: {' and '.join(map(show, where))}")
    steps = (*getattr(read, "steps", ()), *[call.join for call in source.chain.calls])
    if joins := [step for step in steps if isinstance(step, Lookup)]:
        from mrcore.plan.physical.operators import show_join

        words += [f"broadcast hash {show_join(join)} with stage {source.sides[join.side].stage}" for join in joins]
    words += _show_calls(source.chain)
    if fold is not None and fold.early:
        words.append(f"{_show_fold(fold).partition(' >=')[0]} in each task")
    return " ▸ ".join(word for word in words if word)


def _show_read(read: Text | Rows | Objects | Output | LeftRows | Stored) -> str:
    if isinstance(read, Rows):
        some = "" if read.sample is None else f" ▸ sample {read.sample.fraction}"
        columns = ", ".join(f"{column.name.lstrip(HIDDEN)} {column.type}" for column in read.columns) or "no column"
        if pattern := getattr(read.form, "pattern", ""):
            from mrcore.formats.arrow_regex import show_scan

            columns = f"{show_scan(pattern)} ▸ {columns}"
        return f"{file_format(read.form).method or file_format(read.form).name} ▸ {columns}{some}"
    if isinstance(read, Text):
        return f"text ▸ {_show_tokens(read.keys)}"
    if isinstance(read, Stored):
        return "cached"
    return f"{len(read.items):,} items" if isinstance(read, Objects) else f"stage {read.stage}"


def _show_calls(chain: Chain) -> list[str]:
    return [*filter(None, [str(chain.operator or ""), *map(_show_call, chain.calls)])]


def _show_call(call: Call) -> str:
    """Returns a step as text, or nothing for a step that only prepares elements for a shuffle."""
    from mrcore.plan import functions
    from mrcore.plan.functions.row_makers import RowMaker
    from mrcore.plan.functions.sampled import ByContent, ByPlace

    code = call.code
    if isinstance(code, ByPlace | ByContent):
        return f"sample {code.sample.fraction}"
    if isinstance(code, functions.AtLeast):
        return f"count >= {code.least}"
    if isinstance(code, functions.TokensOf):
        return _show_tokens(code.keys)
    if isinstance(code, RowMaker):
        return repr(code)
    return "" if functions.is_ours(code) else f"{_KINDS.get(call.kind, call.kind)}({_show_name(code)})"


def _show_merge(stage: Stage) -> str:
    exchange, fold = stage.exchange, stage.fold
    assert exchange is not None and fold is not None
    many = "" if exchange.partitions is None else f" in {exchange.partitions}"
    by = f"key {exchange.by}" if exchange.by in ("hash", "range") else f"{_show_name(exchange.partitioner)}()"
    folded = [] if stage.after.operator is not None else [_show_fold(fold)]
    return " ▸ ".join([f"by {by}{many}", *folded, *_show_calls(stage.after)])


def _show_fold(fold: Fold) -> str:
    if isinstance(fold.aggregate, nodes.Counting):
        return "count" + (f" >= {fold.aggregate.least}" if fold.aggregate.least > 1 else "")
    if isinstance(fold.aggregate, nodes.Postings):
        return "files with counts" if fold.aggregate.counts else "files"
    if isinstance(fold.aggregate, Grouping):
        made, by = show_aggregates(fold.aggregate.aggregates), fold.aggregate.by
        start = "group by "
        if fold.aggregate.is_of_pieces:
            by = by[: -len(PIECE_KEY)]
            start = "session fragments" + (" by " if by else "")
        return f"{start}{', '.join(by)}" + (f": {made}" if made else "")
    if isinstance(fold.aggregate, LineOrder):
        return _show_line_order(fold.aggregate)
    if isinstance(fold.aggregate, Different):
        return "approximate distinct" if fold.aggregate.approx else "distinct"
    if fold.each:
        return "pairs"
    if fold.combine is not None or fold.reduce is not None:
        return f"{_show_name(fold.combine)}, {_show_name(fold.reduce)}" if fold.combine else _show_name(fold.reduce)
    return "all values" if fold.aggregate is None else _show_name(fold.aggregate)


def _show_emit(stage: Stage) -> str:
    emit = stage.emit
    if isinstance(emit, Top):
        return f"top {emit.limit}"
    if isinstance(emit, Number):
        return "number"
    if isinstance(emit, Runs):
        return "shuffled for other stages"
    if isinstance(emit, Lines) and emit.grouped is not None:
        return f"{_show_fold(Fold(emit.grouped.grouping))} in each task"
    if isinstance(emit, Lines) and emit.limit is not None:
        return f"first {emit.limit} ▸ column file"
    if isinstance(emit, Lines) and emit.partition_by:
        return f"column file, partitioned by {', '.join(emit.partition_by)}"
    if isinstance(emit, Lines):
        return "column file" if emit.format == "rows" else f"{emit.format} lines"
    return "elements" if not isinstance(emit, Elements) or emit.limit is None else f"first {emit.limit}"
