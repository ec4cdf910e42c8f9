"""Compiles a pattern into the instructions of the backtracking matcher (``csrc/expr/mr_backtrack.h``)."""

from __future__ import annotations

from mrcore.engine.regex.syntax import Anchor, Group, Leaf, Node, Pattern, Repeat

INSTRUCTIONS_MAX = 2000  # counted repetitions are unrolled, so a short pattern may need more
WORD_SET = 63  # the index of the set of word characters; a pattern's own sets must have lower indices
UNLIMITED = 2**32 - 1

CHARACTER, GREEDY, LAZY, SPLIT, JUMP, SAVE = range(6)
MATCH = 13
_ANCHORS = {r"\A": 6, r"\z": 7, "(?m:^)": 8, "(?m:$)": 9, "$": 10, r"\b": 11, r"\B": 12}

Instruction = tuple[int, int, int]


class _TooLong(Exception):
    """The program would exceed ``INSTRUCTIONS_MAX``."""


def program_of(pattern: Pattern, groups: tuple[int, ...]) -> list[Instruction] | None:
    """Returns the backtracking program for a pattern, or None if the backtracker does not support the pattern.

    Args:
        groups: the numbers of the groups to capture. Each gets two slots (start and end), in this order.
    """
    if pattern.repeats_nothing or len(pattern.sets) > WORD_SET:  # a loop over an empty match would never end
        return None
    compiler = _Compiler(groups)
    try:
        compiler.add_node(pattern.tree)
        compiler.add(MATCH)
    except _TooLong:
        return None
    return compiler.instructions


class _Compiler:
    """Emits instructions in one pass over the syntax tree, and patches forward jumps once their targets are known."""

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
        """Emits the instructions for a node. A captured group is enclosed in two SAVE instructions."""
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
        """Emits ``SPLIT, branch, JUMP to the end`` for each branch of a group but the last, and then the last."""
        jumps = []
        for branch in group.branches[:-1]:
            split = self.add(SPLIT)
            for node in branch:
                self.add_node(node)
            jumps.append(self.add(JUMP))
            self._patch_split(split, is_lazy=False)
        for node in group.branches[-1]:
            self.add_node(node)
        for jump in jumps:
            self.instructions[jump] = (JUMP, len(self.instructions), 0)

    def _add_repeat(self, repeat: Repeat) -> None:
        """Emits a repetition: the body unrolled for the minimum count, followed by the optional repeats.

        The optional repeats of a single character set are one GREEDY or LAZY instruction. For any other body, each
        optional copy follows a SPLIT that can exit the repetition. An unbounded repetition has one such copy and jumps
        back to its SPLIT.
        """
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
            self._patch_split(split, is_lazy=repeat.is_lazy)

    def _patch_split(self, split: int, *, is_lazy: bool) -> None:
        """Sets the two targets of the SPLIT at index ``split``: its body, and the next instruction to be emitted.

        The body is tried first, unless ``is_lazy`` is set.
        """
        body_start = split + 1
        body_end = len(self.instructions)
        self.instructions[split] = (SPLIT, body_end, body_start) if is_lazy else (SPLIT, body_start, body_end)
