"""The sink of a :class:`mrcore.Dataset` for Kafka."""

from __future__ import annotations


class KafkaMethods:
    __slots__ = ()
