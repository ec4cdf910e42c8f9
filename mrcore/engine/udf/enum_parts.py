"""Pickles an enum class by value, including aliases and the attributes that ``__new__`` and ``__init__`` set.

The class is recreated in the documented way for an enum with a custom ``__new__``. A temporary ``__new__`` gives each
member its original value, so the user's ``__new__`` and ``__init__`` are not called again. These two methods, and all
other attributes, are restored once the class exists.
"""

from __future__ import annotations

import enum
from typing import Any

_GENERATED_CLASS_ATTRIBUTES = {
    "__dict__", "__weakref__", "__module__", "__qualname__", "__annotate_func__", "__annotate__",
    "_generate_next_value_", "_hashable_values_", "_member_map_", "_member_names_", "_member_type_",
    "_unhashable_values_", "_unhashable_values_map_", "_value2member_map_",
}  # fmt: skip
"""The attributes that creating an enum class sets, and that are therefore not pickled."""
_GENERATED_MEMBER_ATTRIBUTES = {"__objclass__", "_inverted_", "_name_", "_sort_order_", "_value_"}


def enum_parts(kind: Any) -> Any:
    """Returns the reduce tuple that pickles an enum class by value."""
    members = [(name, member._value_, _arguments(kind, member)) for name, member in kind.__members__.items()]
    class_attributes = {
        name: value
        for name, value in vars(kind).items()
        if name not in _GENERATED_CLASS_ATTRIBUTES and name not in kind.__members__
    }
    member_attributes: dict[str, dict[str, Any]] = {}
    for name, member in kind.__members__.items():
        namespace = getattr(member, "__dict__", {})
        member_attributes[name] = {
            key: value for key, value in namespace.items() if key not in _GENERATED_MEMBER_ATTRIBUTES
        }
    options = {"boundary": kind._boundary_} if issubclass(kind, enum.Flag) else {}
    arguments = type(kind), kind.__name__, kind.__qualname__, kind.__module__, kind.__bases__, members, options
    return make_enum, arguments, (class_attributes, member_attributes), None, None, fill_enum


def make_enum(
    metaclass: Any,
    name: str,
    qualname: str,
    module: str,
    bases: tuple[type, ...],
    members: list[tuple[str, Any, tuple[Any, ...]]],
    options: dict[str, Any],
) -> Any:
    """Recreates a pickled enum class with only its members. :func:`fill_enum` restores the other attributes."""

    def new(kind: Any, index: Any) -> Any:
        _, value, arguments = members[index[0] if isinstance(index, tuple) else index]
        member = kind._member_type_.__new__(kind, *arguments)
        member._value_ = value
        return member

    namespace: Any = metaclass.__prepare__(name, bases)
    namespace["__module__"] = module
    namespace["__qualname__"] = qualname
    namespace["__new__"] = new
    namespace["__init__"] = lambda member, *arguments: None
    # Each member is declared with its index, which new() replaces with the real value.
    for index, (member, _, _) in enumerate(members):
        namespace[member] = index
    enum_class = metaclass.__new__(metaclass, name, bases, namespace, **options)
    for temporary_name in ("__init__", "__new_member__"):
        if temporary_name in vars(enum_class):
            delattr(enum_class, temporary_name)
    return enum_class


def fill_enum(kind: Any, state: tuple[dict[str, Any], dict[str, dict[str, Any]]]) -> None:
    """Sets the attributes of the class and of its members."""
    class_attributes, attributes = state
    for name, value in class_attributes.items():
        setattr(kind, name, value)
    for name, member_attributes in attributes.items():
        if member_attributes:
            vars(kind.__members__[name]).update(member_attributes)


def unpickled_member_state(kind: Any) -> dict[str, list[Any]]:
    """Returns the state that the pickles of an enum's members omit, by member name, for fingerprinting.

    A member's pickle holds only its value, or in some Python releases only its name. The result is empty for an
    ordinary enum.
    """
    states = {}
    for name, member in kind.__members__.items():
        attributes = getattr(member, "__dict__", {})
        state: list[Any] = [(key, attributes[key]) for key in sorted(attributes.keys() - _GENERATED_MEMBER_ATTRIBUTES)]
        if not _is_pickled_by_value(member):
            state.append(member._value_)
        if state:
            states[name] = state
    return states


def _is_pickled_by_value(member: enum.Enum) -> bool:
    try:
        return member.__reduce_ex__(4)[0] is type(member)
    except Exception:  # the user may have overridden the method
        return False


def _arguments(kind: Any, member: Any) -> tuple[Any, ...]:
    """Returns the ``__new__`` arguments that recreate a member as an instance of its mixin type, such as int."""
    mixin_type = kind._member_type_
    if mixin_type is object:
        return ()
    if hasattr(mixin_type, "__getnewargs__"):
        return tuple(mixin_type.__getnewargs__(member))
    reduced = mixin_type.__reduce__(member)
    return tuple(reduced[1]) if isinstance(reduced, tuple) and reduced[0] is type(member) else ()
