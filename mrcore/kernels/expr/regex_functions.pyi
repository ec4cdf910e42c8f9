from collections.abc import Iterable

from mrcore.kernels.expr.function import Function
from mrcore.kernels.expr.matcher import Matcher

RESULTS: tuple[str, ...]

class MatchFunction(Function):
    def __init__(self, matcher: Matcher, result: str, template: Iterable[tuple[bytes, int]] = ()) -> None: ...
