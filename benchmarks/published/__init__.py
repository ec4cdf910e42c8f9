"""The published benchmarks: what is measured, the results file, and the tables and charts that are made of it."""
