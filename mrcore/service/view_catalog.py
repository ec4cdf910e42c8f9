"""The views that ``--views`` names, open and by name. Views may come and go while the service runs.

The service reads them as any program does (:mod:`mrcore.views`): it maps files, and asks no stream.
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
"""How many questions may read many keys at a time. More would take the interpreter from those for one key."""


class ViewCatalog:
    """The open views, by name.

    Args:
        places: each is the folder of a view, or has such folders.
    """

    def __init__(self, places: Sequence[str]) -> None:
        self._places = [os.fsencode(place) for place in places]
        self._folders: dict[str, list[bytes]] = {}
        self._open: dict[str, ServedView] = {}
        self._threads = asyncio.Semaphore(THREADS)

    async def beside(self, work: Callable[[], T]) -> T:
        """Does what may take long on another thread."""
        async with self._threads:
            return await asyncio.to_thread(work)

    async def names(self) -> list[str]:
        """Looks for views anew, and returns their names in order."""
        folders = await asyncio.to_thread(folders_by_name, self._places)
        self._folders = folders
        self._open = {name: view for name, view in self._open.items() if folders.get(name) == [view.folder]}
        return sorted(folders)

    async def now(self, name: str) -> Moment:
        """Returns a view as it is now.

        Raises:
            Refusal: no view has this name, or several have.
            MrcoreError: it is damaged.
        """
        if (view := self._open.get(name)) is not None:
            with contextlib.suppress(InputError):  # somebody has removed it
                if (moment := view.now()).version.current.name == name:
                    return moment
        await self.names()
        return self.found(name)

    def found(self, name: str) -> Moment:
        """Returns the same of a view that :meth:`names` has just found."""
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
