from collections.abc import Sequence

SEQUENCES_MAX: int
POSITIONS_MAX: int
TRIE_BYTES_MAX: int

class Finder:
    def tune(self, sample: bytes) -> None: ...

class LiteralFinder(Finder):
    def __init__(self, text: bytes) -> None: ...

class SequenceFinder(Finder):
    def __init__(self, sequences: Sequence[Sequence[int]]) -> None: ...

class TrieFinder(Finder):
    def __init__(self, literals: bytes, before: int, after: int, ignores_case: bool) -> None: ...

class Dfa:
    def __init__(
        self, classes: Sequence[int], starts: Sequence[int], rows: Sequence[Sequence[tuple[int, bool]]]
    ) -> None: ...

class DfaFinder(Finder):
    def __init__(self, lines: Dfa, backward: Dfa | None = None, anchored: Dfa | None = None) -> None: ...

def trie_bytes(literals: bytes) -> int: ...
