"""The table of ``mrcore jobs list``, for the jobs of this machine and for those of a service."""

from __future__ import annotations

import os

from mrcore.base.tuples import NamedTuple
from mrcore.cli.printing.colour import GREEN, RED, YELLOW, painted
from mrcore.cli.printing.output import write_out
from mrcore.cli.printing.tables import table
from mrcore.dataflow.display.terminal_table import cut, printable, terminal_width

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

WHAT_MIN = 10  # cells, to which a narrow terminal shortens the name of a job
_COLOURS = {"succeeded": GREEN, "running": None, "failed": RED, "crashed": RED}


class Listed(NamedTuple):
    """A job in the table."""

    cells: tuple[str, ...]  # its ID, its state and further columns; the last one is its name
    inputs: Sequence[str]
    output: str
    files: int = 0  # that it reads; 0: unknown


def print_jobs(head: Sequence[str], jobs: Sequence[Listed]) -> None:
    """Prints a line for each job. If a terminal is too narrow, names and folders make room for the inputs."""
    width = terminal_width()
    lines = _lines(head, jobs, None)
    if width is not None and (excess := max(map(len, lines)) - width) > 0:
        longest = max([len(job.cells[-1]) for job in jobs])
        lines = _lines(head, jobs, max(WHAT_MIN, longest - excess))
    first, *rest = lines if width is None else [cut(line, width) for line in lines]
    write_out(first, *map(_coloured, rest, jobs), is_raw=True)


def _lines(head: Sequence[str], jobs: Sequence[Listed], what_max: int | None) -> list[str]:
    rows = []
    for job in jobs:
        *cells, what = map(printable, job.cells)
        words = [path if what_max is None else _last_part(path) for path in job.inputs]
        if job.files > len(words):
            words.append(f"({job.files:,} files)")
        if job.output:
            words += ["-o", job.output]
        rows.append([*cells, cut(what, what_max or 2 * len(what)), printable(" ".join(words))])
    return table([*head, "INPUTS"], rows)


def _last_part(path: str) -> str:
    folder = os.path.dirname(path.rstrip("/"))
    return f"...{path[len(folder) :]}" if len(folder) > WHAT_MIN else path


def _coloured(line: str, job: Listed) -> str:
    """Returns a line with its state in colour, if colour is wanted."""
    state = job.cells[1].partition(" ")[0]
    identity, found, rest = line.partition(f"  {state}")
    return f"{identity}  {painted(state, _COLOURS.get(state, YELLOW))}{rest}" if found else line
