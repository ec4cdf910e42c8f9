from collections.abc import Iterable

from mrcore.kernels.expr.matcher import Matcher
from mrcore.kernels.values.columns import Columns, TextReader

LINE: int
MATCHED: int

class LineReader(TextReader):
    failures: dict[int, tuple[int, bytes]]
    def __init__(
        self, columns: Columns, sources: Iterable[int], matcher: Matcher | None = None, is_text: bool = True
    ) -> None: ...
