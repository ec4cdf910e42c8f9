"""Writes a part as a run file with one partition: elements, or lines with their keys, which can be merged by key."""

from __future__ import annotations

from mrcore.engine.parts import Part
from mrcore.storage.intermediate.runfile import RunWriter


class RunPart(Part):
    """Writes a run file of kind ``values`` from the blocks of :class:`mrcore.kernels.python.output.Output`."""

    _file: RunWriter

    def _open(self) -> None:
        self._file = self._opened.enter_context(
            RunWriter(
                self.path,
                1,
                kind="values",
                sync=self._sync,
                disk=self._disk,
                samples=self.target.samples,
                seed=self.target.seed,
            )
        )
        self._file.begin()

    def write(self, data: bytes | memoryview) -> None:
        """Appends a block of whole records."""
        self._file.block(data)

    def _finish(self) -> None:
        self._file.end(0, self.records)
        self.samples = self._file.samples
