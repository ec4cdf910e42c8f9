"""The write-ahead journal from which coordinators and streams recover.

Start with ``journal``, which has the API and the durability guarantees. ``journal_file`` defines the format,
``journal_generation`` writes one file, and ``journal_replay`` reads it back. ``disk`` is the interface to the file
system, which ``memory_disk`` also implements. ``clock_file`` persists the hybrid logical clock.

Records are opaque bytes here. :mod:`mrcore.storage.epochs` defines the records of streams.
"""
