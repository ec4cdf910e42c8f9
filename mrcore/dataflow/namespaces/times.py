"""The methods of ``.dt``, and those of ``.str`` that parse times."""

from __future__ import annotations

from mrcore.dataflow.namespaces import Namespace


class TimeMethods(Namespace):
    """``col("ts").dt``: the methods of dates and timestamps."""

    __slots__ = ()


class ParsingMethods(Namespace):
    """Parses dates and timestamps."""

    __slots__ = ()
