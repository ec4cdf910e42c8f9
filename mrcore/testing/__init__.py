"""Test tools that ship with mrcore: a driver for streaming programs, conformance suites, and a cluster simulator.

- Testing a streaming program: ``stream_driver``, built on ``driven_plans``, ``driven_graph`` and ``driven_rows``.
- Conformance suites for extensions: ``source_contract``, ``sink_contract``, ``store_contract``, and
  ``executor_contract`` with its workload ``executor_work``.
- Deterministic simulation (``mrcore simulate``): ``world`` simulates time, network and disks; ``stories`` runs a
  cluster in that world; ``checkers`` holds the invariants that each run must satisfy.
- ``linearizability`` checks histories of concurrent client operations.
"""

from __future__ import annotations

_DEFINED_IN = {
    "SinkContract": "mrcore.testing.sink_contract",
    "SourceContract": "mrcore.testing.source_contract",
    **dict.fromkeys(("ReadOnlyStoreContract", "StoreContract"), "mrcore.testing.store_contract"),
    **dict.fromkeys(("StreamDriver", "stream_source"), "mrcore.testing.stream_driver"),
}
__all__ = sorted(_DEFINED_IN)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.testing.sink_contract import SinkContract as SinkContract
    from mrcore.testing.source_contract import SourceContract as SourceContract
    from mrcore.testing.store_contract import ReadOnlyStoreContract as ReadOnlyStoreContract
    from mrcore.testing.store_contract import StoreContract as StoreContract
    from mrcore.testing.stream_driver import StreamDriver as StreamDriver
    from mrcore.testing.stream_driver import stream_source as stream_source


def __getattr__(name: str) -> object:
    import importlib

    if name not in _DEFINED_IN:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(importlib.import_module(_DEFINED_IN[name]), name)
