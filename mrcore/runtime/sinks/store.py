"""Writes a job's result under a prefix of a store, where nothing can be renamed (``docs/internals/design/stores.md``).

::

    _work/lease-N             see mrcore.storage.stores.lease
    _work/ID/job.tmp          exists as long as the staged parts of this work do
    _work/ID/journal-R-N.tmp  see mrcore.runtime.sinks.store_journal
    _work/ID/RANDOM.tmp       a part that an attempt has uploaded
    _work/ID/manifest.tmp     the coming manifest, written when _SUCCESS is gone and before any new part appears

An object is ours only if it has one of these names, or a manifest lists it; the sink deletes no other. The scheduler's
journal and the intermediate files are in a local directory that is named after the URL, and has the ID. A run that
resumes the job elsewhere takes over the ID.
"""

from __future__ import annotations

import contextlib
import os
import re

import msgspec
from xxhash import xxh3_64_hexdigest

from mrcore.base.notes import note
from mrcore.base.urls import StoredObject, split_url
from mrcore.engine.interruption import interruptible
from mrcore.engine.spec import TaskResult
from mrcore.engine.store_tasks import upload_part
from mrcore.errors import MrcoreError, OutputExistsError, StoreUnavailableError, reason, shown
from mrcore.formats.discovery.inputs import OUTPUT_SIGNS
from mrcore.runtime.sinks.directory import BESIDE, check_flags, files_beside
from mrcore.runtime.sinks.part_names import with_names
from mrcore.runtime.sinks.store_commit import COMING, MANIFEST, MARKER, MARKER_TEXT, SUCCESS, StoreCommit, check_copy
from mrcore.runtime.sinks.store_journal import NAME as BATCH
from mrcore.runtime.sinks.store_journal import Batch, StoreJournal, read_journal, restore_files
from mrcore.storage.filesystem.files import writing
from mrcore.storage.filesystem.locks import lock_file
from mrcore.storage.filesystem.ownership import open_own_file, open_own_folder, others_may_write
from mrcore.storage.filesystem.small_files import read_beginning, read_own_file
from mrcore.storage.intermediate.work_files import foreign
from mrcore.storage.intermediate.workdir import LOCK, WorkDir
from mrcore.storage.outputs.manifest import BYTES_MAX, REPORTS, is_part_name, parse_parts
from mrcore.storage.outputs.output_guard import guard_url, job_is_running
from mrcore.storage.outputs.part_list import FolderPart
from mrcore.storage.outputs.partfile import PartWriter
from mrcore.storage.stores import access
from mrcore.storage.stores.lease import NAME as LEASE
from mrcore.storage.stores.lease import Lease
from mrcore.storage.stores.request_threads import Request

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Mapping

    from mrcore.runtime.sinks.base import FileId
    from mrcore.runtime.sinks.spelling import Spelling
    from mrcore.runtime.skipped import Skipped
    from mrcore.storage.outputs.manifest import Part

WORK = "_work/"
CLEAN_S = 5.0  # how long a job that has failed waits for its objects to be removed
FREE_S = 1.0  # and one that keeps them, for its lease to be marked free
_BESIDE = tuple([name.decode() for name in BESIDE])
_STAGED = rf"_work/[0-9a-f]{{32}}/(?:(?:[0-9a-f]{{32}}|job|manifest)\.tmp|{BATCH})"
_HALF_PUT = r"(?:.*/)?\.[^/]+\.[0-9a-f]{16}\.mrcore"  # what a killed writer leaves in a store that renames
_ID = "result-id"


