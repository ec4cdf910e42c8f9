"""Why a sound record gives no document. ``docs/guides/corpus.md`` lists the rules."""

from __future__ import annotations

from mrcore.base.config import MIB

CONTENT_MAX = 16 * MIB  # of a record, and of its body after decompression; Common Crawl cuts pages at 5 MiB


class RemovedPage(Exception):
    """A record has no text that can be used. It is listed as a removal, and never ends a job.

    Args:
        value: what has failed the rule.
        limit: what the rule allows.
    """

    def __init__(self, rule: str, value: int | str | None = None, *, limit: int | None = None) -> None:
        super().__init__(rule)
        members = {"rule": rule, "value": value, "limit": limit}
        self.reason = {name: member for name, member in members.items() if member is not None}
