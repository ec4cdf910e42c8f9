"""The request handlers of the service. Each module covers one resource, and lists its endpoints in ``OPERATIONS``.

- Jobs: ``jobs`` (start here), ``tasks``, ``outputs``, ``reports``, and ``live`` for server-sent events.
- Other resources: ``streams``, ``views``, ``cluster``.
- The service itself: ``tokens``, ``health``, and ``pages`` for the dashboard and sign-in.

Handlers are thin wrappers around the components of :mod:`mrcore.service`. Their names and docstrings appear in the
OpenAPI document.

To add an operation, use ``list_audit`` in ``tokens`` as a model:

1. Write an ``async`` handler that takes a ``Call``, and optionally a ``query`` or ``body`` struct declared with
   ``forbid_unknown_fields=True``. The OpenAPI document is generated from the handler's annotations and docstring, so
   import the structs at run time and not just for type checking.
2. Never block the event loop. Access the database through ``mrcore/service/database.py``, and run other blocking work
   with ``asyncio.to_thread``.
3. If the handler changes something, record the change in the audit log within the same transaction, using ``audit`` in
   ``mrcore/service/access.py``. Make sure that a client can safely retry the request.
4. Add the HTTP method, the path and the required scope to the module's ``OPERATIONS``. An operation with the scope
   ``viewer`` must not change anything. If the module is new, add it to ``mrcore/service/app.py``.
"""
