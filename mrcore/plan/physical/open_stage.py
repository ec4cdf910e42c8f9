"""A stage that is not complete yet, while :mod:`mrcore.plan.physical.lower` goes through a plan."""

from __future__ import annotations

from typing import NamedTuple

import msgspec

from mrcore.engine.row_spec import Grouping
from mrcore.plan.nodes import Hooks
from mrcore.plan.physical.stages import Call, Chain, Exchange, Fold, Source


class OpenStage(NamedTuple):
    """What the nodes so far make; the next one may add to it."""

    sources: tuple[Source, ...]
    exchange: Exchange | None = None
    fold: Fold | None = None
    after: Chain = Chain()
    native: bool = False
    top: int | None = None

    @property
    def grouping(self) -> Grouping | None:
        """What a native stage makes of rows, as :attr:`mrcore.plan.physical.stages.Stage.grouping`."""
        found = self.fold and self.fold.aggregate
        return found if isinstance(found, Grouping) else None

    def add(self, call: Call, hooks: Hooks) -> OpenStage:
        """Returns the stage with one more step at its end."""
        if self.exchange is not None:
            return self._replace(after=with_call(self.after, call, hooks))
        each = (msgspec.structs.replace(one, chain=with_call(one.chain, call, hooks)) for one in self.sources)
        return self._replace(sources=tuple(each))


def with_call(chain: Chain, call: Call, hooks: Hooks) -> Chain:
    """Returns a chain with one more step at its end."""
    return Chain((*chain.calls, call), chain.hooks if hooks == Hooks() else hooks)
