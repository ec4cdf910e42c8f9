"""The inner loops of the data plane: Cython wrappers over the plain C of ``csrc/``.

A wrapper checks and converts its arguments, releases the GIL, and raises errors. The C function that it calls works on
(pointer, length) and returns a status. Unlike :mod:`mrcore.engine`, which drives them, kernels open no files and are
independent of tasks. They do not import NumPy.

Start with ``base`` (memory, hashing, CPU dispatch) and ``values`` (batches of columns). The other subpackages are:

- Rows: ``formats`` (parsers), ``expr`` (expressions), ``aggregates`` and ``groupby`` (aggregation), ``join`` (hash
  joins) and ``analytic`` (window functions and as-of joins).
- Key-value pairs: ``shuffle`` (sorting and merging) and ``python`` (loops that call user functions).
- Text: ``text`` (tokenizing and searching), ``counting`` (a table that threads share), ``strings`` (Unicode) and
  ``corpus`` (cleaning documents).
- ``streaming`` (event time, windows and stream state) and ``system`` (system calls that Python lacks).

Each subpackage except ``python`` wraps the directory of the same name in ``csrc/``. Its ``_c.pxd`` declares that
directory's C interface, and includes the declarations of ``base``.

All kernels are linked into one shared object, ``_library``. Each is still a separate module, initialized on import.

If they formed a single Cython module, every job would have to initialize every kernel.
"""

import importlib
import os

from mrcore.base.importing import install_finder
from mrcore.errors import UsageError, shown


class NotBuiltError(UsageError, ImportError):
    """Python imported mrcore from its uncompiled source directory instead of the installed package."""


def _register_kernels() -> None:
    """Registers the kernel modules in the shared object ``_library`` with the import finder."""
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
