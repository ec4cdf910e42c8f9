"""Checks and merges inputs that are already sorted, in one process: ``mrcore sort -c`` and ``-m``.

Inputs that exceed the limit on descriptors or the memory budget are merged in groups first. The results of one pass
share an unnamed temporary file, so nothing is left behind after a kill.
"""

from __future__ import annotations

import contextlib
import functools
import os
from typing import TYPE_CHECKING

from mrcore.kernels.shuffle.line_merge import first_disorder, merge_streams
from mrcore.resources import descriptors
from mrcore.storage.filesystem.files import reading, writing

if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
    from typing import IO

    from mrcore.formats.text.line_order import LineOrder

    Input = Callable[[], Iterable[bytes | memoryview]]

__all__ = ["first_disorder", "merge_sorted"]

_BLOCK_BYTES = 256 << 10  # the maximum bytes read from a file at a time
_INPUT_BYTES = 2 << 20  # assumed for an open input: a block, and the state of a decompressor
_DESCRIPTORS_RESERVED = 16  # for standard streams, the output, temporary files and imports


def merge_sorted(
    order: LineOrder, inputs: Sequence[Input], temp_dir: str | None = None, memory_bytes: int = 256 << 20
) -> Generator[bytes]:
    """Merges sorted inputs, and yields their lines in blocks. Equal lines keep the order of their inputs.

    Args:
        inputs: each function opens one input and returns its blocks. A generator is closed after use.
        temp_dir: used only if the inputs cannot all be open at once.
        memory_bytes: limits the inputs that are open at once. Each also holds its current line, of any length.

    Raises:
        BadRecordError: an input ends inside a fixed-size record.
        DiskFullError, OutputExistsError: the temporary file cannot be written.
    """
    fan_in = max(2, min(memory_bytes // _INPUT_BYTES, (descriptors() - _DESCRIPTORS_RESERVED) // 2))
    with contextlib.ExitStack() as stack:
        previous_pass = None
        while len(inputs) > fan_in:
            runs = stack.enter_context(contextlib.closing(_Runs(temp_dir)))
            groups = [inputs[start : start + fan_in] for start in range(0, len(inputs), fan_in)]
            inputs = [runs.write(_merge(order, group)) for group in groups]
            if previous_pass is not None:
                previous_pass.close()
            previous_pass = runs
        yield from _merge(order, inputs)


def _merge(order: LineOrder, inputs: Sequence[Input]) -> Generator[bytes]:
    """Opens all inputs and merges them in one pass, closing them afterwards."""
    with contextlib.ExitStack() as stack:
        streams = []
        for open_input in inputs:
            streams.append(blocks := open_input())
            if hasattr(blocks, "close"):
                stack.callback(blocks.close)
        yield from merge_streams(order, streams)


class _Runs:
    """Sorted runs, one after the other in an unnamed temporary file."""

    def __init__(self, temp_dir: str | None) -> None:
        import tempfile

        self._folder = os.fsencode(tempfile.gettempdir() if temp_dir is None else temp_dir)
        with writing(self._folder):
            self._file: IO[bytes] = tempfile.TemporaryFile(dir=self._folder, buffering=0)  # noqa: SIM115

    def write(self, blocks: Generator[bytes]) -> Input:
        """Appends a run, and returns a function that reads its blocks back."""
        start = self._file.tell()
        with contextlib.closing(blocks):
            for block in blocks:
                rest = memoryview(block)
                with writing(self._folder):
                    while rest:
                        rest = rest[self._file.write(rest) :]
        return functools.partial(self._read, start, self._file.tell())

    def close(self) -> None:
        self._file.close()

    def _read(self, start: int, end: int) -> Iterator[bytes]:
        with reading(self._folder):
            while start < end:
                block = os.pread(self._file.fileno(), min(_BLOCK_BYTES, end - start), start)
                if not block:
                    raise OSError("a temporary file is shorter than what was written to it")
                start += len(block)
                yield block
