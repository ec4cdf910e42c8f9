from collections.abc import Iterable

from mrcore.kernels.function import Function
from mrcore.kernels.matcher import Matcher

RESULTS: tuple[str, ...]

class MatchFunction(Function):
    def __init__(self, matcher: Matcher, result: str, template: Iterable[tuple[bytes, int]] = ()) -> None: ...
