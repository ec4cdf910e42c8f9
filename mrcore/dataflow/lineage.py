"""Records the calls that built a dataset of CSV or JSON, and repeats them for :mod:`mrcore.plan.widening`.

Every public method passes through :func:`call_recorded`. Only the outermost call counts, which is the program's own.
Its result gets a :class:`Call` if an argument has one, and the first of a chain is that of the reader. So other
datasets have no lineage, and neither has one that was unpickled, or built with an argument that can be used only once,
such as a generator. Their jobs are not repeated.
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
"""Methods that add no step of their own. A user's function is not called again, but the calls in it are recorded."""
_CONTAINERS = (list, tuple, set, frozenset)


class _OneShotError(Exception):
    """An argument may not give the same values a second time."""


class Call:
    """A function with its arguments, which can be called again with the wider versions of the datasets among them.

    Attributes:
        inference: if the call is that of a reader, what has inferred its columns.
        inputs: the calls that made its arguments.
        notes: those that it has printed.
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
        self._arguments, self._keywords = _mapped((tuple(arguments), dict(keywords)), self._add_input)

    def __reduce__(self) -> tuple[type[None], tuple[()]]:
        """Pickles as None: a bundle for the service needs the plan alone."""
        return type(None), ()

    def _add_input(self, value: Any) -> Any:
        if (call := _call_of(value)) is not None:
            self.inputs.append(call)
        return value

    def retry(self, error: MrcoreError, then: Callable[[Any], Any] | None = None) -> Any:
        """Repeats the call on wider datasets after it has failed, or raises its error if that cannot help.

        Args:
            then: gets the new result, and runs it if it is only the plan of the job that has failed.
        """
        from mrcore.plan.reader_flags import as_arguments
        from mrcore.plan.widening import rerun_widened

        ancestors = list(self._ancestors())

        def rerun() -> Any:
            for call in ancestors:
                if call._result is None:  # else an earlier action has widened it, and may have filled its cache
                    call._result = call._repeat()
            return self._repeat() if then is None else then(self._repeat())

        with rewritten_notes(as_arguments):
            return rerun_widened(error, [call.inference for call in ancestors if call.inference is not None], rerun)

    def _ancestors(self) -> Iterator[Call]:
        """Yields each call that this one depends on, after its own inputs. A chain may be too long for recursion."""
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
        arguments, keywords = _mapped((self._arguments, self._keywords), _widened)
        with _nested(self.notes):
            return self._function(*arguments, **keywords)


def call_recorded(function: Callable[..., Any], arguments: Sequence[Any], keywords: Mapping[str, Any]) -> Any:
    """Calls a public function, and repeats it with wider types if its datasets were inferred from too few rows."""
    if _IS_NESTED.get() or not _has_lineage([*arguments, *keywords.values()]) or function.__name__ in _TRANSPARENT:
        return function(*arguments, **keywords)
    call = call_on(function, arguments, keywords)
    try:
        with _nested(set() if call is None else call.notes):
            result = function(*arguments, **keywords)
    except MrcoreError as error:
        if call is None:
            raise
        result = call.retry(error)
    if call is not None:
        if _call_of(result) is not None and not _is_series(result):  # an argument, which keeps its own lineage
            import copy  # which most commands need not load

            result = copy.copy(result)
        record(result, call)
    return result


def call_on(function: Callable[..., Any], arguments: Sequence[Any], keywords: Mapping[str, Any]) -> Call | None:
    """Returns a call that can be repeated; None if no argument has lineage, or one can be used only once."""
    with contextlib.suppress(_OneShotError):
        return Call(function, arguments, keywords) if _has_lineage([*arguments, *keywords.values()]) else None
    return None


@contextlib.contextmanager
def _nested(notes: set[str]) -> Iterator[None]:
    """Surrounds a call of the program. The calls inside it may depend on the types, so they are never recorded."""
    token = _IS_NESTED.set(True)
    try:
        with without_repeated_notes(notes):
            yield
    finally:
        _IS_NESTED.reset(token)


def _has_lineage(arguments: Sequence[Any]) -> bool:
    """Whether an argument has lineage, or an item in a list of datasets or sinks. Other lists may be very long."""
    for argument in arguments:
        is_list = type(argument) in (list, tuple) and len(argument) > 0
        has_datasets = is_list and (hasattr(type(argument[0]), "_lineage") or _is_sink(argument[0]))
        if any(map(_call_of, argument)) if has_datasets else _call_of(argument):
            return True
    return False


def record(result: Any, call: Call) -> None:
    """Keeps a call in its result, if that is a dataset, its groups or windows, or a sink."""
    if hasattr(type(result), "_lineage"):
        result._lineage = call
    elif _is_sink(result):
        vars(result.end)["lineage"] = call


def _is_sink(value: Any) -> bool:
    return hasattr(type(value), "stream_end")


def _is_series(value: Any) -> bool:
    return hasattr(type(value), "_of_rows")


def _call_of(value: Any) -> Call | None:
    """Returns the call that made a value. It asks the type first, because a deferred dataset plans itself if asked."""
    if hasattr(type(value), "_lineage"):
        return getattr(value, "_lineage", None)
    if _is_series(value):
        return _call_of(value._rows)
    return vars(value.end).get("lineage") if _is_sink(value) else None


def _widened(value: Any) -> Any:
    if (call := _call_of(value)) is None:
        return value
    return value._of_rows(call._result) if _is_series(value) else call._result


def _mapped(value: Any, function: Callable[[Any], Any]) -> Any:
    """Returns a copy of nested containers, with a function applied to all else that is in them."""
    kind = type(value)
    if kind in _CONTAINERS:
        return kind([_mapped(item, function) for item in value])
    if kind is dict:
        return {key: _mapped(item, function) for key, item in value.items()}
    is_constant = issubclass(kind, str | bytes | tuple | range) or kind.__module__.startswith("mrcore.")
    if hasattr(kind, "__iter__") and not is_constant and not callable(value):
        raise _OneShotError
    return function(value)
