from collections.abc import Callable, Iterable, Iterator
from typing import Any

STEPS: tuple[str, ...]

class YieldError(TypeError):
    place: tuple[str, int, str] | None
    is_task_independent: bool

def unordered_error(aggregate: str, value: str) -> YieldError: ...
def elements_of_group(made: Any, key: Any, name: str, ctx: object) -> Any: ...

class Sink: ...

class Calls:
    def __init__(self, steps: int) -> None: ...
    def close(self) -> None: ...

class Chain:
    def __init__(
        self,
        steps: Iterable[tuple[str, Callable[..., Any]]],
        sink: Sink,
        ctx: object = None,
        calls: Calls | None = None,
        level: int = 0,
    ) -> None: ...
    def push(self, element: Any) -> None: ...
    def push_all(self, made: Any, name: str) -> None: ...
    def push_arrays(self, made: Any, name: str, array: type, expand: Callable[[Any, Any], Iterator[Any]]) -> None: ...
