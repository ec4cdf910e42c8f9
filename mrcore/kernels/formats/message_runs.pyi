from collections.abc import Callable, Iterable
from typing import Any

_Method = Callable[[Any], Any]

def values_of_run(
    messages: list[Any], start: int, error: _Method, value: _Method, partition: _Method, topic: _Method | None = None
) -> list[bytes | None]: ...
def join_lines(values: list[Any]) -> tuple[bytes | None, bool]: ...
def object_tails(lines: Iterable[bytes], hidden: tuple[bytes, ...]) -> list[bytes]: ...
