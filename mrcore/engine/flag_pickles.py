"""Works around early releases of Python 3.11, such as Debian 12's 3.11.2, which cannot unpickle some ``enum.Flag``s.

Those releases pickle a combination of flags as ``a | b`` even if ``b`` is an unnamed bit, and loading it then raises
TypeError. They also create a new object for such a combination each time, which is unequal to the pickled one. Later
releases pickle every flag by value, and keep one object per value.

Flags reach ``pickle`` in many places and inside arbitrary objects, so the methods of ``Flag`` itself are patched.
Pickles that already loaded correctly keep the same bytes.
"""

from __future__ import annotations

import contextlib
import enum
from typing import Any


def repair_flag_pickles() -> None:
    """Makes every ``Flag`` survive pickling in this process. Does nothing on other Pythons, or if called again."""
    faulty_reduce = vars(enum.Flag).get("__reduce_ex__")
    if faulty_reduce is None or faulty_reduce.__module__ != enum.__name__:
        return
    make_combination = vars(enum.Flag)["_missing_"].__func__

    def reduce_flag(flag: enum.Flag, protocol: int) -> Any:
        """Returns the original pickle recipe of a flag if it loads correctly, and otherwise pickles it by value."""
        intern_flag(flag)  # the flag may have been created before the patch
        with contextlib.suppress(TypeError, ValueError, AttributeError):
            rebuild, arguments = faulty_reduce(flag, protocol)
            if rebuild(*arguments) == flag:
                return rebuild, arguments
        return type(flag), (flag._value_,)

    def find_combination(kind: type[enum.Flag], value: object) -> Any:
        flag = make_combination(kind, value)
        return intern_flag(flag) if isinstance(flag, kind) else flag  # the boundary EJECT gives an int

    enum.Flag.__reduce_ex__ = reduce_flag  # type: ignore[method-assign, assignment]
    enum.Flag._missing_ = classmethod(find_combination)  # type: ignore[method-assign, assignment]


def intern_flag(flag: enum.Flag) -> enum.Enum:
    """Returns the canonical object for a flag's value, registering ``flag`` as that object if there is none."""
    return type(flag)._value2member_map_.setdefault(flag._value_, flag)
