"""The job service, ``mrcore serve``: an HTTP API, a job queue and a dashboard.

The service runs no tasks and no user code. It starts each job as a separate ``mrcore`` process, and then follows it
only through its history record. ``docs/internals/design/service.md`` gives the reasons.

Start with ``server``, which runs the service, ``parts``, which wires its components, and ``app``, which dispatches
requests to the handlers in ``routes``. ``static`` holds the dashboard.

- HTTP: ``operations``, ``openapi``, ``connections``, ``ranges``, ``refusal``, ``changes``. The API's types are in
  ``messages`` and ``*_messages``.
- Access control: ``gate``, ``access``, ``allowed``, ``allowed_servers``, ``option_paths``, ``output_checks``.
- Jobs: ``job_controller`` accepts them, ``command_line`` validates them, ``fair_queue`` orders them, and ``job_watch``
  starts and follows them. ``job_reading``, ``job_reports``, ``event_tail`` and ``attempt_*`` read their records,
  and ``store_probe`` looks at their outputs in stores.
- Streams: ``stream_controller`` and the other ``stream_*`` modules.
- Cluster and views: ``cluster_watch``, ``cluster_reading``, ``view_catalog``.
- State: ``settings``, ``state_folder``, ``database``, ``job_index``, ``bundles``, ``upkeep``.

:mod:`mrcore.client` is the matching client. Tasks on a cluster are scheduled by :mod:`mrcore.distributed`.
"""
