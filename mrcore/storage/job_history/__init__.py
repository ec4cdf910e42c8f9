"""The records of the jobs and streams that ran on this machine, which the command and the service show."""
