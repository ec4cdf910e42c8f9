from collections.abc import Buffer

MARKS: bytes

def find_formulas(text: Buffer, delimiter: int, has_quotes: bool, is_strict: bool) -> tuple[list[int], int]: ...
