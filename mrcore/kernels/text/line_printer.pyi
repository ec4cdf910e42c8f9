OUTPUT_BYTES: int

class LinePrinter:
    def __init__(
        self,
        *,
        shows_numbers: bool = False,
        has_matches: bool = False,
        has_context: bool = False,
        before: int = 0,
        after: int = 0,
    ) -> None: ...
    def begin_file(self, name: bytes | None, selected_max: int) -> None: ...
    @property
    def context_stop(self) -> int: ...
    def feed(self, records: bytes, first_line: int, next_selected: int | None = None) -> int | None: ...
    def read(self) -> bytes: ...
