"""Map and reduce tasks that call Python functions."""
