"""Reports a batch job's progress on a terminal, in a notebook and in the job history.

Start with ``meter``, which turns job events into progress figures.

- Display: ``status_line`` (terminals) and ``notebook_bar`` (Jupyter).
- History: ``history_writer`` records the events, ``recorded_plan`` summarizes the plan, and ``usage`` samples CPU time
  and memory.

:mod:`mrcore.runtime.trace` exports the same events to a trace collector.
"""
