"""Has all files read, or read as they are, where the command says so for a plan that the user's program made."""

from __future__ import annotations

import msgspec

from mrcore.formats.discovery.paths import like
from mrcore.plan.nodes import Node, Scan, Table, rebuild


def raw(plan: Node) -> Node:
    """Returns the plan with its texts read as they are, even where they look compressed."""

    def change(node: Node) -> Node:
        return msgspec.structs.replace(node, raw=True) if isinstance(node, Scan | Table) else node

    return rebuild(plan, change)


def all_files(plan: Node) -> Node:
    """Returns the plan with nothing skipped in the folders of its texts. Tables have chosen their files already."""

    def change(node: Node) -> Node:
        if not isinstance(node, Scan) or node.form is not None:
            return node
        return msgspec.structs.replace(node, paths=like(node.paths, node.paths, all_files=True))

    return rebuild(plan, change)
