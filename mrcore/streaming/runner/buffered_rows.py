"""Converts the rows buffered for a ``process()`` to the columns of an upgraded program, so that its state survives.

These rows lie within the last ``disorder`` interval. The old steps produced them, so any new column is null in them.
"""

from __future__ import annotations

import contextlib
import os

from msgspec.structs import replace

from mrcore.engine.keyed.event_queue import BLOCK_BYTES_MAX
from mrcore.engine.keyed.runs import ARRIVED, RunFile, RunFolder
from mrcore.engine.keyed.steps import LEFT, Process
from mrcore.kernels.streaming.event_records import with_columns
from mrcore.storage.filesystem.files import sync_file, writing
from mrcore.streaming.program import Keyed

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.formats.row_form import Column
    from mrcore.storage.epochs.epoch_records import StateRun
    from mrcore.streaming.program import Program


def columns_of_rows(program: Program, name: str) -> tuple[Column, ...] | None:
    """Returns an operator's input columns if it is a ``process()``, and otherwise None."""
    operator = program.named.get(name)
    is_process = isinstance(operator, Keyed) and isinstance(operator.step, Process)
    return operator.step.sides[LEFT].columns if isinstance(operator, Keyed) and is_process else None


def with_new_columns(run: StateRun, folder: bytes, old: tuple[Column, ...], new: tuple[Column, ...]) -> StateRun:
    """Returns a ``process()`` run converted to new columns. A run of buffered rows is rewritten to a new file."""
    file = RunFile(os.path.join(folder, run.file.encode()), is_named=True)
    if file.segment.partition != ARRIVED:
        return run
    path = b"%s-c.run" % os.path.splitext(file.path)[0]
    with contextlib.suppress(FileNotFoundError):  # left by a killed upgrade
        os.unlink(path)
    old_indexes = [old.index(column) if column in old else -1 for column in new]
    blocks = (with_columns(bytes(block), [column.type for column in old], old_indexes) for block in file.blocks())
    RunFolder(lambda: path, is_lasting=True).write(ARRIVED, blocks, BLOCK_BYTES_MAX)
    with writing(folder):
        sync_file(path)
        sync_file(folder)
    return replace(run, file=os.path.basename(path).decode())
