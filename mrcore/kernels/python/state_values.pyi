from collections.abc import Callable, Iterable

def encode_states(
    states: Iterable[object], dumps: Callable[[object], bytes], tracks_immutables: bool = False
) -> bytes: ...
