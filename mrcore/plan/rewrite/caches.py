"""Replaces the cached parts of a plan with scans of the files that earlier jobs of the program stored."""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.plan.nodes import Cache, Cached, Node, rebuild, walk
from mrcore.plan.properties import element_type, has_numbers

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.storage.inputs.attachments import Attachments


def choose_cells(plan: Node, attachments: Attachments | None) -> Node:
    """Returns a plan whose cache nodes use the cache entries for a job with these variables and data files."""
    if not _has_cache(plan):
        return plan
    digest = b"" if attachments is None else attachments.digest()
    return rebuild(
        plan, lambda node: replace(node, cell=node.cell.for_job(digest)) if isinstance(node, Cache) else node
    )


def use_caches(plan: Node, *, of_last_job: bool = False) -> Node:
    """Returns a plan that reads each cache from disk if an earlier job has filled it.

    Args:
        of_last_job: use the most recently chosen cache entries, instead of those in the plan.
    """

    def change(node: Node) -> Node:
        stored = (node.cell.latest if of_last_job else node.cell).stored if isinstance(node, Cache) else None
        return node if stored is None else Cached(stored, element_type(node), has_numbers(node))

    return rebuild(plan, change) if _has_cache(plan) else plan


def _has_cache(plan: Node) -> bool:
    return any(isinstance(node, Cache) for node in walk(plan))
