#!/usr/bin/env python3
"""Writes rows of CSV as Parquet, by a Python that has pyarrow: to_parquet.py ROWS.csv, or to_parquet.py FOLDER.

The file stands beside its source. Those of a folder stand in another one, whose name ends with -parquet. What is there
is left alone. make.py does not do this: the bytes of a Parquet file depend on the version of pyarrow, so that no digest
can be pinned.
"""

import sys
from pathlib import Path

from pyarrow import csv, parquet

GROUP_ROWS = 1_000_000


def convert(source: Path, target: Path) -> None:
    """Writes a file, unless it is there."""
    if not target.exists():
        partial = target.with_suffix(".partial")
        parquet.write_table(csv.read_csv(source), partial, row_group_size=GROUP_ROWS, compression="zstd")
        partial.rename(target)


def main(source: Path) -> Path:
    """Returns the file or folder of Parquet."""
    if not source.is_dir():
        target = source.with_suffix(".parquet")
        convert(source, target)
        return target
    folder = source.with_name(f"{source.name}-parquet")
    folder.mkdir(exist_ok=True)
    for file in source.glob("*.csv"):
        convert(file, folder / file.with_suffix(".parquet").name)
    return folder


if __name__ == "__main__":
    print(main(Path(sys.argv[1])))
