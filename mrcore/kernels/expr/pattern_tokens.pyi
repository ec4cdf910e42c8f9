from collections.abc import Callable
from typing import Any

MEMBER: int
REJECTS: int

class NotRuns(Exception): ...

class RunFinder:
    def __init__(
        self,
        classify: Callable[[str], int],
        lower: int,
        mark_lines: bool,
        matches_str: bool,
        lengths: tuple[int, int] | None = None,
    ) -> None: ...
    def check(self) -> None: ...
    @property
    def rule_address(self) -> int: ...
    def find(self, text: bytes) -> bytes: ...

class MatchFinder:
    def __init__(
        self, search: Any, findall: Callable[[Any], list[Any]], lower: int, mark_lines: bool, matches_str: bool
    ) -> None: ...
    def find(self, text: bytes) -> bytes: ...

def find_with_re(
    findall: Callable[[Any], list[Any]], lower: int, mark_lines: bool, matches_str: bool, data: bytes
) -> bytes: ...
