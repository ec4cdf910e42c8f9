from mrcore.kernels.analytic.arrays import Array, ArrayReader
from mrcore.kernels.analytic.partition_order import PartitionKeys, RowOrder
from mrcore.kernels.values.columns import Columns

STRATEGIES: tuple[str, ...]

class AsofJoin:
    def __init__(
        self,
        order: RowOrder,
        keys: PartitionKeys,
        reader: ArrayReader,
        times: Array | None = None,
        *,
        time_column: int = 0,
        strategy: str = "backward",
        allows_equal: bool = True,
        tolerance: float | None = None,
    ) -> None: ...
    def run(self, batch: Columns) -> Columns: ...
