"""Runs a simulation under all invariant checkers: the entry point for ``mrcore simulate`` and the tests."""

from __future__ import annotations

from mrcore.scheduler import attempt, job, stage, task, worker
from mrcore.testing.checkers.bookkeeping import Bookkeeping
from mrcore.testing.checkers.causes_first import CausesFirst
from mrcore.testing.checkers.charged_rightly import ChargedRightly
from mrcore.testing.checkers.committed_once import CommittedOnce
from mrcore.testing.checkers.ends_heard import EndsHeard
from mrcore.testing.checkers.ends_in_time import EndsInTime
from mrcore.testing.checkers.exact_counters import ExactCounters
from mrcore.testing.checkers.fair_shares import FairShares
from mrcore.testing.checkers.fenced import Fenced
from mrcore.testing.checkers.gives_up_first import GivesUpFirst
from mrcore.testing.checkers.journaled_first import JournaledFirst
from mrcore.testing.checkers.law import BrokenLawError, Law
from mrcore.testing.checkers.limits_kept import LimitsKept
from mrcore.testing.checkers.losers_cleared import LosersCleared
from mrcore.testing.checkers.lost_for_a_reason import LostForAReason
from mrcore.testing.checkers.model import Model, ModelLaw
from mrcore.testing.checkers.nothing_lost import NothingLost
from mrcore.testing.checkers.options_followed import OptionsFollowed
from mrcore.testing.checkers.replay import Replay
from mrcore.testing.checkers.resumed_rightly import ResumedRightly
from mrcore.testing.checkers.room import WithinSlotLimit
from mrcore.testing.checkers.same_output import SameOutput
from mrcore.testing.checkers.slots_yielded import SlotsYielded
from mrcore.testing.checkers.waits_kept import WaitsKept
from mrcore.testing.stories import coordinator_node, fetching, ports, unauthenticated_peer, worker_node
from mrcore.testing.stories.story import play
from mrcore.testing.world import disk, network
from mrcore.testing.world.coverage import Coverage

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.testing.stories.story import Story
    from mrcore.testing.world.trace import Trace

LAWS: tuple[type[Law], ...] = (
    Bookkeeping,
    CommittedOnce,
    EndsInTime,
    Fenced,
    JournaledFirst,
    NothingLost,
    Replay,
    WithinSlotLimit,
    SameOutput,
    ExactCounters,
    GivesUpFirst,
    CausesFirst,
)
MODEL_LAWS: tuple[type[ModelLaw], ...] = (
    ChargedRightly,
    LimitsKept,
    WaitsKept,
    LosersCleared,
    OptionsFollowed,
    FairShares,
    ResumedRightly,
    EndsHeard,
    LostForAReason,
    SlotsYielded,
)
"""The checkers that consult the reference model, which must therefore see each event before they do."""


def try_seed(seed: int, trace: Trace | None = None) -> Story:
    """Simulates a seed under all invariant checkers, and returns the finished run.

    Raises:
        BrokenLawError: an invariant was violated, or the simulation raised any other exception.
    """
    try:
        model_laws = [law() for law in MODEL_LAWS]
        return play(seed, [Model(model_laws), *model_laws, *(law() for law in LAWS)], trace)
    except BrokenLawError:
        raise
    except coordinator_node.LostRecordsError as error:
        raise BrokenLawError("nothing_lost", str(error)) from error
    except Exception as error:  # any exception is a bug that must be reported with its seed
        raise BrokenLawError("never_raises", f"{type(error).__name__}: {error}") from error


def declared() -> Coverage:
    """Returns zeroed coverage counters for every kind of fault and every state transition of the scheduler."""
    kinds = {
        "clock": ("skew", "drift"),
        "coordinator": coordinator_node.KINDS,
        "disk": disk.KINDS,
        "fetch": fetching.KINDS,
        # Small simulations never have 64 MiB in flight in one direction; the network's own tests cover that.
        "network": tuple(kind for kind in network.KINDS if kind != "overflow"),
        "port": ports.KINDS,
        "shared": ("power_cut",),
        unauthenticated_peer.NODE: unauthenticated_peer.KINDS,
        "worker": worker_node.KINDS,
    }
    names = [f"{component}.{kind}" for component, component_kinds in kinds.items() for kind in component_kinds]
    tables = [kind.TABLE for kind in (attempt, job, stage, task, worker)]
    return Coverage([*names, *(f"row.{table.name}.{row.source}.{row.event}" for table in tables for row in table.rows)])
