"""Receives lines on a socket or standard input, and spools them to disk so that a stream can replay them.

Start with ``source`` and ``server``. The stream reads the spool through the same interface as
:mod:`mrcore.connectors.files`, but mrcore writes these files itself, so it need not detect rotation.

- Receiving: ``listener`` holds the settings, ``addresses`` opens the socket, ``connections`` has the state of each
  connection, and ``lines`` splits its bytes into lines.
- Storage: ``spool`` writes the files, ``spool_senders`` tracks where each sender resumes, and ``spooled`` reads the
  files as a partition.
"""
