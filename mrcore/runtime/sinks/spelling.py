"""How errors spell the options that they name: as the command line has them, or as Python has them."""

from __future__ import annotations

from mrcore.base.tuples import NamedTuple


class Spelling(NamedTuple):
    """The spelling of the options for one kind of user."""

    output: str  # the option that names the place of the result
    single: str  # empty: there is no such option, and the result is always one file
    overwrite: str
    resume: str
    tmp: str
    compression: str  # with {} for its value
    formulas: str


COMMAND = Spelling("-o", "--single", "--overwrite", "--resume", "--tmp", "--output-compression {}", "--escape-formulas")
PYTHON = Spelling(
    "path=", "single=True", "overwrite=True", "resume=True", "tmp=", "compression={!r}", "escape_formulas=True"
)
