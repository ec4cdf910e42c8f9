"""Opens and caches the views under ``--views`` by name. Views may be added or removed while the service runs.

The service reads them like any other program (:mod:`mrcore.views`): it maps their files, and contacts no stream.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
from typing import TypeVar

from mrcore.errors import InputError, did_you_mean, shown
from mrcore.service.refusal import Refusal
from mrcore.views.queries import folders_by_name
from mrcore.views.reader import ServedView

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.views.moment import Moment

T = TypeVar("T")
THREADS = 2
"""The limit on concurrent multi-key queries. More would starve single-key lookups of the GIL."""


class ViewCatalog:
    """The open views, by name.

    Args:
        places: view directories, or directories that contain them.
    """

    def __init__(self, places: Sequence[str]) -> None:
        self._places = [os.fsencode(place) for place in places]
        self._folders: dict[str, list[bytes]] = {}
        self._open: dict[str, ServedView] = {}
        self._threads = asyncio.Semaphore(THREADS)

    async def run_in_thread(self, work: Callable[[], T]) -> T:
        """Runs a slow query on a thread, at most ``THREADS`` at a time, and returns its result."""
        async with self._threads:
            return await asyncio.to_thread(work)

    async def names(self) -> list[str]:
        """Rescans the directories for views, and returns their sorted names."""
        folders = await asyncio.to_thread(folders_by_name, self._places)
        self._folders = folders
        self._open = {name: view for name, view in self._open.items() if folders.get(name) == [view.folder]}
        return sorted(folders)

    async def now(self, name: str) -> Moment:
        """Returns the current snapshot of a view, rescanning the directories if it is not open.

        Raises:
            Refusal: no view has this name, or several have.
            MrcoreError: the view is corrupt.
        """
        if (view := self._open.get(name)) is not None:
            with contextlib.suppress(InputError):  # it has been removed
                if (moment := view.now()).version.current.name == name:
                    return moment
        await self.names()
        return self.open_scanned(name)

    def open_scanned(self, name: str) -> Moment:
        """Returns the current snapshot of a view from the last :meth:`names` scan, without rescanning."""
        folders = self._folders.get(name, [])
        if not folders:
            remedy = "list the views" if self._places else "start the service with --views DIR"
            raise Refusal(404, "no_view", f"no view {name[:200]}{did_you_mean(name[:200], self._folders, remedy)}")
        if len(folders) > 1:
            where = ", ".join(map(shown, folders))
            raise Refusal(409, "several_views", f"duplicate view name: {where}: rename one of them")
        if name not in self._open:
            self._open[name] = ServedView(folders[0])
        return self._open[name].now()
