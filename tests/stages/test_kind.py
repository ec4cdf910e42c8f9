"""The defaults of ``StageKind`` follow a stage's exchange, and a kind without a known folder gets a clear error."""

import pytest

from mrcore import stages
from mrcore.plan.physical.outputs import Lines
from mrcore.plan.physical.scans import Text
from mrcore.plan.physical.stages import Exchange, Source, Stage, StageGraph
from mrcore.stages.kind import Partitioning, StageKind


class Plain(StageKind, frozen=True):
    def describe(self):
        return "plain"


def graph_with(exchange):
    return StageGraph((Stage((Source(Text(("in",))),), exchange, Plain(), emit=Lines()),), (0,))


@pytest.mark.parametrize(
    ("exchange", "partitions", "reduce"),
    [(None, 1, "plain"), (Exchange(), 1, "by key hash ▸ plain"), (Exchange("hash", 3), 3, "by key hash in 3 ▸ plain")],
)
def test_the_default_partitions_and_text_follow_the_exchange(exchange, partitions, reduce):
    graph = graph_with(exchange)
    assert Plain().partitioning(graph, 0, None, 2, in_process=False) == Partitioning(partitions)
    assert Plain().explain(graph, 0).reduce == reduce


def test_an_unknown_folder_is_named_with_a_remedy():
    with pytest.raises(ValueError, match=r"unknown kind of stage: 'x': set `folder`"):
        stages.load("x", "driver")
    with pytest.raises(ValueError, match=r"unknown kind of stage: '': set `folder`"):
        Plain().worker_modules(graph_with(None).stages[0])
