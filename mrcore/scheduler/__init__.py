"""The scheduler decides which task runs where and when.

It is a deterministic state machine that uses no clock, socket or file. :mod:`mrcore.executors` feeds it events and
executes its actions.

Read the modules in this order:

- State machines: ``task``, ``attempt``, ``stage``, ``job`` and ``worker``, built on :mod:`mrcore.base.states`.
- Interface: ``events`` (input), ``actions`` (output), ``spec`` (job descriptions) and ``config``.
- Durable state: ``records`` (journal entries), ``ledger``, ``stage_ledger`` and ``ledger_image`` (replay).
- Event handling: ``scheduler`` (the entry point) and ``core`` (the state that all handlers share).
- Policies: ``lifecycle`` (jobs and stages), ``placement``, ``speculation`` and ``waiting`` (why a job is stuck).
- Fault tolerance: ``leases`` and ``resumption`` (workers), ``failures`` and ``local_faults`` (attempts), ``losses``
  (outputs), ``verification`` and ``checkers`` (wrong results).
"""
