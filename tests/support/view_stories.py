"""What the tests of views in folders share: input that grows, programs, and streams that always end."""

import contextlib
import random
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import mrcore as mr
from mrcore.connectors.files.cut import Cut
from mrcore.streaming.runner.handle import StreamHandle

INLINE = mr.Inline()
TYPES = {"ts": int, "shop": str, "item": int, "price": float}


def append(path: Path, text: str) -> None:
    """Appends to a file."""
    with path.open("a") as file:
        file.write(text)


def sell(path: Path, first: int, count: int) -> None:
    """Appends sales, a second apart but out of order. The sum of their prices depends on its order, unless exact."""
    draw = random.Random(first)
    lines = ["ts,shop,item,price\n"] if not path.exists() else []
    for at in range(first, first + count):
        price = draw.choice(["", "1e16", "-1e16", *[repr(draw.uniform(0, 9))] * 5])
        shop = draw.choice(["", "a", "ab", "b", "é", f"s{at // 40}"])
        lines.append(f"{max(0, at - draw.choice([0, 0, 0, 2, 8, 25]))},{shop},{draw.randrange(-2, 3)},{price}\n")
    append(path, "".join(lines))


def sales(path: Path, **how: Any) -> mr.Dataset[Any]:
    """The rows of such a file."""
    return mr.read_csv(path, types=TYPES, **how)


def words(path: Path, **how: Any) -> mr.Dataset[Any]:
    """The counts of the words of a file."""
    return mr.read_text(path, **how).words().count().changes(every="1ms")


def until(is_done: Callable[[], object]) -> None:
    """Waits for a condition."""
    end = time.monotonic() + 120
    while not is_done():
        assert time.monotonic() < end, "it does not happen"
        time.sleep(0.002)


def cut_all(stream: StreamHandle, *paths: Path) -> Cut:
    """Returns a cut behind all that files have.

    It waits twice as long each time, because a view keeps only 15 cuts, and tests go on with earlier ones.
    """
    cuts: list[Cut] = []
    size = sum(path.stat().st_size for path in paths)

    def has_all() -> bool:
        time.sleep(min(0.001 * (2 ** len(cuts) - 1), 10))
        cuts.append(stream.cut())
        return sum(file.offset for file in cuts[-1].files) == size

    until(has_all)
    return cuts[-1]


@contextlib.contextmanager
def running(program: mr.Dataset[Any], view: mr.View, state: Path, **how: Any) -> Iterator[StreamHandle]:
    """Runs a stream, and stops it in the end."""
    stream = program.submit(view, state=state, **{"epoch": "0s", "sync": "none", **how})
    try:
        yield stream
    finally:
        stream.stop()
