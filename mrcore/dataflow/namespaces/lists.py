"""The methods of ``.list``, and those of ``.str`` that split."""

from __future__ import annotations

from mrcore.dataflow.namespaces import Namespace


class ListMethods(Namespace):
    """``col("tags").list``: the methods of lists."""

    __slots__ = ()


class SplittingMethods(Namespace):
    """Splits strings into lists."""

    __slots__ = ()
