"""Caches the definitions of a job (:mod:`mrcore.engine.udf.definitions`) in a process, across tasks.

The next job reloads the driver's values even if they appear unchanged. The driver may have cleared a cache or reset a
global that only workers had filled, which no comparison would detect.
"""

from __future__ import annotations

import io
import pickle
from typing import Any

from mrcore.engine.interruption import NewWorkerNeeded
from mrcore.engine.udf.user_main import forget_main, freeze_main_definitions

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Protocol

    class InitialState(Protocol):
        """A pre-task snapshot of the globals that a ``teardown`` uses (:mod:`mrcore.engine.python.task_globals`)."""

        teardown: Any

        @property
        def counted_variable(self) -> str: ...

        def has_leftovers(self) -> bool: ...

        def would_be_emitted(self) -> bool: ...

        def restore(self) -> None: ...


class LoadedDefinitions:
    """The classes, functions and globals that this process has loaded for one job.

    Args:
        in_worker: whether this process is a worker, which can be replaced, rather than the user's own program.

    Attributes:
        digest: the digest of the loaded definitions, or empty if they must be loaded.
        initial_states: a snapshot for each class with a ``teardown`` that has run a task since the last reset.
        needs_new_worker: whether this worker holds state that no later task may see, and so must exit.
    """

    def __init__(self, *, in_worker: bool = False) -> None:
        self.digest = b""
        self._values: list[object] = []
        self.initial_states: dict[type, InitialState] = {}
        self.needs_new_worker = False
        self._in_worker = in_worker
        self._phase = ""

    def load(self, pickled: bytes) -> None:
        """Unpickles the classes, functions and globals that the job's tasks share. Unpickling errors propagate.

        ``pickled`` is :attr:`mrcore.engine.udf.definitions.Definitions.pickled`.
        """
        if pickled:
            unpickler = pickle.Unpickler(io.BytesIO(pickled))
            self._values = [*unpickler.load(), *unpickler.load()]
            freeze_main_definitions()

    def load_program(self, pickled: bytes) -> Any:
        """Unpickles a fresh copy of a program, linked to the loaded definitions. Unpickling errors propagate."""
        return _ProgramUnpickler(pickled, self._values).load()

    def begin_task(self, phase: str) -> None:
        """Discards the job's globals between a map and a reduce task, if ``teardown`` could emit leftover values.

        Raises:
            NewWorkerNeeded: this worker has such values.
        """
        if self.needs_new_worker:  # a trial pass in the search for bad records, whose output is never used
            self._reset()
        elif phase != self._phase and any(state.has_leftovers() for state in self.initial_states.values()):
            self.discard_state()
            if self.needs_new_worker:
                raise NewWorkerNeeded
        self._phase = phase

    def discard_state(self) -> None:
        """Keeps later tasks from seeing changed globals; see :mod:`mrcore.engine.python.task_globals`."""
        if self._in_worker:
            self.needs_new_worker = True
        else:
            self._reset()

    def _reset(self) -> None:
        while self.initial_states:
            self.initial_states.popitem()[1].restore()  # restore the oldest snapshot last
        self.load_again()

    def load_again(self) -> None:
        """Makes the next task reload the definitions. This resets a script's globals, but not those of modules."""
        self.digest = b""

    def forget(self) -> None:
        """Drops the definitions, including any state that user functions have stored in them."""
        self.digest = b""
        self._values = []
        self.initial_states = {}
        forget_main()


def definition_at(number: int) -> object:
    """A placeholder in pickles for the definition with this number. :class:`_ProgramUnpickler` resolves it."""
    raise pickle.UnpicklingError(f"the pickle refers to function or class definition {number}, which is not loaded")


class _ProgramUnpickler(pickle.Unpickler):
    def __init__(self, pickled: bytes, definitions: list[object]) -> None:
        super().__init__(io.BytesIO(pickled))
        self._definitions = definitions

    def find_class(self, module: str, name: str) -> Any:
        if module == __name__ and name == definition_at.__name__:
            return self._definitions.__getitem__
        return super().find_class(module, name)
