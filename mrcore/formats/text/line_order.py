"""The sort order for lines, as plain data that can be sent in task specs.

The meanings are those of GNU sort 9.1 with ``LC_ALL=C``. :mod:`mrcore.formats.text.sort_options` builds an order from
options, and :mod:`mrcore.kernels.shuffle.line_key` applies it.
"""

from __future__ import annotations

from typing import Literal

import msgspec

Ordering = Literal["text", "numeric", "general-numeric", "human-numeric", "month", "version"]

LETTERS = {
    "general-numeric": "g", "human-numeric": "h", "month": "M", "numeric": "n", "version": "V",
    "nondictionary": "d", "nonprinting": "i",
}  # fmt: skip


class SortKey(msgspec.Struct, frozen=True, omit_defaults=True):
    """One ``-k`` option, with the global options that it inherits. Positions count from 1.

    Attributes:
        start_field, start_char: the first byte of the key.
        end_field, end_char: its last byte. Field 0 is the end of the line, and character 0 the end of the field.
        skip_start_blanks, skip_end_blanks: characters count from the first byte of the field that is not a blank.
        ignore: the bytes that are left out, by ``-d`` or ``-i``.
    """

    start_field: int = 1
    start_char: int = 1
    end_field: int = 0
    end_char: int = 0
    skip_start_blanks: bool = False
    skip_end_blanks: bool = False
    ordering: Ordering = "text"
    ignore: Literal["", "nondictionary", "nonprinting"] = ""
    ignore_case: bool = False
    reverse: bool = False

    def __str__(self) -> str:
        """Returns the argument of ``-k``, such as ``2,2nr``."""
        start = f"{self.start_field}.{self.start_char}".removesuffix(".1") + ("b" if self.skip_start_blanks else "")
        end = f",{self.end_field}.{self.end_char}".removesuffix(".0") + ("b" if self.skip_end_blanks else "")
        letters = LETTERS.get(self.ignore, "") + ("f" if self.ignore_case else "") + LETTERS.get(self.ordering, "")
        return start + (end if self.end_field else "") + letters + ("r" if self.reverse else "")


class LineOrder(msgspec.Struct, frozen=True, omit_defaults=True):
    """Lines are compared by each key in turn, and then by the last-resort comparison of all their bytes.

    Attributes:
        separator: the byte between fields. With None, a field is a run of blanks and the non-blanks after it.
        reverse: reverses the last-resort comparison. Each key has its own direction.
        stable: lines with equal keys keep their input order.
        unique: of lines with equal keys, only the first in the input is kept.
        terminator: the byte that ends a line.
        record_size: if not 0, the input is records of this many bytes, without terminators. Their keys are ranges of
            bytes, which are written as characters of field 1.
    """

    keys: tuple[SortKey, ...] = ()
    separator: int | None = None
    reverse: bool = False
    stable: bool = False
    unique: bool = False
    terminator: int = 10
    record_size: int = 0

    @property
    def has_last_resort(self) -> bool:
        """Whether lines with equal keys are compared by their bytes. Without keys, they always are."""
        return not self.keys or not (self.stable or self.unique)

    def describe(self) -> str:
        """Returns the ``sort()`` call that selects this order, for ``explain()``."""
        arguments = [repr(str(key)) for key in self.keys]
        if self.separator is not None:
            arguments.append(f"separator={chr(self.separator)!r}")
        arguments += [f"{flag}=True" for flag in ("reverse", "stable", "unique") if getattr(self, flag)]
        return f"sort({', '.join(arguments)})"
