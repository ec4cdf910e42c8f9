"""``mrcore cluster members|ring|lookup``: shows gossip membership, the Chord ring and file locations."""

from __future__ import annotations

import time
from typing import Any, TypeVar

from mrcore.cli.arguments.options import place_of
from mrcore.cli.printing.output import write_out
from mrcore.cli.printing.tables import table
from mrcore.distributed.driver.cluster_place import cluster_at
from mrcore.distributed.driver.question import ask
from mrcore.errors import MrcoreError
from mrcore.wire.member_views import AskHolders, AskMembers, AskRing, HoldersView, MembersView, RingView

TYPE_CHECKING = False
if TYPE_CHECKING:
    import argparse

    from mrcore.wire.driver_messages import FromDriver
    from mrcore.wire.view_messages import View

RING_REPLY_TIMEOUT_S = 20.0
"""Long enough for a ring with dead members, each of which is tried four times."""
T = TypeVar("T", HoldersView, MembersView, RingView)


def _ask(arguments: argparse.Namespace, request: FromDriver, reply_type: type[T]) -> T | None:
    """Sends a request to the coordinator and returns the reply. With ``--json``, prints it and returns None."""
    view = ask(
        cluster_at(place_of(arguments)),
        request,
        reply_type,
        RING_REPLY_TIMEOUT_S,
        MrcoreError("the cluster's Chord ring did not respond in time"),
    )
    if not arguments.json:
        return view
    from mrcore.cli.printing.json_output import write_json

    write_json(json_of_members(view))
    return None


def json_of_members(view: HoldersView | MembersView | RingView) -> dict[str, Any]:
    """Converts the coordinator's reply to the dict that ``--json`` prints."""
    import msgspec

    document: dict[str, Any] = msgspec.structs.asdict(view)
    for name in ("members", "seats"):
        if name in document:
            document[name] = list(map(msgspec.structs.asdict, document[name]))
    for entry in (document, *document.get("seats", ())):
        if "place" in entry:  # as hex, because many JSON parsers cannot represent 64-bit integers
            entry["place"] = f"{entry['place']:016x}"
    return document


def json_of_view(view: View) -> dict[str, Any]:
    """Returns workers and jobs as ``show --json`` prints them."""
    from msgspec.structs import asdict

    lists = {"workers": view.workers, "jobs": view.jobs, "coordinators": view.log.coordinators if view.log else ()}
    lists["evictions"] = view.evictions
    lists["refusals"] = view.refusals
    log = {"view" if view.log.has_views else "term": view.log.term, "final": view.log.final} if view.log else None
    return {name: list(map(asdict, rows)) for name, rows in lists.items()} | {"log": log}


def show_members(arguments: argparse.Namespace) -> int:
    """Prints the cluster members known by gossip."""
    view = _ask(arguments, AskMembers(), MembersView)
    if view is not None:
        rows = [
            [
                member.name,
                member.host,
                member.status,
                time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(member.since)),
                "yes" if member.in_ring else "",
                ", ".join(member.addresses),
            ]
            for member in view.members
        ]
        write_out("\n".join(table(["member", "host", "status", "since", "in ring", "data port"], rows) or ["none"]))
    return 0


def show_ring(arguments: argparse.Namespace) -> int:
    """Prints the nodes of the Chord ring, and whether the ring is consistent."""
    view = _ask(arguments, AskRing(), RingView)
    if view is None:
        return 0
    if not view.seats:
        too_few_hosts = f"there are workers on {view.hosts} hosts, and a ring needs {view.hosts_min}"
        reason = too_few_hosts if view.hosts < view.hosts_min else "it is being formed"
        write_out(f"no ring: {reason}. Only the coordinator tracks file locations.")
        return 0
    rows = [[f"{node.place:016x}", node.host, node.predecessor, ", ".join(node.successors)] for node in view.seats]
    write_out("\n".join(table(["position", "host", "predecessor", "successors"], rows)))
    write_out(f"the ring is inconsistent: {view.fault}" if view.fault else "the ring is consistent")
    return 0


def show_holders(arguments: argparse.Namespace) -> int:
    """Prints a key's position in the Chord ring, and the workers that hold its data."""
    view = _ask(arguments, AskHolders(arguments.key), HoldersView)
    if view is None:
        return 0
    replicas_and_hops = f"{', '.join(view.replicas)}; {view.hops} hops"
    timeouts = f", {view.timeouts} timed out" if view.timeouts else ""
    write_out(
        f"position {view.place:016x}: owner {view.owner}, replicas {replicas_and_hops}{timeouts}"
        if view.owner
        else "no ring: 'mrcore cluster ring' says why; only the coordinator tracks file locations"
    )
    rows = [[key, ", ".join(holders)] for key, holders in view.holders.items()]
    write_out("\n".join(table(["key", "holders"], rows)) if rows else "not found on any worker")
    return 0
