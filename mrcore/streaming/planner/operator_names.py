"""Names the stateful operators of a stream, and matches them to the operators of its stored program."""

from __future__ import annotations

import collections
import re

from mrcore.errors import UsageError
from mrcore.plan import nodes
from mrcore.plan.clocks import is_window

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.streaming.program import Program

_DEFAULT = re.compile(r"(window|changes|late sessions|process|join|join_asof|sort)(?: \d+)?")
_RESERVED = re.compile(r"(source|sink|distinct)( \d+)?|(functions before|numbers of) .*")


def kind_of_default(name: str) -> str | None:
    """Returns the operator kind in a default name such as ``window 2``, or None for a name that the user chose."""
    match = _DEFAULT.fullmatch(name)
    return match and match[1]


class OperatorNames:
    """The names of a stream's stateful operators. Without ``name=``, they are named by kind: ``window``, ``window 2``.

    Attributes:
        renamed: maps an operator's default name in the stored program to its new name.

    Raises:
        UsageError: two operators have the same name.
    """

    def __init__(self, ends: Sequence[nodes.Node], stored: Program | None) -> None:
        self._names: dict[bytes, str] = {}
        by_kind = collections.defaultdict[str, list[str]](list)
        unnamed = collections.Counter[str]()
        for node in nodes.walk(nodes.Ends(tuple(ends))):
            kind, name = _kind_and_name(node)
            if not kind:
                continue
            if not name:
                unnamed[kind] += 1
                name = f"{kind} {unnamed[kind]}" if unnamed[kind] > 1 else kind
            if name in self._names.values() or _RESERVED.fullmatch(name):
                raise UsageError(
                    f"name={name!r} is already used by another operator of the stream: choose a different one"
                )
            self._names[node.digest] = name
            by_kind[kind].append(name)
        self.renamed: dict[str, str] = {}
        old_names = [] if stored is None else [operator.name for operator in stored.stateful]
        for kind, names in by_kind.items():
            old = [name for name in old_names if kind_of_default(name) == kind]
            new = [name for name in names if name not in old_names or name in old]
            if len(old) == len(new):
                self.renamed |= {before: now for before, now in zip(old, new, strict=True) if before != now}

    def of(self, node: nodes.Node) -> str:
        """Returns the name of a node's operator."""
        return self._names[node.digest]

    def stored_name(self, name: str) -> str:
        """Returns an operator's name in the stored program, which differs only if it was renamed."""
        return next((before for before, now in self.renamed.items() if now == name), name)


def _kind_and_name(node: nodes.Node) -> tuple[str, str]:
    """Returns a node's operator kind and user-given name. Both are empty for a stateless node."""
    if isinstance(node, nodes.Keyed):
        return node.step.method, node.name
    if isinstance(node, nodes.Changes):
        return "changes", node.name
    if isinstance(node, nodes.LateForSessions):
        return "late sessions", ""
    return ("window", getattr(node.inputs[0], "name", "")) if is_window(node) else ("", "")
