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

NAME_WIDTH_MIN = 10  # the minimum width to which a job's name is truncated on a narrow terminal
_COLOURS = {"succeeded": GREEN, "running": None, "failed": RED, "crashed": RED}


class JobRow(NamedTuple):
    """One row of the job list."""

    cells: tuple[str, ...]  # its ID, its state and further columns; the last one is its name
    inputs: Sequence[str]
    output: str
    files: int = 0  # the number of input files, or 0 if unknown


def print_jobs(head: Sequence[str], jobs: Sequence[JobRow]) -> None:
    """Prints a line for each job. On a narrow terminal, shortens job names and directories so that the inputs fit."""
    width = terminal_width()
    lines = _lines(head, jobs, None)
    if width is not None and (excess := max(map(len, lines)) - width) > 0:
        longest = max([len(job.cells[-1]) for job in jobs])
        lines = _lines(head, jobs, max(NAME_WIDTH_MIN, longest - excess))
    first, *rest = lines if width is None else [cut(line, width) for line in lines]
    write_out(first, *map(_coloured, rest, jobs), is_raw=True)


def _lines(headers: Sequence[str], jobs: Sequence[JobRow], name_width: int | None) -> list[str]:
    """Returns the lines of the job table. If ``name_width`` is given, truncates names to it and shortens paths."""
    rows = []
    for job in jobs:
        *cells, name = map(printable, job.cells)
        words = [path if name_width is None else _last_part(path) for path in job.inputs]
        if job.files > len(words):
            words.append(f"({job.files:,} files)")
        if job.output:
            words += ["-o", job.output]
        rows.append([*cells, cut(name, name_width or 2 * len(name)), printable(" ".join(words))])
    return table([*headers, "INPUTS"], rows)


def _last_part(path: str) -> str:
    """Returns ``path`` with a long directory prefix replaced by ``...``."""
    directory = os.path.dirname(path.rstrip("/"))
    return f"...{path[len(directory) :]}" if len(directory) > NAME_WIDTH_MIN else path


def _coloured(line: str, job: JobRow) -> str:
    """Returns a line with the job's state in colour, if colour is enabled."""
    state = job.cells[1].partition(" ")[0]
    job_id, separator, rest = line.partition(f"  {state}")
    return f"{job_id}  {painted(state, _COLOURS.get(state, YELLOW))}{rest}" if separator else line
