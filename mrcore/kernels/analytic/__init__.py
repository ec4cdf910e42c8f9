"""Window functions and as-of joins, on arrays that hold all rows of a task."""
