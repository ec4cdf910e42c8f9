"""The measurements and tables of streams, servers, clusters and faults."""

from __future__ import annotations

from published.rows import Row

TABLES: dict[str, list[Row]] = {}
