"""``mrcore cluster members|ring|lookup``: who is there, who keeps what, and who has it."""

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

ANSWER_S = 20.0
"""Some members may be dead, and each of them is asked four times."""
T = TypeVar("T", HoldersView, MembersView, RingView)


def _ask(arguments: argparse.Namespace, question: FromDriver, kind: type[T]) -> T | None:
    """Returns the answer; None: it was printed as JSON."""
    view = ask(cluster_at(place_of(arguments)), question, kind, ANSWER_S, MrcoreError("the ring does not answer"))
    if not arguments.json:
        return view
    from mrcore.cli.printing.json_output import write_json

    write_json(json_of_members(view))
    return None


def json_of_members(view: HoldersView | MembersView | RingView) -> dict[str, Any]:
    """Returns an answer as ``--json`` prints it."""
    import msgspec

    found: dict[str, Any] = msgspec.structs.asdict(view)
    for name in ("members", "seats"):
        if name in found:
            found[name] = list(map(msgspec.structs.asdict, found[name]))
    for one in (found, *found.get("seats", ())):
        if "place" in one:  # many readers of JSON know no number with so many digits
            one["place"] = f"{one['place']:016x}"
    return found


def json_of_view(view: View) -> dict[str, Any]:
    """Returns workers and jobs as ``show --json`` prints them."""
    from msgspec.structs import asdict

    lists = {"workers": view.workers, "jobs": view.jobs, "coordinators": view.log.coordinators if view.log else ()}
    lists["evictions"] = view.evictions
    lists["refusals"] = view.refusals
    log = {"view" if view.log.has_views else "term": view.log.term, "final": view.log.final} if view.log else None
    return {name: list(map(asdict, rows)) for name, rows in lists.items()} | {"log": log}


def show_members(arguments: argparse.Namespace) -> int:
    """Prints all processes of a cluster."""
    view = _ask(arguments, AskMembers(), MembersView)
    if view is not None:
        rows = [
            [
                one.name,
                one.host,
                one.status,
                time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(one.since)),
                "yes" if one.in_ring else "",
                ", ".join(one.addresses),
            ]
            for one in view.members
        ]
        write_out("\n".join(table(["member", "host", "status", "since", "in ring", "data port"], rows) or ["none"]))
    return 0


def show_ring(arguments: argparse.Namespace) -> int:
    """Prints the ring."""
    view = _ask(arguments, AskRing(), RingView)
    if view is None:
        return 0
    if not view.seats:
        few = f"there are workers on {view.hosts} hosts, and a ring needs {view.hosts_min}"
        why = few if view.hosts < view.hosts_min else "it is being formed"
        write_out(f"no ring: {why}. Only the coordinator tracks file locations.")
        return 0
    rows = [[f"{one.place:016x}", one.host, one.predecessor, ", ".join(one.successors)] for one in view.seats]
    write_out("\n".join(table(["position", "host", "predecessor", "successors"], rows)))
    write_out(f"the ring is inconsistent: {view.fault}" if view.fault else "the ring is consistent")
    return 0


def show_holders(arguments: argparse.Namespace) -> int:
    """Prints who has something."""
    view = _ask(arguments, AskHolders(arguments.key), HoldersView)
    if view is None:
        return 0
    rest = f"{', '.join(view.replicas)}; {view.hops} hops"
    late = f", {view.timeouts} timed out" if view.timeouts else ""
    write_out(
        f"position {view.place:016x}: owner {view.owner}, replicas {rest}{late}"
        if view.owner
        else "no ring: 'mrcore cluster ring' says why; only the coordinator tracks file locations"
    )
    rows = [[key, ", ".join(some)] for key, some in view.holders.items()]
    write_out("\n".join(table(["key", "holders"], rows)) if rows else "not found on any worker")
    return 0
