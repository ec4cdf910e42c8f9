"""PostgreSQL as a sink: one transaction per epoch, with a cursor in the table ``mrcore_cursors``.

Start with ``sink``. Unlike :mod:`mrcore.connectors.kafka`, this package has no source.

- Connections: ``address`` parses the connection string, and ``session`` runs transactions under a watchdog.
- SQL: ``tables`` reads the catalog, ``column_types`` maps types, and ``statements`` builds the statements.
- Writing: ``copy_text`` prepares CSV for ``COPY``, ``cursors`` stores the cursor, and ``row_search`` finds the rows
  that the server refuses.
- Diagnostics: ``doctor`` has the checks of ``mrcore doctor``.
"""
