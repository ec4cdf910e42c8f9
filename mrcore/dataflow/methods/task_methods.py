"""Plans the dataset methods whose user code runs per task: ``map_partitions()`` and ``map_reduce()``."""

from __future__ import annotations

import inspect
from typing import Any

from mrcore.dataflow.arguments import require_function, warn
from mrcore.dataflow.diagnostics.lost_results import warn_of_lost_result
from mrcore.engine.operators.user_functions import MAP_PARTITIONS
from mrcore.errors import UsageError
from mrcore.formats.discovery.paths import options_of
from mrcore.plan import nodes
from mrcore.plan.properties import element_type

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.dataflow.mapreduce import MapReduce
    from mrcore.plan.nodes import Node


def with_partition_function(plan: Node, function: Any) -> Node:
    """Implements :meth:`mrcore.Dataset.map_partitions`."""
    function = require_function(MAP_PARTITIONS, function)
    if _is_stream(plan):
        raise UsageError(
            "map_partitions() needs bounded partitions, but a stream is unbounded: use map() or map_batches(), and "
            "open the model or connection in a function with @functools.cache"
        )
    if inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function):
        raise UsageError(
            f"map_partitions() cannot run the async function {function.__name__}: wrap it in a regular function that "
            "calls asyncio.run()"
        )
    warn_of_lost_result("the function of map_partitions()", function)
    return nodes.Apply(plan, MAP_PARTITIONS, function)


def with_job(plan: Node, job_or_class: MapReduce | type[MapReduce], reducers: int | None) -> Node:
    """Implements :meth:`mrcore.Dataset.map_reduce`."""
    from mrcore.dataflow.mapreduce import check_job_reducers, job_instance_of, steps_of

    job = job_instance_of(job_or_class)
    name = type(job).__name__
    check_job_reducers(reducers)
    if _is_stream(plan):
        raise UsageError(
            f"map_reduce() needs all elements, but a stream is unbounded: {name}: remove follow=True, or use "
            "flat_map() and reduce_by_key()"
        )
    if job.resources:
        warn(f"{name}.resources has no effect in map_reduce(): pass executor=mr.Local(resources=...) to the action")
    return steps_of(job, _decoded(plan, job), is_map_only=reducers == 0, partitions=reducers or None)


def _is_stream(plan: Node) -> bool:
    """Whether a plan is unbounded, or reads the rows of a ``StreamDriver``."""
    source = nodes.first_source(plan)
    return not plan.is_bounded or (isinstance(source, nodes.Table) and source.paths[:1] == (nodes.PLAYED,))


def _decoded(records: Node, job: MapReduce) -> Node:
    """Decodes records that are known to be bytes with a job's ``encoding``. Other records are unchanged."""
    if job.encoding is None or element_type(records) != "bytes":
        return records
    from mrcore.dataflow.mapreduce import decoded_scan, errors_of
    from mrcore.formats.text.encodings import check_encoding

    if type(records) is nodes.Scan and not options_of(records.paths).decoding:
        return decoded_scan(job, records, None, f"pass encoding={job.encoding!r} and errors='replace' to read_text()")
    import operator

    check_encoding(job.encoding)
    errors = errors_of(job)
    # The arguments are part of the fingerprint, so the default is left out.
    arguments = (job.encoding,) if errors == "strict" else (job.encoding, errors)
    return nodes.Apply(records, "map", operator.methodcaller("decode", *arguments))
