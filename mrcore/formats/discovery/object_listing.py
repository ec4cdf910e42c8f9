"""Expands a URL into objects: a single object, all objects under a prefix, or the matches of a pattern.

The rules are the same as for local paths (:mod:`mrcore.formats.discovery.inputs`,
:mod:`mrcore.formats.discovery.patterns`). A pattern is listed level by level, with the directories of a level in
parallel, and ``**`` takes one recursive listing. Only an empty object costs an extra request, because a listing may
show the directory marker ``d/`` as an empty object ``d``.
"""

from __future__ import annotations

import fnmatch
import glob
import re

from mrcore.base.urls import StoredObject, split_url
from mrcore.errors import InputError, StoreUnavailableError, shown, suppress_unless_outage, unreadable
from mrcore.formats.discovery.report_folders import REPORT_MARKER
from mrcore.formats.discovery.skipping import TABLE_LOGS, format_by_log, versioned_table_error
from mrcore.formats.discovery.unfinished_output import unfinished_output_error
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

_WORK_ENTRY = rf"{LEASE}|[0-9a-f]{{32}}/|\..*\.mrcore"
_UNSAFE_KEY = r"/\.{0,2}(?:/|$)|[\0-\x1f\x7f]"
_FOLDERS_MAX = 32  # the most directories that are searched for a table's log or a job's lease
_LOG_NAMES = 1000  # names listed from a table's log; fits in one request


