"""The in-memory view of a stream: the latest row of each key."""
