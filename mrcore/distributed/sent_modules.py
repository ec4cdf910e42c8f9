"""Users' modules on their way to workers on other machines.

The driver sends the files of all modules that it has loaded or that their functions import later, except those of
installed libraries, which each machine needs itself. A worker imports users' functions from the folders of the driver's
``sys.path`` as far as it sees the same files there. For the others, it makes folders of its own.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import re
import sys

import msgspec

from mrcore.engine.udf.later_imports import imported_later
from mrcore.engine.udf.module_files import checks_of_modules
from mrcore.errors import ProtocolError, shown
from mrcore.storage.filesystem.files import link_or_copy, writing
from mrcore.storage.inputs.blobs import name_of_file

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence


_SENT = re.compile(r'File "[^"\n]*/modules-[0-9a-f]{64}/')


class SentModule(msgspec.Struct, frozen=True, array_like=True):
    """The file of a module: a folder on the driver's ``sys.path``, the path from there, and the blob with the bytes."""

    place: bytes
    name: bytes
    blob: str
    size: int

    @property
    def is_here(self) -> bool:
        """Whether this machine sees the same file under the same path."""
        path = os.path.join(self.place, self.name)
        with contextlib.suppress(OSError):
            return os.path.getsize(path) == self.size and name_of_file(path) == self.blob
        return False


def modules_of(places: Iterable[bytes], blob_of: Callable[[bytes], tuple[str, int]]) -> tuple[SentModule, ...]:
    """Returns the users' modules that this process has loaded, and those that their functions import later.

    Args:
        places: where modules are imported from.
        blob_of: returns name and size of the blob with the bytes of a file.
    """
    folders = sorted({place.rstrip(b"/") + b"/" for place in places}, key=len, reverse=True)
    later = imported_later([os.fsdecode(folder) for folder in folders]) if folders else []
    found = []
    for path in sorted(map(os.fsencode, {**checks_of_modules(), **dict.fromkeys(later)})):
        place = next((folder for folder in folders if path.startswith(folder)), None)
        if place is not None:
            found.append(SentModule(place.rstrip(b"/"), path[len(place) :], *blob_of(path)))
    return tuple(found)


def place_modules(
    folder: bytes, places: Sequence[bytes], modules: Sequence[SentModule], path_of: Callable[[str], bytes]
) -> tuple[bytes, ...]:
    """Returns from where this machine imports users' modules, and makes the folders that it needs for that.

    Args:
        folder: the folders come here.
        places: those of the driver.
        modules: that the driver has sent.
        path_of: returns the path of a blob, which is here.
    """
    by_place: dict[bytes, list[SentModule]] = {}
    for module in modules:
        by_place.setdefault(module.place, []).append(module)
    found = []
    for place in places:
        some = by_place.get(place.rstrip(b"/"))
        if some is not None and not all(module.is_here for module in some):
            found.append(_copied(folder, place, some, path_of))
        elif os.path.exists(place):
            found.append(place)
    own = [os.fsencode(os.path.abspath(place)) for place in sys.path]
    return tuple(dict.fromkeys([*found, *own]))


def as_on_driver(traceback: str) -> str:
    """Returns a traceback with the driver's own paths of modules that it has sent."""
    return _SENT.sub('File "/', traceback)


def _copied(folder: bytes, place: bytes, modules: Sequence[SentModule], path_of: Callable[[str], bytes]) -> bytes:
    """Returns a folder with these files alone.

    A part of its path stands for what is in it. What follows is the driver's path, for :func:`as_on_driver`.
    """
    content = msgspec.msgpack.encode([(module.name, module.blob) for module in modules])
    root = os.path.join(folder, b"modules-" + hashlib.sha256(content).hexdigest().encode())
    target = os.path.normpath(os.path.join(root, place.lstrip(b"/")))
    if not (target + b"/").startswith(root + b"/"):
        raise ProtocolError(f"modules outside of their folder: {shown(place)}")
    with writing(target):
        for module in modules:
            path = os.path.normpath(os.path.join(target, module.name))
            if not path.startswith(target + b"/"):
                raise ProtocolError(f"a module outside of its folder: {shown(module.name)}")
            os.makedirs(os.path.dirname(path), 0o700, exist_ok=True)
            with contextlib.suppress(FileExistsError):
                link_or_copy(path_of(module.blob), path)
    return target
