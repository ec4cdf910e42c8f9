"""Generates mr_letter_tables.c, the code point properties that mr_letters.c needs.

    pip install regex==2024.11.6
    python csrc/strings/generate_letter_tables.py

That release of ``regex`` has the properties of Unicode 16.0. The special case mappings come from Python; they are the
same in Unicode 11.0 to 16.0. mr_letter_tables.h describes the format of the tables.
"""

from __future__ import annotations

from importlib.metadata import version
from pathlib import Path

import regex
from generate_unicode_tables import POINTS, VERSION, array, two_stage, wrapped

RELEASE = "2024.11.6"
BLOCK = 128  # code points per block, at one byte each
BREAKS = (  # in the order of mr_break, starting at 1; a later pattern overrides an earlier one
    r"\p{GCB=Control}|\r|\n", r"\p{GCB=Prepend}", r"\p{GCB=Regional_Indicator}", r"\p{Extended_Pictographic}",
    r"\p{InCB=Consonant}", r"\p{GCB=L}", r"\p{GCB=V}", r"\p{GCB=T}", r"\p{GCB=LV}", r"\p{GCB=LVT}",
    r"\p{GCB=SpacingMark}", r"\p{GCB=Extend}|\p{GCB=ZWJ}", r"\p{InCB=Linker}",
)  # fmt: skip
FLAGS = {0x10: r"\p{Alphabetic}", 0x20: r"\p{Cased}", 0x40: r"\p{Case_Ignorable}"}
SPECIAL = 0x80


def write(folder: Path) -> None:
    """Writes mr_letter_tables.c to a directory."""
    characters = "".join(map(chr, range(POINTS)))
    properties = [0] * POINTS
    specials = []
    for number, pattern in enumerate(BREAKS, 1):
        for match in regex.finditer(pattern, characters):
            properties[match.start()] = number
    for flag, pattern in FLAGS.items():
        for match in regex.finditer(pattern, characters):
            properties[match.start()] |= flag
    for character in characters:
        cases = character.lower(), character.upper(), character.title()
        if max(map(len, cases)) > 1 or cases[1] != cases[2]:
            properties[ord(character)] |= SPECIAL
            padded_cases = "".join(case.ljust(3, "\0") for case in cases)
            points = [ord(part) for part in character + padded_cases]
            specials.append(f"{{{','.join(map(str, points))}}}")
    index, blocks = two_stage(properties, BLOCK)
    lines = [
        f"/* Unicode {VERSION}, written by generate_letter_tables.py; mr_letter_tables.h describes the tables. */",
        '#include "strings/mr_letter_tables.h"',
        *array("uint8_t mr_letter_index[]", index),
        *array("uint8_t mr_letter_properties[]", blocks),
        "",
        "const uint16_t mr_letter_special[][10] = {",
        *wrapped(specials),
        "};",
        f"const size_t mr_letter_specials = {len(specials)};",
        f"const uint32_t mr_letter_end = {len(index) * BLOCK:#x};",
    ]
    (folder / "mr_letter_tables.c").write_text("\n".join(lines) + "\n", encoding="ascii")


if __name__ == "__main__":
    if version("regex") != RELEASE:
        raise SystemExit(__doc__)
    write(Path(__file__).parent)
