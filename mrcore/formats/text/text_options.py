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
