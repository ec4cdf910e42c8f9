"""Determines which statistics of a Parquet file can be trusted, from the writer that ``created_by`` names.

Statistics are used only if the writer is known to compute them correctly. A writer's bug silently loses rows, whereas
ignoring statistics only costs time. Each entry of :data:`_WRITERS` cites the bugs that limit it. "Measured" means that
the statistics in files from these releases were compared with the files' values.

Listing the faulty writers instead would mean trusting every new writer, and several writers produced wrong statistics
for years.
"""

from __future__ import annotations

import enum
import functools
import re

from mrcore.formats.parquet.parquet_schema import BYTE_ARRAY, DOUBLE, FIXED_LEN_BYTE_ARRAY, FLOAT, INT96

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.formats.parquet.parquet_schema import Leaf

Version = tuple[int, ...]


class Trust(enum.Enum):
    """A category of statistics that a writer can get wrong independently. Most are the min and max of some types."""

    SIGNED = enum.auto()  # booleans, signed ints, and the dates, timestamps and decimals that are stored as ints
    UNSIGNED = enum.auto()
    FLOATS = enum.auto()
    BYTES = enum.auto()  # strings and binary
    FIXED_DECIMALS = enum.auto()  # in a FIXED_LEN_BYTE_ARRAY
    VARIABLE_DECIMALS = enum.auto()  # in a BYTE_ARRAY
    DICTIONARIES = enum.auto()  # all statistics of columns that the writer was given as dictionaries or categoricals
    NO_NULLS = enum.auto()  # a null count of 0
    NULL_COUNTS = enum.auto()  # any other null count
    IMPLIED_ORDER = enum.auto()  # min and max use the type's order even if the file lacks ``column_orders``


_ALWAYS: Version = ()
_NULLS = (Trust.NO_NULLS, Trust.NULL_COUNTS)

# arrow-rs before 13 compared unsigned ints and decimals by their physical types (arrow-rs#1532), and early releases
# counted no nulls in columns of nulls (#306). Decimals in a BYTE_ARRAY are still wrong (#10860, #11073).
_OF_ARROW_RS = (
    Trust.SIGNED,
    Trust.UNSIGNED,
    Trust.FLOATS,
    Trust.BYTES,
    Trust.FIXED_DECIMALS,
    Trust.DICTIONARIES,
    *_NULLS,
)

# For each writer, the first version from which each category of statistics is correct.
_WRITERS: dict[str, dict[Trust, Version]] = {
    # Before 1.10, parquet-mr compared everything with a sign (PARQUET-686), let a NaN hide other floats (PARQUET-1246),
    # and before 1.8 reused the buffers of strings (PARQUET-251). Trino's writer has this name, with its own versions.
    "parquet-mr": {
        **dict.fromkeys((Trust.SIGNED, Trust.DICTIONARIES, *_NULLS), _ALWAYS),
        **dict.fromkeys((Trust.UNSIGNED, Trust.FLOATS, Trust.BYTES), (1, 10, 0)),
        **dict.fromkeys((Trust.FIXED_DECIMALS, Trust.VARIABLE_DECIMALS), (1, 10, 0)),
    },
    # Arrow C++ and pyarrow, which also writes mrcore's files.
    "parquet-cpp": {
        **dict.fromkeys((Trust.SIGNED, *_NULLS), _ALWAYS),
        **dict.fromkeys((Trust.UNSIGNED, Trust.BYTES), (1, 3, 0)),
        Trust.FLOATS: (1, 4, 0),  # before that, NaN could be the min or max
        **dict.fromkeys((Trust.FIXED_DECIMALS, Trust.VARIABLE_DECIMALS), (4, 0, 0)),  # PARQUET-1655
        # Earlier: null counts of 0 (ARROW-12513), and min and max from only one batch (arrow#15042, #34106).
        Trust.DICTIONARIES: (12, 0, 0),
    },
    "parquet-rs": dict.fromkeys(_OF_ARROW_RS, (13, 0, 0)),
    "datafusion": dict.fromkeys(_OF_ARROW_RS, (13, 0, 0)),  # these two write with arrow-rs
    "delta-rs": dict.fromkeys(_OF_ARROW_RS, _ALWAYS),
    # Measured: 0.8, which names no version, counts too many nulls. Neither it nor 1.1 writes column_orders.
    "duckdb": {**dict.fromkeys(Trust, _ALWAYS), Trust.NULL_COUNTS: (1, 1, 0)},
    # Polars records its version only from 2.0 on, so every bug in 0.20 to 1.44 is assumed for all of those releases.
    # Measured, in chunks of several pages: decimals of over 18 digits are compared as unsigned (polars#29347), unsigned
    # ints as signed (#15323), a string equals its prefixes, and nulls are counted again for each page (#29321). Up to
    # 2.0, the floats of a page with a NaN are left out; 2.2 includes them.
    "polars": {
        **dict.fromkeys((Trust.SIGNED, Trust.DICTIONARIES, Trust.NO_NULLS), _ALWAYS),
        **dict.fromkeys((Trust.UNSIGNED, Trust.BYTES, Trust.FIXED_DECIMALS, Trust.NULL_COUNTS), (2, 0, 0)),
        Trust.FLOATS: (2, 2, 0),
    },
    # Measured: pandas categoricals become dictionaries whose min and max follow the order of the categories.
    "fastparquet": dict.fromkeys((Trust.SIGNED, Trust.FLOATS, *_NULLS), _ALWAYS),
    "impala": dict.fromkeys((Trust.SIGNED, Trust.DICTIONARIES, *_NULLS), _ALWAYS),
}


@functools.lru_cache(8)
def trust_in(created_by: str | None) -> frozenset[Trust]:
    """Returns the categories of statistics that this writer and version are known to compute correctly."""
    program, version = writer_of(created_by)
    return frozenset([category for category, since in _WRITERS.get(program, {}).items() if version >= since])


@functools.lru_cache(8)
def writer_of(created_by: str | None) -> tuple[str, Version]:
    """Parses ``created_by`` into a program, empty if unknown, and a version. A missing version counts as the oldest."""
    name, _, rest = (created_by or "").lower().partition(" version ")
    program = next((candidate for candidate in _WRITERS if name.startswith(candidate)), "")
    match = re.match(r"v?(\d{1,9})(?:\.(\d{1,9}))?(?:\.(\d{1,9}))?(-?(?:snapshot|dev|rc|a|b)(?![a-z]))?", rest)
    if match is None:
        return program, (0, 0, 0)
    major, minor, patch = [int(number or 0) for number in match.groups()[:3]]
    is_prerelease = match[4] is not None  # a prerelease may lack a fix that the release has
    return program, (major, minor, patch - is_prerelease)


def bounds_category(leaf: Leaf) -> Trust | None:
    """Returns the trust category of a column's min and max, or None if its type has no order."""
    if leaf.physical == INT96 or leaf.annotation[0] in ("interval", "other"):
        return None
    if leaf.physical in (FLOAT, DOUBLE):
        return Trust.FLOATS
    if leaf.physical not in (BYTE_ARRAY, FIXED_LEN_BYTE_ARRAY):
        return Trust.UNSIGNED if leaf.is_unsigned else Trust.SIGNED
    if leaf.annotation[0] != "decimal":
        return Trust.BYTES
    return Trust.VARIABLE_DECIMALS if leaf.physical == BYTE_ARRAY else Trust.FIXED_DECIMALS
