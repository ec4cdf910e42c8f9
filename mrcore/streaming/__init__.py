"""The stream engine: runs a dataset continuously, in micro-batches (epochs), with exactly-once output.

Start with ``program``, the operator graph that describes a stream, and ``epochs``, the commit protocol.

- ``planner`` lowers a logical plan to a program.
- ``runner`` is the coordinator's main loop, which carries out the decisions of the state machine in ``epochs``.
- ``worker`` reads partitions and feeds them to ``operators``, which keep their data in the structures of ``state``.
- ``inputs`` adapts followed files and ``listen()`` to the source interface.
- ``sinks`` commits each epoch's output, and ``view`` keeps the latest row of each key in memory.
- ``failover`` keeps the state in an object store, so that another machine can take over.
- ``conversion``, ``state_descriptions`` and ``step_text`` read and compare the state of earlier releases and programs.
  ``sources`` exists only for old pickles.

The rules of event time are in :mod:`mrcore.windowing`, and access to external systems is in :mod:`mrcore.connectors`.
"""
