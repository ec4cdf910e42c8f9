"""Leaves a file that is standard input consumed when a job or a command has read it."""

from __future__ import annotations

from mrcore.storage.inputs import standard_input
from mrcore.storage.inputs.mapped import STDIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.formats.discovery.inputs import Input


def consume_standard_input(inputs: Iterable[Input]) -> None:
    """Calls :func:`mrcore.storage.inputs.standard_input.consume` if standard input is among the inputs that were
    read.
    """
    whole_file = standard_input.name_for_all()
    for source in inputs:
        if source.path == STDIN:  # read like a pipe, from an offset; its size is at most that of a sample
            standard_input.consume()
        elif source.path == whole_file:
            standard_input.consume(source.size)
