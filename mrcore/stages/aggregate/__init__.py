"""Aggregations of rows: map tasks combine rows into groups, and reduce tasks merge the groups with equal keys."""
