"""What happens to the text of a result on its way into a file. Plans and the specs of tasks carry it."""

from __future__ import annotations

import msgspec


class TextOptions(msgspec.Struct, frozen=True, array_like=True):
    """Steps behind the format of the lines, in this order.

    Attributes:
        formulas: the format of the lines, ``csv``, ``tabs`` or ``tsv``, if cells that a spreadsheet would take for
            formulas are escaped (:mod:`mrcore.formats.csv.formulas`); empty: they are not.
        compression: a key of :data:`mrcore.formats.codecs.compression.ENDINGS`; empty: none.
    """

    formulas: str = ""
    compression: str = ""
