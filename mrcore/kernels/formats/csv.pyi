from collections.abc import Sequence

from mrcore.kernels.values.columns import Columns, TextReader

FAULTS: tuple[str, ...]
FINDINGS: tuple[str, ...]
FIELDS_MAX: int
GUESSED: int
GAPS: int
SHORTEST: int
EXACT: int
IS_INT: int
IS_FLOAT: int
IS_NOT_FINITE: int
IS_MISSING: int
IS_TEXT: int
IS_CODE: int
IS_PADDED: int
IS_LONG: int

def is_missing(text: bytes) -> bool: ...

class CsvReader(TextReader):
    def __init__(
        self,
        columns: Columns,
        fields: int,
        wanted: Sequence[int | None],
        guessed: Sequence[int] = (),
        *,
        separators: Sequence[bytes] = (),
        delimiter: bytes = b",",
        quote: bytes = b'"',
        nulls: Sequence[bytes] = (),
        escape: bytes = b"",
        comment: bytes = b"",
        keeps_rows: bool = False,
        lazy_quotes: bool = False,
        skip_spaces: bool = False,
        drop_empty: bool = False,
        from_right: bool = False,
        leading: int = 0,
        trailing: int = 0,
        header: bytes = b"",
    ) -> None: ...
    def skip(self, size: int, stop: int, final: bool) -> int: ...
    def set_growing(self, growing: bool) -> None: ...
    @property
    def fault_fields(self) -> int: ...
    def take_findings(self) -> list[tuple[str, int, int, int, int]]: ...
    def classify(self, column: int, examples: dict[bytes, int]) -> int: ...
    def offsets(self) -> memoryview: ...
