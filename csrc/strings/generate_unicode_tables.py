"""Generates mr_unicode_tables.c and .h, the token and case folding tables of csrc/text/mr_unicode.c.

    python csrc/strings/generate_unicode_tables.py UnicodeData.txt CaseFolding.txt

The input files are those of Unicode 16.0.0, published at https://www.unicode.org/Public/16.0.0/ucd/. Their SHA-256 is
checked, so the output is reproducible. It goes to this script's directory. To use another Unicode version, update
:data:`VERSION`, :data:`DIGESTS` and the digests in tests/kernels/text/test_unicode.py.

Both tables have two stages: the code points are split into blocks, equal blocks are stored once, and an index with one
byte per block selects the stored block.
"""

from __future__ import annotations

import hashlib
import sys
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

VERSION = "16.0.0"
DIGESTS = {
    "UnicodeData.txt": "ff58e5823bd095166564a006e47d111130813dcf8bf234ef79fa51a870edb48f",
    "CaseFolding.txt": "6f1f9c588eb4a5c718d9e8f93b782685e5c7fec872cf05e8e6878053599e09bb",
}
POINTS = 0x110000
TOKEN_BLOCK = 256  # code points per block: a bitmap of 32 bytes
FOLD_BLOCK = 64  # code points per block, at one byte each
WIDTH = 116  # maximum characters in a line of numbers

HEADER = """\
/* Which code points are letters, marks or numbers, and how they fold: Unicode {version}.
 *
 * Written by generate_unicode_tables.py, which says from what: change that, not this.
 * A code point's block is its upper bits; an index names the contents of each block, for
 * equal ones are kept once. Code points from an _END on are in no token, or fold to themselves.
 */
#ifndef MR_UNICODE_TABLES_H
#define MR_UNICODE_TABLES_H

#include <stdint.h>

#define MR_UNICODE_TOKEN_END {token_end:#x}
#define MR_UNICODE_FOLD_END {fold_end:#x}

/* At c, and folded at 128 + c: the byte of ASCII c in a token, or LF when c is in none. */
extern const uint8_t mr_unicode_ascii[256];

/* Bit `point % 64` of bits[index[point / 256] * 4 + point / 64 % 4]: is it L*, M* or N*? */
extern const uint8_t mr_unicode_token_index[];
extern const uint64_t mr_unicode_token_bits[];

/* The delta that case folding adds to a code point: step[kind[index[point / 64] * 64 + point % 64]]. */
extern const uint8_t mr_unicode_fold_index[];
extern const uint8_t mr_unicode_fold_kind[];
extern const int32_t mr_unicode_fold_step[];

#endif
"""


def read_checked(path: Path, name: str) -> list[str]:
    """Returns the lines of a Unicode Character Database file, or exits if it is not from :data:`VERSION`."""
    content = path.read_bytes()
    if hashlib.sha256(content).hexdigest() != DIGESTS[name]:
        raise SystemExit(f"{path} is not {name} of Unicode {VERSION}")
    return content.decode().splitlines()


def tokens_of(unicode_data: Iterable[str]) -> bytearray:
    """Returns one byte per code point: 1 for letters, marks and numbers (L*, M* and N*), otherwise 0."""
    token = bytearray(POINTS)
    first = 0
    for line in unicode_data:
        point, name, category = line.split(";")[:3]
        last = int(point, 16)
        if not name.endswith(", Last>"):  # a First and a Last line describe a range of code points
            first = last
        if category[0] in "LMN":
            token[first : last + 1] = b"\1" * (last + 1 - first)
    return token


def folds_of(case_folding: Iterable[str]) -> list[int]:
    """Returns the delta that simple case folding (statuses C and S) adds to each code point."""
    step = [0] * POINTS
    for line in case_folding:
        fields = [field.strip() for field in line.partition("#")[0].split(";")]
        if len(fields) > 2 and fields[1] in ("C", "S"):
            step[int(fields[0], 16)] = int(fields[2], 16) - int(fields[0], 16)
    return step


def two_stage(values: Sequence[int], size: int) -> tuple[list[int], list[int]]:
    """Compresses ``values`` into a two-stage table with blocks of ``size`` values.

    Returns the index, without trailing all-zero blocks, and the concatenated distinct blocks.
    """
    blocks: dict[tuple[int, ...], int] = {(0,) * size: 0}
    index = [blocks.setdefault(tuple(values[at : at + size]), len(blocks)) for at in range(0, len(values), size)]
    while index[-1] == 0:
        index.pop()
    if len(blocks) > 256:
        raise SystemExit(f"the table has {len(blocks)} distinct blocks, but a one-byte index allows at most 256")
    return index, [value for block in blocks for value in block]


def wrapped(numbers: Iterable[str]) -> Iterator[str]:
    """Yields the numbers as indented, comma-separated lines of at most :data:`WIDTH` characters."""
    line = ""
    for number in numbers:
        if len(line) + len(number) + 1 > WIDTH:
            yield "    " + line
            line = ""
        line += number + ","
    yield "    " + line


def array(declaration: str, numbers: Sequence[int], form: str = "{}") -> list[str]:
    """Returns the source lines that define a constant C array."""
    return ["", f"const {declaration} = {{", *wrapped(form.format(number) for number in numbers), "};"]


def write(unicode_data: list[str], case_folding: list[str], folder: Path) -> None:
    """Writes mr_unicode_tables.c and mr_unicode_tables.h to a directory."""
    token = tokens_of(unicode_data)
    step = folds_of(case_folding)
    # Pack the flags into 64-bit words, with the lowest code point in the lowest bit.
    words = [
        int(token[start : start + 64][::-1].translate(bytes.maketrans(b"\0\1", b"01")), 2)
        for start in range(0, POINTS, 64)
    ]
    steps = sorted(set(step), key=lambda delta: (abs(delta), delta))
    kind_of = {delta: kind for kind, delta in enumerate(steps)}
    token_index, token_bits = two_stage(words, TOKEN_BLOCK // 64)
    fold_index, fold_kind = two_stage([kind_of[delta] for delta in step], FOLD_BLOCK)
    ascii_bytes = [c + fold * step[c] if token[c] else 0x0A for fold in (0, 1) for c in range(128)]
    lines = [
        f"/* Unicode {VERSION}, written by generate_unicode_tables.py; mr_unicode_tables.h says what is what. */",
        '#include "strings/mr_unicode_tables.h"',
        *array("uint8_t mr_unicode_ascii[256]", ascii_bytes),
        *array("uint8_t mr_unicode_token_index[]", token_index),
        *array("uint64_t mr_unicode_token_bits[]", token_bits, "{:#x}"),
        *array("uint8_t mr_unicode_fold_index[]", fold_index),
        *array("uint8_t mr_unicode_fold_kind[]", fold_kind),
        *array("int32_t mr_unicode_fold_step[]", steps),
    ]
    header = HEADER.format(
        version=VERSION, token_end=len(token_index) * TOKEN_BLOCK, fold_end=len(fold_index) * FOLD_BLOCK
    )
    (folder / "mr_unicode_tables.c").write_text("\n".join(lines) + "\n", encoding="ascii")
    (folder / "mr_unicode_tables.h").write_text(header, encoding="ascii")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        raise SystemExit(__doc__)
    write(
        read_checked(Path(sys.argv[1]), "UnicodeData.txt"),
        read_checked(Path(sys.argv[2]), "CaseFolding.txt"),
        Path(__file__).parent,
    )