class StoreSink:
    """A :class:`mrcore.runtime.sinks.base.Sink` with the files and rules of a directory's.

    Attributes:
        upload: the URL of the folder into which tasks upload their parts; known after :meth:`open`.
        journal: in that folder.
        is_restored: the local work directory was filled from it.
        parts: the staged parts that :meth:`commit` publishes.
    """

    ordered = False
    durable = True
    is_resumable = True
    is_final = True
    ending = ""

    def __init__(self, url: str, *, overwrite: bool, resume: bool, spelling: Spelling) -> None:
        check_flags(overwrite, resume, spelling)
        self._url = url.rstrip("/") + "/"
        self.path = self._url[:-1].encode()
        self.spelling = spelling
        self.resumed = False
        self.may_resume = resume
        self._overwrite = overwrite
        self.upload = ""
        self._elsewhere = f"choose another prefix with {spelling.output}"
        self.parts: list[TaskResult] = []
        self.has_begun_commit = False
        self._is_committed = False
        self._has_leftovers = False
        self.is_restored = False
        self.journal: StoreJournal
        self._lease: Lease
        self._work: _Work

    def files(self) -> dict[FileId, bytes]:
        """Returns no files."""
        return {}

    def work_path(self, tmp: bytes) -> bytes:
        """Returns the local work directory, which is the same for all jobs of this user for this prefix."""
        place = f"{getattr(access.store_of(self._url), 'endpoint', '')} {self._url}"
        return os.path.join(tmp, f"mrcore-store-{os.geteuid()}-{xxh3_64_hexdigest(place.encode())}".encode())

    def _list(self, folder: str = "") -> dict[str, StoredObject]:
        """Returns the objects by their names below the prefix, without the empty ones that stand for folders."""
        objects = access.list_folder(self._url + folder, deep=True, writes=True)
        found = {one.url[len(self._url) :]: one for one in objects}
        folders = {name.rpartition("/")[0] for name in found}
        return {name: one for name, one in found.items() if one.size or (name not in folders and name != "_work")}

    def _parts_in(self, manifest: StoredObject | None) -> list[Part] | None:
        return None if manifest is None else parse_parts(access.read_small(manifest, BYTES_MAX))

    # ---- before the job -------------------------------------------------------------------------

    def find_finished(self) -> list[Part] | None:
        """See :meth:`mrcore.runtime.sinks.directory.DirectorySink.find_finished`."""
        if not self.may_resume:
            return None
        access.refresh()
        present = self._list()
        if not _is_complete(present):
            return None
        self._has_leftovers = bool(_ours(present)) or any(re.fullmatch(WORK + LEASE, name) for name in present)
        if (parts := self._parts_in(present.get(MANIFEST))) is None:
            raise foreign(self._in(MANIFEST), "it is not an mrcore manifest", self._elsewhere)
        for part in parts:
            if part.file not in present or present[part.file].size != part.bytes:
                why = f"it is no longer an object of {part.bytes} bytes: start over with {self.spelling.overwrite}"
                raise OutputExistsError(f"output was changed: {shown(self._in(part.file))}: {why}")
        return parts

    def remove_leftovers(self, tmp: bytes) -> None:
        """Removes the work of a job that was killed after its commit, unless another job is at work there now."""
        if not self._has_leftovers and not os.path.lexists(self.work_path(tmp)):
            return
        with contextlib.suppress(OutputExistsError):
            work = self._begin(tmp)
            try:
                self._lease.claim(work.owner)
                self._is_committed = _is_complete(self._list())
            finally:
                (work.remove if self._is_committed or not work.name else work.keep)()

    def replace_finished(self) -> None:
        """Lets the job replace the complete output that :meth:`find_finished` has found."""
        self._overwrite = True

    def stored_identity(self) -> bytes | None:
        """Returns the identity file of an interrupted job, from its journal. Planning needs it before the lease."""
        access.refresh()
        access.check_writable(self._url)
        return self._find_work(self._list(WORK), "")[2].files.get("identity")

    def _find_work(self, present: Mapping[str, StoredObject], local: str) -> tuple[str, int, Batch]:
        """Returns the ID of the work to resume, if any, with the last run and the content of its journal.

        Work without a journal, as mrcore 0.11.0 left it, counts only if it has the ID of the local directory.
        """
        for name in [key.split("/")[1] for key in _ours(present) if key.endswith(MARKER)]:
            run, content = read_journal(f"{self._url}{WORK}{name}/", present.values(), self.spelling.overwrite)
            if run or name == local:
                return name, run, content
        return "", 0, Batch()

    def open(self, tmp: bytes) -> WorkDir:
        """Takes the lease, and returns the local work directory; see :class:`mrcore.runtime.sinks.base.Sink`."""
        self.resumed = False
        self.parts = []
        self.upload = ""
        self.has_begun_commit = False
        self._is_committed = False
        with interruptible():
            access.refresh()
            access.check_writable(self._url)
            guard_url(self.path, claims=False)
            self._check_free(self._list())
            if self._is_object():
                how = f"add {self.spelling.single} {self.spelling.overwrite} to replace it, or {self._elsewhere}"
                raise OutputExistsError(f"output is an object, not a prefix: {shown(self.path)}: {how}")
        work = self._begin(tmp)
        may_keep = self.may_resume and bool(work.name)
        try:
            with interruptible():
                self._claim(work)
        except BaseException:
            (work.keep if self.resumed or (may_keep and not self.upload) else work.remove)()
            raise
        return work

    def _is_object(self) -> bool:
        """Whether an object has the name of the prefix. That key is outside rights which cover only the prefix."""
        with access.suppress_denial():
            named = access.head(self._url[:-1], writes=True) if split_url(self._url)[1] else None
            return named is not None and named.size > 0
        return False

    def _begin(self, tmp: bytes) -> _Work:
        self._work = _Work(*self._lock_work(self.work_path(tmp)), self._leave)
        self._lease = Lease(self._url + WORK, self._work.owner, self._taken)
        return self._work

    def _claim(self, work: _Work) -> None:
        earlier = work.owner
        if not (self.may_resume and earlier):
            work.name = os.urandom(16).hex()
            work.owner = work.name
            work.clear()
        name = work.name
        self._lease = Lease(self._url + WORK, work.owner, self._taken)
        self._lease.claim(earlier)
        present = self._list()  # another job may have come and gone since the first look
        of_leases = rf"{WORK}(?:{LEASE}|\.lease-.*\.mrcore)"  # the latter is that of a rival who is losing
        self._check_free({key: one for key, one in present.items() if not re.fullmatch(of_leases, key)}, again=True)
        if self._known(present) or SUCCESS in present:  # the commit has to delete these, which needs a right of its own
            access.delete([f"{self._url}{WORK}{name}/{os.urandom(16).hex()}.tmp"])
        guard_url(self.path, claims=True)
        for marker in [key for key in _ours(present) if key.endswith(MARKER) and not self.may_resume]:
            check_copy(self._url + marker.removesuffix(MARKER))  # the parts beside it may be the only whole result
        self._open_journal(work, present)
        if self.resumed:
            self._remove_staged([key for key in present if not key.startswith(WORK)], keeps_coming=True)
            return
        if self.may_resume and any(key.endswith(MARKER) for key in _ours(present)):
            note(f"{shown(self.path)}: the journal of the interrupted job is not in {shown(work.path)}: it runs again")
        work.clear()
        self._remove_staged(present, keeps_coming=True)
        access.put(self.upload + MARKER, MARKER_TEXT)
        check_copy(self.upload)

    def _open_journal(self, work: _Work, present: Mapping[str, StoredObject]) -> None:
        """Chooses the ID of the work. Replaces the local directory's content, unless the last run has used it."""
        name, run, earlier = self._find_work(present if self.may_resume else {}, work.name)
        local = work.name, work.owner, read_own_file(work.file("identity"))
        work.name = name or os.urandom(16).hex()  # never an old ID, under which a fenced driver may delete
        self.is_restored = run > 0 and local != (name, earlier.owner, earlier.files.get("identity"))
        if self.is_restored:
            work.clear()
            restore_files(earlier, work.path)
        earlier.owner = work.owner
        upload = f"{self._url}{WORK}{work.name}/"
        # The lease's number is also above that of a stalled driver which has yet to write its first batch.
        prefix = f"{upload}journal-{run + self._lease.number}-"
        self.journal = StoreJournal(prefix, earlier, work.path, self._lease)
        self.resumed = bool(name)
        self.upload = upload

    def _lock_work(self, path: bytes) -> tuple[bytes, int]:
        """Returns the work directory with the descriptor of its lock. Others can guess its name, so it is checked."""
        with writing(path), contextlib.suppress(FileExistsError):
            os.mkdir(path, 0o700)
        try:
            folder = open_own_folder(path)
            try:
                if others_may_write(os.fstat(folder), folder):
                    raise PermissionError("other users may write there")
                lock = open_own_file(LOCK, os.O_RDWR | os.O_CREAT, dir_fd=folder)
            finally:
                os.close(folder)
        except FileNotFoundError:  # its job has ended just now
            raise self._taken() from None
        except OSError as error:
            raise foreign(path, reason(error), f"choose another location for it with {self.spelling.tmp}") from error
        try:
            with writing(path), contextlib.suppress(BlockingIOError, FileNotFoundError):
                lock_file(lock)
                if os.path.samestat(os.fstat(lock), os.lstat(os.path.join(path, LOCK))):
                    return path, lock
            raise self._taken()
        except BaseException:
            os.close(lock)
            raise

    def _check_free(self, present: Mapping[str, StoredObject], *, again: bool = False) -> None:
        words = self.spelling
        is_unfinished = any(name.startswith(WORK) for name in present)
        if any(sign.decode() in present for sign in OUTPUT_SIGNS[1:]):
            raise OutputExistsError(f"this is the output of a stream: {shown(self.path)}: {self._elsewhere}")
        may_resume = self.may_resume and (is_unfinished or (again and SUCCESS not in present))
        if not present or self._overwrite or may_resume:
            return
        if is_unfinished and not _is_complete(present):
            how = f"if it was interrupted, continue it with {words.resume}, or start over with {words.overwrite}"
            raise OutputExistsError(f"another job is writing there, or has not finished: {shown(self.path)}: {how}")
        how = f"choose another prefix, or add {words.overwrite}, which replaces only mrcore's own objects"
        raise OutputExistsError(f"output exists: {shown(self.path)}: {how}")

    def _known(self, present: Mapping[str, StoredObject], coming: Iterable[str] = ()) -> list[str]:
        """Returns the parts that manifests list, and refuses an object of somebody else that is in the way."""
        manifests = [name for name in (MANIFEST, *_ours(present)) if name == MANIFEST or name.endswith(COMING)]
        listed = {name: self._parts_in(present.get(name)) for name in manifests}
        known = {part.file: None for parts in listed.values() for part in parts or ()}
        is_output = any(parts is not None for parts in listed.values())
        coming = set(coming)
        for name, one in sorted(present.items()):
            if name == MANIFEST:
                is_ours = listed[name] is not None
            elif name in _BESIDE:
                is_ours = is_output or (name, one.size) == (SUCCESS, 0)
            else:
                is_ours = name in known or not (name in coming or is_part_name(name))
            if not is_ours:
                raise foreign(self._in(name), "no mrcore manifest lists it", f"move it away, or {self._elsewhere}")
        return [name for name in known if name in present]

    def _taken(self) -> OutputExistsError:
        return job_is_running(self.path, self.spelling.output, self.spelling.overwrite)

    def _in(self, name: str) -> bytes:
        return (self._url + name).encode()

    # ---- the result -----------------------------------------------------------------------------

    def adopt(self, task: int) -> bytes | None:
        """Returns None: a commit leaves the receipts where they are."""
        return None

    def leave(self, fetch: object) -> bool:
        """Returns False: the receipts are wanted here."""
        return False

    def take(self, part: TaskResult) -> None:
        """Keeps a part for :meth:`commit`. Its ``output`` is a staged object, or a file that this process uploads."""
        if part.uploaded is None:
            staged = upload_part(part.output, FolderPart(b"", "", 0, 0, ""), self.upload)
            part = msgspec.structs.replace(part, output=staged.name)
        self.parts.append(part)

    def write(self, blocks: Iterable[bytes], records: int) -> int:
        """Writes the text into a part, the only one; returns its size in bytes."""
        path = self._work.file("result")
        with contextlib.suppress(FileNotFoundError):  # left by the run that this one resumes
            os.unlink(path)
        with PartWriter(path, sync=False) as part:
            for block in blocks:
                part.write(block)
        self.take(TaskResult(0, path, 0, part.size, 0, records, part.check))
        return part.size

    def commit(
        self, job: Mapping[str, object], identity: bytes | None = None, skipped: Skipped | None = None
    ) -> tuple[bytes, ...]:
        """Replaces the old output; see :mod:`mrcore.runtime.sinks.store_commit`. It can be repeated."""
        named = with_names(self.parts, self.ending)
        beside = files_beside(named, self.ending, job, identity, skipped)
        commit = StoreCommit(self._url, self.upload, self._lease, self._list, self.spelling)
        try:
            present = self._list()
            old = [*_BESIDE[1:], *self._known(present, dict(named))]
            commit.publish(dict(named), {name.decode(): content for name, content in beside.items()}, present, old)
        except OutputExistsError:
            if self._is_taken_over():  # which is the reason then, whatever request has failed
                commit.has_begun = False
                raise self._lease.lost() from None
            raise
        finally:
            self.has_begun_commit = commit.has_begun
        self._is_committed = True
        return tuple([self._in(name) for name, _ in named if name not in REPORTS])

    def _is_taken_over(self) -> bool:
        request = Request(self._lease.is_held)
        try:
            return request.wait(CLEAN_S) and not request.result()
        except (OutputExistsError, StoreUnavailableError):
            return False
        finally:
            request.cancel()

    def settle(self) -> None:
        """Does nothing: the staged parts are removed with the work directory, when no attempt runs any more."""

    def undo(self) -> None:
        """Does nothing: what was replaced is gone. A commit that has begun is kept for a run that finishes it."""

    def abandon(self) -> None:
        """Does nothing: the work directory has done all."""

    # ---- after the job --------------------------------------------------------------------------

    def _leave(self, keeps: bool) -> None:
        """Gives up the lease, and unless the work is kept, removes it. A store that does not answer delays no error."""

        def leave() -> None:
            is_clean = not keeps and lease.is_first
            if not keeps and (upload or is_committed):
                present = self._list(WORK if is_committed else "")
                is_whole = not any(name == MANIFEST or name.endswith(COMING) for name in present) or SUCCESS in present
                if lease.is_held():  # after the listing, so that this has nothing of a later job
                    is_clean = is_whole or is_committed
                    self._remove_staged(present, keeps_coming=not is_clean)
                elif upload and (upload + MARKER)[len(self._url) :] not in present:  # else a successor resumes it
                    own = [name for name in present if (self._url + name).startswith(upload)]
                    self._remove_staged(own, keeps_coming=not is_whole)
            lease.release(removes=is_clean)

        # the thread may outlive this run
        lease = self._lease
        upload = self.upload
        is_committed = self._is_committed
        if upload:
            self.journal.close(FREE_S)
        request = Request(leave)
        try:
            if (is_committed and not keeps) or request.wait(FREE_S if keeps else CLEAN_S):
                request.result()
        except MrcoreError as error:
            if self._is_committed:
                note(f"the output is complete, but {shown(self._url + WORK)} could not be removed: {error}")
        finally:
            request.cancel()  # a late retry could meet the next job
            self._lease.stop()

    def _remove_staged(self, present: Collection[str], *, keeps_coming: bool) -> None:
        """Removes the work among some objects. The markers go first, so that no run resumes without its parts."""
        names = [name for name in _ours(present) if not (keeps_coming and name.endswith(COMING))]
        access.delete([self._url + name for name in names if name.endswith(MARKER)])
        half = [name for name in present if re.fullmatch(_HALF_PUT, name)]
        access.delete([self._url + name for name in (*names, *half) if not name.endswith(MARKER)])


