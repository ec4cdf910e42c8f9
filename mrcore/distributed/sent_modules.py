"""Ships the user's modules to workers on other machines.

The driver sends the file of every module that it has loaded, or that their functions import lazily. Installed libraries
are not sent: each machine needs its own. A worker imports from a directory on the driver's ``sys.path`` if it sees the
same files there. Otherwise it builds a local copy of that directory from the files sent.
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


_COPIED_MODULE_PREFIX = re.compile(r'File "[^"\n]*/modules-[0-9a-f]{64}/')


class SentModule(msgspec.Struct, frozen=True, array_like=True):
    """A module file that the driver sends to workers.

    Attributes:
        place: a directory on the driver's ``sys.path``.
        name: the file's path relative to that directory.
        blob, size: the name and size of the blob with the file's contents.
    """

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


def modules_of(import_paths: Iterable[bytes], blob_of: Callable[[bytes], tuple[str, int]]) -> tuple[SentModule, ...]:
    """Returns the user modules that this process has loaded or that their functions import lazily.

    Args:
        import_paths: the directories from which modules are imported.
        blob_of: returns the name and size of the blob with a file's contents.
    """
    directories = sorted({root.rstrip(b"/") + b"/" for root in import_paths}, key=len, reverse=True)
    lazy_imports = imported_later([os.fsdecode(directory) for directory in directories]) if directories else []
    modules = []
    for path in sorted(map(os.fsencode, {**checks_of_modules(), **dict.fromkeys(lazy_imports)})):
        root = next((directory for directory in directories if path.startswith(directory)), None)
        if root is not None:
            modules.append(SentModule(root.rstrip(b"/"), path[len(root) :], *blob_of(path)))
    return tuple(modules)


def place_modules(
    directory: bytes, driver_paths: Sequence[bytes], modules: Sequence[SentModule], path_of: Callable[[str], bytes]
) -> tuple[bytes, ...]:
    """Returns the import path for user modules on this machine, creating local copies of directories as needed.

    Args:
        directory: where the copies are created.
        driver_paths: the driver's import path.
        modules: the modules that the driver sent.
        path_of: returns the local path of a blob. All blobs must have been downloaded.
    """
    by_import_path: dict[bytes, list[SentModule]] = {}
    for module in modules:
        by_import_path.setdefault(module.place, []).append(module)
    import_paths = []
    for import_path in driver_paths:
        path_modules = by_import_path.get(import_path.rstrip(b"/"))
        if path_modules is not None and not all(module.is_here for module in path_modules):
            import_paths.append(_copy_modules(directory, import_path, path_modules, path_of))
        elif os.path.exists(import_path):
            import_paths.append(import_path)
    local_paths = [os.fsencode(os.path.abspath(import_path)) for import_path in sys.path]
    return tuple(dict.fromkeys([*import_paths, *local_paths]))


def as_on_driver(traceback: str) -> str:
    """Returns a traceback in which the paths of copied modules are replaced by their paths on the driver."""
    return _COPIED_MODULE_PREFIX.sub('File "/', traceback)


def _copy_modules(
    directory: bytes, driver_path: bytes, modules: Sequence[SentModule], path_of: Callable[[str], bytes]
) -> bytes:
    """Creates a directory that contains only the given modules, and returns its path.

    The path is ``directory/modules-HASH/driver_path``. The hash identifies the contents, and the suffix lets
    :func:`as_on_driver` recover the driver's path.
    """
    content = msgspec.msgpack.encode([(module.name, module.blob) for module in modules])
    root = os.path.join(directory, b"modules-" + hashlib.sha256(content).hexdigest().encode())
    target = os.path.normpath(os.path.join(root, driver_path.lstrip(b"/")))
    if not (target + b"/").startswith(root + b"/"):
        raise ProtocolError(
            f"the driver sent an import path that points outside of the module directory: {shown(driver_path)}"
        )
    with writing(target):
        for module in modules:
            path = os.path.normpath(os.path.join(target, module.name))
            if not path.startswith(target + b"/"):
                raise ProtocolError(
                    f"the driver sent a module path that points outside of its directory: {shown(module.name)}"
                )
            os.makedirs(os.path.dirname(path), 0o700, exist_ok=True)
            with contextlib.suppress(FileExistsError):
                link_or_copy(path_of(module.blob), path)
    return target
