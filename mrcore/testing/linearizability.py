"""Whether what clients saw can be explained by one copy of the data that does one operation at a time.

A history has the operations of all clients, each with the time when it was called and when it returned. It is
*linearizable* if each operation can be given one instant between the two, so that all results are those of a single
object that does them in this order (Herlihy and Wing 1990). So a client that reads an old value is found, or one whose
write is lost or takes effect twice, without a look into the system.

The search is that of Wing and Gong (1993): among the operations that could be next, try one, go on, and come back if
that leads nowhere. What makes it fast:

- Each key is an object of its own, so its operations are looked at alone (Lowe 2017).
- No state is tried twice with the same operations done (the same).
- A read that could be next and has the right result is taken at once. It changes nothing, so if there is an order in
  which it comes later, there is one in which it comes now.
- An operation that nobody got an answer to may have taken effect at any time since it was called, or never. It is tried
  last, and only before one that would end otherwise without it.

A key with 10,000 operations of ten clients, who are always at work, takes about a second. Let clients write different
values: then fewer orders are possible, and more mistakes are found.
"""

from __future__ import annotations

from typing import Any, NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence

SHOWN_MAX = 12  # operations in an error


class Operation(NamedTuple):
    """What a client did. Times are of one clock for all clients; two that are equal are at the same time."""

    client: str
    key: Hashable
    action: Hashable  # what the object is asked for
    called: int
    result: Any = None  # of no meaning if it has not returned
    returned: int | None = None  # None: nobody knows whether it took effect, or will


class Model(NamedTuple):
    """What one key would do if there were only one copy, and one operation at a time."""

    initial: Hashable  # its state before the first operation
    apply: Callable[[Any, Any], tuple[Any, Hashable]]  # of a state and an action: the result and the next state
    is_read: Callable[[Any, Any], bool]  # of an action and its result: it changes no state in which it has this result


class NotLinearizableError(AssertionError):
    """A history that no single object explains.

    Attributes:
        operation: the first one, in the order of returns, that makes it so.
    """

    def __init__(self, operation: Operation, operations: Sequence[Operation]) -> None:
        before = [one for one in operations if one is not operation and one.called <= (operation.returned or 0)]
        shown = sorted(before, key=lambda one: one.called)[-SHOWN_MAX:]
        super().__init__("\n  ".join([f"no order explains {_line(operation)}; called before:", *map(_line, shown)]))
        self.operation = operation


def _line(one: Operation) -> str:
    result = "no answer" if one.returned is None else f"{one.result!r} at {one.returned:,}"
    return f"{one.client}: {one.action!r} on {one.key!r} at {one.called:,}: {result}"


def _apply_to_register(value: Hashable, action: tuple[Any, ...]) -> tuple[Any, Hashable]:
    match action:
        case ("get",):
            return value, value
        case ("put", new):
            return None, new
        case ("cas", expected, new):
            return value == expected, new if value == expected else value
    raise ValueError(f"not a register operation: {action!r}")


REGISTER = Model(None, _apply_to_register, lambda action, result: action[0] == "get" or result is False)
"""One value, first None. ``("get",)`` returns it, ``("put", new)`` returns None, and ``("cas", expected, new)`` returns
whether it was as expected, and is now the new one."""


def check_history(history: Iterable[Operation], model: Model = REGISTER) -> None:
    """Checks that a history, with its operations in any order, is linearizable.

    Raises:
        NotLinearizableError: it is not.
    """
    keys: dict[Hashable, list[Operation]] = {}
    for one in history:
        keys.setdefault(one.key, []).append(one)
    for operations in keys.values():
        found = _find_unexplained(operations, model)
        if found is not None:
            raise NotLinearizableError(found, operations)


class _Config(NamedTuple):
    """A place in the search. Operations are bits."""

    state: Hashable
    done: int = 0  # of those that returned
    used: int = 0  # of those without an answer
    unless: tuple[Hashable] | None = None  # the state before the last one, if that had no answer


class _Known(NamedTuple):
    operation: Operation
    called: int
    returned: int


def _find_unexplained(operations: Sequence[Operation], model: Model) -> Operation | None:
    """Looks for an order of the operations on one key; None: there is one."""
    search = _Search(operations, model)
    steps = search.steps(_Config(model.initial))
    way: list[tuple[Iterator[tuple[int, _Config]], int]] = []
    seen: dict[tuple[int, Hashable], list[int]] = {}
    while search.is_left():
        for number, following in steps:
            others = seen.setdefault((following.done, following.state), [])
            if any(used & following.used == used for used in others):
                continue  # it was here with no more of them used
            others.append(following.used)
            way.append((steps, number))
            search.take(number)
            steps = search.steps(following)
            break
        else:
            if not way:
                return search.latest
            steps, number = way.pop()
            search.put_back(number)
    return None


class _Search:
    """The operations of one key that have no place yet: those that returned are a ring in the order of their calls.

    Attributes:
        count: how many returned; also the number of the ring's head.
        latest: all that returned before this one have had a place in some order. If there is no order for all, there
            is none that has this one, too.
    """

    def __init__(self, operations: Sequence[Operation], model: Model) -> None:
        ordered = sorted(operations, key=lambda one: one.called)
        self._apply = model.apply
        self._known = [_Known(one, one.called, one.returned) for one in ordered if one.returned is not None]
        self._reads = [model.is_read(one.action, one.result) for one, _, _ in self._known]
        self._unknown = [one for one in ordered if one.returned is None]
        self.count = len(self._known)
        self.latest = ordered[0]
        self._latest = -1
        self._next = [*range(1, self.count + 1), 0]
        self._previous = [self.count, *range(self.count)]

    def is_left(self) -> bool:
        """Whether any operation that returned has no place."""
        return self._next[self.count] != self.count

    def take(self, number: int) -> None:
        """Gives an operation its place, behind all that have one."""
        if number < self.count:
            before = self._previous[number]
            behind = self._next[number]
            self._next[before] = behind
            self._previous[behind] = before

    def put_back(self, number: int) -> None:
        """Undoes the last :meth:`take`."""
        if number < self.count:
            self._next[self._previous[number]] = number
            self._previous[self._next[number]] = number

    def steps(self, config: _Config) -> Iterator[tuple[int, _Config]]:
        """Yields which operations could be next, and what follows."""
        state, done, used, unless = config
        apply = self._apply
        found = []
        number = self._next[self.count]
        first, _, end = self._known[number]
        while number != self.count:
            one, called, returned = self._known[number]
            if called > end:  # something has returned before
                break
            if returned < end:
                first = one
                end = returned
            answer = apply(state, one.action)
            if answer[0] == one.result and not (unless and apply(unless[0], one.action) == answer):
                following = _Config(answer[1], done | 1 << number, used)
                if self._reads[number]:
                    yield number, following
                    return
                found.append((number, following))
            number = self._next[number]
        if end > self._latest:
            self._latest = end
            self.latest = first
        yield from found
        tried = []
        for at, one in enumerate(self._unknown):
            if one.called > end:
                return
            if used >> at & 1 or one.action in tried:
                continue
            tried.append(one.action)
            after = apply(state, one.action)[1]
            if after != state and not (unless and apply(unless[0], one.action)[1] == after):
                yield self.count + at, _Config(after, done, used | 1 << at, (state,))
