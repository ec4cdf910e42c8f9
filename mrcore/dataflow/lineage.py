"""Records the calls that built a CSV or JSON dataset, so that they can be replayed with wider column types.

If a job fails because the schema was inferred from too few rows, :mod:`mrcore.plan.widening` infers it from all rows,
and the recorded calls (the dataset's lineage) rebuild the plan.

Every public method passes through :func:`call_recorded`. Only the outermost call, which the user's program made, is
recorded. Its result gets a :class:`Call` if one of its arguments has one, and each chain starts at a CSV or JSON
reader. Other datasets therefore have no lineage. Neither does a dataset that was unpickled, or built with a single-use
argument such as a generator. Jobs without lineage are not retried.
"""

from __future__ import annotations

import contextlib
import contextvars
from typing import Any

from mrcore.base.notes import rewritten_notes, without_repeated_notes
from mrcore.errors import MrcoreError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

    from mrcore.plan.widening import Inference

_IS_NESTED = contextvars.ContextVar("is_nested", default=False)
_TRANSPARENT = ("pipe", "iterate", "lazy")
"""Methods that add no step of their own. Their user function is not replayed, but the calls that it makes are."""
_CONTAINERS = (list, tuple, set, frozenset)


class _OneShotError(Exception):
    """Raised for an argument, such as a generator, that may not yield the same values when it is iterated again."""


class Call:
    """A recorded call that can be replayed after its dataset arguments have been rebuilt with wider types.

    Attributes:
        inference: the schema inference of a reader call; None for other calls.
        inputs: the calls that produced the arguments.
        notes: the notes that this call has printed, so that a replay does not repeat them.
    """

    def __init__(
        self,
        function: Callable[..., Any],
        arguments: Sequence[Any],
        keywords: Mapping[str, Any],
        inference: Inference | None = None,
    ) -> None:
        self.inference = inference
        self.inputs: list[Call] = []
        self.notes: set[str] = set()
        self._function = function
        self._result: Any = None
        # Containers are copied, because the program may change its list of columns after the call.
        self._arguments, self._keywords = _map_leaves((tuple(arguments), dict(keywords)), self._add_input)

    def __reduce__(self) -> tuple[type[None], tuple[()]]:
        """Pickles as None, because a dataset that is sent to the job service needs only its plan."""
        return type(None), ()

    def _add_input(self, value: Any) -> Any:
        """Adds the call that produced ``value``, if any, to :attr:`inputs`. Returns ``value``."""
        if (call := _call_of(value)) is not None:
            self.inputs.append(call)
        return value

    def retry(self, error: MrcoreError, then: Callable[[Any], Any] | None = None) -> Any:
        """Replays a failed call with wider types and returns its result. Raises ``error`` if that cannot help.

        Args:
            then: applied to the result of the replay. It runs the job when the call only plans it.
        """
        from mrcore.plan.reader_flags import as_arguments
        from mrcore.plan.widening import rerun_widened

        ancestors = list(self._ancestors())

        def rerun() -> Any:
            for call in ancestors:
                # A call that an earlier action has replayed keeps its result, whose cache may be filled already.
                if call._result is None:
                    call._result = call._repeat()
            return self._repeat() if then is None else then(self._repeat())

        with rewritten_notes(as_arguments):
            return rerun_widened(error, [call.inference for call in ancestors if call.inference is not None], rerun)

    def _ancestors(self) -> Iterator[Call]:
        """Yields the calls that this call depends on, inputs first. It iterates because a chain may be very long."""
        seen: set[Call] = set()
        stack = [(self, iter(self.inputs))]
        while stack:
            call = next(stack[-1][1], None)
            if call is None:
                finished, _ = stack.pop()
                if stack:
                    yield finished
            elif call not in seen:
                seen.add(call)
                stack.append((call, iter(call.inputs)))

    def _repeat(self) -> Any:
        """Calls the function again, with each dataset argument replaced by its widened version."""
        arguments, keywords = _map_leaves((self._arguments, self._keywords), _widened)
        with _suspend_recording(self.notes):
            return self._function(*arguments, **keywords)


