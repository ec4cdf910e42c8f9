from mrcore.kernels.expr.function import Function

class ValueMap(Function):
    def __init__(self, mapping: dict[int | bytes, int | float | bytes | None]) -> None: ...
