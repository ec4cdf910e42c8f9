"""Notes for the user: what mrcore has detected, skipped or assumed in a job that goes on."""

from __future__ import annotations

import contextlib
import contextvars
import sys

from mrcore.errors import shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

_REWRITE: contextvars.ContextVar[Callable[[str], str]] = contextvars.ContextVar("rewrite", default=str)
_PRINTED: contextvars.ContextVar[tuple[tuple[frozenset[str], set[str]], ...]] = contextvars.ContextVar(
    "printed", default=()
)
"""For each open block of :func:`without_repeated_notes`, the notes before it and the set for all of them."""


def note(text: str) -> None:
    """Prints one line on standard error, with control characters escaped. Only the user's own process calls this."""
    for _, printed in _PRINTED.get():
        printed.add(text)
    if any(text in earlier for earlier, _ in _PRINTED.get()):
        return
    if sys.stderr is not None and (text := _REWRITE.get()(text)):
        with contextlib.suppress(OSError, ValueError):  # nobody reads standard error: the job continues
            print(f"mrcore: note: {shown(text)}", file=sys.stderr, flush=True)


@contextlib.contextmanager
def rewritten_notes(rewrite: Callable[[str], str]) -> Iterator[None]:
    """Passes the notes that this thread prints in a block through a function. An empty result is not printed."""
    token = _REWRITE.set(rewrite)
    try:
        yield
    finally:
        _REWRITE.reset(token)


@contextlib.contextmanager
def without_repeated_notes(printed: set[str]) -> Iterator[None]:
    """Adds the notes of a block to a set, and does not print those that an earlier block has put there."""
    token = _PRINTED.set((*_PRINTED.get(), (frozenset(printed), printed)))
    try:
        yield
    finally:
        _PRINTED.reset(token)
