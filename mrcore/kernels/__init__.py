"""The inner loops of the data plane: Cython wrappers over the plain C of ``csrc/``.

Each module is about one noun. A wrapper checks and converts its arguments, releases the GIL, and raises errors. The C
function below it works on (pointer, length) and returns a status. Kernels open no files, know nothing of tasks, and
do not import NumPy.
"""

import os
from importlib.machinery import EXTENSION_SUFFIXES

from mrcore.errors import UsageError, shown


class NotBuiltError(UsageError, ImportError):
    """Python found mrcore's source folder, in which nothing is compiled, before the installed package."""


def check_built(folder: str) -> None:
    """Raises NotBuiltError if the folder of this package has no compiled module."""
    if not any(os.path.exists(os.path.join(folder, f"tokenize{suffix}")) for suffix in EXTENSION_SUFFIXES):
        source = os.path.dirname(os.path.dirname(folder))
        raise NotBuiltError(
            f"mrcore is not compiled here: {shown(source)}: this source directory shadows the installed package: run "
            "your program from another directory, or compile it in place with 'make develop'"
        )


check_built(os.path.dirname(os.path.abspath(__file__)))
