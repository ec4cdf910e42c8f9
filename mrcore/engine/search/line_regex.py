"""Matches a pattern in the lines that a :class:`LineSearch` has listed, with RE2.

Importing pyarrow, which has RE2, takes as long as to search a gigabyte for a literal. So Python's ``re`` gets the first
few lines, but only those on which a bound on its backtracking is small. The answers are the same.
"""

from __future__ import annotations

import array
import functools
import itertools
import math
import re
import threading
import time

from mrcore.engine.search import regex_text, tree
from mrcore.engine.search.tree import Anchor, Choice, Concat, Repeat
from mrcore.errors import UsageError
from mrcore.formats.arrow import arrow_regex
from mrcore.kernels.text.line_search import PLAIN, TERMINATED, WRAPPED

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from typing import TypeVar

    from typing_extensions import Buffer

    from mrcore.engine.search.tree import Node
    from mrcore.kernels.text.line_search import LineSearch

    T = TypeVar("T")

RE_SECONDS = 0.03  # that ``re`` may take in all: less than half of the import
RE_LINES_MAX = 2000  # at a time; more suggest that many others follow
RE_NODES_MAX = 200  # of a pattern that RE2 is sure to accept later
RE_STEPS_MAX = 1 << 25  # on one line, in the worst case
RE2_NODES = 10_000  # of patterns that RE2 gets together, so that they stay within its memory limit
NODES_MAX = 500_000  # of one pattern; RE2 refuses even smaller ones
GROUP_LINES = 16  # that RE2 searches as one text if matches are rare, because a call costs as much as 50 bytes


