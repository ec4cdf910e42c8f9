"""Generates mr_powers.c and .h, the powers of ten that mr_number.c and mr_number_format.c multiply by.

    python csrc/values/generate_powers.py

The output goes to this script's directory. The script has no inputs or dependencies.
"""

from __future__ import annotations

from pathlib import Path

# The range of exponents. The parser multiplies up to 19 digits by a power. Below 10^-342 the product is less than half
# of the smallest double, and above 10^308 it exceeds the largest. The formatter needs 10^-292 to 10^324.
LOWEST = -342
HIGHEST = 324

HEADER = """\
/* The powers of ten as 128-bit numbers.
 *
 * generate_powers.py wrote this file and mr_powers.c: change that script, not these.
 */
#ifndef MR_POWERS_H
#define MR_POWERS_H

#include <stdint.h>

#define MR_POWERS_LOWEST {lowest}
#define MR_POWERS_HIGHEST {highest}

typedef struct {{
    uint64_t high, low;
}} mr_power;

/* 10^e is mr_powers[e - MR_POWERS_LOWEST] * 2^(mr_power_exponent(e) - 127), and the top bit of each number is set. The
 * numbers are rounded up; those from 10^0 to 10^55 are exact. */
extern const mr_power mr_powers[MR_POWERS_HIGHEST - MR_POWERS_LOWEST + 1];

/* Returns the exponent of the largest power of two that is not above 10^e: floor(e * log2(10)). */
static inline int mr_power_exponent(int e) {{ return e * {factor} >> {shift}; }}

#endif
"""
SHIFT = 16


def exponent(e: int) -> int:
    """Returns floor(log2(10^e))."""
    return (10**e).bit_length() - 1 if e >= 0 else -(10**-e).bit_length()


def power(e: int) -> int:
    """Returns the 128 most significant bits of 10^e, rounded up."""
    numerator = 10 ** max(e, 0) << 2000
    denominator = 10 ** max(-e, 0) << 2000 - 127 + exponent(e)
    return -(-numerator // denominator)


def exponent_factor() -> int:
    """Returns a factor f such that e * f >> SHIFT equals floor(log2(10^e)) for every e in the table."""
    for factor in range(3 << SHIFT, 4 << SHIFT):
        if all(e * factor >> SHIFT == exponent(e) for e in range(LOWEST, HIGHEST + 1)):
            return factor
    raise SystemExit(f"cannot approximate log2(10) closely enough with SHIFT = {SHIFT}: increase SHIFT")


def write(folder: Path) -> None:
    """Writes mr_powers.c and mr_powers.h to a directory."""
    numbers = [power(e) for e in range(LOWEST, HIGHEST + 1)]
    entries = [f"{{{number >> 64:#x}, {number & 2**64 - 1:#x}}}," for number in numbers]
    table_rows = ["    " + " ".join(entries[start : start + 2]) for start in range(0, len(entries), 2)]
    lines = [
        "/* generate_powers.py wrote this file; mr_powers.h describes it. */",
        '#include "values/mr_powers.h"',
        "",
        "const mr_power mr_powers[MR_POWERS_HIGHEST - MR_POWERS_LOWEST + 1] = {",
        *table_rows,
        "};",
    ]
    header = HEADER.format(lowest=LOWEST, highest=HIGHEST, factor=exponent_factor(), shift=SHIFT)
    (folder / "mr_powers.c").write_text("\n".join(lines) + "\n", encoding="ascii")
    (folder / "mr_powers.h").write_text(header, encoding="ascii")


if __name__ == "__main__":
    write(Path(__file__).parent)
