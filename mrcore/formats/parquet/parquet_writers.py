"""Says which statistics of a Parquet file are right, by the program that its ``created_by`` names.

Statistics count only where a writer is known to compute them correctly, so those of other programs are ignored. A fault
of a writer costs rows without any error, and ignoring statistics costs only time. Each entry of :data:`_WRITERS` cites
the faults that limit it; "measured" means that files of these releases were compared with their own values.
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
    """A part of the statistics that a writer may get wrong by itself. Most are the ends of some types."""

    SIGNED = enum.auto()  # booleans, signed ints, and the dates, timestamps and decimals that are stored as ints
    UNSIGNED = enum.auto()
    FLOATS = enum.auto()
    BYTES = enum.auto()  # strings and binary
    FIXED_DECIMALS = enum.auto()  # in a FIXED_LEN_BYTE_ARRAY
    VARIABLE_DECIMALS = enum.auto()  # in a BYTE_ARRAY
    DICTIONARIES = enum.auto()  # all statistics of columns that the writer was given as dictionaries or categoricals
    NO_NULLS = enum.auto()  # a null count of 0
    NULL_COUNTS = enum.auto()  # any other
    IMPLIED_ORDER = enum.auto()  # ends have the order of their type even if the file lacks ``column_orders``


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
        Trust.FLOATS: (1, 4, 0),  # NaN was an end
        **dict.fromkeys((Trust.FIXED_DECIMALS, Trust.VARIABLE_DECIMALS), (4, 0, 0)),  # PARQUET-1655
        Trust.DICTIONARIES: (12, 0, 0),  # null counts of 0 (ARROW-12513), ends of one batch (arrow#15042, #34106)
    },
    "parquet-rs": dict.fromkeys(_OF_ARROW_RS, (13, 0, 0)),
    "datafusion": dict.fromkeys(_OF_ARROW_RS, (13, 0, 0)),  # these two write with arrow-rs
    "delta-rs": dict.fromkeys(_OF_ARROW_RS, _ALWAYS),
    # Measured: 0.8, which names no version, counts too many nulls. Neither it nor 1.1 writes column_orders.
    "duckdb": {**dict.fromkeys(Trust, _ALWAYS), Trust.NULL_COUNTS: (1, 1, 0)},
    # Polars names its version from 2.0 on, so each fault of 0.20 to 1.44 counts for all of these. Measured, in chunks
    # of several pages: decimals of over 18 digits are compared without a sign (polars#29347), unsigned ints with one
    # (#15323), a string equals its prefixes, and nulls are counted again for each page (#29321). Up to 2.0, the
    # floats of a page with a NaN are left out; 2.2 has them.
    "polars": {
        **dict.fromkeys((Trust.SIGNED, Trust.DICTIONARIES, Trust.NO_NULLS), _ALWAYS),
        **dict.fromkeys((Trust.UNSIGNED, Trust.BYTES, Trust.FIXED_DECIMALS, Trust.NULL_COUNTS), (2, 0, 0)),
        Trust.FLOATS: (2, 2, 0),
    },
    # Measured: it writes dictionaries for pandas' categoricals, whose ends are those of the categories' own order.
    "fastparquet": dict.fromkeys((Trust.SIGNED, Trust.FLOATS, *_NULLS), _ALWAYS),
    "impala": dict.fromkeys((Trust.SIGNED, Trust.DICTIONARIES, *_NULLS), _ALWAYS),
}


@functools.lru_cache(8)
def trust_in(created_by: str | None) -> frozenset[Trust]:
    """Returns what is right in the statistics of a writer."""
    program, version = writer_of(created_by)
    return frozenset([part for part, since in _WRITERS.get(program, {}).items() if version >= since])


@functools.lru_cache(8)
def writer_of(created_by: str | None) -> tuple[str, Version]:
    """Returns the program, if it is a known one, and its version. Without a version it counts as the oldest."""
    name, _, rest = (created_by or "").lower().partition(" version ")
    program = next((known for known in _WRITERS if name.startswith(known)), "")
    match = re.match(r"v?(\d{1,9})(?:\.(\d{1,9}))?(?:\.(\d{1,9}))?(-?(?:snapshot|dev|rc|a|b)(?![a-z]))?", rest)
    if match is None:
        return program, (0, 0, 0)
    major, minor, patch = [int(number or 0) for number in match.groups()[:3]]
    is_prerelease = match[4] is not None  # which may lack a fix of the release
    return program, (major, minor, patch - is_prerelease)


def ends_of(leaf: Leaf) -> Trust | None:
    """Returns which part of the statistics the ends of a column are; None if its type has no order."""
    if leaf.physical == INT96 or leaf.annotation[0] in ("interval", "other"):
        return None
    if leaf.physical in (FLOAT, DOUBLE):
        return Trust.FLOATS
    if leaf.physical not in (BYTE_ARRAY, FIXED_LEN_BYTE_ARRAY):
        return Trust.UNSIGNED if leaf.is_unsigned else Trust.SIGNED
    if leaf.annotation[0] != "decimal":
        return Trust.BYTES
    return Trust.VARIABLE_DECIMALS if leaf.physical == BYTE_ARRAY else Trust.FIXED_DECIMALS
