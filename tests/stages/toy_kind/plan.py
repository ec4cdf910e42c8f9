"""The reducer of the toy kind."""

from mrcore.stages.kind import DryRun, StageKind


class ReverseLines(StageKind, frozen=True):
    """Each task notes its start in the folder ``log``, which the test reads."""

    log: bytes
    folder = "toy"

    @property
    def method(self):
        return "reverse"

    def describe(self):
        return "reverse each line"

    def split_input(self, graph, index, source, inputs, split_bytes, slots):
        """Makes one task of each file, because the tasks cannot find the boundaries of splits."""
        return super().split_input(graph, index, source, inputs, 0, None)

    def dry_run(self, graph, index, sizing):
        return DryRun(", reversed", [])
