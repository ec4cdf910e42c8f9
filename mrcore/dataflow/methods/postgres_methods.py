"""The sink of a :class:`mrcore.Dataset` for Postgres."""

from __future__ import annotations


class PostgresMethods:
    __slots__ = ()
