"""Physical operators: the typed steps that make up every stage.

An operator is a frozen ``msgspec.Struct`` that derives from :class:`Operator`. It is plain data, so the planner can
compare it, ``explain()`` can print it, and a task receives it as MessagePack. It has up to two implementations, which
produce the same elements in the same order:

- :meth:`Operator.native_step` describes the work of the kernels on a batch of columns.
- :func:`mrcore.engine.functions.python_step` builds a function of one element. It defines the operator's semantics, and
  a task falls back to it for a batch that the kernels cannot handle, such as JSON lines with a key outside the schema.
  It is not a method, because task specs hold operators, and those functions depend on task specs and contexts.

A user function is an operator too, :class:`~mrcore.engine.operators.user_functions.PythonFunction`, and is the only
part of a plan that is pickled. To add an operator, define it in a module, and register it with its Python
implementation in :data:`mrcore.engine.functions.OPERATORS`.

Start with :class:`Operator` and ``row_spec``.

- Definitions: ``row_spec`` (filters, projections, windows), ``row_shuffles`` (sort, top-N, join), ``row_conversions``,
  ``pairs``, ``text`` and ``user_functions``.
- Compiled forms: ``program`` (a task's functions), and ``row_steps`` with ``value_maps`` (register programs for the
  kernels).
- ``time_zones`` lays out calendar windows, and ``task_state`` finds user code that can observe its task.
"""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping
    from typing import Any, TypeAlias

    from mrcore.engine.operators.row_spec import RowStep
    from mrcore.engine.operators.user_functions import UserCalls
    from mrcore.formats.row_form import Column

    Step: TypeAlias = tuple[str, Callable[..., Any]]
    """A kind of :data:`mrcore.kernels.python.chain.STEPS`, such as ``map`` or ``filter``, and its function."""


class Operator:
    """The base class of all operators.

    Scans, reducers and writes use only :meth:`describe`, :attr:`method` and :attr:`calls_user`.
    """

    __slots__ = ()

    is_shuffle_key = False  # identifies a ShuffleKey without importing its module, which only sorts and joins need

    @property
    def method(self) -> str:
        """The API method that it implements, which labels tasks in progress reports; empty if there is none."""
        return ""

    @property
    def calls_user(self) -> bool:
        """Whether it runs user code, which needs a worker process and may be slow."""
        return False

    @property
    def user_calls(self) -> UserCalls | None:
        """The user's function and hooks that it calls, for the analyses of ``task_state``; None if it has none."""
        return None

    @property
    def columns_read(self) -> Collection[str] | None:
        """The columns that it reads, or None if it needs whole rows or its input is not rows."""
        return None

    @property
    def keeps_columns(self) -> bool:
        """Whether the columns that it does not read pass through it."""
        return True

    def describe(self) -> str:
        """Returns its text in ``explain()``; empty if it only adapts elements for the next operator."""
        return ""

    def native_step(self, columns: Mapping[str, Column]) -> RowStep | None:
        """Returns the equivalent step of the row kernels for these input columns, or None if there is none."""
        return None
