from collections.abc import Iterator, Sequence

from mrcore.kernels.streaming.sorted_records import RecordBuffer
from mrcore.kernels.values.columns import Columns

INPUTS_MAX: int

class EventWriter:
    late: int
    breaks_ties: bool
    def __init__(
        self,
        types: Sequence[str],
        times: Sequence[int],
        key: Sequence[int],
        row: Sequence[int],
        order: Sequence[int],
        number: int,
        side: int = 0,
        *,
        is_taken: bool = True,
        check_after: int | None = None,
        grace: int = 0,
        deleted: int = -1,
    ) -> None: ...
    def add(self, batch: Columns, position: int, rows: RecordBuffer, checks: RecordBuffer) -> None: ...

def with_columns(events: bytes, types: Sequence[str], places: Sequence[int]) -> bytes: ...

class OutputRows:
    def __init__(self, left_types: Sequence[str], right_types: Sequence[str] = ()) -> None: ...
    def batches(self) -> Iterator[Columns]: ...
