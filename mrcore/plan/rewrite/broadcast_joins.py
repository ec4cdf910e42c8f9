"""Finds joins whose right rows are few: each process holds these in memory, so no shuffle is needed.

Such a join gives its rows in the order of the left ones, while another one gives them in the order of their keys. So it
is only chosen where nobody can tell: in front of groups whose aggregates do not depend on the order of rows, and of
part files, whose rows have no order.
"""

from __future__ import annotations

from collections import Counter

import msgspec

from mrcore import resources
from mrcore.engine.expr.expressions import is_native
from mrcore.engine.row_spec import OF_ORDER
from mrcore.formats import parquet
from mrcore.kernels.lookup import HOWS
from mrcore.plan.nodes import GroupBy, Join, Node, Order, Select, Table, Where, Write, cached_in_nodes, walk
from mrcore.plan.properties import can_be_left, columns_of, has_all_columns

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

HELD_BYTES = 16 << 20  # most bytes of text whose rows are held for groups
WRITTEN_BYTES = 1 << 20  # the same for part files, whose rows must not be others if the job has less memory
MEMORY_SHARE = 64  # the text for groups may be a 64th of the job's memory
TABLE_BYTES = 32 << 20  # most bytes of a table of rows, where its size is known before it is made
TABLE_SHARE = 4  # it may take a quarter of what a task has besides its reader


def hold_small_sides(plan: Node, memory: int | None = None, workers: int | None = None) -> Node:
    """Returns the plan with those joins marked whose right rows are to be held.

    Args:
        memory: bytes that the user allows the job; None: the user did not say.
        workers: the same of processes.
    """
    nodes = walk(plan)
    if not any(isinstance(node, Join) for node in nodes):
        return plan
    most = HELD_BYTES if memory is None else min(HELD_BYTES, memory // MEMORY_SHARE)
    tasks, budget = resources.cores() if workers is None else workers, memory or resources.available_memory() // 2
    table = min(TABLE_BYTES, max(0, budget // max(1, tasks) - parquet.MEMORY) // TABLE_SHARE)
    limits, in_tables = _limits(nodes, most, WRITTEN_BYTES), _limits(nodes, table, 0)
    made: dict[bytes, Node] = {}
    for node in nodes:
        new = node.reading(tuple([made[one.digest] for one in node.inputs]))
        if isinstance(new, Join) and _can_be_held(new, limits[node.digest]):
            new = msgspec.structs.replace(new, held=True)
        elif isinstance(new, Join):
            new = msgspec.structs.replace(new, table_bytes=in_tables[node.digest])
        made[node.digest] = new
    return made[plan.digest]


def _limits(nodes: Sequence[Node], most: int, written: int) -> dict[bytes, int]:
    """Returns for each node how large the held side of a join may be in its place.

    It is 0 where the order of rows matters, and where functions get the rows: they hold no others.

    Args:
        most: the limit in front of groups.
        written: the limit in front of part files.
    """
    found: dict[bytes, int] = {nodes[-1].digest: 0}
    readers = Counter(below.digest for node in nodes for below in node.inputs)
    for node in reversed(nodes):
        allowed = 0
        if isinstance(node, GroupBy):
            allowed = 0 if any(one.function in OF_ORDER for one in node.aggregates) else most
        elif isinstance(node, Write):
            allowed = written if node.columns and not node.single and node.partitions is None else 0
        elif isinstance(node, Join) or (isinstance(node, Where | Select) and _is_native(node)):
            allowed = found[node.digest]
        for below in node.inputs:
            found[below.digest] = allowed if readers[below.digest] == 1 else 0
    return found


def _is_native(node: Where | Select) -> bool:
    return all(map(is_native, [node.condition] if isinstance(node, Where) else [one for _, one in node.columns]))


def _can_be_held(node: Join, most: int) -> bool:
    if not most or node.how not in HOWS or any(node.floats) or node.columns is None:
        return False
    size = _bytes_most(node.right)
    if size is None or size > most or not has_all_columns(node.left):
        return False
    for columns, names in zip(node.columns, (node.left_on, node.right_on), strict=True):
        if not can_be_left(columns) or not {column.name for column in columns}.issuperset(names):
            return False
    return True


@cached_in_nodes()
def _bytes_most(node: Node) -> int | None:
    """Returns about how many bytes of text the rows of a node have at most; None: nobody knows."""
    if isinstance(node, Table):
        return node.size
    if isinstance(node, Join) and node.how in ("semi", "anti"):
        return _bytes_most(node.left)
    if not isinstance(node, Where | Select | GroupBy | Order):
        return None
    size = _bytes_most(node.input)
    if size is None or not isinstance(node, Select) or node.keeps or not (columns := columns_of(node.input)):
        return size
    return size * min(len(node.columns), len(columns)) // len(columns)
