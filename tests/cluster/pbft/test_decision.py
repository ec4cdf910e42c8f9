"""What a new view begins with, from view changes that are written down here."""

import pytest

from mrcore.cluster.pbft.config import PbftConfig
from mrcore.cluster.pbft.decision import Decision, decide
from mrcore.cluster.pbft.messages import NULL, ViewChange

CONFIG = PbftConfig(interval=4)
A = b"a" * 32
B = b"b" * 32
ROOT = b"r" * 32
NOTHING = ViewChange(0, ((0, NULL),), (), ())


def voted(digest, view, at=1, *, is_prepared=True, stable=0, checkpoints=((0, NULL),)):
    """The view change of somebody who has voted for a batch."""
    vote = ((at, digest, view),)
    return ViewChange(stable, checkpoints, vote if is_prepared else (), vote)


@pytest.mark.parametrize(
    ("changes", "digests"),
    [
        ([NOTHING] * 3, ()),
        ([voted(A, 0), voted(A, 0), NOTHING], (A,)),
        ([voted(A, 0), voted(A, 0, is_prepared=False), NOTHING], (A,)),
        ([voted(A, 0), NOTHING, NOTHING], None),  # nobody honest may have it, and it may be final: wait for the fourth
        ([voted(A, 0), NOTHING, NOTHING, NOTHING], (NULL,)),
        ([voted(A, 0), voted(A, 0), voted(B, 1)], None),  # B may be final, since view 1
        ([voted(A, 0), voted(B, 1, is_prepared=False), voted(B, 1)], (B,)),
        ([voted(A, 0, at=2), voted(A, 0, at=2), NOTHING], (NULL, A)),
        ([voted(NULL, 3), voted(NULL, 3), NOTHING], (NULL,)),  # an empty place may be final, too
        ([voted(A, 0, at=1 << 60), NOTHING, NOTHING], ()),  # a liar names what nobody can have
    ],
)
def test_a_view_change_keeps_each_possibly_committed_batch(changes, digests):
    assert decide(changes, CONFIG) == (None if digests is None else Decision(0, NULL, digests))


def test_a_view_begins_after_a_checkpoint_that_an_honest_replica_has():
    late = ViewChange(4, ((4, ROOT),), (), ())
    has_both = ViewChange(0, ((0, NULL), (4, ROOT)), (), ())
    assert decide([late, has_both, NOTHING], CONFIG) == Decision(4, ROOT, ())
    assert decide([late, NOTHING, NOTHING], CONFIG) is None, "one alone may lie, and those behind it are too few"
    assert decide([late, NOTHING, NOTHING, NOTHING], CONFIG) == Decision(0, NULL, ())


def test_a_place_is_looked_up():
    decision = Decision(4, ROOT, (A, B))
    assert [decision.digest_at(at) for at in (4, 5, 6, 7)] == [None, A, B, None]
