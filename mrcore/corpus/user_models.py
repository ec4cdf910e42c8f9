"""Identifies and loads the user function or class of ``score`` and ``rewrite``."""

from __future__ import annotations

import os
import types
from typing import Any

import msgspec

from mrcore.base.config import parse_size
from mrcore.corpus.digests import file_digest
from mrcore.engine.operators.user_functions import PythonFunction, UserObject
from mrcore.engine.python.user_code import UserCode
from mrcore.engine.task_plan import TaskPlan, read_plan
from mrcore.errors import UsageError
from mrcore.plan.options import check_number

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.corpus.task import Task


class UserModel:
    """A user class or function with its arguments. The repr is only its name, since arguments may be secret."""

    def __init__(self, method: str, definition: Callable[..., Any], arguments: Sequence[Any]) -> None:
        if not isinstance(arguments, tuple | list):
            raise UsageError(f"args must be a tuple, got {type(arguments).__name__}: write args=(value,)")
        self._name = str(UserObject(definition))
        self.task_plan = TaskPlan((PythonFunction(method, UserObject((definition, tuple(arguments)))),))

    def __repr__(self) -> str:
        return self._name


def is_model(value: object) -> bool:
    """Whether a module-level value is a candidate when a user's module is searched for its model.

    A class qualifies if its instances are callable. A public function qualifies if its module defines no such class.
    """
    if isinstance(value, type):
        return "__call__" in dir(value)
    return (
        isinstance(value, types.FunctionType)
        and not value.__name__.startswith("_")
        and not any(
            isinstance(other, type) and other.__module__ == value.__module__ and is_model(other)
            for other in value.__globals__.values()
        )
    )


def reserved_bytes(memory: int | str | None) -> int:
    """Returns the ``memory`` option in bytes, or raises ``UsageError``."""
    size = parse_size(memory) if isinstance(memory, str) else memory or 0
    check_number("memory", size, 0, 1 << 62)
    return size


def argument_digests(arguments: Sequence[Any]) -> tuple[str, ...]:
    """Returns the digests of the files that a model's arguments name."""
    paths = [os.fsdecode(value) for value in arguments if isinstance(value, str | os.PathLike)]
    return tuple([file_digest(path) for path in paths if os.path.isfile(path)])


def load_model(task: Task, model_bytes: int) -> tuple[str, Callable[..., Any]]:
    """Returns the name of a task's model and a callable that runs it. A worker instantiates a class only once."""
    env = task.env
    code = task.spec.code
    assert code is not None

    def load() -> tuple[str, Callable[..., Any]]:
        (operator,) = read_plan(code, env.file(code.name), env.definitions).operators
        assert isinstance(operator, PythonFunction)
        definition, arguments = operator.function.value
        name = str(UserObject(definition))
        env.contain(msgspec.structs.replace(code, ceiling=code.ceiling and code.ceiling + model_bytes))
        if isinstance(definition, type):
            with UserCode(lambda: f"while constructing {name}"):
                return name, definition(*arguments)
        if arguments:
            return name, lambda *values: definition(*values, *arguments)
        return name, definition

    return task.model((code.name, code.check), load)
