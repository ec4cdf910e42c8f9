from collections.abc import Sequence

from mrcore.kernels.expr.compute import Computer
from mrcore.kernels.groupby.top_filter import TopFilter
from mrcore.kernels.join.lookup import KeyFilter

class Condition:
    def __init__(
        self,
        indices: Sequence[int],
        types: Sequence[str],
        test: Computer | KeyFilter,
        *,
        is_optional: bool = False,
        top: TopFilter | None = None,
    ) -> None: ...

class Filter:
    def __init__(self, conditions: Sequence[Condition]) -> None: ...
