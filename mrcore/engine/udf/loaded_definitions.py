"""Keeps the definitions of a job (:mod:`mrcore.engine.udf.definitions`) in a process, from task to task.

The next job starts from the program's values again, even if these look unchanged: the program may have emptied a cache
or reset a global that only workers had filled, and no comparison would show that.
"""

from __future__ import annotations

import io
import pickle
from typing import Any

from mrcore.engine.udf.user_main import forget_main, keep_main

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Protocol

    class InitialState(Protocol):
        """What a ``teardown`` reaches, as it was before a task; see :mod:`mrcore.engine.python.task_globals`."""

        teardown: Any

        def would_be_emitted(self) -> bool: ...

        def restore(self) -> None: ...


class LoadedDefinitions:
    """What one process has loaded for one job.

    Attributes:
        digest: of what was loaded; empty: nothing was.
        initial_states: of the classes with a ``teardown``, whose tasks have run since the last :meth:`reset`.
    """

    def __init__(self) -> None:
        self.digest = b""
        self._values: list[object] = []
        self.initial_states: dict[type, InitialState] = {}
        self._phase = ""

    def load(self, pickled: bytes) -> None:
        """Loads :attr:`mrcore.engine.udf.definitions.Definitions.pickled`. Raises what unpickling raises."""
        if pickled:
            unpickler = pickle.Unpickler(io.BytesIO(pickled))
            self._values = [*unpickler.load(), *unpickler.load()]
            keep_main()

    def load_program(self, pickled: bytes) -> Any:
        """Returns a new copy of a program, which uses the definitions. Raises what unpickling raises."""
        return _ProgramUnpickler(pickled, self._values).load()

    def begin_task(self, phase: str) -> None:
        """Resets the globals if a ``teardown`` would find the counts of the other phase in them.

        A combiner, for example, still runs after the ``teardown`` of its map task.
        """
        if phase != self._phase and any(state.would_be_emitted() for state in self.initial_states.values()):
            self.reset()
        self._phase = phase

    def reset(self) -> None:
        """Undoes what tasks have stored in the globals; see :mod:`mrcore.engine.python.task_globals`."""
        while self.initial_states:
            self.initial_states.popitem()[1].restore()  # the oldest last
        self.load_again()

    def load_again(self) -> None:
        """Has the next task load the definitions again, which resets the globals of a script, but of no module."""
        self.digest = b""

    def forget(self) -> None:
        """Drops the definitions, with all that functions have stored in them."""
        self.digest = b""
        self._values = []
        self.initial_states = {}
        forget_main()


def definition_at(number: int) -> object:
    """Stands in a program's pickle for the definition with this number; :class:`_ProgramUnpickler` replaces it."""
    raise pickle.UnpicklingError(f"definition {number} is not loaded")


class _ProgramUnpickler(pickle.Unpickler):
    def __init__(self, pickled: bytes, definitions: list[object]) -> None:
        super().__init__(io.BytesIO(pickled))
        self._definitions = definitions

    def find_class(self, module: str, name: str) -> Any:
        if module == __name__ and name == definition_at.__name__:
            return self._definitions.__getitem__
        return super().find_class(module, name)
