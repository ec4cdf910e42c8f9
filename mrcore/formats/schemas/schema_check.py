"""Lets a task check the columns of an object at which planning has not looked, because there are many."""

from __future__ import annotations

from xxhash import xxh3_64_intdigest

from mrcore.errors import InputError, shown
from mrcore.formats.discovery.inputs import SAMPLED_OBJECTS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from mrcore.formats.parquet.parquet_footer import Footer
    from mrcore.formats.parquet.pyarrow_reader import TableFile

_NARROW_FLOATS = (4, 7)  # Parquet's physical types of 32 and of 16 bits


def parquet_names(footer: Footer) -> list[str]:
    """Returns the names of all leaves, each with its type if a conversion to it could lose something without an error.

    That holds for narrow floats and for nested values. Any other type that does not fit is refused when it is read.
    """
    return [
        ".".join(leaf.path) + (f"\t{leaf.physical}" if len(leaf.path) > 1 or leaf.physical in _NARROW_FLOATS else "")
        for leaf in footer.all_leaves
    ]


def arrow_names(file: TableFile) -> list[str]:
    """Does what :func:`parquet_names` does, for a file that pyarrow has opened."""
    kinds = {field.name: str(field.type) for field in file.schema}
    return [
        name + (f"\t{kind}" if "<" in kind or kind in ("float", "halffloat") else "") for name, kind in kinds.items()
    ]


def digest_of_names(names: Iterable[str]) -> int:
    """Returns a digest of column names, in whatever order they are."""
    return xxh3_64_intdigest("\0".join(sorted(names)).encode(errors="surrogatepass")) >> 1


def check_names(names: Collection[str], schemas: Collection[int], path: bytes) -> None:
    """Raises InputError unless the names have one of the digests. A column that the sample lacks would be lost."""
    if names and digest_of_names(names) not in schemas:
        what = f"{shown(path)} has other columns or types than the {SAMPLED_OBJECTS} objects that were sampled"
        listed = ", ".join([name.partition("\t")[0] for name in names])
        remedy = (
            "read all columns with --union-by-name (union_by_name=True), read the files separately, or list the "
            "columns you need, and their types, with --schema or schema="
        )
        raise InputError(f"files have different columns: {what}: {shown(listed)[:300]}: {remedy}")
