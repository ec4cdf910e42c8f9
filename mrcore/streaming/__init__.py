"""Streams: their planner, epochs, operators, state, workers, sinks and views, and the runner that drives them."""
