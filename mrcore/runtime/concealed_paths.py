"""Keeps the values of columns out of the input paths that a finished output records in ``_identity``.

A Hive partition such as ``sender=ann@mill.org/`` is the value of a column, and so is every path if each file is a
document. The job may have dropped or masked that column. The output therefore records such a component of a path as a
digest, which is enough for a resuming run to recognize its own inputs.
"""

from __future__ import annotations

import functools

import msgspec
from xxhash import xxh3_64_intdigest

from mrcore.plan.physical.scans import RawDocuments

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.plan.physical.stages import StageGraph
    from mrcore.runtime.identity import Identity


def with_concealed_paths(identity: Identity, graph: StageGraph) -> Identity:
    """Returns the identity to store in a finished output."""
    if _reads_whole_files(graph):
        return _with_components(identity, _digest)
    has_partitions = any(b"=" in state.path for state in identity.inputs)
    return _with_components(identity, _concealed_partition) if has_partitions else identity


def with_revealed_paths(recorded: Identity, current: Identity, graph: StageGraph) -> Identity:
    """Returns a finished output's identity with the original of each digest that an input of ``current`` matches."""
    conceal = _digest if _reads_whole_files(graph) else _concealed_partition
    components = dict.fromkeys(component for state in current.inputs for component in state.path.split(b"/"))
    originals = {conceal(component): component for component in components}
    return _with_components(recorded, lambda component: originals.get(component, component))


def _reads_whole_files(graph: StageGraph) -> bool:
    return any(isinstance(read, RawDocuments) and read.reader == "read_documents" for read in graph.inputs)


def _with_components(identity: Identity, change: Callable[[bytes], bytes]) -> Identity:
    """Returns the identity with ``change`` applied to each component of the input paths."""
    change = functools.lru_cache(maxsize=64)(change)  # consecutive inputs share their directories
    inputs = [
        msgspec.structs.replace(state, path=b"/".join(map(change, state.path.split(b"/")))) for state in identity.inputs
    ]
    return msgspec.structs.replace(identity, inputs=tuple(inputs))


def _concealed_partition(component: bytes) -> bytes:
    column, sign, value = component.partition(b"=")
    return column + sign + _digest(value)


def _digest(text: bytes) -> bytes:
    return text if text in (b"", b".", b"..") else b"#%016x" % xxh3_64_intdigest(text)
