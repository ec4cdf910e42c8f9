from mrcore.kernels.analytic.arrays import Array
from mrcore.kernels.analytic.partition_order import Partitions

FUNCTIONS: tuple[str, ...]

def evaluate(
    partitions: Partitions,
    function: str,
    argument: Array | None,
    *,
    size: int = 0,
    min_count: int = 0,
    is_reversed: bool = False,
    is_wide: bool = False,
    times: Array | None = None,
    frame_starts: Array | None = None,
    closed: str = "right",
) -> Array: ...