class LineRegex:
    """A pattern that the literal searches cannot decide. Threads may share it.

    Args:
        patterns: a line matches if one of them does.
        wants_matches: :meth:`write_matches` will be called.
        shown: what messages call the patterns.

    Attributes:
        copies: the most bytes of memory that it takes for each byte of text.

    Raises:
        UsageError: pyarrow is missing, or RE2 cannot match the patterns as GNU grep does.
    """

    def __init__(self, patterns: Sequence[Node], *, wants_matches: bool, shown: str) -> None:
        self._shown = shown
        self._loading = threading.Lock()
        self._is_loaded = False
        self._re_seconds = 0.0
        if not arrow_regex.is_installed():
            from mrcore.extras import install_advice

            remedy = f"{install_advice('arrow')}; or search for plain text with -F"
            raise UsageError(f"the pattern needs RE2, which is in pyarrow: {shown}: {remedy}")
        if max(map(tree.unrolled_size, patterns)) > NODES_MAX:
            raise self._too_large()
        self._for_lines = _Written(_grouped(patterns), wants_matches=False)
        self._for_matches = self._for_lines
        if wants_matches:
            self._for_matches = _Written([self._first_is_longest(Choice(tuple(patterns)))], wants_matches=True)
        # Marks make a text up to three times as long, and pyarrow holds that in a string and in a growing array.
        self.copies = (4 if self._for_matches.form == WRAPPED else 2) * (8 if wants_matches else 1)
        for written in dict.fromkeys([self._for_lines, self._for_matches]):
            if written.size > RE_NODES_MAX:  # so that RE2 refuses it before there is any output
                self._match_by_re2(written.for_re2, memoryview(b" "), memoryview(array.array("q", [0, 1])))

    def keep_matching(self, search: LineSearch, data: Buffer, *, are_rare: bool) -> None:
        """Removes the lines without a match from the list, which is not empty.

        Args:
            are_rare: probably fewer than one in :data:`GROUP_LINES` of them match.
        """
        written = self._for_lines
        if (matches := self._by_re(written, search, data, re.Pattern.search)) is not None:
            bits = sum([1 << index for index, match in enumerate(matches) if match])
            search.keep(bits.to_bytes(search.count // 8 + 1, "little"))
            return
        if are_rare and written.form == PLAIN:
            text, offsets = search.gather(data, TERMINATED)
            group_offsets = memoryview(offsets[:-1:GROUP_LINES].tobytes() + offsets[-1:].tobytes())
            search.keep(self._match_by_re2(written.for_several_lines, text, group_offsets), GROUP_LINES)
        if search.count:
            search.keep(self._match_by_re2(written.for_re2, *search.gather(data, written.form)))

    def write_matches(self, search: LineSearch, data: Buffer) -> bytes:
        """Returns the records of the matches in the listed lines, of which there are some."""
        written = self._for_matches
        lines = self._by_re(written, search, data, lambda pattern, line: pattern.sub(b"\n\\g<0>\n", line))
        if lines is not None:
            offsets = array.array("q", itertools.accumulate(map(len, lines), initial=0))
            return search.write_marked(data, PLAIN, b"".join(lines), offsets)
        self._load()
        mark = "\nM\n" if written.form == WRAPPED else "\n"
        if (marked := arrow_regex.mark_bytes(written.for_re2[0], *search.gather(data, written.form), mark)) is None:
            raise self._too_large()
        return search.write_marked(data, written.form, *marked)

    def _first_is_longest(self, pattern: Node) -> Node:
        from mrcore.engine.search.longest import TooComplex, first_is_longest

        remedy = "search for each alternative separately, or remove -o and pipe the lines through GNU grep -o"
        try:
            ordered = first_is_longest(pattern, regex_text.with_small_counts)
        except TooComplex:
            what = "-o is not supported for a pattern so complex that RE2 might miss the longest match"
            raise UsageError(f"{what}: {self._shown}: {remedy}") from None
        if ordered is None:
            what = "-o is not supported where RE2 would take the first alternative, and GNU grep the longest"
            raise UsageError(f"{what}: {self._shown}: {remedy}")
        return ordered

    def _by_re(
        self, written: _Written, search: LineSearch, data: Buffer, apply: Callable[[re.Pattern[bytes], bytes], T]
    ) -> list[T] | None:
        """Returns a result for each listed line; None if that is a task for RE2."""
        if self._is_loaded or search.count > RE_LINES_MAX or self._re_seconds >= RE_SECONDS:
            return None
        text, offsets = search.gather(data, PLAIN)
        bounds = list(itertools.pairwise(offsets))
        if not written.is_safe_for_re(max([stop - start for start, stop in bounds])):
            return None
        pattern = written.for_re
        results = []
        began_s = time.thread_time()
        deadline_s = time.perf_counter() + RE_SECONDS  # this clock needs no system call
        for start, stop in bounds:
            results.append(apply(pattern, bytes(text[start:stop])))
            if time.perf_counter() > deadline_s:
                break
        self._re_seconds += time.thread_time() - began_s
        return results if len(results) == len(bounds) else None

    def _match_by_re2(self, patterns: list[str], text: memoryview, offsets: memoryview) -> bytes:
        """Returns a bit for each text, which is set if one of the patterns matches in it."""
        self._load()
        all_bits = 0
        for pattern in patterns:
            if (bits := arrow_regex.match_bytes(pattern, text, offsets)) is None:
                raise self._too_large()
            all_bits |= int.from_bytes(bits, "little")
        return all_bits.to_bytes(max(all_bits.bit_length(), offsets.nbytes // 8) // 8 + 1, "little")

    def _load(self) -> None:
        with self._loading:  # the import changes sys.modules in steps that no other thread must see
            if not self._is_loaded:
                arrow_regex.load()
                self._is_loaded = True

    def _too_large(self) -> UsageError:
        return UsageError(f"the pattern is too large for RE2: {self._shown}: use smaller counts, or divide it with -e")


class _Written:
    """Some alternatives as the libraries take them: RE2 one by one, and ``re`` together.

    Attributes:
        form: in which RE2 needs the lines.
    """

    def __init__(self, alternatives: list[Node], *, wants_matches: bool) -> None:
        self._whole = Choice(tuple(alternatives))
        needs_wrapping = [tree.WORD_START, tree.WORD_END, *([tree.NO_WORD_BEFORE] if wants_matches else [])]
        is_wrapped = any(isinstance(node, Anchor) and node in needs_wrapping for node in tree.walk(self._whole))
        self.form = WRAPPED if is_wrapped else PLAIN
        dialect = regex_text.WRAPPED if is_wrapped else regex_text.PLAIN
        self.for_re2 = [regex_text.text_of(alternative, dialect) for alternative in alternatives]
        self.size = tree.unrolled_size(self._whole)
        self._ways, self._loops = _backtracking(self._whole) if self.size <= RE_NODES_MAX else (math.inf, 0)

    @functools.cached_property
    def for_several_lines(self) -> list[str]:
        return [regex_text.text_of(alternative, regex_text.SEVERAL_LINES) for alternative in self._whole.branches]

    @functools.cached_property
    def for_re(self) -> re.Pattern[bytes]:
        return re.compile(regex_text.text_of(self._whole, regex_text.PYTHON).encode())

    def is_safe_for_re(self, line_bytes: int) -> bool:
        """A path through the pattern is given by its choices, its start, and the offset at which each loop ends."""
        return math.comb(line_bytes + self._loops + 1, self._loops + 1) <= RE_STEPS_MAX / (self._ways * self.size)


def _grouped(patterns: Sequence[Node]) -> list[Node]:
    groups: list[list[Node]] = [[]]
    size = 0
    for pattern in patterns:
        size += (pattern_size := tree.unrolled_size(pattern))
        if size > RE2_NODES and groups[-1]:
            groups.append([])
            size = pattern_size
        groups[-1].append(regex_text.with_small_counts(pattern))
    return [Choice(tuple(group)) for group in groups]


def _backtracking(node: Node) -> tuple[float, int]:
    """Returns the number of ways through a pattern's choices, and the most loops without a limit on one of them.

    The number is infinite if a loop has a choice inside, because the time can then be exponential.
    """
    counts = [_backtracking(child) for child in tree.children(node)]
    if isinstance(node, Concat):
        return math.prod([ways for ways, _ in counts], start=1.0), sum([loops for _, loops in counts])
    if isinstance(node, Choice):
        return max(1.0, sum([ways for ways, _ in counts])), max([loops for _, loops in counts], default=0)
    if not isinstance(node, Repeat):
        return 1.0, 0
    ways, loops = counts[0]
    if node.most is None:
        return (1.0, 1) if (ways, loops) == (1, 0) and tree.shortest(node.body) else (math.inf, 0)
    return math.prod([ways] * node.most, start=node.most - node.least + 1.0), loops * node.most
