"""Object stores and distributed file systems: inputs and outputs by URL (``docs/internals/design/stores.md``).

Start with ``base``, which defines the ``Store`` interface, and ``access``, through which the rest of mrcore calls it.

- Configuration: ``settings`` and ``client_options``.
- Requests: ``request_threads``, ``retries``, ``service_errors``, and the HTTP client in ``http_*``.
- Reading: ``object_reader`` and ``read_ahead``. Committing outputs: ``lease`` and ``copying``.
- S3: ``s3``, ``s3_*`` and ``aws_credentials``. ``machine_cache`` shares credentials and addresses among processes.
- Other stores: ``obstore_*`` (Google and Azure), ``hdfs``, ``web``, ``hub*`` (Hugging Face) and ``fsspec_*``.

Local files are handled by :mod:`mrcore.storage.filesystem`.
"""
