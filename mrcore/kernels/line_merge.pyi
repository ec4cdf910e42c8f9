from collections.abc import Iterable, Iterator
from typing import Any

from typing_extensions import Buffer

def first_disorder(order: Any, blocks: Iterable[Buffer]) -> tuple[int, bytes] | None: ...
def merge_streams(order: Any, streams: Iterable[Iterable[Buffer]]) -> Iterator[bytes]: ...
