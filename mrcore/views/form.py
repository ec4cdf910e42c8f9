"""The schema of a view, including how the values of one key from several parts are combined."""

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
"""For each kind of result, the kinds of aggregate state that may be its first input."""
# For each kind of result, the kinds of the additional states that it needs
_MORE_OF = {
    "variance": ("squares",), "deviation": ("squares",), "correlation": ("sum", "squares", "squares", "products"),
}  # fmt: skip
_TEXTS = ("string", "binary", "json")


class Form(msgspec.Struct, frozen=True, omit_defaults=True):
    """The schema of a view. Parts can be merged only if their forms are equal.

    Attributes:
        kind: ``counts`` for word counts, which are added; ``groups`` for aggregate states, which are merged and then
            finalized; ``rows`` or ``pairs`` for final values, of which the newest wins.
        columns: the name and type of each column.
        key: the key columns.
        least: for counts, the smallest count that is visible.
        states: for groups, each state's kind, type and number of values (``csrc/aggregates/mr_state.h``).
        results: for groups, how each column is computed: its kind, its state, the state that counts its nulls, and
            further states (``csrc/groupby/mr_result.h``).

    Raises:
        ValueError: the fields are inconsistent. Native code relies on this check.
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
        if self.kind == "groups" and not (self._has_valid_states() and all(map(self._is_valid_result, self.results))):
            raise ValueError("invalid aggregates")

    @property
    def is_added(self) -> bool:
        """Whether each part holds a partial aggregate of a key, rather than its complete value."""
        return self.kind in ("counts", "groups")

    def _has_valid_states(self) -> bool:
        """Returns whether there is one result per column, and the states are valid and start with the row count."""
        return (
            len(self.results) == len(self.columns) > 0
            and 0 < len(self.states) <= 8 * COLUMNS_MAX
            and self.states[0][0] == "rows"
            and all(_is_valid_state(*state) for state in self.states[1:])
        )

    def _is_valid_result(self, result: tuple[str, int, int, tuple[int, ...]]) -> bool:
        """Returns whether a result refers to an existing key column, or to states of the kinds that it needs."""
        kind, source, nulls, extra_states = result
        if kind == "key":
            return 0 <= source < len(self.key) and not nulls and not extra_states
        if kind not in _STATES_OF or not all(0 <= index < len(self.states) for index in (source, nulls, *extra_states)):
            return False
        return (
            self.states[source][0] in (_STATES_OF[kind] or ("rows",))
            and self.states[nulls][0] == ("rows" if kind == "rows" else "nulls")
            and tuple([self.states[index][0] for index in extra_states]) == _MORE_OF.get(kind, ())
        )


def _is_valid_state(kind: str, value_type: str, limit: int) -> bool:
    """Returns whether views support an aggregate state of this kind, value type and number of values."""
    if value_type not in TYPES or not (1 <= limit <= TOP_MAX if kind == "top" else limit == 0):
        return False
    return kind in ("nulls", "min", "max", "top") or (
        kind in ("sum", "squares", "products") and value_type not in _TEXTS
    )
