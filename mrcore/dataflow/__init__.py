"""The public Python API: lazy datasets, expressions, and classes with ``map`` and ``reduce``.

This package validates the user's arguments, builds logical plans and starts jobs. :mod:`mrcore.plan` defines, optimizes
and lowers the plans, and :mod:`mrcore.runtime` and :mod:`mrcore.streaming` run them. Start reading at ``dataset``.

Modules:

- Defining a job: ``dataset``, ``mapreduce`` and ``executors``.
- Running a job: ``running`` (``mr.run`` and ``mr.submit``), ``starting`` (batch jobs) and ``streams``.
- Outputs: ``sink``, ``external_sinks``, ``postgres_rows``, ``results`` and ``counting``.
- Shared by all public calls: ``arguments`` (validation) and ``lineage`` (retrying with wider inferred types).

Subpackages:

- ``readers``: the functions that create datasets, such as ``mr.read_csv()``.
- ``methods``: the implementations of the larger dataset methods, and grouped and windowed datasets.
- ``expr`` and ``namespaces``: column expressions, and their ``.str``, ``.dt``, ``.list`` and ``.struct`` methods.
- ``unbounded``: support for streams and materialized views.
- ``display``: previews for terminals and notebooks.
- ``diagnostics``: errors and warnings for common mistakes.
"""
