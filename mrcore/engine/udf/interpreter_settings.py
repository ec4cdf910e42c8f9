"""The settings of Python that decide what users' functions return: the decimal context and the recursion limit.

They travel with each program. A worker applies them when it loads a job, and restores its own when the job ends.
"""

from __future__ import annotations

import resource
import sys
from typing import Any

from mrcore.base.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

# A level of recursion through C code, such as that of functools.cache, takes up to about 500 bytes of stack.
_STACK_BYTES_A_LEVEL = 1024
_STACK_BYTES_MAX = 2 << 30


class DecimalSettings(NamedTuple):
    """A ``decimal.Context`` without its flags, as plain values. The defaults are Python's."""

    prec: int = 28
    rounding: str = "ROUND_HALF_EVEN"
    exponent_min: int = -999_999
    exponent_max: int = 999_999
    capitals: int = 1
    clamp: int = 0
    traps: tuple[str, ...] = ("DivisionByZero", "InvalidOperation", "Overflow")


class InterpreterSettings(NamedTuple):
    """The settings of one thread."""

    decimal: DecimalSettings
    recursion_limit: int
    stack_bytes: int  # the soft limit; negative: there is none

    def adopt(self) -> None:
        """Gives this thread the settings of a program. Limits are only raised, because mrcore's code needs room too."""
        set_decimal_settings(self.decimal)
        if self.recursion_limit <= sys.getrecursionlimit():
            return
        # Python 3.11 overflows the stack instead of raising RecursionError, and the program may have had a larger one.
        wanted = max(self.stack_bytes, self.recursion_limit * _STACK_BYTES_A_LEVEL)
        wanted = _STACK_BYTES_MAX if self.stack_bytes < 0 else min(wanted, _STACK_BYTES_MAX)
        soft, hard = resource.getrlimit(resource.RLIMIT_STACK)
        if 0 <= soft < wanted:
            resource.setrlimit(resource.RLIMIT_STACK, (wanted if hard < 0 else min(wanted, hard), hard))
        sys.setrecursionlimit(self.recursion_limit)

    def restore(self) -> None:
        """Gives this thread back the settings that it had when they were read."""
        set_decimal_settings(self.decimal)
        sys.setrecursionlimit(self.recursion_limit)
        soft, hard = resource.getrlimit(resource.RLIMIT_STACK)
        if soft != self.stack_bytes and (hard < 0 or 0 <= self.stack_bytes <= hard):
            resource.setrlimit(resource.RLIMIT_STACK, (self.stack_bytes, hard))


def interpreter_settings() -> InterpreterSettings:
    """Returns the settings of this thread."""
    stack_bytes, _ = resource.getrlimit(resource.RLIMIT_STACK)
    return InterpreterSettings(decimal_settings(), sys.getrecursionlimit(), stack_bytes)


def decimal_settings() -> DecimalSettings:
    """Returns the decimal context of this thread, without importing ``decimal``."""
    if "decimal" not in sys.modules:
        return DecimalSettings()
    import decimal

    context = decimal.getcontext()
    traps = sorted(signal.__name__ for signal, is_trapped in context.traps.items() if is_trapped)
    return DecimalSettings(
        context.prec, context.rounding, context.Emin, context.Emax, context.capitals, context.clamp, tuple(traps)
    )


def set_decimal_settings(settings: DecimalSettings) -> None:
    """Sets the decimal context of this thread. An equal one stays, because the program may hold a reference to it."""
    if settings == decimal_settings():
        return
    import decimal

    context = decimal.Context(
        prec=settings.prec,
        rounding=settings.rounding,
        Emin=settings.exponent_min,
        Emax=settings.exponent_max,
        capitals=settings.capitals,
        clamp=settings.clamp,
        flags=[],
        traps=[getattr(decimal, name) for name in settings.traps],
    )
    decimal.setcontext(context)


def with_decimal_context(target: Callable[..., None]) -> Callable[..., None]:
    """Returns the target for a new thread that has the present decimal context, which threads do not inherit."""
    settings = decimal_settings()

    def run(*arguments: Any) -> None:
        set_decimal_settings(settings)
        target(*arguments)

    return run
