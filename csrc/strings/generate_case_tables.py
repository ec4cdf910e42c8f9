"""Generates mr_case_tables.c and .h, the simple lower-case and upper-case mappings of Unicode.

    python csrc/strings/generate_case_tables.py UnicodeData.txt

See generate_unicode_tables.py for where to get the input file. The output goes to this script's directory.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable
from pathlib import Path

from generate_unicode_tables import POINTS, VERSION, array, read_checked, two_stage, wrapped

BLOCK = 64  # code points per block, at one byte each

HEADER = """\
/* What each letter is in lower and in upper case: the simple mappings of Unicode {version}, of one letter to one.
 *
 * Written by generate_case_tables.py: change that, not this. The tables are as those of mr_unicode_tables.h. Code
 * points from MR_CASE_END on have no case.
 */
#ifndef MR_CASE_TABLES_H
#define MR_CASE_TABLES_H

#include <stdint.h>

#define MR_CASE_END {end:#x}

/* The delta to add to a code point: step[kind[index[point / 64] * 64 + point % 64]][is_upper]. */
extern const uint8_t mr_case_index[];
extern const uint8_t mr_case_kind[];
extern const int32_t mr_case_step[][2];

#endif
"""


def steps_of(unicode_data: Iterable[str]) -> list[tuple[int, int]]:
    """Returns, for each code point, the deltas to its lower-case and upper-case forms."""
    steps = [(0, 0)] * POINTS
    for line in unicode_data:
        fields = line.split(";")
        point = int(fields[0], 16)
        upper, lower = [int(field, 16) - point if field else 0 for field in fields[12:14]]
        steps[point] = lower, upper
    return steps


def write(unicode_data: list[str], folder: Path) -> None:
    """Writes mr_case_tables.c and mr_case_tables.h to a directory."""
    steps = steps_of(unicode_data)
    kinds = sorted(set(steps), key=lambda pair: (abs(pair[0]) + abs(pair[1]), pair))
    kind_of = {pair: kind for kind, pair in enumerate(kinds)}
    index, kind = two_stage([kind_of[pair] for pair in steps], BLOCK)
    lines = [
        f"/* Unicode {VERSION}, written by generate_case_tables.py; mr_case_tables.h says what is what. */",
        '#include "strings/mr_case_tables.h"',
        *array("uint8_t mr_case_index[]", index),
        *array("uint8_t mr_case_kind[]", kind),
        "",
        "const int32_t mr_case_step[][2] = {",
        *wrapped(f"{{{lower},{upper}}}" for lower, upper in kinds),
        "};",
    ]
    (folder / "mr_case_tables.c").write_text("\n".join(lines) + "\n", encoding="ascii")
    (folder / "mr_case_tables.h").write_text(HEADER.format(version=VERSION, end=len(index) * BLOCK), encoding="ascii")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        raise SystemExit(__doc__)
    write(read_checked(Path(sys.argv[1]), "UnicodeData.txt"), Path(__file__).parent)
