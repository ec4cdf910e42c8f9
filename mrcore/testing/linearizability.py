"""Checks that a history of client operations is linearizable.

A history lists the operations of all clients, each with its call time and return time. It is *linearizable* if each
operation can be assigned an instant between the two, such that a single object that runs the operations in that order
gives the observed results (Herlihy and Wing 1990). This detects stale reads, and lost or duplicated writes, without
inspecting the system.

The search is the backtracking algorithm of Wing and Gong (1993): pick an operation that could be next, continue, and
undo the choice at a dead end. Four optimizations make it fast:

- Each key is a separate object, so its operations are checked independently (Lowe 2017).
- No state is visited twice with the same set of linearized operations (also Lowe 2017).
- A read that could be next and has the right result is linearized immediately. It changes nothing, so if a valid order
  has it later, another valid order has it now.
- An unanswered operation may have taken effect at any time since its call, or never. It is tried last, and only before
  an operation whose outcome it changes.

A key with 10,000 operations from ten constantly busy clients takes about a second. Have clients write distinct values:
that allows fewer orders, and so finds more bugs.
"""

from __future__ import annotations

from typing import Any, NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence

SHOWN_MAX = 12  # the number of earlier operations listed in an error message


class Operation(NamedTuple):
    """One operation of a client. All clients use the same clock, and equal times count as concurrent."""

    client: str
    key: Hashable
    action: Hashable  # the request, such as ("put", 1)
    called: int
    result: Any = None  # ignored if the operation has not returned
    returned: int | None = None  # None if unanswered: it may take effect at any time, or never


class Model(NamedTuple):
    """The sequential specification of one key: how a single copy behaves with one operation at a time."""

    initial: Hashable  # the state before the first operation
    apply: Callable[[Any, Any], tuple[Any, Hashable]]  # (state, action) -> (result, next state)
    # (action, result) -> whether an operation with this result never changes the state.
    is_read: Callable[[Any, Any], bool]


class NotLinearizableError(AssertionError):
    """A history is not linearizable.

    Attributes:
        operation: the first operation, by return time, that cannot be linearized.
    """

    def __init__(self, operation: Operation, operations: Sequence[Operation]) -> None:
        earlier = [
            candidate
            for candidate in operations
            if candidate is not operation and candidate.called <= (operation.returned or 0)
        ]
        recent = sorted(earlier, key=lambda candidate: candidate.called)[-SHOWN_MAX:]
        super().__init__(
            "\n  ".join(
                [
                    (
                        f"the history is not linearizable: no order explains {_format_operation(operation)}; the "
                        "latest operations called before it returned:"
                    ),
                    *map(_format_operation, recent),
                ]
            )
        )
        self.operation = operation


def _format_operation(operation: Operation) -> str:
    result = "no answer" if operation.returned is None else f"{operation.result!r} at {operation.returned:,}"
    return f"{operation.client}: {operation.action!r} on {operation.key!r} at {operation.called:,}: {result}"


def _apply_to_register(value: Hashable, action: tuple[Any, ...]) -> tuple[Any, Hashable]:
    """Returns the result and the next value of a register after a get, put or compare-and-swap."""
    match action:
        case ("get",):
            return value, value
        case ("put", new):
            return None, new
        case ("cas", expected, new):
            return value == expected, new if value == expected else value
    raise ValueError(f"not a register operation: {action!r}")


REGISTER = Model(None, _apply_to_register, lambda action, result: action[0] == "get" or result is False)
"""The model of a register that starts as None.

``("get",)`` returns the value. ``("put", new)`` sets it and returns None. ``("cas", expected, new)`` sets it if it
equals ``expected``, and returns whether it did.
"""


def check_history(history: Iterable[Operation], model: Model = REGISTER) -> None:
    """Checks that a history, with its operations in any order, is linearizable.

    Raises:
        NotLinearizableError: no sequential order explains the results.
    """
    by_key: dict[Hashable, list[Operation]] = {}
    for operation in history:
        by_key.setdefault(operation.key, []).append(operation)
    for operations in by_key.values():
        violation = _find_unexplained(operations, model)
        if violation is not None:
            raise NotLinearizableError(violation, operations)


