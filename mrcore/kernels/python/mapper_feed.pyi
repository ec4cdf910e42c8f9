from collections.abc import Buffer, Callable, Sequence

from mrcore.kernels.python.chain import Chain
from mrcore.kernels.python.mapper import Machine
from mrcore.kernels.python.pairs import RecordFeed
from mrcore.kernels.values.columns import Columns

class MapperFeed(RecordFeed):
    def __init__(
        self,
        chain: Chain,
        tokenizer: str = "lines",
        lower: bool = False,
        encoding: str | None = None,
        *,
        machine: Machine,
        is_current: Callable[[], bool],
        recheck: Callable[[], bool] | None = None,
        recheck_bytes: int = 0,
        cell: Buffer | None = None,
    ) -> None: ...
    def feed_column(self, columns: Columns, index: int, places: Sequence[int]) -> None: ...
    @property
    def translated(self) -> int: ...
