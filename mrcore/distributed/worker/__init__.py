"""The process of ``mrcore worker``: it runs attempts in child processes, and holds their outputs for others."""
