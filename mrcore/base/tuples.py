"""A :class:`typing.NamedTuple` whose classes take a fifth of the time to define.

A job defines more than a hundred of them at its start. The standard library compiles each annotation and a constructor
for every class. This one leaves annotations as text, and compiles one constructor for each number of fields.
It needs ``from __future__ import annotations``, and has no generic classes.
"""

from __future__ import annotations

import collections
import functools
import types

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import NamedTuple as NamedTuple  # type checkers know only this one
else:

    class _Methods:
        """The methods of :func:`collections.namedtuple`. They are copied in, so ``tuple`` is the only base class."""

        @classmethod
        def _make(cls, iterable):
            return cls(*iterable)

        def _replace(self, /, **changes):
            result = tuple.__new__(type(self), map(changes.pop, self._fields, self))
            if changes:
                raise ValueError(f"unexpected field names: {list(changes)!r}")
            return result

        __replace__ = _replace

        def _asdict(self):
            return dict(zip(self._fields, self, strict=True))

        def __repr__(self):
            items = [f"{name}={value!r}" for name, value in zip(self._fields, self, strict=True)]
            return f"{type(self).__name__}({', '.join(items)})"

        def __getnewargs__(self):
            return tuple(self)

    _METHODS = {
        name: member for name, member in vars(_Methods).items() if isinstance(member, types.FunctionType | classmethod)
    }

    @functools.cache
    def _template(count):
        """Returns the constructor code and the field getters shared by all classes with ``count`` fields."""
        names = [f"field{index}" for index in range(count)]
        parameters = "".join([f"{name}, " for name in names])
        getters = collections.namedtuple("Template", names)
        return eval(f"lambda cls, {parameters}: new(cls, ({parameters}))").__code__, [
            getattr(getters, name) for name in names
        ]

    class _Definition(type):
        """The metaclass that turns an annotated class body into a subclass of ``tuple``."""

        def __new__(mcs, name, bases, namespace):
            if not bases:
                return super().__new__(mcs, name, bases, namespace)
            fields = tuple(namespace.get("__annotations__", ()))
            defaults = {field: namespace[field] for field in fields if field in namespace}
            if len(bases) > 1 or tuple(defaults) != fields[len(fields) - len(defaults) :]:
                raise TypeError(
                    f"the named tuple {name} must not have a second base class, or a required field after an "
                    "optional one"
                )
            code, getters = _template(len(fields))
            code = code.replace(co_varnames=("_cls", *fields))
            new = types.FunctionType(code, {"new": tuple.__new__}, "__new__", tuple(defaults.values()))
            new.__qualname__ = f"{name}.__new__"
            new.__annotations__ = namespace.get("__annotations__", {})
            namespace |= zip(fields, getters, strict=True)
            namespace.update(__new__=new, __slots__=(), __match_args__=fields, _fields=fields, _field_defaults=defaults)
            return type(name, (tuple,), _METHODS | namespace)

    class NamedTuple(metaclass=_Definition):
        """Subclass this with annotated fields, as with :class:`typing.NamedTuple`."""