def _ours(present: Iterable[str]) -> list[str]:
    return [name for name in present if name.startswith(WORK) and re.fullmatch(_STAGED, name)]


def _is_complete(present: Collection[str]) -> bool:
    """Returns whether there is a whole output that no job is about to replace. A commit deletes ``_SUCCESS`` first."""
    markers = [name for name in _ours(present) if name.endswith(MARKER)]
    return SUCCESS in present and all(name.removesuffix(MARKER) + COMING in present for name in markers)


class _Work(WorkDir):
    """The local work directory, whose end is also that of the work in the store.

    Args:
        leave: is called once, while the directory is locked, and told whether it is kept.

    Attributes:
        name: the ID of the work; empty: the directory has none yet.
        owner: identifies this directory in leases and journals. Those on other machines may have the same ID.
    """

    def __init__(self, path: bytes, lock: int, leave: Callable[[bool], None]) -> None:
        super().__init__(path, lock, named=True)
        self._leave: Callable[[bool], None] | None = leave
        content = (read_beginning(self.file(_ID), 64) or b"").decode(errors="replace")
        ids = content if re.fullmatch("(?:[0-9a-f]{32}){1,2}", content) else ""  # mrcore 0.11.0 had one for both
        self.name = ids[:32]
        self.owner = ids[-32:]

    def clear(self) -> None:
        super().clear()
        with PartWriter(self.file(_ID)) as file:
            file.write((self.name + self.owner).encode())

    def _end(self, *, keeps: bool) -> None:
        leave = self._leave
        self._leave = None
        try:
            if leave is not None:
                leave(keeps)
        finally:
            (super().keep if keeps else super().remove)()

    def keep(self) -> None:
        self._end(keeps=True)

    def remove(self) -> None:
        self._end(keeps=False)
