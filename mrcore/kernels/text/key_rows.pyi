from collections.abc import Iterator

from mrcore.kernels.values.columns import Columns

def read_rows(
    text: bytes, counts: bool, files: list[bytes] | None = None, is_binary: bool = False
) -> Iterator[Columns]: ...
