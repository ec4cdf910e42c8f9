"""A word count that combines in its mapper: ``mrcore run counting_job.py FILE``, or ``python counting_job.py FILE``."""

import collections
import sys
from collections.abc import Iterator

import mrcore as mr


class WordCount(mr.MapReduce):
    combine = mr.Sum()

    def setup(self, ctx: mr.Context) -> None:
        self.counts = collections.Counter[bytes]()

    def map(self, record: bytes, ctx: mr.Context) -> tuple[()]:
        self.counts.update(record.split())
        return ()

    def teardown(self, ctx: mr.Context) -> Iterator[tuple[bytes, int]]:
        yield from self.counts.items()


if __name__ == "__main__":
    mr.run(WordCount, sys.argv[1], "out")
