"""Opens the input of a reduce task: its partition of every run file, or a key range of that partition."""

from __future__ import annotations

import contextlib

from mrcore import resources
from mrcore.engine.shuffle.merging import Limits, Merging
from mrcore.engine.spec import RunSource
from mrcore.storage.intermediate.runfile import RunReader

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.spec import TaskSpec
    from mrcore.kernels.groupby.grouping import States

DESCRIPTORS_KEPT = 12  # descriptors reserved for uses other than run files, in addition to those already open


@contextlib.contextmanager
def open_merge(spec: TaskSpec, env: TaskEnv, memory: int, kind: str, states: States | None = None) -> Iterator[Merging]:
    """Yields the merge of a reduce task's runs, which uses at most ``memory`` bytes.

    Raises:
        CorruptionError, InputError: a run file is corrupt or missing.
    """
    source = spec.source
    assert isinstance(source, RunSource)
    limits = Limits(memory, max(2, resources.descriptors() - len(resources.open_files()) - DESCRIPTORS_KEPT))
    with Merging([], limits, env.output, kind=kind, disk=env.disk, states=states) as merging:
        for partition in range(source.whole) or (spec.partition,):
            merging.add(_run_files(source, env, partition), partition, source.keys)
        yield merging


def kind_of_runs(spec: TaskSpec, env: TaskEnv) -> str | None:
    """Returns the record kind that all of a task's run files share, or None if there is no file.

    Raises:
        CorruptionError, InputError: the first file is corrupt or missing.
    """
    source = spec.source
    assert isinstance(source, RunSource)
    paths = _run_files(source, env, 0 if source.whole else spec.partition)
    if not paths:
        return None
    with RunReader(paths[0]) as reader:
        return reader.kind


def _run_files(source: RunSource, env: TaskEnv, partition: int) -> tuple[bytes, ...]:
    """Returns the paths of a task's run files, in the order in which they are merged."""
    leading = [env.run_file(name, partition, source.keys) for name in source.names]
    trailing = [env.run_file(name, partition, source.keys) for name in source.behind]
    return (*leading, *env.runs, *trailing)
