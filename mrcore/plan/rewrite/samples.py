"""The rule for ``sample()``: records are chosen where they are read, by their places in files.

A place is the same whatever the splits are, but only tasks that read the files know it. So a sample moves down through
the steps that leave elements where they are, to the rows of files if it can. Native code then skips all other rows.
Behind a shuffle elements have no places, and are chosen by what they are.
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
from mrcore.plan.properties import maker_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

_PASSED = (Where, Select, Order, Repartition, Verify)


def place_samples(plan: Node) -> Node:
    """Replaces each ``sample()`` by the reading of some rows, or by a function that chooses."""
    nodes = walk(plan)
    if not any(isinstance(node, Sample) for node in nodes):
        return plan
    made: dict[bytes, Node] = {}
    below: dict[bytes, int] = {}  # samples below a node: each has other numbers, also if the user gave no seeds
    for node in nodes:
        many = max([below[one.digest] for one in node.inputs], default=0)
        new = node.reading(tuple([made[one.digest] for one in node.inputs]))
        if isinstance(node, Sample):
            seed = xxh3_64_intdigest(b"%d %d" % (node.seed, many))
            new = _sampled(new.inputs[0], Sampling(node.fraction, seed))
            many = many + 1
        made[node.digest] = new
        below[node.digest] = many
    return made[plan.digest]


def nodes_below_samples(plan_nodes: Sequence[Node]) -> set[Node]:
    """Returns the nodes from which a sample is computed. Their kinds decide how it draws, and so which rows it has.

    Args:
        plan_nodes: as :func:`mrcore.plan.nodes.walk` returns them.
    """
    below: set[Node] = set()
    for node in reversed(plan_nodes):
        if isinstance(node, Sample) or node in below:
            below.update(node.inputs)
    return below


def draws_from_tables(sample: Sample) -> bool:
    """Whether the scans of tables draw a sample, which then does not depend on the columns of the rows."""
    for rows in sample.input.inputs if isinstance(sample.input, Union) else sample.inputs:
        while isinstance(rows, Where | Select | Order):
            rows = rows.input
        if type(rows) is not Table:
            return False
    return True


def _sampled(node: Node, sample: Sampling) -> Node:
    """Returns the elements of a node that a sample has."""
    made = dict[bytes, Node]()
    left = [node]
    while left:
        branches = left[-1].inputs if isinstance(left[-1], Union) else ()
        if missing := [one for one in branches if one.digest not in made]:
            left += missing
        elif (last := left.pop()).digest not in made:
            sampled = tuple([made[one.digest] for one in branches])
            made[last.digest] = last.reading(sampled) if branches else _of_branch(last, sample)
    return made[node.digest]


def _of_branch(node: Node, sample: Sampling) -> Node:
    placed = _by_place(node, sample)
    if placed is not None:
        return placed
    from mrcore.engine.functions.row_functions import PairOf
    from mrcore.engine.functions.sampled import ByContent

    maker = maker_of(node)
    by_key = isinstance(maker, Group) and maker.reduce is None
    by_key |= isinstance(maker, Apply) and isinstance(maker.code, PairOf)
    return Apply(node, "filter", ByContent(sample, by_key=by_key))


def _by_place(node: Node, sample: Sampling) -> Node | None:
    """Returns the same if the elements have places, else None."""
    from mrcore.engine.functions.sampled import ByPlace

    steps = []
    while isinstance(node, _PASSED) or (isinstance(node, Apply) and node.kind in ("map", "filter", "key_by")):
        if _hooks(node):
            return None
        steps.append(node)
        node = node.input
    if type(node) is Table:
        fields = {name: getattr(node, name) for name in node.__struct_fields__ if name != "digest"}
        return on_top_of(SampledTable(**fields, sample=sample), steps)
    apart = node if _is_source(node) or _is_sampled(node) else _apart(node)
    return None if apart is None else on_top_of(Apply(apart, "map_record", ByPlace(sample)), steps)


def _is_source(node: Node) -> bool:
    """Whether tasks read these elements from files, each at a place of its own."""
    if isinstance(node, Tokens):
        from mrcore.engine.text.keys import is_plain

        return isinstance(node.input, Scan) and not node.document and is_plain(node.keys)
    return isinstance(node, Scan | Table | Items)


def _is_sampled(node: Node) -> bool:
    """Whether a function chooses among elements that have places."""
    from mrcore.engine.functions.sampled import ByPlace

    return isinstance(node, Apply) and isinstance(node.code, ByPlace)


def _apart(node: Node) -> Node | None:
    """Returns a chain in which records may make several elements, made anew so that no other chain shares it.

    What chains share is kept on disk, where nothing is known of places. None: the elements have none.
    """
    from mrcore.engine.functions.elements import TokensOf
    from mrcore.engine.functions.sampled import Apart

    steps = list[Node]()
    while not _is_source(node):
        passes = isinstance(node, Where | Select | Explode | Verify)
        passes |= isinstance(node, Apply) and node.kind not in ("map_record", "map_partitions")
        if isinstance(node, Tokens) and not node.document and not node.keys.cross_lines:
            steps.append(Apply(node.input, "flat_map", TokensOf(node.keys)))
        elif (passes or _is_sampled(node)) and not _hooks(node):
            steps.append(node)
        else:
            return None
        node = node.inputs[0]
    return on_top_of(Apply(node, "filter", Apart()), steps)


def _hooks(node: Node) -> bool:
    return getattr(node, "hooks", Hooks()) != Hooks()
