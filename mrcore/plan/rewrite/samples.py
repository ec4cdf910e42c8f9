"""Implements ``sample()``: records are selected as they are read, by their positions in the files.

A position does not depend on the splits, but only the tasks that read the files know it. A sample is therefore pushed
down through the steps that preserve elements, into a table scan if possible, where native code skips all other rows.
After a shuffle, elements have no positions and are selected by their content.
"""

from __future__ import annotations

from xxhash import xxh3_64_intdigest

from mrcore.engine.operators.row_spec import Sampling
from mrcore.plan.nodes import (
    Apply,
    Explode,
    Group,
    Hooks,
    Items,
    Node,
    Order,
    Repartition,
    Sample,
    SampledTable,
    Scan,
    Select,
    Table,
    Tokens,
    Union,
    Verify,
    Where,
    on_top_of,
    walk,
)
from mrcore.plan.properties import producer_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

_PASSED = (Where, Select, Order, Repartition, Verify)


def place_samples(plan: Node) -> Node:
    """Returns a plan with each ``sample()`` replaced by a sampling scan or a filter function."""
    nodes = walk(plan)
    if not any(isinstance(node, Sample) for node in nodes):
        return plan
    rebuilt_nodes: dict[bytes, Node] = {}
    # Mixed into the seed, so that nested samples are independent even with equal seeds.
    sample_depths: dict[bytes, int] = {}
    for node in nodes:
        depth = max([sample_depths[source.digest] for source in node.inputs], default=0)
        new = node.with_inputs(tuple([rebuilt_nodes[source.digest] for source in node.inputs]))
        if isinstance(node, Sample):
            seed = xxh3_64_intdigest(b"%d %d" % (node.seed, depth))
            new = _sampled(new.inputs[0], Sampling(node.fraction, seed))
            depth = depth + 1
        rebuilt_nodes[node.digest] = new
        sample_depths[node.digest] = depth
    return rebuilt_nodes[plan.digest]


def nodes_below_samples(plan_nodes: Sequence[Node]) -> set[Node]:
    """Returns the nodes that feed a sample. Rewriting them could change how it is drawn, and so which rows it has.

    Args:
        plan_nodes: as :func:`mrcore.plan.nodes.walk` returns them.
    """
    below: set[Node] = set()
    for node in reversed(plan_nodes):
        if isinstance(node, Sample) or node in below:
            below.update(node.inputs)
    return below


def draws_from_tables(sample: Sample) -> bool:
    """Whether a sample will be drawn by table scans, in which case it does not depend on the columns."""
    for rows in sample.input.inputs if isinstance(sample.input, Union) else sample.inputs:
        while isinstance(rows, Where | Select | Order):
            rows = rows.input
        if type(rows) is not Table:
            return False
    return True


def _sampled(node: Node, sample: Sampling) -> Node:
    """Returns a plan for a sample of the node. The branches of unions are sampled separately."""
    results = dict[bytes, Node]()
    stack = [node]
    while stack:
        branches = stack[-1].inputs if isinstance(stack[-1], Union) else ()
        if missing := [branch for branch in branches if branch.digest not in results]:
            stack += missing
        elif (current := stack.pop()).digest not in results:
            sampled_branches = tuple([results[branch.digest] for branch in branches])
            results[current.digest] = (
                current.with_inputs(sampled_branches) if branches else _sample_branch(current, sample)
            )
    return results[node.digest]


def _sample_branch(node: Node, sample: Sampling) -> Node:
    """Returns a plan that samples a node by position if possible, and otherwise by content."""
    by_position = _sample_by_position(node, sample)
    if by_position is not None:
        return by_position
    from mrcore.engine.functions.row_functions import PairOf
    from mrcore.engine.functions.sampled import ByContent

    producer = producer_of(node)
    by_key = isinstance(producer, Group) and producer.reduce is None
    by_key |= isinstance(producer, Apply) and isinstance(producer.code, PairOf)
    return Apply(node, "filter", ByContent(sample, by_key=by_key))


def _sample_by_position(node: Node, sample: Sampling) -> Node | None:
    """Returns a plan that samples the elements by their file positions, or None if they have no positions."""
    from mrcore.engine.functions.sampled import ByPlace

    steps = []
    while isinstance(node, _PASSED) or (isinstance(node, Apply) and node.kind in ("map", "filter", "key_by")):
        if _has_hooks(node):
            return None
        steps.append(node)
        node = node.input
    if type(node) is Table:
        fields = {name: getattr(node, name) for name in node.__struct_fields__ if name != "digest"}
        return on_top_of(SampledTable(**fields, sample=sample), steps)
    source = node if _is_source(node) or _is_sampled(node) else _unshared_copy(node)
    return None if source is None else on_top_of(Apply(source, "map_record", ByPlace(sample)), steps)


def _is_source(node: Node) -> bool:
    """Whether tasks read these elements directly from the input, each at a distinct position."""
    if isinstance(node, Tokens):
        from mrcore.engine.text.keys import is_plain

        return isinstance(node.input, Scan) and not node.document and is_plain(node.keys)
    return isinstance(node, Scan | Table | Items)


def _is_sampled(node: Node) -> bool:
    """Whether a node is a function that samples by position."""
    from mrcore.engine.functions.sampled import ByPlace

    return isinstance(node, Apply) and isinstance(node.code, ByPlace)


def _unshared_copy(node: Node) -> Node | None:
    """Returns a private copy of a chain of steps from a source, or None if the chain loses file positions.

    The steps may emit several elements per record. A copy is needed because the output of a shared step is stored on
    disk, without positions.
    """
    from mrcore.engine.functions.elements import TokensOf
    from mrcore.engine.functions.sampled import Apart

    steps = list[Node]()
    while not _is_source(node):
        passes = isinstance(node, Where | Select | Explode | Verify)
        passes |= isinstance(node, Apply) and node.kind not in ("map_record", "map_partitions")
        if isinstance(node, Tokens) and not node.document and not node.keys.cross_lines:
            steps.append(Apply(node.input, "flat_map", TokensOf(node.keys)))
        elif (passes or _is_sampled(node)) and not _has_hooks(node):
            steps.append(node)
        else:
            return None
        node = node.inputs[0]
    return on_top_of(Apply(node, "filter", Apart()), steps)


def _has_hooks(node: Node) -> bool:
    """Whether a node has a ``setup`` or ``teardown`` hook."""
    return getattr(node, "hooks", Hooks()) != Hooks()
