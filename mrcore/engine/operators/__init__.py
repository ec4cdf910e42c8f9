"""Physical operators: the typed steps of which every stage is made.

An operator is a frozen ``msgspec.Struct`` that derives from :class:`Operator`. It is plain data, so the planner can
compare it, ``explain()`` can print it, and a task gets it as MessagePack. It has up to two implementations, which give
the same elements in the same order:

- :meth:`Operator.native_step` says what the kernels do with a batch of columns.
- :func:`mrcore.engine.functions.python_step` makes a function of one element. It defines what the operator means, and
  a task falls back to it for a batch that the kernels cannot take, such as JSON lines with a key outside the schema.
  It is no method, because task specs hold operators, and these functions need the specs and contexts of tasks.

The function of a user is one more operator, :class:`~mrcore.engine.operators.user_functions.PythonFunction`, and the
only thing in a plan that is pickled. To add an operator, define it in a module, and name it with its Python
implementation in :data:`mrcore.engine.functions.OPERATORS`.
"""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping
    from typing import Any, TypeAlias

    from mrcore.engine.operators.row_spec import RowStep
    from mrcore.formats.row_form import Column

    Step: TypeAlias = tuple[str, Callable[..., Any]]
    """A kind of :data:`mrcore.kernels.python.chain.STEPS`, such as ``map`` or ``filter``, and its function."""


class Operator:
    """The base class of all operators.

    Scans, reducers and writes use only :meth:`describe`, :attr:`method` and :attr:`calls_user`.
    """

    __slots__ = ()

    is_shuffle_key = False  # tells a ShuffleKey, whose module only plans with a sort or a join load

    @property
    def method(self) -> str:
        """The method of the API that it stands for, which names tasks in progress reports; empty if there is none."""
        return ""

    @property
    def calls_user(self) -> bool:
        """Whether it runs code of the user's, which needs a worker process and may be slow."""
        return False

    @property
    def columns_read(self) -> Collection[str] | None:
        """The columns whose values it looks at; None if it needs whole rows, or takes no rows."""
        return None

    @property
    def keeps_columns(self) -> bool:
        """Whether the columns that it does not read pass through it."""
        return True

    def describe(self) -> str:
        """Returns its text in ``explain()``; empty if it only adapts elements to the operator behind it."""
        return ""

    def native_step(self, columns: Mapping[str, Column]) -> RowStep | None:
        """Returns the step of the row kernels that does the same to rows of these columns; None if there is none."""
        return None
