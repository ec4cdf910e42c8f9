"""The driver side of a batch job: its stages, sinks, progress and trace. The worker side is :mod:`mrcore.engine`."""
