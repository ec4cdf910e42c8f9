class LineBuffer:
    entry_max: int
    size: int
    def __init__(self, chunk_bytes: int, entry_max: int, parts: int, has_counts: bool) -> None: ...
