"""Event time in batch jobs: ``process()``, joins by time, and rows that get their times or windows."""
