"""The programs that ``bench_stores.py`` times: ``peer.py NAME ARGUMENT...``. Each imports only what it needs."""

import sys


def download(in_flight: str, *urls: str) -> None:
    """Plain obstore: fetches objects of one bucket in ranges of 8 MiB, so many at a time, and drops them."""
    from concurrent.futures import ThreadPoolExecutor

    store = _located(urls[0])[0]
    sizes = {key: store.head(key)["size"] for key in [url.split("/", 3)[3] for url in urls]}
    ranges = [(key, start) for key, size in sizes.items() for start in range(0, size, 8 << 20)]

    def fetch(key: str, start: int) -> int:
        return len(store.get_range(key, start=start, end=min(sizes[key], start + (8 << 20))))

    with ThreadPoolExecutor(int(in_flight)) as threads:
        assert sum(threads.map(fetch, *zip(*ranges, strict=True))) == sum(sizes.values())


def upload(path: str, url: str) -> None:
    """Plain obstore: uploads a file."""
    import pathlib

    store, key = _located(url)
    store.put(key, pathlib.Path(path))


def _located(url: str):
    from obstore.store import S3Store

    bucket, _, key = url.removeprefix("s3://").partition("/")
    return S3Store(bucket, client_options={"allow_http": True}), key


def mrcore(path: str, key: str, value: str) -> None:
    """Prints the sum of a column for each key."""
    import mrcore as mr

    read = mr.read_parquet if path.endswith(".parquet") else mr.read_csv
    for row in read(path).group_by(key).agg(total=mr.sum(value)).collect():
        print(row[key], row["total"])


def polars(path: str, key: str, value: str) -> None:
    """The same in Polars."""
    import polars as pl

    scan = pl.scan_parquet if path.endswith(".parquet") else pl.scan_csv
    rows = scan(path, storage_options={"aws_allow_http": "true"}, credential_provider=None)
    for row in rows.group_by(key).agg(pl.col(value).sum()).collect(engine="streaming").iter_rows():
        print(*row)


def lines(workers: str, *paths: str) -> None:
    """Prints the number of lines."""
    import mrcore as mr

    print(mr.read_text(paths).size(mr.Local(workers=int(workers))))


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
