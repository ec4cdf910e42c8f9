"""Finds the objects that a URL stands for: one object, those under a prefix, or those that a pattern matches.

The rules are those of local paths (:mod:`mrcore.formats.discovery.inputs`, :mod:`mrcore.formats.discovery.patterns`). A
pattern is listed level by level, the folders of a level in parallel, and ``**`` by one deep listing. Only an empty
object costs a request, because a listing may show the marker ``d/`` of a folder as an empty ``d``.
"""

from __future__ import annotations

import fnmatch
import glob
import re

from mrcore.base.urls import StoredObject, split_url
from mrcore.errors import InputError, StoreUnavailableError, shown, suppress_unless_outage
from mrcore.formats.discovery.skipping import INCLUDE, TABLE_LOGS, format_by_log, tell_versioned
from mrcore.formats.discovery.unfinished_output import unfinished
from mrcore.storage.inputs.remote_files import remember_object
from mrcore.storage.stores import access
from mrcore.storage.stores.base import Store
from mrcore.storage.stores.lease import NAME as LEASE
from mrcore.storage.stores.lease import leases_in
from mrcore.storage.stores.request_threads import in_parallel

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from mrcore.formats.discovery.paths import Paths
    from mrcore.formats.discovery.skipping import Skipping

_OF_WORK = rf"{LEASE}|[0-9a-f]{{32}}/|\..*\.mrcore"
_ODD_KEY = r"/\.{0,2}(?:/|$)|[\0-\x1f\x7f]"
_FOLDERS_MAX = 32  # in which the log of a table, or the lease of a job, is looked for
_LOG_NAMES = 1000  # one request


