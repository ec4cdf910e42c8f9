"""Compiles a pattern into the instructions of the backtracking matcher (``csrc/expr/mr_backtrack.h``)."""

from __future__ import annotations

from mrcore.engine.regex.syntax import Anchor, Group, Leaf, Node, Pattern, Repeat

INSTRUCTIONS_MAX = 2000  # counted repetitions are unrolled, so a short pattern may need more
WORD_SET = 63  # the number of the set of word characters; those of a pattern must be lower
UNLIMITED = 2**32 - 1

CHARACTER, GREEDY, LAZY, SPLIT, JUMP, SAVE = range(6)
MATCH = 13
_ANCHORS = {r"\A": 6, r"\z": 7, "(?m:^)": 8, "(?m:$)": 9, "$": 10, r"\b": 11, r"\B": 12}

Instruction = tuple[int, int, int]


class _TooLong(Exception):
    """The program would exceed ``INSTRUCTIONS_MAX``."""


def program_of(pattern: Pattern, groups: tuple[int, ...]) -> list[Instruction] | None:
    """Returns the instructions for a pattern; None if the backtracker cannot match it.

    Args:
        groups: the numbers of those whose spans are wanted. Each gets two slots, in this order.
    """
    if pattern.repeats_nothing or len(pattern.sets) > WORD_SET:  # a loop over nothing would never end
        return None
    compiler = _Compiler(groups)
    try:
        compiler.add_node(pattern.tree)
        compiler.add(MATCH)
    except _TooLong:
        return None
    return compiler.instructions


class _Compiler:
    def __init__(self, groups: tuple[int, ...]) -> None:
        self._groups = groups
        self.instructions: list[Instruction] = []

    def add(self, operation: int, a: int = 0, b: int = 0) -> int:
        """Appends an instruction, and returns its index."""
        if len(self.instructions) == INSTRUCTIONS_MAX:
            raise _TooLong
        self.instructions.append((operation, a, b))
        return len(self.instructions) - 1

    def add_node(self, node: Node) -> None:
        if isinstance(node, Leaf):
            self.add(CHARACTER, node.set)
        elif isinstance(node, Anchor):
            self.add(_ANCHORS[node.kind])
        elif isinstance(node, Repeat):
            self._add_repeat(node)
        elif node.number in self._groups:
            slot = 2 * self._groups.index(node.number)
            self.add(SAVE, slot)
            self._add_alternatives(node)
            self.add(SAVE, slot + 1)
        else:
            self._add_alternatives(node)

    def _add_alternatives(self, group: Group) -> None:
        jumps = []
        for branch in group.branches[:-1]:
            split = self.add(SPLIT)
            for node in branch:
                self.add_node(node)
            jumps.append(self.add(JUMP))
            self._end_split(split, is_lazy=False)
        for node in group.branches[-1]:
            self.add_node(node)
        for jump in jumps:
            self.instructions[jump] = (JUMP, len(self.instructions), 0)

    def _add_repeat(self, repeat: Repeat) -> None:
        for _ in range(repeat.least):
            self.add_node(repeat.body)
        if repeat.most == repeat.least:
            return
        optional = UNLIMITED if repeat.most is None else repeat.most - repeat.least
        if isinstance(repeat.body, Leaf):
            self.add(LAZY if repeat.is_lazy else GREEDY, repeat.body.set, optional)
            return
        splits = []
        for _ in range(1 if repeat.most is None else optional):
            splits.append(self.add(SPLIT))
            self.add_node(repeat.body)
        if repeat.most is None:
            self.add(JUMP, splits[0])
        for split in splits:
            self._end_split(split, is_lazy=repeat.is_lazy)

    def _end_split(self, split: int, *, is_lazy: bool) -> None:
        """Lets a split choose between the instructions behind it and those that are added next."""
        inside = split + 1
        behind = len(self.instructions)
        self.instructions[split] = (SPLIT, behind, inside) if is_lazy else (SPLIT, inside, behind)