class _Config(NamedTuple):
    """A node of the search: the model's state, and bit masks of the operations linearized so far."""

    state: Hashable
    done: int = 0  # the linearized operations that returned
    used: int = 0  # the linearized operations that were never answered
    unless: tuple[Hashable] | None = None  # the state before the last operation, if that operation was unanswered


class _Completed(NamedTuple):
    """An operation that has returned, with its call and return times."""

    operation: Operation
    called: int
    returned: int


def _find_unexplained(operations: Sequence[Operation], model: Model) -> Operation | None:
    """Searches depth-first for a linearization of one key. Returns the operation that prevents it, or None."""
    search = _Search(operations, model)
    steps = search.steps(_Config(model.initial))
    stack: list[tuple[Iterator[tuple[int, _Config]], int]] = []
    seen: dict[tuple[int, Hashable], list[int]] = {}
    while search.has_remaining():
        for number, next_config in steps:
            seen_masks = seen.setdefault((next_config.done, next_config.state), [])
            if any(used & next_config.used == used for used in seen_masks):
                continue  # already visited with a subset of these unanswered operations
            seen_masks.append(next_config.used)
            stack.append((steps, number))
            search.take(number)
            steps = search.steps(next_config)
            break
        else:
            if not stack:
                return search.latest
            steps, number = stack.pop()
            search.put_back(number)
    return None


class _Search:
    """The operations on one key that are not linearized yet.

    The completed operations form a circular doubly linked list in call order.

    Attributes:
        count: the number of completed operations, which is also the index of the list's head.
        latest: the operation at which the search got furthest: some order includes all operations that returned before
            it. If the search fails, no order also includes this one.
    """

    def __init__(self, operations: Sequence[Operation], model: Model) -> None:
        ordered = sorted(operations, key=lambda operation: operation.called)
        self._apply = model.apply
        self._completed = [
            _Completed(operation, operation.called, operation.returned)
            for operation in ordered
            if operation.returned is not None
        ]
        self._reads = [model.is_read(operation.action, operation.result) for operation, _, _ in self._completed]
        self._unanswered = [operation for operation in ordered if operation.returned is None]
        self.count = len(self._completed)
        self.latest = ordered[0]
        self._latest = -1
        self._next = [*range(1, self.count + 1), 0]
        self._previous = [self.count, *range(self.count)]

    def has_remaining(self) -> bool:
        """Returns whether any completed operation is not linearized yet."""
        return self._next[self.count] != self.count

    def take(self, number: int) -> None:
        """Linearizes an operation next, by unlinking it from the list of remaining operations."""
        if number < self.count:
            previous = self._previous[number]
            following = self._next[number]
            self._next[previous] = following
            self._previous[following] = previous

    def put_back(self, number: int) -> None:
        """Undoes the last :meth:`take`."""
        if number < self.count:
            self._next[self._previous[number]] = number
            self._previous[self._next[number]] = number

    def steps(self, config: _Config) -> Iterator[tuple[int, _Config]]:
        """Yields each operation that could be linearized next, as its number and the resulting search node."""
        state, done, used, state_before = config
        apply = self._apply
        candidates = []
        number = self._next[self.count]
        first_to_return, _, first_return_time = self._completed[number]
        while number != self.count:
            operation, called, returned = self._completed[number]
            if called > first_return_time:  # another remaining operation returned before this call, so must come first
                break
            if returned < first_return_time:
                first_to_return = operation
                first_return_time = returned
            outcome = apply(state, operation.action)
            # Directly after an unanswered operation, try only the operations whose outcome it changed.
            if outcome[0] == operation.result and not (
                state_before and apply(state_before[0], operation.action) == outcome
            ):
                next_config = _Config(outcome[1], done | 1 << number, used)
                if self._reads[number]:
                    yield number, next_config
                    return
                candidates.append((number, next_config))
            number = self._next[number]
        if first_return_time > self._latest:
            self._latest = first_return_time
            self.latest = first_to_return
        yield from candidates
        # Last, try each distinct unanswered action that changes the state.
        tried_actions = []
        for index, operation in enumerate(self._unanswered):
            if operation.called > first_return_time:
                return
            if used >> index & 1 or operation.action in tried_actions:
                continue
            tried_actions.append(operation.action)
            next_state = apply(state, operation.action)[1]
            if next_state != state and not (state_before and apply(state_before[0], operation.action)[1] == next_state):
                yield self.count + index, _Config(next_state, done, used | 1 << index, (state,))
