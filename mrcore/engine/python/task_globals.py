"""Prevents data that a job accumulates in globals from being emitted by the ``teardown`` of several tasks.

Globals, class attributes and caches persist from task to task, so that a worker loads a model only once. But the next
task must not see data that ``teardown`` has already emitted, or the counts of a failed attempt.

Such a task is therefore the last of its worker. Only a new process resets everything, including the objects of
libraries, and no analysis has to tell which state ``teardown`` can reach.

``Inline`` runs tasks in the user's own program, which cannot be replaced. It reloads the definitions of a script, and
restores other state from a snapshot. That cannot undo changes to library objects: a restored flag could wrongly
indicate that a file has not been read, or a table not created. So it restores only if ``teardown`` can reach data that
tasks have changed. It misses data in library objects, and in modules that a function imports when it runs.

A ``teardown`` that only adds to counters keeps its worker and its model, because such counts are usually kept in
``self``. If it reads a changed global, a script's definitions are reloaded. That and any other ``teardown`` that reads
a changed global without emitting pairs gets a note.

A combiner still runs after the ``teardown`` of its map task, and may leave counts that the ``teardown`` of a reduce
task would emit. Such a worker therefore hands back its first reduce task, which does not count as a failed attempt.
"""

from __future__ import annotations

import contextlib
import functools
import types
from typing import Any

from mrcore.base.findings import Kind, report
from mrcore.engine.operators.user_functions import UserObject
from mrcore.engine.python.trial_state import Snapshot
from mrcore.engine.udf.canonical import address_of
from mrcore.engine.udf.loaded_definitions import LoadedDefinitions
from mrcore.engine.udf.side_effects import SideEffects
from mrcore.kernels.python.pull import elements_returned

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.engine.context import Context

_MEMBERS_MAX = 100_000  # the largest container whose members are restored too; visiting this many takes about 0.3 s


class InitialState:
    """A snapshot of the state reachable from a job class, taken before tasks modify it.

    Attributes:
        teardown: the bound method of the job object that ran the last task.
    """

    def __init__(self, teardown: Any) -> None:
        self.teardown = teardown
        self._snapshot = Snapshot(teardown, _MEMBERS_MAX, only_mentioned=True)
        self._contents = self._snapshot.contents()

    def restore(self) -> None:
        """Restores the snapshot if ``teardown`` can reach data that tasks have changed."""
        if self.would_be_emitted():
            self._snapshot.restore()

    @functools.cached_property
    def counted_variable(self) -> str:
        """The name of a global that the job's other methods change, and that ``teardown`` only reads; or else ""."""
        job = getattr(self.teardown, "__self__", None)
        in_teardown = SideEffects(self.teardown)
        places = in_teardown.places - {change.place for change in in_teardown.changes}
        methods = [getattr(job, name, None) for name in ("setup", "map", "map_batches", "combine", "reduce")]
        changes = SideEffects(*methods).changes if places else []
        names = [
            change.name for change in changes if change.place in places and not (change.is_lazy or change.is_cached)
        ]
        return names[0] if names else ""

    def has_leftovers(self) -> bool:
        """Whether a map task may have left values that the ``teardown`` of a reduce task would emit."""
        # A combiner still runs after the teardown of its map task, and is often the same method as reduce().
        combine = getattr(getattr(self.teardown, "__self__", None), "combine", None)
        return isinstance(combine, types.MethodType) or self.would_be_emitted()

    def would_be_emitted(self) -> bool:
        """Whether ``teardown`` can reach data that tasks have changed and that outlives the job object."""
        # A method may have been pickled by value, with other globals than those of its class.
        roots = (getattr(self.teardown, "__func__", self.teardown), type(getattr(self.teardown, "__self__", None)))
        persistent = Snapshot(roots, _MEMBERS_MAX, only_mentioned=True).contents()
        return any(
            location in persistent and _has_changed_data(location[1], content, self._contents.get(location, []))
            for location, content in _reached_by(self.teardown).items()
        )


def _has_changed_data(name: str, now: list[object], before: list[object]) -> bool:
    """Whether the data that a job accumulates has changed between two snapshots of one variable or container.

    ``name`` is the variable's name, or empty for a container. Only values that support ``+`` or ``|`` count as data,
    such as numbers, strings, arrays and sets. A newly registered
    function, a loaded model or a closed connection is setup. The contents of user objects are compared separately.
    """
    if name.startswith("__"):  # set by the pickle and warnings modules
        return False
    is_data = {kind: _can_be_added(kind) for kind in dict.fromkeys(map(type, [*now, *before]))}
    is_data[types.NoneType] = not name  # a dict may serve as a set
    new_data = [value for value in now if is_data[type(value)]]
    old_data = [value for value in before if is_data[type(value)]]
    return len(new_data) != len(old_data) or not all(map(_are_same, new_data, old_data))


def _can_be_added(kind: type) -> bool:
    """Whether instances of a type support ``+`` or ``|``."""
    has_operator = any("__add__" in vars(base) or "__or__" in vars(base) for base in kind.__mro__)
    return has_operator and not issubclass(kind, type)  # classes have | for annotations


def _are_same(new: object, old: object) -> bool:
    return new is old or (type(new) is type(old) and type(new) in (int, float, str, bytes) and new == old)


def _reached_by(teardown: Any) -> dict[tuple[int, str], list[object]]:
    """Returns the state that a method reaches, also through the attributes of ``self`` that it names."""
    job = getattr(teardown, "__self__", None)
    holders = [] if job is None else [job, *type(job).__mro__]
    names = {"__call__", "__getitem__", "__iter__"}  # called implicitly, so the code does not name them
    # Iterate to a fixed point: a newly reached method may name further attributes.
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
    """Calls ``teardown`` and iterates over its elements, recording whether it emitted any or changed a counter."""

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
        """The frame of the user's generator, which supplies the line number for an error about an invalid element."""
        return getattr(self._elements, "gi_frame", None)


@contextlib.contextmanager
def globals_emitted_once(teardown: Any, definitions: LoadedDefinitions | None) -> Iterator[Callable[..., Any]]:
    """Wraps a task, and yields the function that it must call instead of ``teardown``.

    Global state is discarded afterwards if the task failed or ``teardown`` emitted elements.
    """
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
            definitions.discard_state()
    # Counters are usually fed from attributes of self, which does not justify reloading a script's model.
    if has_ended_empty and watched.has_counted:
        is_changed = initial_state.would_be_emitted()
        if is_changed:
            definitions.load_again()
        if is_changed or initial_state.counted_variable:
            _report_kept_global(teardown, "adds to a counter", initial_state.counted_variable)
    elif has_ended_empty and initial_state.counted_variable and initial_state.would_be_emitted():
        _report_kept_global(teardown, "emitted no pairs", initial_state.counted_variable)


def _report_kept_global(teardown: Any, action: str, variable: str) -> None:
    problem = (
        f"{UserObject(teardown)}() {action}, and reads {variable or 'a global'}, which tasks change and a worker may "
        "keep from task to task"
    )
    report(Kind("", problem, "if it should hold the values of one task only, keep it in self"), 0)
