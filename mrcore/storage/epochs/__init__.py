"""The on-disk formats of streams: journal records, dead letters and output markers.

Start with ``epoch_records``, which defines the journal records for epochs and checkpoints. ``dead_letters`` writes the
file of skipped rows. ``stream_marker`` claims an output directory for one stream, and ``replaced`` locates output files
that were merged while a job was reading them.

:mod:`mrcore.storage.journals` stores the records as opaque bytes, and :mod:`mrcore.streaming` decides when to write
them.
"""
