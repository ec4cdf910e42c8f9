"""Runs other programs as filters of lines inside a task, for ``mrcore streaming`` and ``pipe_through``."""
