"""Selects the adapter for Dask or Ray. Each needs its own optional dependency, which is loaded only from here."""

from __future__ import annotations

from mrcore.base.extras import install_advice
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.distributed.dask_ray.pool import ForeignPool
    from mrcore.plan.options import EnginePlace


def pool_of(place: EnginePlace) -> ForeignPool:
    """Returns the worker pool of the chosen engine, not yet connected.

    Raises:
        UsageError: the engine is not installed on this machine.
    """
    try:
        if place.engine == "dask":
            from mrcore.distributed.dask_ray.dask_pool import DaskPool

            return DaskPool(place.address, place.client)
        from mrcore.distributed.dask_ray.ray_pool import RayPool

        return RayPool(place.address)
    except ImportError as error:
        remedy = f"run {install_advice(place.engine)}, also on workers"
        raise UsageError(f"{place.engine.title()} is not installed: {error}: {remedy}") from error
