"""Keeps what a job has counted in its globals from being emitted by the ``teardown`` of several tasks.

Globals, class attributes and caches last from task to task, so that a worker loads a model once. But what ``teardown``
has emitted must not be there for the next task, and neither must the counts of an attempt that failed. So a class with
a ``teardown`` keeps its state only after a task whose ``teardown`` has ended without an element. A ``teardown``
that adds to counters instead mostly takes its numbers from ``self``, so the state is then reset only if that
``teardown`` refers to something that has changed.

All state of the script or the job's file is reset, and not only the part that ``teardown`` reads, because other globals
may describe that part. Imported modules are reset only if ``teardown`` refers to something that has changed: their
globals often record a setup that cannot be repeated, such as a table in a database.

The definitions of a script are loaded again. A job's file, imported modules, and the classes of the program itself
under ``Inline`` cannot be loaded again, so they are restored from a snapshot.
"""

from __future__ import annotations

import contextlib
from typing import Any

from mrcore.engine.udf.job_file import job_modules
from mrcore.engine.udf.loaded_definitions import LoadedDefinitions
from mrcore.engine.udf.trial_state import Snapshot
from mrcore.kernels.python.pull import elements_returned

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.engine.context import Context

_MEMBERS_MAX = 100_000  # of a container whose members are restored too: entering this many takes about 0.3 s


class InitialState:
    """The state of a job's class before the tasks that have kept it."""

    def __init__(self, teardown: Any) -> None:
        own_modules = ["__main__", *[module.__name__ for module in job_modules()]]
        self._of_program = Snapshot(teardown, _MEMBERS_MAX, only_mentioned=True, modules=own_modules)
        self._with_imports = Snapshot(teardown, _MEMBERS_MAX, only_mentioned=True)
        self._teardown = teardown
        self._read_by_teardown = self._snapshot_of_teardown()

    def restore(self) -> None:
        """Undoes what tasks have stored."""
        (self._with_imports if self.would_be_emitted() else self._of_program).restore()

    def would_be_emitted(self) -> bool:
        """Whether tasks have changed something that ``teardown`` itself refers to."""
        return not self._snapshot_of_teardown().has_content_of(self._read_by_teardown)

    def _snapshot_of_teardown(self) -> Snapshot:
        function = getattr(self._teardown, "__func__", self._teardown)
        names = getattr(getattr(function, "__code__", None), "co_names", ())
        bases = type(getattr(self._teardown, "__self__", None)).__mro__
        attributes = [vars(base)[name] for base in bases for name in names if name in vars(base)]
        return Snapshot([function, *attributes], _MEMBERS_MAX, only_mentioned=True)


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
    watched = _WatchedTeardown(teardown)
    is_kept = False
    try:
        yield watched
        is_kept = watched.has_ended_empty and not (watched.has_counted and initial_state.would_be_emitted())
    finally:
        if not is_kept:
            definitions.reset()
