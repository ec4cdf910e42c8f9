"""Marks a file redirected to standard input as consumed after a job or command has read it."""

from __future__ import annotations

from mrcore.storage.inputs import standard_input
from mrcore.storage.inputs.mapped import STDIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.formats.discovery.inputs import Input


def consume_standard_input(inputs: Iterable[Input]) -> None:
    """Advances the file offset of standard input past the bytes read, if it is among ``inputs``.

    See :func:`mrcore.storage.inputs.standard_input.consume`.
    """
    whole_file = standard_input.proc_path()
    for source in inputs:
        if source.path == STDIN:  # read like a pipe, from an offset, so source.size covers at most a sample
            standard_input.consume()
        elif source.path == whole_file:
            standard_input.consume(source.size)
