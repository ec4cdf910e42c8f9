"""Answers a name or an argument that mrcore lacks with what to write instead."""

from __future__ import annotations

import inspect
from typing import Any

from mrcore.errors import UsageError, did_you_mean

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping


class CallError(UsageError, TypeError):
    """A call has arguments that its function does not take."""


def wrong_call(
    function: Callable[..., Any], keywords: Mapping[str, Any], remedies: Mapping[str, str], error: TypeError
) -> CallError:
    """Returns the error for arguments that do not fit a function's parameters."""
    parameters = [one for one in inspect.signature(function).parameters.values() if one.name != "self"]
    names = [one.name for one in parameters if one.kind not in (one.VAR_POSITIONAL, one.VAR_KEYWORD)]
    takes_any = any(one.kind == one.VAR_KEYWORD for one in parameters)
    bare = inspect.Signature([one.replace(annotation=one.empty) for one in parameters])
    usage = f"the call is {function.__name__}{bare}"
    for name in [] if takes_any else [name for name in keywords if name not in names]:
        remedy = f": {remedies[name]}" if name in remedies else did_you_mean(name, names) or f": {usage}"
        return CallError(f"{function.__name__}() has no argument {name!r}{remedy}")
    return CallError(f"{error}: {usage}")
