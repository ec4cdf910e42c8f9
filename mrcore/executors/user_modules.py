"""Tracks the user modules that a process has loaded, and whether their files have changed since.

A worker that is reused for the next job must not run stale code. The standard library and installed packages are not
tracked, because they are not edited between two jobs of one program.
"""

from __future__ import annotations

import gc
import os
import sys
import time

from mrcore import resources

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.udf.interpreter_settings import InterpreterSettings

GC_GROWTH_BYTES_MIN = 64 << 20  # collect garbage only after a job that grew the process by more bytes than this

_LIBRARY = os.path.dirname(os.__file__) + os.sep
"""The standard library's directory. ``sys.prefix`` would cover too much, because for a system's Python it is /usr."""


class UserModules:
    """The user modules that this process has loaded so far.

    Attributes:
        is_prepared: whether user functions may have run in this process.
    """

    def __init__(self) -> None:
        self._seen = 0  # len(sys.modules) at the last scan
        self.is_prepared = False
        self._mtimes_ns: dict[str, int] = {}  # modification time by module path
        self._task_began_ns = time.time_ns()
        self._settings: InterpreterSettings | None = None  # saved before the current job's functions were loaded
        self._data_bytes = 0  # the process's data size before the current job's functions were loaded

    def prepare(self) -> None:
        """Sets up the module finder and ``__main__``, and saves interpreter settings, before user functions load."""
        self._task_began_ns = time.time_ns()
        if not self.is_prepared:
            from mrcore.engine.udf.module_files import module_finder
            from mrcore.engine.udf.user_main import install_worker_main

            module_finder()
            install_worker_main()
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

    def note(self) -> None:
        """Records the modification times of user modules that were loaded since the last call.

        Call this before reporting the end of a task. It returns at once if no module was loaded.
        """
        if len(sys.modules) == self._seen:
            return
        self._seen = len(sys.modules)
        for module in list(sys.modules.values()):
            path = getattr(module, "__file__", None)
            if isinstance(path, str) and path not in self._mtimes_ns and not _is_installed(path):
                mtime_ns = _mtime_ns(path)
                # A file that was written during the task may be newer than the module that was loaded from it.
                self._mtimes_ns[path] = -1 if self._task_began_ns < mtime_ns <= time.time_ns() else mtime_ns

    def has_job_file(self) -> bool:
        """Whether a job file has run in this process. Its globals belong to that job, and a rerun may be unsafe."""
        if not self.is_prepared:
            return False
        from mrcore.engine.udf.job_file import job_modules

        return bool(job_modules())

    def are_edited(self) -> bool:
        """Whether the file of any loaded user module has changed since it was loaded."""
        return any(_mtime_ns(path) != mtime_ns for path, mtime_ns in self._mtimes_ns.items())


def _is_installed(path: str) -> bool:
    """Whether a module file belongs to the standard library or to an installed package."""
    return path.startswith(_LIBRARY) or "/site-packages/" in path or "/dist-packages/" in path


def _mtime_ns(path: str) -> int:
    """Returns a file's modification time in nanoseconds, or 0 if the file is inaccessible."""
    try:
        return os.stat(path).st_mtime_ns
    except OSError:
        return 0
