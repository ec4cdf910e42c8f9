"""Lists the behaviors that a stream keeps if an earlier release started it, because its state and output reflect them.

Most of them are rewrites of the plan, which :mod:`mrcore.dataflow.unbounded.resumed_streams` applies at every start.
The rewriters are in ``legacy_steps``, ``legacy_expressions`` and ``legacy_folding``. No other module compares the
version with which a stream began. :mod:`mrcore.streaming.conversion` has another job: it converts stored bytes.

To add a behavior:

1. Raise ``VERSION`` in ``mrcore/streaming/runner/state_folder.py``, as for any stored format
   (``docs/internals/extending.md``), unless it was already raised since the last release.
2. Write a function that turns today's plan into the old one, in ``legacy_steps.py`` or ``legacy_expressions.py``.
3. Add a ``Behavior`` with the new version, that function, and a note that tells users how to get the new behaviour. Put
   it into ``BEFORE_COLUMNS`` or ``AFTER_COLUMNS``. If the difference is not in the plan, omit the function, and call
   the behaviour's ``applies_to`` where the difference arises.
4. Add a case to ``tests/compatibility/``, with a state that the last release has written.

Decide by the version, not by searching the text of the stored steps or program. If a rewrite needs more than the plan
holds, declare a field for it. A node's ``__dict__`` is lost whenever the node is rebuilt.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.base.notes import note
from mrcore.base.tuples import NamedTuple
from mrcore.errors import UsageError, shown
from mrcore.streaming.planner import legacy_expressions, legacy_folding, legacy_steps
from mrcore.streaming.planner.up_to_cut import with_close_delay
from mrcore.windowing.times import CLOSE_DELAY

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.plan.nodes import End
    from mrcore.streaming.planner.legacy_steps import StoredSink
    from mrcore.streaming.runner.state_folder import Identity


class Behavior(NamedTuple):
    """An old behavior.

    Attributes:
        changed_in: the first state version whose streams do not have it. None if streams of one version differ, so
            that only the rewriter can tell, from the stored program.
        rewrite: returns the plan of a sink with the old behavior. None if other code asks :meth:`applies_to`.
        note: what the user is told if the rewrite changes a plan's steps.
        ends_with_upgrade: a start with ``upgrade=True`` gives the stream the new behavior for good.
        may_not_fit: the rewrite raises ``UsageError`` for a program that has changed. All plans then stay as they are.
    """

    changed_in: int | None
    rewrite: Callable[[End, StoredSink], End] | None = None
    note: str = ""
    ends_with_upgrade: bool = False
    may_not_fit: bool = False

    def applies_to(self, identity: Identity, *, is_upgrade: bool = False) -> bool:
        """Returns whether a stored stream is old enough to have this behavior."""
        if self.ends_with_upgrade and is_upgrade:
            return False
        version = (self.ends_with_upgrade and identity.upgraded) or identity.first_version
        return self.changed_in is None or version < self.changed_in


# ---- rewrites of the plan

AGGREGATES_READ_KEYS = Behavior(
    changed_in=8,
    rewrite=lambda end, _: legacy_steps.with_former_plans(end),
    note="if a computed group key and an input column are both named 'v', aggregates such as mr.max('v') still read "
    "the key, as in the mrcore release that started this stream: to read the input column, use a new state and a new "
    "output",
)
LINES_AS_DICTS = Behavior(
    changed_in=None,
    rewrite=legacy_steps.with_lines_as_dicts,
    note="the stream still writes each line as a Python dict, because an older mrcore started it: to write text, use a "
    "new state and a new output",
)
UNFOLDED_DOTTED_I = Behavior(changed_in=7, rewrite=lambda end, _: legacy_folding.with_legacy_folding(end))
STORED_ENCODING = Behavior(changed_in=None, rewrite=legacy_steps.with_stored_encoding)
SESSIONS_WITHOUT_DELAY = Behavior(
    changed_in=5,
    rewrite=lambda end, stored: replace(end, input=with_close_delay(end.input, close_delay_of(stored.identity))),
    note="the stream keeps the session rule of the older mrcore release that started it, so a row exactly one gap "
    "after the previous row may start a new session: to merge such sessions, use a new state and a new output",
)
ZERO_GRACE_BY_DEFAULT = Behavior(changed_in=8, rewrite=legacy_steps.without_zero_grace, ends_with_upgrade=True)
DAYS_OF_24_HOURS = Behavior(
    changed_in=8,
    rewrite=lambda end, _: replace(end, input=legacy_expressions.with_legacy_periods(end.input)),
    ends_with_upgrade=True,
)
UNROUNDED_LITERALS = Behavior(
    changed_in=7,
    rewrite=lambda end, _: legacy_expressions.with_unrounded_literals(end),
    note="the stream still compares float32 with unrounded literals, because an older mrcore started it: to round the "
    "literals to float32 first, use a new state",
)
TIMES_COMPARED_AS_TEXT = Behavior(
    changed_in=7,
    rewrite=lambda end, stored: legacy_expressions.with_legacy_comparisons(end, stored.identity.steps),
    note="the stream compares times as text, because an older mrcore started it: to compare them as times, use a new "
    "state and a new output",
)
NO_LOGICAL_TYPES = Behavior(
    changed_in=5,
    rewrite=lambda end, stored: legacy_expressions.with_legacy_expressions(
        end, None if stored.is_upgrade else stored.identity.steps
    ),
    note="the stream keeps the expressions of the older mrcore release that started it, so durations have no units, "
    "casts have no range checks, and map_batches() loses nested types: to get these features, use a new state and a "
    "new output",
    may_not_fit=True,
)

BEFORE_COLUMNS = (
    AGGREGATES_READ_KEYS,  # first, because it recognizes the steps as they were planned
    LINES_AS_DICTS,
    UNFOLDED_DOTTED_I,
    STORED_ENCODING,
    SESSIONS_WITHOUT_DELAY,
    ZERO_GRACE_BY_DEFAULT,
    DAYS_OF_24_HOURS,
)
"""The rewrites that precede ``original_columns``, in order."""
AFTER_COLUMNS = (UNROUNDED_LITERALS, TIMES_COMPARED_AS_TEXT, NO_LOGICAL_TYPES)
"""The rewrites that follow it, because they remove conversions that fitting the steps to the columns adds."""

# ---- behaviors that other code asks for

UNPARSED_TEXT = Behavior(changed_in=3)
"""A step that needs numbers does not parse a column of text."""
NO_STORED_SCHEMA = Behavior(changed_in=3)
"""The state has no schema for a file source, only the columns that the program reads."""
FIELDS_AS_TEXT = Behavior(changed_in=8)
"""Nested fields have their JSON types. An upgrade keeps this, because its replay and the state's keys have them."""
LATEST_IS_HIGH_WATERMARK = Behavior(changed_in=8, ends_with_upgrade=True)
"""A Kafka source with ``start="latest"`` starts at the high watermark."""