class ObjectListing:
    """A cache of object store listings. No request is repeated, so all its users see the same object versions.

    Args:
        signs: the file names that mark a directory as an mrcore output.
        extras: the names that are not data in such a directory.
    """

    def __init__(self, signs: Iterable[bytes], extras: Iterable[bytes]) -> None:
        access.refresh()
        self._signs, self._extras = [{name.decode() for name in names} for names in (signs, extras)]
        self._heads: dict[str, StoredObject | InputError | None] = {}
        # Entries by directory and name; directories end in a slash.
        self._levels: dict[str, dict[str, StoredObject]] = {}
        self._stems: dict[str, str] = {}  # for partially listed directories, the name prefix that was listed
        self._whole: set[str] = set()  # directories that were listed recursively

    def look_up(self, urls: Iterable[str]) -> None:
        """Sends parallel HEAD requests to determine which of the URLs name objects, and caches the results."""

        def head(url: str) -> StoredObject | InputError | None:
            try:
                return access.head(url)
            except StoreUnavailableError:
                raise
            except InputError as error:
                return error  # listing may still be permitted, and gives a more helpful error

        uncached = [url for url in dict.fromkeys(urls) if url not in self._heads and _may_be_object(url)]
        self._heads.update(zip(uncached, in_parallel(head, uncached), strict=True))

    def named(self, url: str) -> StoredObject | None:
        """Returns the object with exactly this URL, or None if there is none or it is an empty directory marker."""
        self.look_up([url])
        if not isinstance(entry := self._heads.get(url), StoredObject):
            return None
        if not entry.size and access.store_of(url).can_list:
            with suppress_unless_outage(InputError):  # listing may not be permitted
                self._load([f"{url}/"], deep=True)
        return None if not entry.size and self._levels.get(f"{url}/") else entry

    def all_named(self, urls: Sequence[str]) -> list[StoredObject]:
        """Returns the objects that any of the URLs name, with one round of requests."""
        self.look_up(urls)
        return [entry for url in dict.fromkeys(urls) if isinstance(entry := self._heads.get(url), StoredObject)]

    def listed(self, url: str, skipping: Skipping) -> list[StoredObject]:
        """Returns the objects in a directory or matching a pattern, sorted by URL.

        Raises:
            InputError: there are none, or they are the output of an unfinished job.
        """
        folder = url.removesuffix("/") + "/"
        skipped_before = skipping.count
        is_pattern = glob.has_magic(split_url(url)[1])
        can_list = access.store_of(url).can_list
        matches: dict[StoredObject, None] = {}
        with skipping.using_listers(self._names, self._markers):
            if can_list and (not is_pattern or "[" in url):  # brackets may be a part of a name
                self._load([folder], deep=True)
                matches = dict.fromkeys(self._walk(folder, skipping))
            is_folder = bool(self._levels.get(folder))
            if can_list and is_pattern and not is_folder:
                matches = dict.fromkeys(self._matches(url, skipping))
        selected = set(skipping.select([entry.url.encode() for entry in matches]))
        matches = {entry: None for entry in matches if entry.url.encode() in selected}
        _check_keys(matches)
        if can_list:
            self._check_finished(matches)
        self.look_up([entry.url for entry in matches if not entry.size])
        if (objects := [entry for entry in matches if entry.size or self._heads[entry.url]]) or is_folder:
            return sorted(objects)
        if isinstance(error := self._heads.get(url), InputError):
            raise error
        if not can_list:
            remedy = "name each file, as this store has no listings" if "*" in url or url == folder else "check the URL"
            raise unreadable(f"cannot read: {shown(url)}: not found: {remedy}")
        if not is_pattern:
            raise unreadable(f"cannot read: {shown(url)}: no such object or prefix: check the URL")
        raise InputError(f"no input: {shown(url)}: no object matches{skipping.no_match_hint(skipped_before)}")

    def is_report(self, url: str) -> bool:
        """Whether a directory that has been listed holds the reports of a job."""
        return REPORT_MARKER.decode() in self._levels.get(url.removesuffix("/") + "/", ())

    def _check_finished(self, objects: Iterable[StoredObject]) -> None:
        """Raises ``InputError`` for objects in partitions of an unfinished output, even if its root was not listed."""
        outputs: dict[str, None] = {}
        for folder in dict.fromkeys([entry.url.rpartition("/")[0] for entry in objects]):
            while "=" in split_url(folder)[1].rpartition("/")[2]:  # an output may be named like a partition, too
                folder = folder.rpartition("/")[0]
                outputs[f"{folder}/"] = None
        unseen = sorted([folder for folder in outputs if folder not in self._levels], key=len)[:_FOLDERS_MAX]
        for folder, has_lease in zip(unseen, in_parallel(_has_lease, unseen), strict=True):
            if has_lease and access.head(f"{folder}_SUCCESS") is None:
                raise unfinished_output_error(folder)

    def add_named(self, url: str, skipping: Skipping) -> None:
        """Is :meth:`mrcore.formats.discovery.skipping.Skipping.add_named` for an object."""
        with skipping.using_listers(self._names, self._markers):
            skipping.add_named(url.encode())

    def check_unversioned(self, urls: Iterable[str], paths: Paths) -> None:
        """Checks, in one round of requests, whether a parent directory of the objects has a versioned table's log.

        This is :func:`mrcore.formats.discovery.skipping.check_unversioned` for object stores.
        """
        folders: dict[str, None] = {}
        for url in urls:
            root, key = split_url(url)
            names = key.split("/")[:-1]
            if access.store_of(url).can_list and not any(name.encode() in TABLE_LOGS[:2] for name in names):
                ancestors = [
                    names[:depth] for depth in range(len(names) + 1) if not depth or "=" not in names[depth - 1]
                ]
                folders |= {"/".join([root, *ancestor]): None for ancestor in reversed(ancestors)}
        logs = [f"{folder}/{name.decode()}" for folder in [*folders][:_FOLDERS_MAX] for name in TABLE_LOGS]
        uncached = [log for log in logs if log not in paths.logs]
        paths.logs.update(zip(uncached, in_parallel(_first_names, uncached), strict=True))
        for log in logs:
            if paths.logs[log] and (kind := format_by_log(log.encode(), lambda _, log=log: paths.logs[log])):  # type: ignore[misc]
                raise versioned_table_error(kind, log.rpartition("/")[0].encode())

    # ---- patterns -------------------------------------------------------------------------------

    def _matches(self, pattern: str, skipping: Skipping) -> Iterator[StoredObject]:
        """Yields the data objects that match a glob or lie in a matching directory, listing one level at a time."""
        root, key = split_url(pattern)
        parts = key.removesuffix("/").split("/")
        pattern_parts = pattern.encode().split(b"/")
        folders = [f"{root}/"]
        for part in parts[:-1]:
            if not glob.has_magic(part):
                folders = [f"{folder}{part}/" for folder in folders]
                continue
            self._load(folders, deep=part == "**")
            if part == "**":
                folders = [*dict.fromkeys(self._descendants(folders))]
            else:
                folders = [entry.url for entry in self._entries(folders, part, "/")]
        if parts[-1] != "**":
            stem = re.split(r"[*?\[]", parts[-1])[0]
            if len(folders) == 1:
                self._load_stem(folders[0], stem)
            self._load(folders, deep=False, stem=stem)
            skipping.reports += [folder[:-1].encode() for folder in folders if self.is_report(folder)]
            folders = [folder for folder in folders if not self.is_report(folder)]
            matches = list(self._entries(folders, parts[-1], "/" if pattern.endswith("/") else ""))
            skipping.extras.update([url.encode() for url in self._hidden_extras(folders, parts[-1])])
        else:
            self._load(folders, deep=True)
            matches = [StoredObject(folder, 0, "") for folder in folders if self._levels[folder]]
        matches = [
            entry
            for entry in matches
            if not skipping.skips_match(entry.url.encode(), pattern_parts, is_folder=entry.is_folder)
        ]
        self._load([entry.url for entry in matches if entry.is_folder], deep=True)
        for entry in matches:
            yield from self._walk(entry.url, skipping) if entry.is_folder else (entry,)

    def _entries(self, folders: Sequence[str], part: str, ending: str) -> Iterator[StoredObject]:
        """Yields the entries of listed directories that match a glob component. ``ending="/"`` selects directories."""
        matches = re.compile(fnmatch.translate(part)).match
        for folder in folders:
            for name, entry in self._data_in(folder):
                if name.endswith(ending) and matches(name.removesuffix("/")) and (name[0] != "." or part[0] == "."):
                    yield entry

    def _hidden_extras(self, folders: Sequence[str], part: str) -> Iterator[str]:
        """Yields the URLs of mrcore's metadata files in these directories that a glob component would match."""
        names = fnmatch.filter(self._extras, part)
        for folder in folders:
            level = self._levels.get(folder, {})
            if not self._signs.isdisjoint(level):
                yield from [level[name].url for name in names if name in level]

    def _descendants(self, folders: Sequence[str]) -> Iterator[str]:
        """Yields the directories and all their non-hidden subdirectories, from the cached listings."""
        pending = list(folders)
        while pending:
            yield (folder := pending.pop())
            pending += [entry.url for entry in self._entries([folder], "*", "/")]

    # ---- directories ----------------------------------------------------------------------------

    def _walk(self, folder: str, skipping: Skipping) -> Iterator[StoredObject]:
        """Yields the objects in an already listed directory tree, except those that ``skipping`` excludes."""
        pending = [folder]
        while pending:
            folder = pending.pop()
            if self.is_report(folder):
                skipping.reports.append(folder[:-1].encode())
                continue
            for _, entry in self._data_in(folder):
                if skipping.skips(entry.url.removesuffix("/").encode(), is_folder=entry.is_folder):
                    continue
                if entry.is_folder:
                    pending.append(entry.url)
                else:
                    yield entry

    def _data_in(self, folder: str) -> Iterator[tuple[str, StoredObject]]:
        """Yields the name and object of each entry in a directory, except mrcore's metadata and directory markers.

        Raises:
            InputError: the directory is the output of an unfinished job.
        """
        level = self._levels.get(folder, {})
        hidden = self._extras if any(sign in level for sign in self._signs) else set[str]()
        if "_work/" in level and not hidden:
            self._load([f"{folder}_work/"], deep=False)
            names = self._levels[f"{folder}_work/"]
            if any(re.fullmatch(LEASE, name) for name in names):
                raise unfinished_output_error(folder)
            hidden = {"_work"} if all(re.fullmatch(_WORK_ENTRY, name) for name in names) else hidden
        for name, entry in level.items():
            is_marker = not entry.size and f"{name}/" in level
            if not is_marker and name.removesuffix("/") not in hidden:
                yield name, entry

    def _names(self, folder: bytes) -> list[bytes]:
        """Returns the names in a directory of the store, like ``os.listdir``."""
        url = f"{folder.decode().removesuffix('/')}/"
        self._load([url], deep=False)
        return [name.removesuffix("/").encode() for name in self._levels[url]]

    def _markers(self, folder: bytes) -> list[bytes]:
        """Returns the object names in a directory that begin with ``_``. Even a partial listing includes them."""
        url = folder.decode()
        if url not in self._levels and access.store_of(url).can_list:
            with suppress_unless_outage(InputError):  # listing may not be permitted
                self._load_stem(url, "_")
                self._load([url], deep=False, stem="_")
        level = self._levels.get(url, {})
        markers = [entry for name, entry in level.items() if name.startswith("_") and not entry.is_folder]
        return [remember_object(entry).rpartition(b"/")[2] for entry in markers]

    def _load(self, folders: Sequence[str], *, deep: bool, stem: str = "") -> None:
        """Lists and caches the directories, recursively if ``deep`` is set.

        A directory is skipped if the cache already has at least its names that begin with ``stem``.
        """
        for folder in filter(self._is_absent, folders):
            self._levels[folder] = {}
            self._whole.add(folder)
        uncached = [
            folder
            for folder in folders
            if folder not in (self._whole if deep else self._levels) or not stem.startswith(self._stems.get(folder, ""))
        ]

        def list_one(folder: str) -> list[StoredObject]:
            return access.list_folder(folder, deep=deep)

        # A single listing runs in this thread, where it shows progress.
        listings = map(list_one, uncached) if len(uncached) == 1 else in_parallel(list_one, uncached)
        for folder, objects in zip(uncached, listings, strict=True):
            self._stems.pop(folder, None)
            self._add(folder, objects)
            if deep:
                self._whole.add(folder)

    def _is_absent(self, folder: str) -> bool:
        """Whether the cached listing of the parent shows that a directory does not exist."""
        name_start = folder.rfind("/", 0, -1) + 1
        return folder[:name_start] in self._whole and folder[name_start:] not in self._levels[folder[:name_start]]

    def _load_stem(self, folder: str, stem: str) -> None:
        """Lists only the names that begin with ``stem`` or ``_``, if the store supports listing by name prefix."""
        if stem and folder not in self._levels and type(access.store_of(folder)).list_matches is not Store.list_matches:
            listings = [access.list_folder(folder, deep=False, stem=prefix) for prefix in dict.fromkeys((stem, "_"))]
            self._add(folder, [entry for listing in listings for entry in listing])
            self._stems[folder] = stem

    def _add(self, top: str, objects: Iterable[StoredObject]) -> None:
        """Caches objects listed under ``top``, and creates entries for the intermediate directories that they imply."""
        levels = self._levels
        linked = {top}
        levels.setdefault(top, {})
        for entry in objects:
            while entry.url != top:
                name_start = entry.url.rfind("/", 0, -1) + 1
                folder = entry.url[:name_start]
                name = entry.url[name_start:]
                if name not in (level := levels.setdefault(folder, {})) or not level[name].size:  # perhaps a marker
                    level[name] = entry
                if folder in linked:
                    break
                linked.add(folder)
                self._whole.add(folder)
                entry = StoredObject(folder, 0, "")


