"""Writes a job's result under a prefix of an object store, without relying on renames.

See ``docs/internals/design/stores.md``. An unfinished job has these objects::

    _work/lease-N             see mrcore.storage.stores.lease
    _work/ID/job.tmp          the work marker, which exists as long as the staged parts do
    _work/ID/failed.tmp       exists while the work is that of a failed run, which any run may discard
    _work/ID/journal-R-N.tmp  see mrcore.runtime.sinks.store_journal
    _work/ID/RANDOM.tmp       a staged part, uploaded by an attempt
    _work/ID/manifest.tmp     the pending manifest, written after _SUCCESS is deleted and before any new part

An object belongs to mrcore only if it has one of these names or a manifest lists it, and the sink deletes no other
object. The scheduler's journal and the intermediate files are in a local directory, which is named after the URL and
stores the work ID. A run that resumes the job on another machine takes over that ID.

A resumed run takes over the directory in ``_work/`` that holds the earlier run's uploads. A driver that has lost its
lease therefore deletes nothing there, because its successor may be using those files.

A resumed run trusts the work files on its local disk only if the job's most recent run wrote them. If the job has run
elsewhere since, it starts from the journal in the store instead.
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
from mrcore.formats.discovery.report_folders import REPORT_MARKER
from mrcore.runtime.sinks.base import SinkDefaults
from mrcore.runtime.sinks.directory import METADATA_FILE_NAMES, build_metadata_files, check_flags
from mrcore.runtime.sinks.part_names import with_names
from mrcore.runtime.sinks.store_commit import (
    MANIFEST,
    MARKER,
    MARKER_TEXT,
    PENDING_MANIFEST,
    SUCCESS,
    StoreCommit,
    check_copy,
)
from mrcore.runtime.sinks.store_journal import NAME as BATCH
from mrcore.runtime.sinks.store_journal import Batch, StoreJournal, read_journal, restore_files
from mrcore.storage.filesystem.files import writing
from mrcore.storage.filesystem.locks import lock_file
from mrcore.storage.filesystem.ownership import open_own_file, open_own_folder, others_may_write
from mrcore.storage.filesystem.small_files import read_beginning, read_own_file
from mrcore.storage.intermediate.work_files import unmanaged_path_error
from mrcore.storage.intermediate.workdir import LOCK, WorkDir
from mrcore.storage.outputs.manifest import BYTES_MAX, REPORTS, is_part_name, parse_parts
from mrcore.storage.outputs.output_guard import guard_url, running_job_error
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
CLEANUP_TIMEOUT_S = 5.0  # how long a failed job waits for its staged objects to be removed
LEASE_RELEASE_TIMEOUT_S = 1.0  # how long a job that keeps its work waits for its lease to be released
_METADATA_OBJECT_NAMES = tuple([name.decode() for name in (*METADATA_FILE_NAMES, REPORT_MARKER)])
_STAGED = rf"_work/[0-9a-f]{{32}}/(?:(?:[0-9a-f]{{32}}|job|failed|manifest)\.tmp|{BATCH})"
# Temporary files left by a killed writer, in a store that writes by renaming.
_PARTIAL_UPLOAD_PATTERN = r"(?:.*/)?\.[^/]+\.[0-9a-f]{16}\.mrcore"
_ID = "result-id"
_FAILED = "failed.tmp"
_JOB_ID_BYTES_MAX = 1024


class StoreSink(SinkDefaults):
    """A sink for an object store prefix, with the same files and rules as an output directory.

    Attributes:
        upload: the URL prefix to which tasks upload their parts; valid after :meth:`open`.
        journal: the job's journal, stored under ``upload``.
        is_restored: whether the local work directory was restored from the journal.
        parts: the staged parts that :meth:`commit` publishes.
    """

    ordered = False
    durable = True
    is_resumable = True
    is_final = True
    ending = ""
    discards_work = False
    has_discarded_failed_work = False

    def __init__(self, url: str, *, overwrite: bool, resume: bool, spelling: Spelling) -> None:
        check_flags(overwrite, resume, spelling)
        self._url = url.rstrip("/") + "/"
        self.path = self._url[:-1].encode()
        self.spelling = spelling
        self.resumed = False
        self.may_resume = resume
        self.may_overwrite = overwrite
        self.upload = ""
        self._elsewhere = f"choose another prefix with {spelling.output}"
        self.parts: list[TaskResult] = []
        self.has_begun_commit = False
        self._is_committed = False
        self._has_leftovers = False
        self._is_marked_failed = False
        self.is_restored = False
        self.journal: StoreJournal
        self._lease: Lease
        self._work: _StoreWorkDir

    def files(self) -> dict[FileId, bytes]:
        """Returns no files."""
        return {}

    def work_path(self, tmp: bytes) -> bytes:
        """Returns the local work directory, which is the same for all jobs of this user for this prefix."""
        location = f"{getattr(access.store_of(self._url), 'endpoint', '')} {self._url}"
        return os.path.join(tmp, f"mrcore-store-{os.geteuid()}-{xxh3_64_hexdigest(location.encode())}".encode())

    def _list(self, subdirectory: str = "") -> dict[str, StoredObject]:
        """Lists the objects under the prefix by relative name, omitting empty directory placeholders."""
        objects = access.list_folder(self._url + subdirectory, deep=True, writes=True)
        by_name = {stored.url[len(self._url) :]: stored for stored in objects}
        directories = {name.rpartition("/")[0] for name in by_name}
        return {
            name: stored
            for name, stored in by_name.items()
            if stored.size or (name not in directories and name != "_work")
        }

    def _parts_in(self, manifest: StoredObject | None) -> list[Part] | None:
        """Downloads a manifest and returns the parts that it lists; None if it is absent or not an mrcore manifest."""
        return None if manifest is None else parse_parts(access.read_small(manifest, BYTES_MAX))

    # ---- before the job -------------------------------------------------------------------------

    def find_finished(self) -> list[Part] | None:
        """Returns the parts of the output if a job to be resumed is already complete, and otherwise None.

        Raises:
            OutputExistsError: the output was modified after its job finished.
        """
        if not self.may_resume:
            return None
        access.refresh()
        listing = self._list()
        if not _is_complete(listing):
            return None
        self._has_leftovers = bool(_staged_names(listing)) or any(re.fullmatch(WORK + LEASE, name) for name in listing)
        if (parts := self._parts_in(listing.get(MANIFEST))) is None:
            raise unmanaged_path_error(self._url_in_output(MANIFEST), "it is not an mrcore manifest", self._elsewhere)
        for part in parts:
            if part.file not in listing or listing[part.file].size != part.bytes:
                problem = f"it is no longer an object of {part.bytes} bytes: start over with {self.spelling.overwrite}"
                raise OutputExistsError(f"output was changed: {shown(self._url_in_output(part.file))}: {problem}")
        return parts

    def remove_leftovers(self, tmp: bytes) -> None:
        """Removes the work of a job that was killed after its commit, unless another job now uses the prefix."""
        if not self._has_leftovers and not os.path.lexists(self.work_path(tmp)):
            return
        with contextlib.suppress(OutputExistsError):
            work = self._begin(tmp)
            try:
                self._lease.claim(work.owner)
                self._is_committed = _is_complete(self._list())
            finally:
                if self._is_committed or not work.name:
                    work.remove()
                else:
                    work.keep()

    def replace_finished(self) -> None:
        """Lets the job replace the complete output that :meth:`find_finished` has found."""
        self.may_overwrite = True

    def has_failed_work(self) -> bool:
        """Whether the prefix holds the kept work of a run that failed."""
        access.refresh()
        access.check_writable(self._url)
        return _has_failed_work(self._list(WORK))

    def failed_job(self) -> str:
        """Returns the ID of the failed run whose work the prefix holds; empty if there is none."""
        listing = self._list(WORK)
        markers = [listing[name] for name in _staged_names(listing) if name.endswith(_FAILED)]
        return os.fsdecode(access.read_small(markers[0], _JOB_ID_BYTES_MAX)) if markers else ""

    def mark_failed(self, *, has_failed: bool, job_id: str = "") -> None:
        """Records whether the work is that of a failed run, unless the store does not answer in time."""
        url = self.upload + _FAILED
        if not (has_failed or self._is_marked_failed):
            return
        self._is_marked_failed = has_failed
        guard = self._lease.check
        request = Request(lambda: access.put(url, job_id.encode(), guard=guard) if has_failed else access.delete([url]))
        try:
            request.wait(CLEANUP_TIMEOUT_S)
        finally:
            request.cancel()

    def obstacle_to_resuming(self) -> str:
        """Returns an empty string, because any run with access to the prefix can resume from it."""
        return ""

    @property
    def _resumes(self) -> bool:
        return self.may_resume and not self.discards_work

    def stored_identity(self) -> bytes | None:
        """Returns the identity file in an interrupted job's journal, for planning before the lease is acquired."""
        access.refresh()
        access.check_writable(self._url)
        return self._find_work(self._list(WORK), "")[2].files.get("identity")

    def _find_work(self, listing: Mapping[str, StoredObject], local_id: str) -> tuple[str, int, Batch]:
        """Returns the ID, last run number and journal content of the work to resume; the ID is empty if none exists.

        Work without a journal, as left by mrcore 0.11.0, counts only if its ID is that of the local work directory.
        """
        for work_id in [key.split("/")[1] for key in _staged_names(listing) if key.endswith(MARKER)]:
            run, content = read_journal(f"{self._url}{WORK}{work_id}/", listing.values(), self.spelling.overwrite)
            if run or work_id == local_id:
                return work_id, run, content
        return "", 0, Batch()

    def open(self, tmp: bytes) -> WorkDir:
        """Checks the prefix, acquires its lease, and returns the local work directory."""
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
                remedy = f"add {self.spelling.single} {self.spelling.overwrite} to replace it, or {self._elsewhere}"
                raise OutputExistsError(f"output is an object, not a prefix: {shown(self.path)}: {remedy}")
        work = self._begin(tmp)
        may_keep = self._resumes and bool(work.name)
        try:
            with interruptible():
                self._claim(work)
        except BaseException:
            if self.resumed or (may_keep and not self.upload):
                work.keep()
            else:
                work.remove()
            raise
        return work

    def _is_object(self) -> bool:
        """Whether a non-empty object has the same name as the prefix.

        Returns False if access is denied, because permissions for the prefix alone do not cover that key.
        """
        with access.suppress_denial():
            stored = access.head(self._url[:-1], writes=True) if split_url(self._url)[1] else None
            return stored is not None and stored.size > 0
        return False

    def _begin(self, tmp: bytes) -> _StoreWorkDir:
        """Locks and returns the local work directory, and creates the lease object without acquiring it."""
        self._work = _StoreWorkDir(*self._lock_work(self.work_path(tmp)), self._release_prefix)
        self._lease = Lease(self._url + WORK, self._work.owner, self._job_running_error)
        return self._work

    def _claim(self, work: _StoreWorkDir) -> None:
        """Acquires the lease and opens the journal, then either resumes the staged work or discards it."""
        previous_owner = work.owner
        if not (self._resumes and previous_owner):
            work.name = os.urandom(16).hex()
            work.owner = work.name
            work.clear()
        work_id = work.name
        self._lease = Lease(self._url + WORK, work.owner, self._job_running_error)
        self._lease.claim(previous_owner)
        listing = self._list()  # list again: another job may have run between the first check and the lease
        # The second form is a temporary file of a job that is losing the race for the lease.
        lease_pattern = rf"{WORK}(?:{LEASE}|\.lease-.*\.mrcore)"
        self._check_free(
            {key: stored for key, stored in listing.items() if not re.fullmatch(lease_pattern, key)}, again=True
        )
        # The commit must delete the old output, so test the delete permission now.
        if self._replaceable_parts(listing) or SUCCESS in listing:
            access.delete([f"{self._url}{WORK}{work_id}/{os.urandom(16).hex()}.tmp"])
        guard_url(self.path, claims=True)
        for marker in [key for key in _staged_names(listing) if key.endswith(MARKER) and not self._resumes]:
            # Check before deleting these staged parts, which may be the only complete result.
            check_copy(self._url + marker.removesuffix(MARKER))
        self._open_journal(work, listing)
        self._is_marked_failed = self.resumed and _has_failed_work(listing)
        self.has_discarded_failed_work = not self.resumed and _has_failed_work(listing)
        if self.resumed:
            self._remove_staged([key for key in listing if not key.startswith(WORK)], keeps_coming=True)
            return
        if self._resumes and any(key.endswith(MARKER) for key in _staged_names(listing)):
            note(
                f"{shown(self.path)}: the journal of the interrupted job is not in {shown(work.path)}: the whole job "
                "runs again"
            )
        work.clear()
        self._remove_staged(listing, keeps_coming=True)
        access.put(self.upload + MARKER, MARKER_TEXT)
        check_copy(self.upload)

    def _open_journal(self, work: _StoreWorkDir, listing: Mapping[str, StoredObject]) -> None:
        """Chooses the work ID and opens its journal.

        The local work directory is restored from the journal, unless the last run used this same directory.
        """
        work_id, run, earlier = self._find_work(listing if self._resumes else {}, work.name)
        local_state = work.name, work.owner, read_own_file(work.file("identity"))
        # New work never reuses an ID, because a driver that lost its lease may still delete objects under it.
        work.name = work_id or os.urandom(16).hex()
        self.is_restored = run > 0 and local_state != (work_id, earlier.owner, earlier.files.get("identity"))
        if self.is_restored:
            work.clear()
            restore_files(earlier, work.path)
        earlier.owner = work.owner
        upload = f"{self._url}{WORK}{work.name}/"
        # Only the journal with the highest run number is read. Adding the lease number makes this run's higher even
        # than that of a stalled driver that has not written its first batch yet.
        prefix = f"{upload}journal-{run + self._lease.number}-"
        self.journal = StoreJournal(prefix, earlier, work.path, self._lease)
        self.resumed = bool(work_id)
        self.upload = upload

    def _lock_work(self, path: bytes) -> tuple[bytes, int]:
        """Creates and locks the local work directory, and returns its path and the lock's descriptor.

        Other users can predict its name, so its owner and permissions are checked.
        """
        with writing(path), contextlib.suppress(FileExistsError):
            os.mkdir(path, 0o700)
        try:
            directory_fd = open_own_folder(path)
            try:
                if others_may_write(os.fstat(directory_fd), directory_fd):
                    raise PermissionError("other users may write there")
                lock = open_own_file(LOCK, os.O_RDWR | os.O_CREAT, dir_fd=directory_fd)
            finally:
                os.close(directory_fd)
        except FileNotFoundError:  # another job has just finished and removed it
            raise self._job_running_error() from None
        except OSError as error:
            raise unmanaged_path_error(
                path, reason(error), f"choose another location for it with {self.spelling.tmp}"
            ) from error
        try:
            with writing(path), contextlib.suppress(BlockingIOError, FileNotFoundError):
                lock_file(lock)
                if os.path.samestat(os.fstat(lock), os.lstat(os.path.join(path, LOCK))):
                    return path, lock
            raise self._job_running_error()
        except BaseException:
            os.close(lock)
            raise

    def _check_free(self, listing: Mapping[str, StoredObject], *, again: bool = False) -> None:
        """Raises OutputExistsError if the prefix holds objects that this job may neither overwrite nor resume.

        Args:
            again: this is the second check, made under the lease, and the listing omits the lease objects.
        """
        spelling = self.spelling
        is_unfinished = any(name.startswith(WORK) for name in listing)
        if any(sign.decode() in listing for sign in OUTPUT_SIGNS[1:]):
            raise OutputExistsError(f"this is the output of a stream: {shown(self.path)}: {self._elsewhere}")
        may_resume = self.may_resume and (is_unfinished or (again and SUCCESS not in listing))
        if not listing or self.may_overwrite or may_resume:
            return
        if _has_failed_work(listing):
            if all(name.startswith(WORK) for name in listing):
                return
        elif is_unfinished and not _is_complete(listing):
            remedy = (
                f"if it was interrupted, continue it with {spelling.resume}, or start over with {spelling.overwrite}"
            )
            raise OutputExistsError(f"another job is writing there, or has not finished: {shown(self.path)}: {remedy}")
        remedy = f"choose another prefix, or add {spelling.overwrite}, which replaces only mrcore's own objects"
        raise OutputExistsError(f"output exists: {shown(self.path)}: {remedy}")

    def _replaceable_parts(self, listing: Mapping[str, StoredObject], new_names: Iterable[str] = ()) -> list[str]:
        """Returns the names of the existing objects that an mrcore manifest lists.

        Raises:
            OutputExistsError: a foreign object has the name of a part or a metadata file, or one of ``new_names``.
        """
        manifests = [
            name for name in (MANIFEST, *_staged_names(listing)) if name == MANIFEST or name.endswith(PENDING_MANIFEST)
        ]
        parts_by_manifest = {name: self._parts_in(listing.get(name)) for name in manifests}
        listed_names = {part.file: None for parts in parts_by_manifest.values() for part in parts or ()}
        has_manifest = any(parts is not None for parts in parts_by_manifest.values())
        new_names = set(new_names)
        for name, stored in sorted(listing.items()):
            if name == MANIFEST:
                is_allowed = parts_by_manifest[name] is not None
            elif name in _METADATA_OBJECT_NAMES:
                is_allowed = has_manifest or (name, stored.size) == (SUCCESS, 0)
            else:
                is_allowed = name in listed_names or not (name in new_names or is_part_name(name))
            if not is_allowed:
                raise unmanaged_path_error(
                    self._url_in_output(name), "no mrcore manifest lists it", f"move it away, or {self._elsewhere}"
                )
        return [name for name in listed_names if name in listing]

    def read_foreign(self, names: Iterable[str], size_max: int) -> dict[str, bytes]:
        """Returns the beginning of each of these objects that exists and that no manifest lists."""
        listing = self._list()
        foreign_names = listing.keys() - self._replaceable_parts(listing)
        return {name: access.read_small(listing[name], size_max) for name in names if name in foreign_names}

    def _job_running_error(self) -> OutputExistsError:
        return running_job_error(self.path, self.spelling.output, self.spelling.overwrite)

    def _url_in_output(self, name: str) -> bytes:
        return (self._url + name).encode()

    # ---- the result -----------------------------------------------------------------------------

    def adopt(self, task: int) -> bytes | None:
        """Returns None, because a commit never moves the tasks' outputs, which are upload receipts."""
        return None

    def allow_remote_parts(self, fetch: object) -> bool:
        """Returns False, because the driver needs the tasks' upload receipts."""
        return False

    def take(self, part: TaskResult) -> None:
        """Keeps a part for :meth:`commit`. Its ``output`` is a staged object, or a file that this process uploads."""
        if part.uploaded is None:
            staged = upload_part(part.output, FolderPart(b"", "", 0, 0, ""), self.upload)
            part = msgspec.structs.replace(part, output=staged.name)
        self.parts.append(part)

    def write(self, blocks: Iterable[bytes], records: int) -> int:
        """Writes the text as the result's only part, and returns its size in bytes."""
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
        """Publishes the staged parts in place of the old output, and returns their URLs.

        A failed commit can be retried; see :mod:`mrcore.runtime.sinks.store_commit`.
        """
        named_parts = with_names(self.parts, self.ending)
        metadata = build_metadata_files(named_parts, self.ending, job, identity, skipped, is_report=self.is_report)
        commit = StoreCommit(self._url, self.upload, self._lease, self._list, self.spelling)
        try:
            listing = self._list()
            old_names = [*_METADATA_OBJECT_NAMES[1:], *self._replaceable_parts(listing, dict(named_parts))]
            # Readers leave out whatever is beside the marker, so there must be no object of the user's.
            own_names = {MANIFEST, SUCCESS, *old_names}
            if self.is_report and all(name in own_names or name.startswith(WORK) for name in listing):
                metadata = {REPORT_MARKER: b""} | metadata
            commit.publish(
                dict(named_parts), {name.decode(): content for name, content in metadata.items()}, listing, old_names
            )
        except OutputExistsError:
            if self._is_taken_over():  # then the lost lease is the real cause of the error
                commit.has_begun = False
                raise self._lease.lost() from None
            raise
        finally:
            self.has_begun_commit = commit.has_begun
        self._is_committed = True
        return tuple([self._url_in_output(name) for name, _ in named_parts if name not in REPORTS])

    def _is_taken_over(self) -> bool:
        """Whether another job has taken over the lease; False if the store does not answer in time."""
        request = Request(self._lease.is_held)
        try:
            return request.wait(CLEANUP_TIMEOUT_S) and not request.result()
        except OutputExistsError, StoreUnavailableError:
            return False
        finally:
            request.cancel()

    def settle(self) -> None:
        """Does nothing: the staged parts are removed with the work directory, after all attempts have ended."""

    def undo(self) -> None:
        """Does nothing: replaced objects cannot be restored. A later run finishes a partial commit."""

    def abandon(self) -> None:
        """Does nothing, because closing the work directory has already cleaned up."""

    # ---- after the job --------------------------------------------------------------------------

    def _release_prefix(self, keeps_work: bool) -> None:
        """Releases the lease, and removes the staged objects unless ``keeps_work`` is set.

        After a failure the wait has a timeout, so that an unresponsive store does not delay the error.
        """

        def clean_up() -> None:
            """Deletes the staged objects that no run needs any more, and releases the lease."""
            is_clean = not keeps_work and lease.is_first
            if not keeps_work and (upload or is_committed):
                listing = self._list(WORK if is_committed else "")
                is_consistent = (
                    not any(name == MANIFEST or name.endswith(PENDING_MANIFEST) for name in listing)
                    or SUCCESS in listing
                )
                if lease.is_held():  # checked after listing, so the listing has no objects of a later job
                    is_clean = is_consistent or is_committed
                    self._remove_staged(listing, keeps_coming=not is_clean)
                # If the marker still exists, a successor is resuming this work.
                elif upload and (upload + MARKER)[len(self._url) :] not in listing:
                    own_names = [name for name in listing if (self._url + name).startswith(upload)]
                    self._remove_staged(own_names, keeps_coming=not is_consistent)
            lease.release(removes=is_clean)

        # Copy the state, because the cleanup thread may outlive this run.
        lease = self._lease
        upload = self.upload
        is_committed = self._is_committed
        if upload:
            self.journal.close(LEASE_RELEASE_TIMEOUT_S)
        request = Request(clean_up)
        try:
            if (is_committed and not keeps_work) or request.wait(
                LEASE_RELEASE_TIMEOUT_S if keeps_work else CLEANUP_TIMEOUT_S
            ):
                request.result()
        except MrcoreError as error:
            if self._is_committed:
                note(f"the output is complete, but {shown(self._url + WORK)} could not be removed: {error}")
        finally:
            request.cancel()  # a late retry could interfere with the next job
            self._lease.stop()

    def _remove_staged(self, listing: Collection[str], *, keeps_coming: bool) -> None:
        """Deletes the staged objects and partial uploads in a listing.

        The work markers (``job.tmp``) are deleted first, so that no run resumes work whose parts are gone. With
        ``keeps_coming``, the manifests of unfinished commits are kept, because they prove which objects are mrcore's.
        """
        names = [name for name in _staged_names(listing) if not (keeps_coming and name.endswith(PENDING_MANIFEST))]
        access.delete([self._url + name for name in names if name.endswith(MARKER)])
        partial_uploads = [name for name in listing if re.fullmatch(_PARTIAL_UPLOAD_PATTERN, name)]
        access.delete([self._url + name for name in (*names, *partial_uploads) if not name.endswith(MARKER)])


