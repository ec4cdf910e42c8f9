"""The names of the output options in error messages, for the command line and for the Python API."""

from __future__ import annotations

from mrcore.base.tuples import NamedTuple


class Spelling(NamedTuple):
    """The names of the output options in one interface: the command line or the Python API."""

    output: str  # the option that sets the output path
    single: str  # empty if there is no such option, because the result is always a single file
    overwrite: str
    resume: str
    tmp: str
    compression: str  # with {} for its value
    formulas: str  # escapes formulas by the strict rule
    exact_cells: str  # escapes none


COMMAND = Spelling(
    "-o",
    "--single",
    "--overwrite",
    "--resume",
    "--tmp",
    "--output-compression {}",
    "--escape-formulas",
    "--no-escape-formulas",
)
PYTHON = Spelling(
    "path=",
    "single=True",
    "overwrite=True",
    "resume=True",
    "tmp=",
    "compression={!r}",
    "escape_formulas=True",
    "escape_formulas=False",
)
