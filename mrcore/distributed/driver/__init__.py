"""The driver's side of a cluster: submits the steps of a job, and collects their output.

It runs in the user's process. Scheduling is left to :mod:`mrcore.distributed.coordinator`. Start with ``executor``,
which runs on the job's thread, and ``driver_job``, its counterpart on the event loop.

- Connecting: ``cluster_place``, ``driver_link`` and ``opening``.
- Submitting: ``task_packer``, ``submissions``, and ``second_half`` (starts reduce tasks early).
- Results: ``arriving_outputs``, ``job_runs`` (resuming) and ``checked_jobs`` (result verification).
- Requests outside of a job: ``question``, ``input_finder`` and ``worker_wait``.
"""
