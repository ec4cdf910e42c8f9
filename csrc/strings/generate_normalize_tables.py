"""Generates mr_normalize_tables.c, the Unicode data that mr_normalize.c needs.

    pip install unicodedata2==16.0.0
    python csrc/strings/generate_normalize_tables.py

mr_normalize_tables.h describes the format of the tables. mrcore has its own tables instead of using Python's
``unicodedata``, so that results do not depend on a worker's Python version.
"""

from __future__ import annotations

from pathlib import Path

import unicodedata2
from generate_unicode_tables import POINTS, VERSION, array, two_stage

FORMS = ("NFC", "NFD", "NFKC", "NFKD")  # in the order of mr_normal_form
BLOCK = 128
END = 0x2FA80
FAILS_CHECK = 0x100
COMPOSES_BACKWARD = 0x1000
POINT_BITS = 21
HANGUL_SYLLABLES = range(0xAC00, 0xD7A4)
HANGUL_VOWELS_AND_TRAILINGS = (*range(0x1161, 0x1176), *range(0x11A8, 0x11C3))


def normalized(form: str, point: int) -> list[int]:
    """Returns the code points that a single code point normalizes to."""
    return list(map(ord, unicodedata2.normalize(form, chr(point))))


def primary_composites() -> dict[tuple[int, int], int]:
    """Maps each pair of code points that NFC composes to its composite, except for Hangul syllables."""
    composites = {}
    for point in range(POINTS):
        parts = unicodedata2.decomposition(chr(point)).split()
        is_canonical_pair = len(parts) == 2 and not parts[0].startswith("<")
        if is_canonical_pair and point not in HANGUL_SYLLABLES and normalized("NFC", point) == [point]:
            composites[int(parts[0], 16), int(parts[1], 16)] = point
    return composites


def property_of(point: int, seconds: set[int]) -> int:
    """Returns a code point's combining class and flags, packed as in mr_normalize_tables.h.

    ``seconds`` are the code points that can compose with a preceding code point.
    """
    value: int = unicodedata2.combining(chr(point))
    if point in seconds:
        value |= COMPOSES_BACKWARD
    for number, form in enumerate(FORMS):
        # Since Unicode 16.0, the quick check is also Maybe for a composite whose first part is in `seconds`.
        may_compose = form.endswith("C") and normalized("NFD", point)[0] in seconds
        if may_compose or normalized(form, point) != [point]:
            value |= FAILS_CHECK << number
    return value


def decompositions() -> tuple[list[int], list[int]]:
    """Returns the offset of each code point's decomposition entry, and the deduplicated entries."""
    entries = [0]
    offset_of: dict[tuple[int, ...], int] = {(0,): 0}
    offsets = [0] * POINTS
    for point in range(POINTS):
        if point in HANGUL_SYLLABLES:
            continue
        canonical = normalized("NFD", point)
        compatibility = normalized("NFKD", point)
        if compatibility == canonical:
            compatibility = []
        if canonical == [point]:
            canonical = []
        entry = (len(canonical) | len(compatibility) << 8, *canonical, *compatibility)
        if entry not in offset_of:
            offset_of[entry] = len(entries)
            entries += entry
        offsets[point] = offset_of[entry]
    return offsets, entries


def write(folder: Path) -> None:
    """Writes mr_normalize_tables.c to a directory."""
    composites = primary_composites()
    seconds = {second for _, second in composites} | set(HANGUL_VOWELS_AND_TRAILINGS)
    property_index, properties = two_stage([property_of(point, seconds) for point in range(POINTS)], BLOCK)
    offsets, entries = decompositions()
    entry_index, offset_blocks = two_stage(offsets, BLOCK)
    if not len(property_index) == len(entry_index) == END // BLOCK:
        raise SystemExit("the tables do not end at MR_NORMALIZE_END: change it in the header, and END here")
    packed = sorted(
        (first << POINT_BITS | second) << POINT_BITS | composite for (first, second), composite in composites.items()
    )
    lines = [
        f"/* Unicode {VERSION}, written by generate_normalize_tables.py; see mr_normalize_tables.h. */",
        '#include "strings/mr_normalize_tables.h"',
        *array("uint8_t mr_normalize_property_index[]", property_index),
        *array("uint16_t mr_normalize_properties[]", properties),
        *array("uint8_t mr_normalize_entry_index[]", entry_index),
        *array("uint16_t mr_normalize_entries[]", offset_blocks),
        *array("uint32_t mr_normalize_decomposed[]", entries),
        *array("uint64_t mr_normalize_composites[]", packed, "{:#x}"),
        f"const size_t mr_normalize_composite_count = {len(packed)};",
    ]
    (folder / "mr_normalize_tables.c").write_text("\n".join(lines) + "\n", encoding="ascii")


if __name__ == "__main__":
    if unicodedata2.unidata_version != VERSION:
        raise SystemExit(f"unicodedata2 has Unicode {unicodedata2.unidata_version}: install unicodedata2=={VERSION}")
    write(Path(__file__).parent)
