"""Apache Arrow: loads pyarrow, converts its arrays and types, reads IPC files, and writes tables."""
