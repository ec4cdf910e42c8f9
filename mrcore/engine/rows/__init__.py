"""What native tasks do with rows: the pipeline of their steps, joins with broadcast tables, and grouping."""
