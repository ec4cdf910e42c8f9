"""Applies the CLI options for reading raw bytes and reading all files to a plan that a user's program built."""

from __future__ import annotations

import msgspec

from mrcore.formats.discovery.paths import with_options_of
from mrcore.plan.nodes import Node, Scan, Table, rebuild


def raw(plan: Node) -> Node:
    """Returns a plan whose scans read files as they are, even if they look compressed."""

    def change(node: Node) -> Node:
        return msgspec.structs.replace(node, raw=True) if isinstance(node, Scan | Table) else node

    return rebuild(plan, change)


def all_files(plan: Node) -> Node:
    """Returns a plan whose text scans skip no file in a directory. Tables have already chosen their files."""

    def change(node: Node) -> Node:
        if not isinstance(node, Scan) or node.form is not None:
            return node
        return msgspec.structs.replace(node, paths=with_options_of(node.paths, node.paths, all_files=True))

    return rebuild(plan, change)
