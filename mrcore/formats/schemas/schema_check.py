"""Lets a task check the columns of a remote object that was not in the planning sample."""

from __future__ import annotations

from xxhash import xxh3_64_intdigest

from mrcore.errors import InputError, shown
from mrcore.formats.discovery.inputs import SAMPLED_OBJECTS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from mrcore.formats.parquet.parquet_footer import Footer
    from mrcore.formats.parquet.pyarrow_reader import TableFile

_NARROW_FLOATS = (4, 7)  # the Parquet physical types of float32 and float16


def parquet_names(footer: Footer) -> list[str]:
    """Returns the names of all leaf columns, with the type appended where a type mismatch could silently lose data.

    That applies to narrow floats and nested values. Any other mismatch is rejected when the column is read.
    """
    return [
        ".".join(leaf.path) + (f"\t{leaf.physical}" if len(leaf.path) > 1 or leaf.physical in _NARROW_FLOATS else "")
        for leaf in footer.all_leaves
    ]


def arrow_names(file: TableFile) -> list[str]:
    """Returns a pyarrow file's column names, with the type appended for nested, float32 and float16 columns.

    This is the counterpart of :func:`parquet_names`.
    """
    kinds = {field.name: str(field.type) for field in file.schema}
    return [
        name + (f"\t{kind}" if "<" in kind or kind in ("float", "halffloat") else "") for name, kind in kinds.items()
    ]


def digest_of_names(names: Iterable[str]) -> int:
    """Returns a hash of column names that does not depend on their order."""
    return xxh3_64_intdigest("\0".join(sorted(names)).encode(errors="surrogatepass")) >> 1


def check_names(names: Collection[str], schemas: Collection[int], path: bytes) -> None:
    """Raises InputError unless the column names hash to a sampled schema, as unsampled columns would be lost."""
    if names and digest_of_names(names) not in schemas:
        problem = f"{shown(path)} has other columns or types than the {SAMPLED_OBJECTS} objects that were sampled"
        column_list = ", ".join([name.partition("\t")[0] for name in names])
        remedy = (
            "read all columns with --union-by-name (union_by_name=True), read the files separately, or list the "
            "columns you need, and their types, with --schema or schema="
        )
        raise InputError(f"files have different columns: {problem}: {shown(column_list)[:300]}: {remedy}")
