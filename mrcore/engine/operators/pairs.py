"""The reducer of a shuffle whose records are pairs of Python objects."""

from __future__ import annotations

import msgspec

from mrcore.engine.operators import Operator
from mrcore.engine.operators.user_functions import UserCalls, UserObject


class KeyOrder(msgspec.Struct, frozen=True, array_like=True):
    """How the keys of a secondary sort, which are tuples, are grouped and sorted.

    Attributes:
        grouping_fields: keys that agree in this many leading fields share a partition and a call of ``reduce``. With 0,
            the whole key must be equal.
        descending: for each leading field, whether it sorts in descending order.
    """

    grouping_fields: int = 0
    descending: tuple[bool, ...] = ()

    def __str__(self) -> str:
        texts = [f"grouping_fields={self.grouping_fields}"] if self.grouping_fields else []
        if fields := [field for field, descends in enumerate(self.descending) if descends]:
            texts.append(f"descending_fields={fields}")
        return ", ".join(texts)


class GroupPairs(Operator, msgspec.Struct, frozen=True, array_like=True):
    """Emits each key with its values, sorted by key. Without ``aggregate`` and ``combine``, all values are kept.

    Attributes:
        aggregate: a ``Builtin`` or ``PythonFunction`` that wraps an aggregate (:mod:`mrcore.engine.aggregates`).
        combine, reduce, setup, teardown: methods of a job class; see :class:`mrcore.plan.nodes.Group`.
        is_ungrouped: whether to emit the individual pairs, sorted by key, instead of groups.
        combines: whether map tasks also aggregate, as a combiner.
        order: the key order, if the job class declares one.
    """

    aggregate: Operator | None = None
    combine: UserObject | None = None
    reduce: UserObject | None = None
    setup: UserObject | None = None
    teardown: UserObject | None = None
    is_ungrouped: bool = False
    combines: bool = False
    order: KeyOrder = KeyOrder()

    @property
    def method(self) -> str:
        if self.combine is not None or self.reduce is not None:
            return "reduce"
        if self.aggregate is None:
            return "partition_by" if self.is_ungrouped else "group_by_key"
        return "reduce_by_key" if self.aggregate.calls_user else self.aggregate.method

    @property
    def shuffles_all_values(self) -> bool:
        """Whether there is no combiner, so that every value counted by the map tasks reaches the reduce tasks."""
        return self.aggregate is None and self.combine is None

    @property
    def calls_user(self) -> bool:
        if self.aggregate is not None and self.aggregate.calls_user:
            return True
        return any((self.combine, self.reduce, self.setup, self.teardown))

    @property
    def user_calls(self) -> UserCalls:
        return UserCalls(self.reduce, self.setup, self.teardown, method_arguments=4)

    def describe(self) -> str:
        return ", ".join(filter(None, (self._describe_values(), str(self.order))))

    def _describe_values(self) -> str:
        if self.is_ungrouped:
            return "pairs"
        if self.combine is not None or self.reduce is not None:
            return ", ".join([str(method) for method in (self.combine, self.reduce) if method is not None])
        return "all values" if self.aggregate is None else self.aggregate.describe()
