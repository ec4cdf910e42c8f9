"""The other engines that can run jobs. Each needs an extra of its own, which is imported only here."""

from __future__ import annotations

from mrcore.base.extras import install_advice
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.distributed.dask_ray.pool import ForeignPool
    from mrcore.plan.options import EnginePlace


def pool_of(place: EnginePlace) -> ForeignPool:
    """Returns the workers of an engine. Nobody has connected to it yet.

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
