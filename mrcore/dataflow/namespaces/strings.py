"""The methods of ``.str``."""

from __future__ import annotations

from mrcore.dataflow.namespaces.lists import SplittingMethods
from mrcore.dataflow.namespaces.patterns import PatternMethods
from mrcore.dataflow.namespaces.times import ParsingMethods


class StringMethods(PatternMethods, ParsingMethods, SplittingMethods):
    """``col("name").str``: the methods of strings."""

    __slots__ = ()
