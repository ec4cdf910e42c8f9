"""The file layouts of token shards, as specified in ``docs/reference/formats/token-shards.md``.

Every layout stores little-endian ids in a file without a header. They differ in the accompanying index files.
"""

from __future__ import annotations

import array
import itertools
import os
import struct

from mrcore.base.tuples import NamedTuple
from mrcore.plan.physical.outputs import TokenShards

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from mrcore.corpus.steps import Tokenize

    Indexes = Callable[[Tokenize, memoryview], dict[str, Iterable[bytes]]]
    """Returns the contents of the index files by suffix, given the number of tokens in each document."""

MAP_ENDING = ".csv.gz"
_NUMBERS_AT_ONCE = 1 << 16


class DType(NamedTuple):
    """An integer type for token ids: its size in bytes, its :mod:`array` type code, and its number of distinct ids."""

    width: int
    typecode: str
    entries: int


DTYPES = {"uint16": DType(2, "H", 1 << 16), "int32": DType(4, "i", 1 << 31), "uint32": DType(4, "I", 1 << 32)}


class Layout(NamedTuple):
    """The shard format that one training framework reads.

    Attributes:
        ending: the suffix of the file with the ids.
        narrow_entries: the largest vocabulary whose ids are uint16 by default.
        wide: the type of the ids otherwise.
    """

    ending: str
    narrow_entries: int
    wide: str
    indexes: Indexes


def _int64s(numbers: Iterable[int]) -> Iterator[bytes]:
    """Yields the numbers as blocks of packed int64 values."""
    remaining = iter(numbers)
    while block := array.array("q", itertools.islice(remaining, _NUMBERS_AT_ONCE)):
        yield block.tobytes()


def _megatron_index(step: Tokenize, lengths: memoryview) -> dict[str, Iterable[bytes]]:
    """Returns Megatron's ``.idx`` file by its suffix, given the token count of each document."""
    count = len(lengths)
    width = DTYPES[step.dtype].width
    header = struct.pack("<9sQBQQ", b"MMIDIDX\0\0", 1, {"uint16": 8, "int32": 4}[step.dtype], count, count + 1)
    sizes = (lengths[start : start + _NUMBERS_AT_ONCE].tobytes() for start in range(0, count, _NUMBERS_AT_ONCE))
    offsets = itertools.accumulate(map(width.__mul__, lengths[:-1]), initial=0)
    return {".idx": itertools.chain([header], sizes, _int64s(offsets), _int64s(range(count + 1)))}


def _nanotron_index(step: Tokenize, lengths: memoryview) -> dict[str, Iterable[bytes]]:
    """Returns nanotron's index and metadata files by their suffixes, given the token count of each document."""
    # nanotron passes the name to AutoTokenizer, which accepts a directory or a Hub name, but not a file.
    name = os.path.dirname(step.tokenizer) if os.path.isabs(step.tokenizer) else step.tokenizer
    tokens = sum(lengths)
    metadata = f"{name}|{DTYPES[step.dtype].width}\n{tokens}\n{_with_si_prefix(tokens)}"
    return {".ds.index": _int64s(itertools.accumulate(lengths)), ".ds.metadata": [os.fsencode(metadata)]}


def _with_si_prefix(tokens: int) -> str:
    """Returns a count with three significant digits, as in ``1.09 MT``."""
    mantissa, _, exponent = f"{tokens:.2e}".partition("e")
    thousands, digits_before = divmod(int(exponent), 3)
    prefix = " kMGTPE"[thousands].strip()
    return f"{float(mantissa) * 10**digits_before:.{2 - digits_before}f} {prefix}T"


LAYOUTS = {
    "megatron": Layout(".bin", 65_499, "int32", _megatron_index),
    "nanotron": Layout(".ds", 65_536, "uint32", _nanotron_index),
    "npy": Layout(".npy", 65_536, "uint32", lambda step, lengths: {}),
}


def emit_of(step: Tokenize) -> TokenShards:
    """Returns the plan's description of token output: the file suffix and the type of the ids.

    The suffix is empty for a single file, which may have any name.
    """
    return TokenShards("" if step.single else LAYOUTS[step.to].ending, DTYPES[step.dtype].typecode)
