"""The process of ``mrcore worker``: runs attempts in child processes, and serves their output."""
