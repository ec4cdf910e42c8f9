"""Pickles an enum's class by value, with every name of a member, and with what its ``__new__`` and ``__init__`` set.

The class is made in the documented way for an enum with a ``__new__`` of its own. This ``__new__`` gives each member
the value that it has in the program, so the user's ``__new__`` and ``__init__`` are not called again. These two, and
everything else in the class, are set once the class exists.
"""

from __future__ import annotations

import enum
from typing import Any

_MADE_ANEW = {
    "__dict__", "__weakref__", "__module__", "__qualname__", "__annotate_func__", "__annotate__",
    "_generate_next_value_", "_hashable_values_", "_member_map_", "_member_names_", "_member_type_",
    "_unhashable_values_", "_unhashable_values_map_", "_value2member_map_",
}  # fmt: skip
"""Attributes of an enum's class that are set when the class is made."""
_MEMBER_MADE_ANEW = {"__objclass__", "_inverted_", "_name_", "_sort_order_", "_value_"}


def enum_parts(kind: Any) -> Any:
    """Returns how an enum's class is pickled: function, arguments, state, and the function that sets the state."""
    members = [(name, member._value_, _arguments(kind, member)) for name, member in kind.__members__.items()]
    inside = {
        name: value for name, value in vars(kind).items() if name not in _MADE_ANEW and name not in kind.__members__
    }
    attributes = {
        name: {key: value for key, value in getattr(member, "__dict__", {}).items() if key not in _MEMBER_MADE_ANEW}
        for name, member in kind.__members__.items()
    }
    options = {"boundary": kind._boundary_} if issubclass(kind, enum.Flag) else {}
    made = type(kind), kind.__name__, kind.__qualname__, kind.__module__, kind.__bases__, members, options
    return make_enum, made, (inside, attributes), None, None, fill_enum


def make_enum(
    metaclass: Any,
    name: str,
    qualname: str,
    module: str,
    bases: tuple[type, ...],
    members: list[tuple[str, Any, tuple[Any, ...]]],
    options: dict[str, Any],
) -> Any:
    """Returns the class with its members, and with no other attributes of its own."""

    def new(kind: Any, index: Any) -> Any:
        _, value, arguments = members[index[0] if isinstance(index, tuple) else index]
        member = kind._member_type_.__new__(kind, *arguments)
        member._value_ = value
        return member

    inside: Any = metaclass.__prepare__(name, bases)
    inside["__module__"] = module
    inside["__qualname__"] = qualname
    inside["__new__"] = new
    inside["__init__"] = lambda member, *arguments: None
    for index, (member, _, _) in enumerate(members):
        inside[member] = index
    made = metaclass.__new__(metaclass, name, bases, inside, **options)
    for ours in ("__init__", "__new_member__"):
        if ours in vars(made):
            delattr(made, ours)
    return made


def fill_enum(kind: Any, state: tuple[dict[str, Any], dict[str, dict[str, Any]]]) -> None:
    """Sets the attributes of the class and of its members."""
    inside, attributes = state
    for name, value in inside.items():
        setattr(kind, name, value)
    for name, own in attributes.items():
        if own:
            vars(kind.__members__[name]).update(own)


def unpickled_member_state(kind: Any) -> dict[str, list[Any]]:
    """Returns by name what members have beyond their pickles, for a fingerprint; empty for an ordinary enum.

    A member's pickle has its value alone, and in some releases of Python only its name.
    """
    states = {}
    for name, member in kind.__members__.items():
        attributes = getattr(member, "__dict__", {})
        state: list[Any] = [(key, attributes[key]) for key in sorted(attributes.keys() - _MEMBER_MADE_ANEW)]
        if not _is_pickled_by_value(member):
            state.append(member._value_)
        if state:
            states[name] = state
    return states


def _is_pickled_by_value(member: enum.Enum) -> bool:
    try:
        return member.__reduce_ex__(4)[0] is type(member)
    except Exception:  # the method may be the user's
        return False


def _arguments(kind: Any, member: Any) -> tuple[Any, ...]:
    """Returns the arguments from which a mixed-in type, such as int, makes its part of the member."""
    mixed = kind._member_type_
    if mixed is object:
        return ()
    if hasattr(mixed, "__getnewargs__"):
        return tuple(mixed.__getnewargs__(member))
    made = mixed.__reduce__(member)
    return tuple(made[1]) if isinstance(made, tuple) and made[0] is type(member) else ()
