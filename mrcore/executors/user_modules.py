"""Prepares a worker for user functions, and finds out whether they have loaded any of the user's modules.

A worker that has loaded one exits after its job, because the next job must see neither the state of such a module nor
code that has been edited since. Importing the modules again in the same process would be faster, but is unsafe: an
extension module cannot be loaded twice, and a module may register or patch something in a library. The standard library
and installed packages stay loaded.
"""

from __future__ import annotations

import gc
import sys

from mrcore import resources

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.udf.interpreter_settings import InterpreterSettings

GC_GROWTH_BYTES_MIN = 64 << 20  # collect garbage only after a job that grew the process by more bytes than this


class UserModules:
    """The user modules that this process has loaded so far.

    Attributes:
        is_prepared: whether user functions may have run in this process.
    """

    def __init__(self) -> None:
        self.is_prepared = False
        self._reusable_names: set[str] = set()  # libraries, and modules that Python loaded at its start
        self._settings: InterpreterSettings | None = None  # saved before the current job's functions were loaded
        self._data_bytes = 0  # the process's data size before the current job's functions were loaded

    def prepare(self) -> None:
        """Sets up the module finder and ``__main__``, and saves interpreter settings, before user functions load."""
        if not self.is_prepared:
            from mrcore.engine.udf.module_files import module_finder
            from mrcore.engine.udf.user_main import install_worker_main

            module_finder()
            install_worker_main()
            self._reusable_names = set(sys.modules)
            self.is_prepared = True
        if self._settings is None:
            from mrcore.engine.udf.interpreter_settings import interpreter_settings

            self._settings = interpreter_settings()
            self._data_bytes = resources.data_bytes()

    def end_job(self) -> None:
        """Restores the interpreter's settings, and frees the objects that the job's globals referenced."""
        if self._settings is None:
            return
        self._settings.restore()
        self._settings = None
        # Functions and their globals form reference cycles, so a large model would stay in memory while the next job
        # loads its own.
        if resources.data_bytes() - self._data_bytes > GC_GROWTH_BYTES_MIN:
            gc.collect()

    def are_loaded(self) -> bool:
        """Whether a job file or another module of the user's has been loaded since :meth:`prepare`."""
        from mrcore.engine.udf.installed import is_installed
        from mrcore.engine.udf.job_file import job_modules

        new_names = sys.modules.copy().keys() - self._reusable_names  # a copy, because other threads may import
        paths = [getattr(sys.modules.get(name), "__file__", None) for name in new_names]
        if job_modules() or any(isinstance(path, str) and not is_installed(path) for path in paths):
            return True
        self._reusable_names |= new_names
        return False
