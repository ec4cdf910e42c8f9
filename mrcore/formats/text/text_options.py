"""The options for post-processing output text before it is written. Used in plans and task specs."""

from __future__ import annotations

import msgspec


class TextOptions(msgspec.Struct, frozen=True, array_like=True):
    """The steps that are applied, in this order, after the lines have been formatted.

    Attributes:
        formulas: the format of the lines (``csv``, ``tabs`` or ``tsv``) to escape spreadsheet formulas in them
            (:mod:`mrcore.formats.csv.formulas`), or empty for no escaping.
        compression: a key of :data:`mrcore.formats.codecs.compression.ENDINGS`, or empty for no compression.
    """

    formulas: str = ""
    compression: str = ""

    @property
    def is_strict(self) -> bool:
        """Whether formulas are escaped by the strict rule, which the user has asked for."""
        return True


class DefaultEscaping(TextOptions, frozen=True):
    """The options of a single file whose formulas are escaped by the default rule.

    The driver applies them, so they are never part of a task's spec or of a stream's state.
    """

    @property
    def is_strict(self) -> bool:
        return False
