"""The invariants ("laws") that every simulation of :mod:`mrcore.testing.stories` must satisfy, one per module.

A violation aborts the simulation and is reported under the module's name. Start with ``laws`` (runs a seed under all
checkers), ``law`` (the base class) and ``model`` (a reference model of the scheduler).

- Results: ``same_output``, ``exact_counters``, ``committed_once``, ``ends_in_time``.
- Durability: ``journaled_first``, ``nothing_lost``, ``replay``.
- Leases and reconnection: ``fenced``, ``gives_up_first``, ``resumed_rightly``, ``ends_heard``.
- Failure handling: ``charged_rightly``, ``limits_kept``, ``waits_kept``, ``losers_cleared``, ``lost_for_a_reason``.
- Placement: ``fair_shares``, ``room`` (slot limits), ``slots_yielded``, ``options_followed``.
- Internal consistency: ``bookkeeping``, ``causes_first`` (timestamps).
"""
