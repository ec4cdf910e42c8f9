"""The functions that create datasets, such as ``mr.read_csv()``.

- Files and Python objects: start at ``sources``. It uses ``reader_arguments`` (Polars arguments), ``followed_tables``
  (streams) and ``partitioned_rows`` (object stores). ``records`` and ``corpora`` read delimited records, whole files
  and WARC.
- Data frames and dicts: ``frames`` and ``frame_tables``.
- Kafka and other message sources: ``messages``, ``message_tables`` and ``avro_tables``.
- Sockets and standard input: ``listening``.

These modules validate arguments and build the leaf nodes of plans. File formats are implemented in
:mod:`mrcore.formats`, and streaming inputs in :mod:`mrcore.connectors`.
"""
