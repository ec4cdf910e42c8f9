"""Parses the text of a stream's steps (:func:`mrcore.plan.explain.show_chain`), which is stored in its state."""

from __future__ import annotations

import re

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

_STATEFUL = ("window(", "group_by(", "agg(", "count(", "distinct(", "reduce_by_key(", "changes(", "late(")
_STRING = r"""(?:'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*")"""
_PATHS = re.compile(
    rf"((?:^| and |\(|, )read_\w+\()(?:{_STRING}|\[{_STRING}(?:, {_STRING})?(?:, \.\.\. [\d,]+ paths)?\])"
)


def calls_of(steps: str) -> list[str]:
    """Splits the text of a stream's steps into calls, with the input paths replaced by ``...``."""
    steps = _PATHS.sub(r"\1...", steps)
    steps = re.sub(r" at 0x[0-9a-f]+>", ">", steps)  # a callable object's address differs at each start
    calls = []
    depth = 0
    start = 0
    for token in re.finditer(rf"{_STRING}|[()]", steps):
        depth += {"(": 1, ")": -1}.get(token[0], 0)
        if token[0] == ")" and not depth:
            calls.append(steps[start : token.end()].removeprefix(".").strip())
            start = token.end()
    return [*calls, *filter(None, [steps[start:].strip()])]


def stateful_calls(steps: str) -> tuple[str, ...]:
    """Returns the calls that determine the state kept by Python functions, for the stream's first output."""
    calls = calls_of(steps)
    count = next((index for index, call in enumerate(calls) if call.startswith("and ")), len(calls))
    stateful = [call for call in calls[:count] if call.startswith(_STATEFUL)]
    return tuple(["changes()" if call.startswith("changes(") else call for call in stateful])


def difference(before: Iterable[str], now: Iterable[str]) -> str:
    """Returns the calls in which two lists differ, as text; empty if there are none."""
    from difflib import SequenceMatcher

    old = list(before)
    new = list(now)
    changes = [
        f"{'.'.join(old[a:b]) or 'nothing'} -> {'.'.join(new[c:d]) or 'nothing'}"
        for tag, a, b, c, d in SequenceMatcher(None, old, new, autojunk=False).get_opcodes()
        if tag != "equal"
    ]
    return "; ".join(changes)
