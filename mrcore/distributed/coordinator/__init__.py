"""The coordinator process of a cluster: its connections, state directory and metrics."""
