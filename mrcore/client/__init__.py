"""The HTTP client of ``mrcore serve``, used by ``mr.Client``, ``mrcore submit`` and ``mrcore jobs --server``.

Start with ``client``, which submits jobs, and ``handle``, which follows one. ``requests`` sends and retries requests,
``bundle`` and ``shipped`` zip a job's code and files, and ``links`` builds URLs for browsers.

The server is :mod:`mrcore.service`. Unlike it, this package needs no optional dependencies.
"""
