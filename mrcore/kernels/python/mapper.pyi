OPERATIONS: tuple[str, ...]

class Machine:
    def __init__(
        self, instructions: list[tuple[str, int, int, int, int]], initial_values: list[object], memory: int
    ) -> None: ...
    @property
    def record_bytes_max(self) -> int: ...
