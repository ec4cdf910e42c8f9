"""Lets a task check the columns of an object at which planning has not looked, because there are many."""

from __future__ import annotations

from xxhash import xxh3_64_intdigest

from mrcore.errors import InputError, shown
from mrcore.formats.inputs import SAMPLED_OBJECTS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterable


def digest_of_names(names: Iterable[str]) -> int:
    """Returns a digest of column names, in whatever order they are."""
    return xxh3_64_intdigest("\0".join(sorted(names)).encode(errors="surrogatepass")) >> 1


def check_names(names: Collection[str], schemas: Collection[int], path: bytes) -> None:
    """Raises InputError unless the names have one of the digests. A column that the sample lacks would be lost."""
    if names and digest_of_names(names) not in schemas:
        what = f"{shown(path)} has other columns than the {SAMPLED_OBJECTS} objects that were sampled"
        remedy = "read them separately, or list the columns you need, and their types, with --schema or schema="
        raise InputError(f"files have different columns: {what}: {shown(', '.join(names))[:300]}: {remedy}")
