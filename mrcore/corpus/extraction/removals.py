"""The exception for a well-formed record that yields no document. ``docs/guides/corpus.md`` lists the rules."""

from __future__ import annotations

from mrcore.base.config import MIB

CONTENT_MAX = 16 * MIB  # the limit for a record and its decompressed body; Common Crawl truncates pages at 5 MiB


class RemovedPage(Exception):
    """Raised if a record has no usable text. It is reported as a removal and never fails a job.

    Args:
        value: the value that violated the rule.
        limit: the rule's limit.
    """

    def __init__(self, rule: str, value: int | str | None = None, *, limit: int | None = None) -> None:
        super().__init__(rule)
        members = {"rule": rule, "value": value, "limit": limit}
        self.reason = {name: member for name, member in members.items() if member is not None}
