"""The executor ``process``: runs the steps of a job in a pool of worker processes on this machine."""
