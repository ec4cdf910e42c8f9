from typing import Any

INT: int
BOOL: int
BINARY: int
INT_SET: int
STRUCTS: int

def read_struct(encoded: bytes, at: int, shape: tuple[Any, ...]) -> tuple[list[Any], int]: ...