class ObjectListing:
    """What has been asked of stores. It asks nothing twice, so all users of one listing see the same versions.

    Args:
        signs: names by which a folder is known to be mrcore's output.
        extras: names that are not data in such a folder.
    """

    def __init__(self, signs: Iterable[bytes], extras: Iterable[bytes]) -> None:
        access.refresh()
        self._signs, self._extras = [{name.decode() for name in names} for names in (signs, extras)]
        self._heads: dict[str, StoredObject | InputError | None] = {}
        self._levels: dict[str, dict[str, StoredObject]] = {}  # by folder and name; those of folders end with a slash
        self._stems: dict[str, str] = {}  # of the levels that have only some names
        self._whole: set[str] = set()  # folders whose subfolders are all known, too

    def look_up(self, urls: Iterable[str]) -> None:
        """Finds out in parallel which of the URLs name objects."""

        def head(url: str) -> StoredObject | InputError | None:
            try:
                return access.head(url)
            except StoreUnavailableError:
                raise
            except InputError as error:
                return error  # the rights may allow a listing, whose answer also explains more

        wanted = [url for url in dict.fromkeys(urls) if url not in self._heads and _may_be_object(url)]
        self._heads.update(zip(wanted, in_parallel(head, wanted), strict=True))

    def named(self, url: str) -> StoredObject | None:
        """Returns the object with exactly this URL, if there is one, and it is not the empty marker of a folder."""
        self.look_up([url])
        if not isinstance(found := self._heads.get(url), StoredObject):
            return None
        if not found.size and access.store_of(url).can_list:
            with suppress_unless_outage(InputError):  # the rights may allow no listing
                self._load([f"{url}/"], deep=True)
        return None if not found.size and self._levels.get(f"{url}/") else found

    def all_named(self, urls: Sequence[str]) -> list[StoredObject]:
        """Returns the objects that any of the URLs name, with one round of requests."""
        self.look_up(urls)
        return [one for url in dict.fromkeys(urls) if isinstance(one := self._heads.get(url), StoredObject)]

    def listed(self, url: str, skipping: Skipping) -> list[StoredObject]:
        """Returns the objects of a folder or a pattern, ordered by their URLs.

        Raises:
            InputError: there are none, or they are the output of an unfinished job.
        """
        folder = url.removesuffix("/") + "/"
        before = skipping.count
        is_pattern = glob.has_magic(split_url(url)[1])
        can_list = access.store_of(url).can_list
        found: dict[StoredObject, None] = {}
        with skipping.looking_at(self._names, self._markers):
            if can_list and (not is_pattern or "[" in url):  # brackets may be a part of a name
                self._load([folder], deep=True)
                found = dict.fromkeys(self._walk(folder, skipping))
            is_folder = bool(self._levels.get(folder))
            if can_list and is_pattern and not is_folder:
                found = dict.fromkeys(self._matches(url, skipping))
        _check_keys(found)
        if can_list:
            self._check_finished(found)
        self.look_up([one.url for one in found if not one.size])
        if (objects := [one for one in found if one.size or self._heads[one.url]]) or is_folder:
            return sorted(objects)
        if isinstance(error := self._heads.get(url), InputError):
            raise error
        if not can_list:
            how = "name each file, as this store has no listings" if "*" in url or url == folder else "check the URL"
            raise InputError(f"cannot read: {shown(url)}: not found: {how}")
        if not is_pattern:
            raise InputError(f"cannot read: {shown(url)}: no such object or prefix: check the URL")
        but = f" except those skipped as not data: add {INCLUDE}" if skipping.count > before else ""
        raise InputError(f"no input: {shown(url)}: no object matches{but}")

    def _check_finished(self, objects: Iterable[StoredObject]) -> None:
        """Refuses objects in partitions of an unfinished output, whose own folder the user may not have named."""
        outputs: dict[str, None] = {}
        for folder in dict.fromkeys([one.url.rpartition("/")[0] for one in objects]):
            while "=" in split_url(folder)[1].rpartition("/")[2]:  # an output may be named like a partition, too
                folder = folder.rpartition("/")[0]
                outputs[f"{folder}/"] = None
        unseen = sorted([folder for folder in outputs if folder not in self._levels], key=len)[:_FOLDERS_MAX]
        for folder, has_lease in zip(unseen, in_parallel(_has_lease, unseen), strict=True):
            if has_lease and access.head(f"{folder}_SUCCESS") is None:
                raise unfinished(folder)

    def check_named(self, url: str, skipping: Skipping) -> None:
        """See :meth:`mrcore.formats.discovery.skipping.Skipping.check_named`."""
        with skipping.looking_at(self._names, self._markers):
            skipping.check_named(url.encode())

    def check_unversioned(self, urls: Iterable[str], paths: Paths, *, are_named: bool) -> None:
        """Does what :func:`mrcore.formats.discovery.skipping.check_unversioned` does, with one round of requests."""
        folders: dict[str, None] = {}
        for url in urls:
            root, key = split_url(url)
            names = key.split("/")[:-1]
            if access.store_of(url).can_list and not any(name.encode() in TABLE_LOGS[:2] for name in names):
                above = [names[:depth] for depth in range(len(names) + 1) if not depth or "=" not in names[depth - 1]]
                folders |= {"/".join([root, *some]): None for some in reversed(above)}
        logs = [f"{folder}/{name.decode()}" for folder in [*folders][:_FOLDERS_MAX] for name in TABLE_LOGS]
        wanted = [log for log in logs if log not in paths.logs]
        paths.logs.update(zip(wanted, in_parallel(_first_names, wanted), strict=True))
        for log in logs:
            if paths.logs[log] and (kind := format_by_log(log.encode(), lambda _, log=log: paths.logs[log])):  # type: ignore[misc]
                tell_versioned(kind, log.rpartition("/")[0].encode(), paths, are_named=are_named)
                return

    # ---- patterns -------------------------------------------------------------------------------

    def _matches(self, pattern: str, skipping: Skipping) -> Iterator[StoredObject]:
        root, key = split_url(pattern)
        parts = key.removesuffix("/").split("/")
        asked = pattern.encode().split(b"/")
        folders = [f"{root}/"]
        for part in parts[:-1]:
            if not glob.has_magic(part):
                folders = [f"{folder}{part}/" for folder in folders]
                continue
            self._load(folders, deep=part == "**")
            if part == "**":
                folders = [*dict.fromkeys(self._descendants(folders))]
            else:
                folders = [one.url for one in self._entries(folders, part, "/")]
        if parts[-1] != "**":
            stem = re.split(r"[*?\[]", parts[-1])[0]
            if len(folders) == 1:
                self._load_stem(folders[0], stem)
            self._load(folders, deep=False, stem=stem)
            found = list(self._entries(folders, parts[-1], "/" if pattern.endswith("/") else ""))
            skipping.extras.update([url.encode() for url in self._hidden_extras(folders, parts[-1])])
        else:
            self._load(folders, deep=True)
            found = [StoredObject(folder, 0, "") for folder in folders if self._levels[folder]]
        found = [one for one in found if not skipping.skips_match(one.url.encode(), asked, is_folder=one.is_folder)]
        self._load([one.url for one in found if one.is_folder], deep=True)
        for one in found:
            yield from self._walk(one.url, skipping) if one.is_folder else (one,)

    def _entries(self, folders: Sequence[str], part: str, ending: str) -> Iterator[StoredObject]:
        """Yields what a part of a pattern matches in folders that are loaded. With an ending, only folders."""
        matches = re.compile(fnmatch.translate(part)).match
        for folder in folders:
            for name, one in self._data_in(folder):
                if name.endswith(ending) and matches(name.removesuffix("/")) and (name[0] != "." or part[0] == "."):
                    yield one

    def _hidden_extras(self, folders: Sequence[str], part: str) -> Iterator[str]:
        """Yields the URLs that a part of a pattern would match in loaded folders, were they not mrcore's own files."""
        names = fnmatch.filter(self._extras, part)
        for folder in folders:
            level = self._levels.get(folder, {})
            if not self._signs.isdisjoint(level):
                yield from [level[name].url for name in names if name in level]

    def _descendants(self, folders: Sequence[str]) -> Iterator[str]:
        waiting = list(folders)
        while waiting:
            yield (folder := waiting.pop())
            waiting += [one.url for one in self._entries([folder], "*", "/")]

    # ---- folders --------------------------------------------------------------------------------

    def _walk(self, folder: str, skipping: Skipping) -> Iterator[StoredObject]:
        waiting = [folder]
        while waiting:
            for _, one in self._data_in(waiting.pop()):
                if skipping.skips(one.url.removesuffix("/").encode(), is_folder=one.is_folder):
                    continue
                if one.is_folder:
                    waiting.append(one.url)
                else:
                    yield one

    def _data_in(self, folder: str) -> Iterator[tuple[str, StoredObject]]:
        """Yields the entries of a folder without mrcore's bookkeeping, and without the empty markers of folders."""
        level = self._levels.get(folder, {})
        hidden = self._extras if any(sign in level for sign in self._signs) else set[str]()
        if "_work/" in level and not hidden:
            self._load([f"{folder}_work/"], deep=False)
            names = self._levels[f"{folder}_work/"]
            if any(re.fullmatch(LEASE, name) for name in names):
                raise unfinished(folder)
            hidden = {"_work"} if all(re.fullmatch(_OF_WORK, name) for name in names) else hidden
        for name, one in level.items():
            is_marker = not one.size and f"{name}/" in level
            if not is_marker and name.removesuffix("/") not in hidden:
                yield name, one

    def _names(self, folder: bytes) -> list[bytes]:
        url = f"{folder.decode().removesuffix('/')}/"
        self._load([url], deep=False)
        return [name.removesuffix("/").encode() for name in self._levels[url]]

    def _markers(self, folder: bytes) -> list[bytes]:
        """Returns the names of a folder's objects that begin with ``_``, which every listing of the folder has."""
        url = folder.decode()
        if url not in self._levels and access.store_of(url).can_list:
            with suppress_unless_outage(InputError):  # the rights may allow no listing
                self._load_stem(url, "_")
                self._load([url], deep=False, stem="_")
        level = self._levels.get(url, {})
        markers = [one for name, one in level.items() if name.startswith("_") and not one.is_folder]
        return [remember_object(one).rpartition(b"/")[2] for one in markers]

    def _load(self, folders: Sequence[str], *, deep: bool, stem: str = "") -> None:
        """Lists the folders that are not known yet; at least their names that begin with a stem."""
        for folder in filter(self._is_absent, folders):
            self._levels[folder] = {}
            self._whole.add(folder)
        wanted = [
            one
            for one in folders
            if one not in (self._whole if deep else self._levels) or not stem.startswith(self._stems.get(one, ""))
        ]

        def list_one(folder: str) -> list[StoredObject]:
            return access.list_folder(folder, deep=deep)

        listings = map(list_one, wanted) if len(wanted) == 1 else in_parallel(list_one, wanted)  # one shows progress
        for folder, objects in zip(wanted, listings, strict=True):
            self._stems.pop(folder, None)
            self._add(folder, objects)
            if deep:
                self._whole.add(folder)

    def _is_absent(self, folder: str) -> bool:
        """Whether the listing of the folder above shows that a folder does not exist."""
        cut = folder.rfind("/", 0, -1) + 1
        return folder[:cut] in self._whole and folder[cut:] not in self._levels[folder[:cut]]

    def _load_stem(self, folder: str, stem: str) -> None:
        """Lists only the names with a beginning, and the bookkeeping, if the store can do that."""
        if stem and folder not in self._levels and type(access.store_of(folder)).list_matches is not Store.list_matches:
            found = [access.list_folder(folder, deep=False, stem=one) for one in dict.fromkeys((stem, "_"))]
            self._add(folder, [one for some in found for one in some])
            self._stems[folder] = stem

    def _add(self, top: str, objects: Iterable[StoredObject]) -> None:
        levels = self._levels
        linked = {top}
        levels.setdefault(top, {})
        for one in objects:
            while one.url != top:
                cut = one.url.rfind("/", 0, -1) + 1
                folder = one.url[:cut]
                name = one.url[cut:]
                if name not in (level := levels.setdefault(folder, {})) or not level[name].size:  # perhaps a marker
                    level[name] = one
                if folder in linked:
                    break
                linked.add(folder)
                self._whole.add(folder)
                one = StoredObject(folder, 0, "")


def _has_lease(folder: str) -> bool:
    """Whether a job has claimed a folder for its output."""
    with suppress_unless_outage(InputError):  # the rights may not reach above the input
        work = f"{folder}_work/"
        return bool(leases_in(work, access.list_folder(work, deep=False)))
    return False


def _check_keys(objects: Iterable[StoredObject]) -> None:
    """Refuses an input whose key is no path. Proxies and servers would read another object in its place."""
    for one in objects:
        if re.search(_ODD_KEY, "/" + split_url(one.url)[1]):
            what = f"unsupported key, with //, . or .. or a control character: {shown(one.url)}"
            raise InputError(f"{what}: rename it, or choose a prefix or a pattern without it")


def _may_be_object(url: str) -> bool:
    return not access.store_of(url).can_list or bool(split_url(url)[1] and not url.endswith("/"))


def _first_names(folder: str) -> list[bytes]:
    with suppress_unless_outage(InputError):  # the rights may not reach above the input
        found = access.list_folder(f"{folder}/", deep=True, most=_LOG_NAMES)
        return [one.url[len(folder) + 1 :].encode() for one in found]
    return []
