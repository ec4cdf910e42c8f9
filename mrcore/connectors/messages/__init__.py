"""Reads any :class:`mrcore.StreamSource` of messages with offsets as the partitions of a stream."""