def _has_lease(folder: str) -> bool:
    """Whether a job has claimed a directory for its output."""
    with suppress_unless_outage(InputError):  # access above the input may not be permitted
        work = f"{folder}_work/"
        return bool(leases_in(work, access.list_folder(work, deep=False)))
    return False


def _check_keys(objects: Iterable[StoredObject]) -> None:
    """Raises ``InputError`` for a key that is not a normal path, which proxies and servers could resolve wrongly."""
    for entry in objects:
        if re.search(_UNSAFE_KEY, "/" + split_url(entry.url)[1]):
            problem = (
                "unsupported key, which contains '//', a '.' or '..' component, or a control character: "
                f"{shown(entry.url)}"
            )
            raise InputError(f"{problem}: rename the object, or choose a prefix or a pattern that excludes it")


def _may_be_object(url: str) -> bool:
    """Whether a URL could name an object, as opposed to a bucket or a directory."""
    return not access.store_of(url).can_list or bool(split_url(url)[1] and not url.endswith("/"))


def _first_names(folder: str) -> list[bytes]:
    """Returns the first ``_LOG_NAMES`` relative names under a directory, or an empty list if listing fails."""
    with suppress_unless_outage(InputError):  # access above the input may not be permitted
        objects = access.list_folder(f"{folder}/", deep=True, most=_LOG_NAMES)
        return [entry.url[len(folder) + 1 :].encode() for entry in objects]
    return []
