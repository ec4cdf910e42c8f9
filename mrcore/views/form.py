"""What the rows of a view are like, and how the parts of one key are put together."""

from __future__ import annotations

from typing import Literal

import msgspec

from mrcore.kernels.groupby.grouping import TOP_MAX
from mrcore.kernels.values.value import TYPES

COLUMNS_MAX = 10_000
_STATES_OF = {
    "rows": (), "values": (), "state": ("sum", "min", "max"), "mean": ("sum",), "variance": ("sum",),
    "deviation": ("sum",), "correlation": ("sum",), "top": ("top",),
}  # fmt: skip
"""The results that states can have, and of which kinds their first state may be."""
_MORE_OF = {
    "variance": ("squares",), "deviation": ("squares",), "correlation": ("sum", "squares", "squares", "products"),
}  # fmt: skip
_TEXTS = ("string", "binary", "json")


class Form(msgspec.Struct, frozen=True, omit_defaults=True):
    """What a view holds. Parts can be merged if their forms are equal.

    Attributes:
        kind: ``counts``: numbers of words, which are added. ``groups``: states of aggregates, which are merged and then
            finished. ``rows`` and ``pairs``: finished values, of which the newest one counts.
        columns: name and type of each column of rows.
        key: the columns that name a row.
        least: of counts, the least number that is shown.
        states: of groups, kind and type of each state, and how many values it has (``csrc/aggregates/mr_state.h``).
        results: of groups, how each column is made: kind, state, state of its nulls, and further states
            (``csrc/groupby/mr_result.h``).

    Raises:
        ValueError: the fields do not fit together. Native code relies on that.
    """

    kind: Literal["counts", "groups", "rows", "pairs"]
    columns: tuple[tuple[str, str], ...] = ()
    key: tuple[str, ...] = ()
    least: int = 1
    states: tuple[tuple[str, str, int], ...] = ()
    results: tuple[tuple[str, int, int, tuple[int, ...]], ...] = ()

    def __post_init__(self) -> None:
        types = dict(self.columns)
        if len(types) < len(self.columns) or len(types) > COLUMNS_MAX or not {*types.values()} <= {*TYPES}:
            raise ValueError("invalid columns")
        if not {*self.key} <= types.keys() or not 0 <= self.least < 1 << 63:
            raise ValueError("invalid keys")
        if self.kind == "groups" and not (self._has_states() and all(map(self._is_result, self.results))):
            raise ValueError("invalid aggregates")

    @property
    def is_added(self) -> bool:
        """Whether each part has what some of the input added to a key; else it has the key's whole value."""
        return self.kind in ("counts", "groups")

    def _has_states(self) -> bool:
        return (
            len(self.results) == len(self.columns) > 0
            and 0 < len(self.states) <= 8 * COLUMNS_MAX
            and self.states[0][0] == "rows"
            and all(_is_state(*state) for state in self.states[1:])
        )

    def _is_result(self, result: tuple[str, int, int, tuple[int, ...]]) -> bool:
        kind, source, nulls, more = result
        if kind == "key":
            return 0 <= source < len(self.key) and not nulls and not more
        if kind not in _STATES_OF or not all(0 <= index < len(self.states) for index in (source, nulls, *more)):
            return False
        return (
            self.states[source][0] in (_STATES_OF[kind] or ("rows",))
            and self.states[nulls][0] == ("rows" if kind == "rows" else "nulls")
            and tuple([self.states[index][0] for index in more]) == _MORE_OF.get(kind, ())
        )


def _is_state(kind: str, of: str, limit: int) -> bool:
    if of not in TYPES or not (1 <= limit <= TOP_MAX if kind == "top" else limit == 0):
        return False
    return kind in ("nulls", "min", "max", "top") or (kind in ("sum", "squares", "products") and of not in _TEXTS)
