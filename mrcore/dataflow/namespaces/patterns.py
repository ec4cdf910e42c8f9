"""The methods of ``.str`` that take regular expressions."""

from __future__ import annotations

from mrcore.dataflow.namespaces import Namespace


class PatternMethods(Namespace):
    """Matches, extracts and replaces."""

    __slots__ = ()
