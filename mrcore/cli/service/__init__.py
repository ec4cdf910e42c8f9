"""The commands for the job service: ``serve`` and ``submit``."""
