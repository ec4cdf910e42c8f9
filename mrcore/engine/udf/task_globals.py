"""Keeps what a job has counted in its globals from being emitted by the ``teardown`` of several tasks.

Globals, class attributes and caches last from task to task, so that a worker loads a model once. But what ``teardown``
has emitted must not be there for the next task, and neither must the counts of an attempt that failed.

The definitions of a script are loaded again after such a task, which resets all their state.

A job's file, imported modules, and the classes of the program itself under ``Inline`` cannot be loaded again, so they
are restored from a snapshot. That cannot undo what has happened to the objects of libraries: a flag would say again
that a file was not read, or that a table was not created. So they are restored only if ``teardown`` can reach state
that tasks have changed. Then all their state is restored, because other globals may describe the part that it reads.
"""

from __future__ import annotations

import contextlib
from typing import Any

from mrcore.engine.udf.canonical import address_of
from mrcore.engine.udf.loaded_definitions import LoadedDefinitions
from mrcore.engine.udf.trial_state import Snapshot, are_equal
from mrcore.kernels.python.pull import elements_returned

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.engine.context import Context

_MEMBERS_MAX = 100_000  # of a container whose members are restored too: entering this many takes about 0.3 s


class InitialState:
    """The state of a job's class before the tasks that have kept it.

    Attributes:
        teardown: of the object that has run the last task.
    """

    def __init__(self, teardown: Any) -> None:
        self.teardown = teardown
        self._snapshot = Snapshot(teardown, _MEMBERS_MAX, only_mentioned=True)
        self._contents = self._snapshot.contents()

    def restore(self) -> None:
        """Undoes what tasks have stored, if ``teardown`` would find some of it."""
        if self.would_be_emitted():
            self._snapshot.restore()

    def would_be_emitted(self) -> bool:
        """Whether ``teardown`` can reach something that tasks have changed, and that outlasts its own object."""
        # A method may have been pickled by value, with other globals than those of its class.
        roots = (getattr(self.teardown, "__func__", self.teardown), type(getattr(self.teardown, "__self__", None)))
        lasting = Snapshot(roots, _MEMBERS_MAX, only_mentioned=True, enters_caches=True).contents()
        return any(
            place in lasting and (place not in self._contents or not are_equal(content, self._contents[place]))
            for place, content in _reached_by(self.teardown).items()
        )


def _reached_by(teardown: Any) -> dict[tuple[int, str], list[object]]:
    """Returns the state that a method reaches, also through the attributes of ``self`` that it names."""
    job = getattr(teardown, "__self__", None)
    holders = [] if job is None else [job, *type(job).__mro__]
    names: set[str] = set()
    while True:
        attributes = {
            (address_of(holder), name): [value]
            for holder in holders
            for name, value in getattr(holder, "__dict__", {}).items()
            if name in names
        }
        roots = (getattr(teardown, "__func__", teardown), *[value for (value,) in attributes.values()])
        snapshot = Snapshot(roots, _MEMBERS_MAX, only_mentioned=True)
        if snapshot.names <= names:
            return snapshot.contents() | attributes
        names |= snapshot.names


class _WatchedTeardown:
    """Calls a ``teardown``, and is the iterator of its elements."""

    def __init__(self, teardown: Callable[[Context], Any]) -> None:
        self._teardown = teardown
        self._elements: Iterator[Any] = iter(())
        self._has_elements = False
        self._ctx: Context | None = None
        self._counts_before: tuple[tuple[str, int], ...] = ()
        self.has_ended_empty = False

    @property
    def has_counted(self) -> bool:
        """Whether a counter of the task has changed since ``teardown`` was called."""
        return self._ctx is not None and self._ctx.counts() != self._counts_before

    def __call__(self, ctx: Context) -> Iterator[Any]:
        self._ctx = ctx
        self._counts_before = ctx.counts()
        if (result := self._teardown(ctx)) is not None:
            self._elements = elements_returned(result, "teardown", ctx)
        return self

    def __iter__(self) -> Iterator[Any]:
        return self

    def __next__(self) -> Any:
        try:
            element = next(self._elements)
        except StopIteration:
            self.has_ended_empty = not self._has_elements
            raise
        self._has_elements = True
        return element

    @property
    def gi_frame(self) -> object:
        """The frame of the user's generator, whose line the error about an invalid element names."""
        return getattr(self._elements, "gi_frame", None)


@contextlib.contextmanager
def globals_emitted_once(teardown: Any, definitions: LoadedDefinitions | None) -> Iterator[Callable[..., Any]]:
    """Surrounds a task, and gives the function that it must call in place of ``teardown``."""
    definitions = definitions or LoadedDefinitions()
    owner = type(getattr(teardown, "__self__", None))
    if owner not in definitions.initial_states:
        definitions.initial_states[owner] = InitialState(teardown)
    initial_state = definitions.initial_states[owner]
    initial_state.teardown = teardown
    watched = _WatchedTeardown(teardown)
    is_kept = False
    try:
        yield watched
        # Counters mostly get their numbers from self, which is no reason to load a script's model again.
        is_kept = watched.has_ended_empty and not (watched.has_counted and initial_state.would_be_emitted())
    finally:
        if not is_kept:
            definitions.reset()
