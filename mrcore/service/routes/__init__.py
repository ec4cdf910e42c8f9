"""The request handlers of the service. Each module covers one resource, and lists its endpoints in ``OPERATIONS``.

- Jobs: ``jobs`` (start here), ``tasks``, ``outputs``, and ``live`` for server-sent events.
- Other resources: ``streams``, ``views``, ``cluster``.
- The service itself: ``tokens``, ``health``, and ``pages`` for the dashboard and sign-in.

Handlers are thin wrappers around the components of :mod:`mrcore.service`. Their names and docstrings appear in the
OpenAPI document.
"""
