"""Runs the job behind a notebook's preview, if it is cheap: small local input, no user function, and a time limit."""

from __future__ import annotations

import time
from typing import Any

from mrcore.dataflow.executors import Inline, options_of
from mrcore.engine.operators.row_spec import RowAggregate
from mrcore.errors import BudgetError, JobCancelledError
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.discovery.paths import messages_of
from mrcore.plan import nodes
from mrcore.plan.lost_sorts import ignoring_lost_sorts
from mrcore.plan.physical.lower import job_graph
from mrcore.plan.physical.operator_choice import operator_of
from mrcore.plan.rewrite.caches import use_caches
from mrcore.runtime.driver import run_ends
from mrcore.runtime.job_control import JobControl
from mrcore.storage.inputs.remote_files import is_remote

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.runtime.results import JobResult

BYTES_MAX = 16 << 20  # of all input, decompressed
ITEM_BYTES = 128  # as which an element of from_items() counts
JOINED_MAX = 1_000_000  # rows of a join whose keys repeat
SECONDS_MAX = 2.0
EXECUTOR = Inline(memory="256MiB", tmp_limit="256MiB")


def take_if_cheap(plan: nodes.Node, count: int) -> list[Any] | None:
    """Returns the first elements; None if the job is not cheap, or has turned out not to be.

    Raises:
        MrcoreError: the job has failed.
    """
    plan = use_caches(plan, of_last_job=True)
    steps = nodes.walk(plan)
    if not plan.is_bounded or any(map(_calls_user, steps)) or sum(map(_bytes_of, steps)) > BYTES_MAX:
        return None
    if any(isinstance(step, nodes.CoGroup) and step.how for step in steps):  # it may make far more than it reads
        return None
    due_s = time.monotonic() + SECONDS_MAX
    try:
        with ignoring_lost_sorts():
            if any(_multiplies(step, due_s) for step in steps if isinstance(step, nodes.Join)):
                return None
            return _run(nodes.Collect(plan, count), due_s).elements
    except (BudgetError, JobCancelledError):
        return None


def _multiplies(join: nodes.Join, due_s: float) -> bool:
    """Whether a join may make far more rows than it reads. A task does not stop within the rows of one key."""
    if join.how in ("semi", "anti"):
        return False
    name = "".join([*join.right_on, " rows"])  # which no key has
    counts = nodes.GroupBy(join.right, join.right_on, (RowAggregate(name, "count", "", ""),))
    first = _run(nodes.Collect(nodes.Order(counts, ((name, True),)), 1), due_s).elements
    most: int = first[0][name] if first else 0
    return most > 1 and most * (_run(nodes.Size(join.left), due_s).number or 0) > JOINED_MAX


def _run(end: nodes.End, due_s: float) -> JobResult:
    options = options_of(EXECUTOR)
    return run_ends(job_graph(end, options), options, [None], _Limited(due_s))[0]


class _Limited(JobControl):
    """Stops its job at a time of the monotonic clock."""

    def __init__(self, due_s: float) -> None:
        super().__init__()
        self._due_s = due_s

    def check(self) -> None:
        if time.monotonic() > self._due_s:
            self.stop(JobCancelledError("the preview takes too long"))
        super().check()


def _calls_user(node: nodes.Node) -> bool:
    """Whether a step calls a function of the user's, which may be slow or have side effects."""
    if isinstance(node, nodes.Group) and node.aggregate is not None:
        module = type(node.aggregate).__module__
        if not module.startswith("mrcore.") or module.endswith(".function_aggregates"):
            return True
    if any(getattr(node, name, None) is not None for name in ("combine", "reduce", "partitioner", "key")):
        return True
    operator = operator_of(node)
    return operator is not None and operator.calls_user


def _bytes_of(node: nodes.Node) -> float:
    """Returns how much a step reads from outside the plan; infinity if that is unknown, remote, or can be read once."""
    if node.inputs or isinstance(node, nodes.Cached):
        return 0
    if isinstance(node, nodes.Items):
        return len(node.items) * ITEM_BYTES
    if not isinstance(node, nodes.Table | nodes.Scan) or node.cut or messages_of(node.paths) is not None:
        return float("inf")
    found = find_inputs(node.paths, raw=node.raw, look=True)
    return sum([float("inf") if one.is_stream or is_remote(one.path) else one.bytes for one in found])
