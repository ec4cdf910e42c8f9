"""A job that emits no pairs, so that its time is the overhead of its tasks."""

from collections.abc import Iterable

import mrcore as mr


class Nothing(mr.MapReduce):
    def map(self, record: bytes, ctx: mr.Context) -> Iterable[tuple[bytes, int]]:
        return ()
