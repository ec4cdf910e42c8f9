"""What a fenced block of a page can be, beside a script, a program or their output."""

from typing import NamedTuple


class How(NamedTuple):
    """What a block is."""

    action: str
    """save, append: it is the content of a file; not: it is not run; stream: it runs until it has written rows into a
    folder; shown: it is what a command prints."""
    what: str = ""  # the file or folder; or why it is not run; or what prints what is shown
    status: int = 0


NOT = "not"
HOSTS = "needs other machines: test_machines.py does it on this one"
ENGINES = "needs Dask and Ray: tests/distributed/dask_ray/test_dask_and_ray.py has them"
SERVERS = "needs servers: tests/stores/test_stream_guides.py has them"
