"""The sources and sinks of streams."""