def _staged_names(listing: Iterable[str]) -> list[str]:
    """Returns the names in a listing that are mrcore's staged objects under ``_work/ID/``."""
    return [name for name in listing if name.startswith(WORK) and re.fullmatch(_STAGED, name)]


def _has_failed_work(listing: Iterable[str]) -> bool:
    return any(name.endswith(_FAILED) for name in _staged_names(listing))


def _is_complete(listing: Collection[str]) -> bool:
    """Whether a listing shows a complete output that no job is about to replace.

    A commit deletes ``_SUCCESS`` before writing its pending manifest, so if both exist, that commit has finished.
    """
    markers = [name for name in _staged_names(listing) if name.endswith(MARKER)]
    return SUCCESS in listing and all(name.removesuffix(MARKER) + PENDING_MANIFEST in listing for name in markers)


class _StoreWorkDir(WorkDir):
    """The local work directory of a store sink. Closing it also releases the work in the store.

    Args:
        leave: called once on closing, while the directory is still locked, with whether the work is kept.

    Attributes:
        name: the work ID; empty if none is assigned yet.
        owner: identifies this directory in leases and journals, since directories on other machines may have the same
            work ID.
    """

    def __init__(self, path: bytes, lock: int, leave: Callable[[bool], None]) -> None:
        super().__init__(path, lock, named=True)
        self._leave: Callable[[bool], None] | None = leave
        content = (read_beginning(self.file(_ID), 64) or b"").decode(errors="replace")
        # Mrcore 0.11.0 stored a single ID as both name and owner.
        ids = content if re.fullmatch("(?:[0-9a-f]{32}){1,2}", content) else ""
        self.name = ids[:32]
        self.owner = ids[-32:]

    def clear(self) -> None:
        """Empties the directory, and writes the work ID and the owner to it."""
        super().clear()
        with PartWriter(self.file(_ID)) as file:
            file.write((self.name + self.owner).encode())

    def _end(self, *, keeps: bool) -> None:
        """Runs the closing callback if it has not run yet, and then keeps or removes the directory."""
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
