"""Runs jobs on Dask or Ray, which provide the slots for mrcore's own workers.

mrcore's coordinator runs in the driver, unlike in a standing cluster. An mrcore worker runs next to each worker of the
engine, and uses memory that the engine does not account for. These workers are started afresh for each run of a job.

Start with ``cluster``, which sets everything up, and ``pool``, the interface to an engine.

- In the driver: ``executor`` and ``resumable_executor`` run the job; ``nodes`` and ``relay`` manage the workers;
  ``worker_dialler`` and ``tunnel`` connect to them.
- Engine adapters: ``dask_pool`` and ``ray_pool``, selected by ``engines``.
- On each node: ``node_end`` starts the worker process, ``node_agent``; ``slot_gate`` and ``slots`` tie its attempts to
  the engine's slots; ``attempt_log`` preserves outputs for a resumed run.

Rejected alternatives:

- If the engine scheduled tasks, there would be three sets of retry rules to test.
- Attempts inside the engine's tasks could not be stopped, and a crash would kill the engine's worker.
- Messages through the engine would take two slow calls for each task. Connections are tunnelled through it only if
  necessary.
- A task of the engine for each attempt adds overhead, and one for each job starves other users.
- The engine's object store would spill outputs, and lose them with their owner.
- Ray's ``request_resources`` replaces the requests of other programs, and outlives a killed driver.

An autoscaler sees only the engine's tasks. So each pending task, up to 2,000, has a placeholder that no present node
may run. On Dask, a task without a slot marks each worker as busy until the job ends, because it may hold outputs.
"""
