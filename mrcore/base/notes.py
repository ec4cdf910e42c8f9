"""Non-fatal notes for the user about what mrcore has detected, skipped or assumed."""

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
"""For each active :func:`without_repeated_notes` block: the notes printed before it, and the set to add to."""


def note(text: str) -> None:
    """Prints one line on standard error, with control characters escaped. Only the user's own process calls this."""
    for _, printed in _PRINTED.get():
        printed.add(text)
    if any(text in earlier for earlier, _ in _PRINTED.get()):
        return
    if sys.stderr is not None and (text := _REWRITE.get()(text)):
        with contextlib.suppress(OSError, ValueError):  # an unwritable standard error must not fail the job
            print(f"mrcore: note: {shown(text)}", file=sys.stderr, flush=True)


@contextlib.contextmanager
def rewritten_notes(rewrite: Callable[[str], str]) -> Iterator[None]:
    """Applies ``rewrite`` to the notes that this thread prints in the block. An empty result suppresses a note."""
    token = _REWRITE.set(rewrite)
    try:
        yield
    finally:
        _REWRITE.reset(token)


@contextlib.contextmanager
def without_repeated_notes(printed: set[str]) -> Iterator[None]:
    """Suppresses the notes that are in ``printed`` on entry, and adds the block's notes to that set."""
    token = _PRINTED.set((*_PRINTED.get(), (frozenset(printed), printed)))
    try:
        yield
    finally:
        _PRINTED.reset(token)