def call_recorded(function: Callable[..., Any], arguments: Sequence[Any], keywords: Mapping[str, Any]) -> Any:
    """Calls a public function and records the call as the lineage of its result.

    If the call fails because a schema was inferred from too few rows, it is retried with wider types.
    """
    if _IS_NESTED.get() or not _has_lineage([*arguments, *keywords.values()]) or function.__name__ in _TRANSPARENT:
        return function(*arguments, **keywords)
    call = replayable_call(function, arguments, keywords)
    try:
        with _suspend_recording(set() if call is None else call.notes):
            result = function(*arguments, **keywords)
    except MrcoreError as error:
        if call is None:
            raise
        result = call.retry(error)
    if call is not None:
        # The function returned one of its arguments, whose lineage must not be overwritten.
        if _call_of(result) is not None and not _is_series(result):
            import copy  # imported here because most commands do not need it

            result = copy.copy(result)
        record(result, call)
    return result


def replayable_call(function: Callable[..., Any], arguments: Sequence[Any], keywords: Mapping[str, Any]) -> Call | None:
    """Returns a :class:`Call` that can be replayed later with wider column types.

    Returns None if no argument came from a recorded call, or if an argument is single-use, such as a generator.
    """
    with contextlib.suppress(_OneShotError):
        return Call(function, arguments, keywords) if _has_lineage([*arguments, *keywords.values()]) else None
    return None


@contextlib.contextmanager
def _suspend_recording(notes: set[str]) -> Iterator[None]:
    """Suspends recording during a call, and suppresses the notes that the call has already printed.

    Nested calls may depend on the column types, so they are never recorded.
    """
    token = _IS_NESTED.set(True)
    try:
        with without_repeated_notes(notes):
            yield
    finally:
        _IS_NESTED.reset(token)


def _has_lineage(arguments: Sequence[Any]) -> bool:
    """Whether any argument came from a recorded call.

    A list or tuple is searched only if it begins with a dataset or a sink, because other lists may be very long.
    """
    for argument in arguments:
        is_list = type(argument) in (list, tuple) and len(argument) > 0
        has_datasets = is_list and (hasattr(type(argument[0]), "_lineage") or _is_sink(argument[0]))
        if any(map(_call_of, argument)) if has_datasets else _call_of(argument):
            return True
    return False


def record(result: Any, call: Call) -> None:
    """Stores ``call`` as the lineage of ``result``, if that is a dataset, a grouped or windowed dataset, or a sink."""
    if hasattr(type(result), "_lineage"):
        result._lineage = call
    elif _is_sink(result):
        vars(result.end)["lineage"] = call


def _is_sink(value: Any) -> bool:
    return hasattr(type(value), "stream_end")


def _is_series(value: Any) -> bool:
    return hasattr(type(value), "_of_rows")


def _call_of(value: Any) -> Call | None:
    """Returns the call that produced a value, or None if the value has no lineage.

    It checks the type first, because reading an attribute of a deferred dataset triggers its planning.
    """
    if hasattr(type(value), "_lineage"):
        return getattr(value, "_lineage", None)
    if _is_series(value):
        return _call_of(value._rows)
    return vars(value.end).get("lineage") if _is_sink(value) else None


def _widened(value: Any) -> Any:
    """Returns the version of a value that was rebuilt with wider types, or the value itself if it has no lineage."""
    if (call := _call_of(value)) is None:
        return value
    return value._of_rows(call._result) if _is_series(value) else call._result


def _map_leaves(value: Any, function: Callable[[Any], Any]) -> Any:
    """Returns a copy of nested containers, with ``function`` applied to each leaf value.

    Raises:
        _OneShotError: a leaf is an iterable that may be single-use.
    """
    kind = type(value)
    if kind in _CONTAINERS:
        return kind([_map_leaves(item, function) for item in value])
    if kind is dict:
        return {key: _map_leaves(item, function) for key, item in value.items()}
    is_constant = issubclass(kind, str | bytes | tuple | range) or kind.__module__.startswith("mrcore.")
    if hasattr(kind, "__iter__") and not is_constant and not callable(value):
        raise _OneShotError
    return function(value)
