"""The programs that ``bench_stores.py`` times: ``programs.py NAME ARGUMENT...``. Each imports only what it needs."""

import sys

RANGE_BYTES = 8 << 20
RANGES_IN_FLIGHT = 8


def mrcore_sums(url: str) -> None:
    """Prints the sum of the column ``v1`` for each ``id1``."""
    import mrcore as mr

    read = mr.read_parquet if url.endswith(".parquet") else mr.read_csv
    for row in read(url).group_by("id1").agg(total=mr.sum("v1")).collect():
        print(row["id1"], row["total"])


def polars_sums(url: str) -> None:
    """Prints the same with Polars."""
    import polars as pl

    scan = pl.scan_parquet if url.endswith(".parquet") else pl.scan_csv
    rows = scan(url, storage_options={"aws_allow_http": "true"}, credential_provider=None)
    for row in rows.group_by("id1").agg(pl.col("v1").sum()).collect(engine="streaming").iter_rows():
        print(*row)


def mrcore_lines(url: str) -> None:
    """Prints the number of lines."""
    import mrcore as mr

    print(mr.read_text(url).size())


def download(url: str) -> None:
    """Fetches an object in ranges with plain obstore, drops them, and prints the number of their bytes."""
    from concurrent.futures import ThreadPoolExecutor

    store, key = _located(url)
    size = store.head(key)["size"]

    def fetch(start: int) -> int:
        return len(store.get_range(key, start=start, end=min(size, start + RANGE_BYTES)))

    with ThreadPoolExecutor(RANGES_IN_FLIGHT) as threads:
        print(sum(threads.map(fetch, range(0, size, RANGE_BYTES))))


def run_and_upload(url: str, *command: str) -> None:
    """Runs a command that writes the folder ``out``, and then uploads its parts with plain obstore."""
    import subprocess
    from pathlib import Path

    subprocess.run(command, check=True)
    store, prefix = _located(url)
    for part in Path("out").glob("part-*"):
        store.put(prefix + part.name, part)


def _located(url: str):
    from obstore.store import S3Store

    bucket, _, key = url.removeprefix("s3://").partition("/")
    return S3Store(bucket, client_options={"allow_http": True}), key


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
