"""What datasets that never end need: their sinks and views, and the columns with which their streams resume."""
