"""The coordinator, which assigns attempts to workers, as a state machine without sockets, threads or a clock."""
