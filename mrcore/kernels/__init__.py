"""The inner loops of the data plane: Cython wrappers over the plain C of ``csrc/``.

Each module is about one noun. A wrapper checks and converts its arguments, releases the GIL, and raises errors. The C
function below it works on (pointer, length) and returns a status. Kernels open no files, know nothing of tasks, and
do not import NumPy.

Each subject is a package here, and a folder of the same name in ``csrc/``; only ``python`` has no C of its own. The
``_c.pxd`` of a package declares its folder's C, and includes that of ``base``.

All kernels are linked into one shared object, ``_library``. Each is still a module that starts when it is imported.
"""

import importlib
import os

from mrcore.base.importing import install_finder
from mrcore.errors import UsageError, shown


class NotBuiltError(UsageError, ImportError):
    """Python found mrcore's source folder, in which nothing is compiled, before the installed package."""


def _register_kernels() -> None:
    try:
        library = importlib.import_module(f"{__name__}._library")
    except ModuleNotFoundError:
        source = os.path.abspath(os.path.join(__file__, "../../.."))
        raise NotBuiltError(
            f"mrcore is not compiled here: {shown(source)}: this source directory shadows the installed package: run "
            "your program from another directory, or compile it in place with 'make develop'"
        ) from None
    install_finder().kernels = dict.fromkeys(library.KERNELS.split(), str(library.__file__))


_register_kernels()
