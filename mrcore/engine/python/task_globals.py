"""Keeps what a job has counted in its globals from being emitted by the ``teardown`` of several tasks.

Globals, class attributes and caches last from task to task, so that a worker loads a model once. But what ``teardown``
has emitted must not be there for the next task, and neither must the counts of an attempt that failed.

The definitions of a script are loaded again after such a task, which resets all their state.

A job's file, imported modules, and the classes of the program itself under ``Inline`` cannot be loaded again, so they
are restored from a snapshot. That cannot undo what has happened to the objects of libraries: a flag would say again
that a file was not read, or that a table was not created. So they are restored only if ``teardown`` can reach data
that tasks have changed. Then all their state is restored, because other globals may describe the part that it reads.
"""

from __future__ import annotations

import contextlib
import types
from typing import Any

from mrcore.engine.python.trial_state import Snapshot
from mrcore.engine.udf.canonical import address_of
from mrcore.engine.udf.loaded_definitions import LoadedDefinitions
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
        lasting = Snapshot(roots, _MEMBERS_MAX, only_mentioned=True).contents()
        return any(
            place in lasting and _has_other_data(place[1], content, self._contents.get(place, []))
            for place, content in _reached_by(self.teardown).items()
        )


def _has_other_data(name: str, now: list[object], before: list[object]) -> bool:
    """Whether a variable, or a container if the name is empty, has other values in which a job may have counted.

    A new function in a registry, a loaded model or a closed connection is setup. So only the values count that can be
    added or united, as numbers, texts, arrays and sets can. The user's own objects have their own contents.
    """
    if name.startswith("__"):  # which pickle and warnings set
        return False
    is_data = {kind: _can_be_added(kind) for kind in dict.fromkeys(map(type, [*now, *before]))}
    is_data[types.NoneType] = not name  # a dict may serve as a set
    new_data = [value for value in now if is_data[type(value)]]
    old_data = [value for value in before if is_data[type(value)]]
    return len(new_data) != len(old_data) or not all(map(_are_same, new_data, old_data))


def _can_be_added(kind: type) -> bool:
    has_operator = any("__add__" in vars(base) or "__or__" in vars(base) for base in kind.__mro__)
    return has_operator and not issubclass(kind, type)  # classes have | for annotations


def _are_same(new: object, old: object) -> bool:
    return new is old or (type(new) is type(old) and type(new) in (int, float, str, bytes) and new == old)


def _reached_by(teardown: Any) -> dict[tuple[int, str], list[object]]:
    """Returns the state that a method reaches, also through the attributes of ``self`` that it names."""
    job = getattr(teardown, "__self__", None)
    holders = [] if job is None else [job, *type(job).__mro__]
    names = {"__call__", "__getitem__", "__iter__"}  # which code calls without their names
    while True:
        attributes = {
            (address_of(holder), name): [value]
            for holder in holders
            for name, value in getattr(holder, "__dict__", {}).items()
            if name in names or "getattr" in names
        }
        roots = (getattr(teardown, "__func__", teardown), *[value for (value,) in attributes.values()])
        slots = [getattr(job, slot.__name__, None) for slot in roots if type(slot) is types.MemberDescriptorType]
        snapshot = Snapshot((*roots, *slots), _MEMBERS_MAX, only_mentioned=True)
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
    has_ended_empty = False
    try:
        yield watched
        has_ended_empty = watched.has_ended_empty
    finally:
        if not has_ended_empty:
            definitions.reset()
    # Counters mostly get their numbers from self, which is no reason to load a script's model again.
    if has_ended_empty and watched.has_counted and initial_state.would_be_emitted():
        definitions.load_again()