# Two more behaviors have no entry, because ``resumed_streams.code_of`` sees them only when it compiles the plan: a
# source that is read as raw text instead of rows, and ``extract`` that runs in Python.


def close_delay_of(identity: Identity) -> int:
    """Returns the close delay of a stream's sessions; see :data:`mrcore.windowing.times.CLOSE_DELAY`."""
    return 0 if SESSIONS_WITHOUT_DELAY.applies_to(identity) and "window(Sessions(" in identity.steps else CLOSE_DELAY


def with_behavior(behavior: Behavior, ends: Sequence[End], sinks: Sequence[StoredSink], state: bytes) -> Sequence[End]:
    """Returns the plans of a stream's sinks with an old behavior, if the stream has it, and prints its note."""
    assert behavior.rewrite is not None
    if not behavior.applies_to(sinks[0].identity, is_upgrade=sinks[0].is_upgrade):
        return ends
    try:
        rewritten = [behavior.rewrite(end, sink) for end, sink in zip(ends, sinks, strict=True)]
    except UsageError:
        if behavior.may_not_fit:  # the program needs an upgrade, or has had one
            return ends
        raise
    if behavior.note and any(new.input != old.input for new, old in zip(rewritten, ends, strict=True)):
        note(f"{shown(state)}: {behavior.note}")
    return rewritten
